//! The method `kubernetes`.

use super::*;

async fn verifier(status: Value) -> (Mock, Verifier) {
    let annotated =
        json!({"metadata": {"annotations": {"consul.hashicorp.com/service-name": "shop"}}});
    let server = Mock::start(move |_, (path, headers, _)| match path.as_str() {
        _ if headers["authorization"] != "Bearer r.e.v" => (401, String::new()),
        "/apis/authentication.k8s.io/v1/tokenreviews" => {
            (201, json!({"status": status}).to_string())
        }
        "/api/v1/namespaces/prod/serviceaccounts/web" => (200, annotated.to_string()),
        _ => (404, String::new()),
    })
    .await;
    let ca = rcgen::generate_simple_self_signed(["ca".to_owned()]).unwrap();
    let config = json!({"Host": server.url, "CACert": ca.cert.pem(), "ServiceAccountJWT": "r.e.v"});
    (server, Verifier::new("kubernetes", &config).unwrap())
}

#[tokio::test]
async fn service_account_gives_its_claims_under_the_annotated_name() {
    let user = json!({"username": "system:serviceaccount:prod:web", "uid": "7"});
    let (_server, verifier) = verifier(json!({"authenticated": true, "user": user})).await;
    let claims = verifier.verify("a.b.c\n", None).await.unwrap();
    let template = "${serviceaccount.namespace}/${serviceaccount.name}/${serviceaccount.uid}";
    assert_eq!(claims.interpolate(template).unwrap(), "prod/shop/7");
    assert_refused(verifier.verify("a.b.c", Some("one")).await, "challenge");
    assert_refused(
        verifier.verify("static-token", None).await,
        "not a signed JWT",
    );
}

#[tokio::test]
async fn review_without_a_service_account_is_refused() {
    for (status, words) in [
        (
            json!({"user": {"username": "system:serviceaccount:prod:web"}}),
            "does not accept",
        ),
        (
            json!({"authenticated": true, "user": {"username": "system:node:a"}}),
            "service account",
        ),
    ] {
        let (_server, verifier) = verifier(status).await;
        assert_refused(verifier.verify("a.b.c", None).await, words);
    }
}

#[tokio::test]
async fn review_that_confirms_another_audience_is_refused_for_enrolment() {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), "r.e.v").unwrap();
    let ca = rcgen::generate_simple_self_signed(["ca".to_owned()]).unwrap();
    let verify = async |audiences: Value| {
        let user = json!({"username": "system:serviceaccount:prod:web"});
        let status = json!({"authenticated": true, "user": user, "audiences": audiences});
        let (server, _) = verifier(status).await;
        let config = json!({
            "Host": server.url,
            "CACert": ca.cert.pem(),
            "TokenFile": file.path(),
            "Audience": "dc1",
        });
        let enrolment = Verifier::for_enrolment("kubernetes", &config).unwrap();
        enrolment.verify("a.b.c", None).await
    };
    verify(json!(["dc1"])).await.unwrap();
    for audiences in [json!(["https://kubernetes.default.svc"]), Value::Null] {
        assert_refused(verify(audiences).await, "another audience");
    }
}

#[tokio::test]
async fn throttling_api_server_is_spared() {
    let server = Mock::start(|_, _| (429, String::new())).await;
    let ca = rcgen::generate_simple_self_signed(["ca".to_owned()]).unwrap();
    let config = json!({"Host": server.url, "CACert": ca.cert.pem(), "ServiceAccountJWT": "r.e.v"});
    let verifier = Verifier::new("kubernetes", &config).unwrap();
    assert_spared(&server, &verifier, "a.b.c").await;
}
