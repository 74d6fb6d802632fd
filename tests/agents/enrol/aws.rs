//! Which AWS credentials a client proves, against mocks that check no signatures.

use axum::http::{HeaderMap, Uri};

use super::*;

/// Serves STS, the instance's metadata and the endpoint of EKS Pod Identity. A key's id is the name
/// of its role, or `user`.
pub(super) async fn aws() -> String {
    let key = |id: &str| {
        let key = json!({
            "Code": "Success",
            "AccessKeyId": id,
            "SecretAccessKey": "secret",
            "Token": "token",
            "Expiration": "2100-01-01T00:00:00Z",
        });
        key.to_string()
    };
    let handler = move |uri: Uri, headers: HeaderMap| async move {
        let body = match uri.path() {
            "/latest/api/token" => "session".to_owned(),
            "/latest/meta-data/placement/region" => "eusc-de-east-1".to_owned(),
            "/latest/meta-data/iam/security-credentials/" => "host".to_owned(),
            "/latest/meta-data/iam/security-credentials/host" => key("host"),
            "/v1/credentials" if headers["authorization"] == "of the pod" => key("pod"),
            _ => caller(&headers),
        };
        ([("x-aws-ec2-metadata-token-ttl-seconds", "21600")], body)
    };
    serve(axum::Router::new().fallback(handler)).await
}

fn caller(headers: &HeaderMap) -> String {
    assert_eq!(headers["host"], "sts.eusc-de-east-1.amazonaws.eu");
    let authorization = headers["authorization"].to_str().unwrap();
    let resource = match authorization.split(['=', '/']).nth(1).unwrap() {
        "user" => "user/discovery".to_owned(),
        role => format!("assumed-role/{role}/i-0a"),
    };
    format!(
        "<GetCallerIdentityResponse><GetCallerIdentityResult><UserId>ID</UserId>\
         <Arn>arn:aws-eusc:sts::123456789012:{resource}</Arn><Account>123456789012</Account>\
         </GetCallerIdentityResult></GetCallerIdentityResponse>"
    )
}

#[tokio::test]
async fn client_proves_the_role_of_its_pod_or_instance_and_never_a_user() {
    let url = aws().await;
    let rule = format!(
        "secure_join {{ rules {{ platform = \"aws\" account = \"123456789012\" role = \"pod\" \
         partition = \"aws-eusc\" sts_endpoint = \"{url}\" }} }}"
    );
    let cluster = Secured::start(World::new(), 1, &rule).await;
    let start = |n, setting: &str, variables: &[Env]| {
        let settings =
            format!("-hcl=secure_join {{ enabled = true platform = \"aws\" {setting} }}");
        let instance = env("AWS_EC2_METADATA_SERVICE_ENDPOINT", &url);
        let variables = [instance, variables.concat()].concat();
        cluster.client(n, &[&cluster.trust(), &settings], variables)
    };
    let token = cluster.world.write("pod-token", "of the pod");
    let pod = [
        env(
            "AWS_CONTAINER_CREDENTIALS_FULL_URI",
            &format!("{url}/v1/credentials"),
        ),
        env(
            "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE",
            token.to_str().unwrap(),
        ),
    ];
    let user = [
        env("AWS_ACCESS_KEY_ID", "user"),
        env("AWS_SECRET_ACCESS_KEY", "secret"),
        env("KUBERNETES_SERVICE_HOST", "127.0.0.1"),
    ];
    if cfg!(feature = "aws") {
        cluster.admits(&start(2, "", &pod), "n2").await;
    } else {
        until_reported(&start(2, "", &pod), "credentials", "the feature `aws`").await;
    }
    for (client, words) in [
        (start(3, "aws_instance_role = true", &pod), "role=host"),
        (start(4, "", &user[..2]), "role=host"),
        (start(5, "", &user), "the IAM user discovery"),
        (start(6, "", &[]), "role=host"),
    ] {
        until_reported(&client, "credentials", words).await;
    }
    let path = format!("/v1/agent/metrics?format=prometheus&token={ROOT}");
    let (_, metrics) = cluster.servers[0].try_get(&path).await.unwrap();
    for name in [
        "secure_join_refused",
        "acl_ResolveToken_count",
        "acl_apply_count",
        "raft_fsm_apply_count",
        "leader_reconcile_count",
    ] {
        let prefix = format!("consul_{name} ");
        let count = metrics.lines().find_map(|line| line.strip_prefix(&prefix));
        assert!(count.is_some_and(|count| count != "0"), "{name}");
    }
}

