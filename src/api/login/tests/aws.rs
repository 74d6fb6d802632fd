//! The method `aws-iam`. The mock checks no signatures.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::*;

const BODY: &str = "Action=GetCallerIdentity&Version=2011-06-15";
const ROLE: &str = "<GetRoleResponse><GetRoleResult><Role><Path>/a/</Path><RoleId>ID</RoleId>\
    <Arn>arn:aws:iam::1:role/a/web</Arn><Tags><member><Key>empty</Key><Value/></member>\
    <member><Key>team</Key><Value>ops</Value></member></Tags></Role></GetRoleResult>\
    </GetRoleResponse>";

fn identity(account: u8) -> String {
    format!(
        "<GetCallerIdentityResponse xmlns=\"x\">\n<GetCallerIdentityResult>\
         <Arn>arn:aws:sts::{account}:assumed-role/web/i-0a</Arn><UserId>ID:i-0a</UserId>\
         <Account>{account}</Account></GetCallerIdentityResult></GetCallerIdentityResponse>"
    )
}

pub(in crate::login) fn bearer(url: &str, body: &str, headers: &[(&str, &str)]) -> String {
    let headers: BTreeMap<_, _> = headers.iter().map(|(name, it)| (name, [it])).collect();
    let bearer = json!({
        "iam_http_request_method": "POST",
        "iam_request_url": STANDARD.encode(url),
        "iam_request_headers": STANDARD.encode(json!(headers).to_string()),
        "iam_request_body": STANDARD.encode(body),
    });
    bearer.to_string()
}

fn verifier(sts: &Mock) -> Verifier {
    let role = "arn:aws:iam::1:role/web";
    let config =
        json!({"BoundIAMPrincipalARNs": [role], "STSEndpoint": sts.url, "MaxRetries": 2.0});
    Verifier::new("aws-iam", &config).unwrap()
}

#[tokio::test]
async fn bound_role_gives_its_claims() {
    let sts = Mock::start(|_, _| (200, identity(1))).await;
    let headers = [("Accept", "application/json"), ("X-Amz-Date", "today")];
    let bearer = bearer(&sts.url, BODY, &headers);
    let claims = verifier(&sts).verify(&bearer, None).await.unwrap();
    let name = claims.interpolate("${account_id} ${entity_name} ${entity_id} ${session_name}");
    assert_eq!(name.unwrap(), "1 web ID i-0a");
    let (_, headers, body) = sts.received.lock().unwrap().remove(0);
    assert_eq!(
        (headers["x-amz-date"].to_str().unwrap(), body.as_str()),
        ("today", BODY)
    );
    assert_ne!(headers["accept"], "application/json");
}

#[tokio::test]
async fn unexpected_host_action_query_or_header_is_rejected_before_sts_call() {
    let sts = Mock::start(|_, _| (200, identity(1))).await;
    let other = Mock::start(|_, _| (200, identity(1))).await;
    for (bearer, words) in [
        (bearer(&other.url, BODY, &[]), "not addressed"),
        (
            bearer(&format!("{}/?Action=X", sts.url), BODY, &[]),
            "not a signed",
        ),
        (
            bearer(&sts.url, "Action=AssumeRole", &[]),
            "not GetCallerIdentity",
        ),
        (
            bearer(&sts.url, &format!("{BODY}&Action=X"), &[]),
            "not GetCallerIdentity",
        ),
        (bearer(&sts.url, BODY, &[("X-Amz-Target", "x")]), "X-Amz"),
        (
            bearer(&sts.url, BODY, &[("A", "1"), ("a", "2")]),
            "not a signed",
        ),
    ] {
        assert_refused(verifier(&sts).verify(&bearer, None).await, words);
    }
    assert_eq!((sts.count(), other.count()), (0, 0));
}

#[tokio::test]
async fn challenge_must_be_present_signed_and_equal() {
    let sts = Mock::start(|_, _| (200, identity(1))).await;
    let verify = async |signed: &str, challenge: &str| {
        let authorization = format!("AWS4-HMAC-SHA256 Credential=c, {signed}, Signature=s");
        let headers = [
            ("Authorization", &*authorization),
            ("X-Quorate-Challenge", challenge),
        ];
        verifier(&sts)
            .verify(&bearer(&sts.url, BODY, &headers), Some("one"))
            .await
    };
    let signed = "SignedHeaders=host;x-quorate-challenge";
    verify(signed, "one").await.unwrap();
    assert_refused(verify(signed, "two").await, "missing or wrong");
    assert_refused(verify("SignedHeaders=host", "one").await, "not signed");
    assert_refused(
        verify(&format!("{signed} SignedHeaders=host"), "one").await,
        "not signed",
    );
    let without = bearer(&sts.url, BODY, &[]);
    assert_refused(
        verifier(&sts).verify(&without, Some("one")).await,
        "missing or wrong",
    );
}