#[tokio::test]
async fn client_reports_a_throttling_sts_and_enrols_once_it_answers() {
    use std::sync::atomic::{AtomicBool, Ordering};

    use axum::http::StatusCode;

    let throttles = std::sync::Arc::new(AtomicBool::new(true));
    let flag = std::sync::Arc::clone(&throttles);
    let handler = move |headers: HeaderMap| async move {
        if flag.load(Ordering::SeqCst) {
            let error = "<ErrorResponse><Error><Code>Throttling</Code></Error></ErrorResponse>";
            return (StatusCode::BAD_REQUEST, error.to_owned());
        }
        (StatusCode::OK, caller(&headers))
    };
    let (sts, metadata) = (
        serve(axum::Router::new().fallback(handler)).await,
        aws().await,
    );
    let rule = format!(
        "secure_join {{ rules {{ platform = \"aws\" account = \"123456789012\" role = \"host\" \
         partition = \"aws-eusc\" sts_endpoint = \"{sts}\" }} }}"
    );
    let cluster = Secured::start(World::new(), 1, &rule).await;
    let settings = "-hcl=secure_join { enabled = true platform = \"aws\" }";
    let variables = env("AWS_EC2_METADATA_SERVICE_ENDPOINT", &metadata);
    let client = cluster.client(2, &[&cluster.trust(), settings], variables);
    until_reported(&client, "throttled", "status 400 Throttling").await;
    eventually("the client advises no repair", || async {
        let (_, why) = client.try_get("/v1/agent/why").await?;
        (why.contains("Nothing has to be repaired") && !why.contains("DUALSTACK")).then_some(())
    })
    .await;
    throttles.store(false, Ordering::SeqCst);
    cluster.admits(&client, "n2").await;
}

/// Serves STS. A key's id is the name of its session.
#[cfg(feature = "aws")]
async fn sts() -> String {
    let handler = |headers: HeaderMap, body: String| async move {
        let field = |name| body.split('&').find_map(|pair| pair.strip_prefix(name));
        let Some(session) = field("RoleSessionName=") else {
            let session = headers["authorization"]
                .to_str()
                .unwrap()
                .split(['=', '/'])
                .nth(1);
            let session = session.unwrap();
            return caller(&headers).replace(&format!("{session}/i-0a"), &format!("pod/{session}"));
        };
        let action = field("Action=").unwrap();
        format!(
            "<{action}Response><{action}Result><Credentials><AccessKeyId>{session}</AccessKeyId>\
             <SecretAccessKey>s</SecretAccessKey><SessionToken>t</SessionToken>\
             <Expiration>2100-01-01T00:00:00Z</Expiration></Credentials></{action}Result>\
             </{action}Response>"
        )
    };
    serve(axum::Router::new().fallback(handler)).await
}

#[cfg(feature = "aws")]
#[tokio::test]
async fn session_has_the_name_of_its_node_unless_it_is_given_one() {
    let url = sts().await;
    let rule = format!(
        "secure_join {{ rules {{ platform = \"aws\" account = \"123456789012\" role = \"pod\" \
         name = \"${{instance_name}}\" partition = \"aws-eusc\" sts_endpoint = \"{url}\" }} }}"
    );
    let cluster = Secured::start(World::new(), 1, &rule).await;
    let file = |name, text: &str| cluster.world.write(name, text).display().to_string();
    let arn = "arn:aws-eusc:iam::123456789012:role/pod";
    let assumes = format!("role_arn = {arn}\nsource_profile = user\n");
    let config = format!("[default]\n{assumes}[profile named]\n{assumes}role_session_name = own\n");
    let user = "[user]\naws_access_key_id = user\naws_secret_access_key = s\n";
    let common = [
        env("AWS_REGION", "eusc-de-east-1"),
        env("AWS_ENDPOINT_URL_STS", &url),
        env("AWS_EC2_METADATA_DISABLED", "true"),
        env("AWS_CONFIG_FILE", &file("config", &config)),
        env("AWS_SHARED_CREDENTIALS_FILE", &file("credentials", user)),
    ];
    let start = |n, variables: &[Env]| {
        let settings = "-hcl=secure_join { enabled = true platform = \"aws\" }";
        let variables = [common.concat(), variables.concat()].concat();
        cluster.client(n, &[&cluster.trust(), settings], variables)
    };
    let web = [
        env("AWS_ROLE_ARN", arn),
        env("AWS_WEB_IDENTITY_TOKEN_FILE", &file("jwt", "a.b.c")),
        env("AWS_ROLE_SESSION_NAME", "own"),
    ];
    cluster.admits(&start(2, &web[..2]), "n2").await;
    cluster.admits(&start(3, &[]), "n3").await;
    for client in [start(4, &web), start(5, &[env("AWS_PROFILE", "named")])] {
        until_reported(&client, "credentials", "a rule admits it as own").await;
    }
}