#[tokio::test]
async fn login_requires_valid_sts_response_for_bound_account() {
    let error = |code| format!("<ErrorResponse><Error><Code>{code}</Code></Error></ErrorResponse>");
    for (status, body, is_refused) in [
        (200, identity(2), true),
        (200, format!("<Echo>{}</Echo>", identity(1)), true),
        (403, error("SignatureDoesNotMatch"), true),
        (400, error("Throttling"), false),
        (200, format!("{{\"echo\": {:?}}}", identity(1)), false),
        (200, format!("<Echo/>{}", identity(1)), false),
        (200, format!("&lt;{}", identity(1)), false),
        (307, identity(1), false),
        (500, identity(1), false),
    ] {
        let sts = Mock::start(move |_, _| (status, body.clone())).await;
        let result = verifier(&sts)
            .verify(&bearer(&sts.url, BODY, &[]), None)
            .await;
        let failure = result.unwrap_err();
        assert_eq!(
            matches!(failure, Failure::Refused(_)),
            is_refused,
            "{failure}"
        );
        assert_eq!(sts.count(), 1);
    }
}

#[tokio::test]
async fn entity_details_must_be_those_of_the_caller() {
    let aws = Mock::start(|_, (_, _, body)| match body.as_str() {
        BODY => (200, identity(1)),
        "Action=GetRole&RoleName=web" => (200, ROLE.to_owned()),
        _ => (200, ROLE.replace(">ID<", ">OTHER<")),
    })
    .await;
    let config = json!({
        "BoundIAMPrincipalARNs": ["arn:aws:iam::1:role/a/*"],
        "EnableIAMEntityDetails": true,
        "IAMEntityTags": ["team"],
        "STSEndpoint": aws.url,
        "IAMEndpoint": aws.url,
    });
    let verifier = Verifier::new("aws-iam", &config).unwrap();
    let verify = async |body: &str| {
        let headers = [
            ("X-Consul-IAM-GetEntity-Method", "POST"),
            ("X-Consul-IAM-GetEntity-URL", &aws.url),
            ("X-Consul-IAM-GetEntity-Headers", "{}"),
            ("X-Consul-IAM-GetEntity-Body", body),
        ];
        verifier
            .verify(&bearer(&aws.url, BODY, &headers), None)
            .await
    };
    let claims = verify("Action=GetRole&RoleName=web").await.unwrap();
    assert_eq!(
        claims
            .interpolate("${entity_path}${entity_tags.team}")
            .unwrap(),
        "/a/ops"
    );
    assert_refused(
        verify("Action=GetRole&RoleName=admin").await,
        "another entity",
    );
    assert_refused(
        verify("Action=DeleteRole&RoleName=web").await,
        "not GetRole",
    );
}

#[tokio::test]
async fn refusal_names_a_wrong_clock_in_the_european_sovereign_cloud_too() {
    let sts = Mock::start(|_, _| (403, String::new())).await;
    let now_ms = quorate_base::host::Host::now_ms(&quorate_base::host::Real);
    for (now_ms, end) in [
        (now_ms + 1_210_000, "clock is 20 min ahead of the server's"),
        (now_ms - 1_190_000, "clock is 20 min behind the server's"),
        (now_ms, "status 403 "),
    ] {
        let signer = Signer {
            credentials: Credentials::new("id", "secret", None, None, ""),
            region: "eusc-de-east-1".to_owned(),
            sts_endpoint: None,
            server_id: None,
            now_ms,
        };
        let bearer = signer.bearer(None).unwrap();
        let failure = verifier(&sts).verify(&bearer, None).await.unwrap_err();
        assert!(failure.to_string().ends_with(end), "{failure}");
    }
    let (_, headers, _) = sts.received.lock().unwrap().remove(0);
    assert_eq!(headers["host"], "sts.eusc-de-east-1.amazonaws.eu");
}

#[tokio::test]
async fn throttling_sts_is_spared() {
    let error = "<ErrorResponse><Error><Code>Throttling</Code></Error></ErrorResponse>";
    let sts = Mock::start(move |_, _| (400, error.to_owned())).await;
    assert_spared(&sts, &verifier(&sts), &bearer(&sts.url, BODY, &[])).await;
}
