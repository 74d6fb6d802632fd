//! Proxies, root certificates and client certificates, for each of Amazon's services.

use super::cloud::{Cloud, Received, Response, good};
use crate::{FakeFiles, Kind};

const ROLE: &str = "region=eu-west-1 role_arn=arn:aws:iam::1:role/a";

fn cloud() -> Cloud {
    let mut cloud = Cloud::new(|asked: &Received| -> Response {
        good(match asked.action() {
            "AssumeRole" => include_str!("../testdata/assume_role.xml"),
            "ListTasks" => r#"{"taskArns":[]}"#,
            _ if asked.url.ends_with("/task") => r#"{"TaskARN":"arn:aws:ecs:eu-west-3:1:task/a"}"#,
            _ => include_str!("../testdata/instances_3.xml"),
        })
    });
    cloud.files = FakeFiles::default()
        .with("/ca.pem", "roots")
        .with("/other.pem", "other roots")
        .with("/cert.pem", "chain")
        .with("/key.pem", "key")
        .with("/secret", "secret-of-file\n")
        .with("/token", "token-of-file\n");
    cloud
}

const VARIABLES: [(&str, &str); 5] = [
    ("AWS_ACCESS_KEY_ID", "A"),
    ("AWS_SECRET_ACCESS_KEY", "s"),
    ("HTTPS_PROXY", "http://proxy.example:3128"),
    ("NO_PROXY", "10.0.0.0/8"),
    ("AWS_CA_BUNDLE", "/ca.pem"),
];

#[tokio::test(start_paused = true)]
async fn proxy_and_ca_variables_apply_to_all_calls() {
    let cloud = cloud();
    cloud.resolve_with(&VARIABLES, ROLE).await.unwrap();
    let keys = "region=eu-west-1 service=ecs ecs_cluster=blue";
    cloud.resolve_with(&VARIABLES, keys).await.unwrap();
    assert_eq!(
        cloud.actions(),
        ["AssumeRole", "DescribeInstances", "ListTasks"]
    );
    for asked in cloud.requests() {
        let route = &asked.route;
        assert_eq!(
            route.https_proxy.as_deref(),
            Some("http://proxy.example:3128")
        );
        assert_eq!(route.no_proxy, "10.0.0.0/8");
        assert_eq!(route.roots_pem.as_deref(), Some("roots".as_bytes()));
        assert_eq!(route.identity, None);
    }
}

#[tokio::test(start_paused = true)]
async fn query_keys_override_variables() {
    let cloud = cloud();
    let keys = "proxy=http://other.example no_proxy=a.example ca_file=/other.pem \
                client_cert_file=/cert.pem client_key_file=/key.pem";
    cloud
        .resolve_with(&VARIABLES, &format!("{ROLE} {keys}"))
        .await
        .unwrap();
    for asked in cloud.requests() {
        let route = &asked.route;
        assert_eq!(route.https_proxy.as_deref(), Some("http://other.example"));
        assert_eq!(route.no_proxy, "a.example");
        assert_eq!(route.roots_pem.as_deref(), Some("other roots".as_bytes()));
        let identity = route.identity.as_ref().unwrap();
        assert_eq!(
            (identity.chain_pem.as_slice(), identity.key_pem.as_slice()),
            (&b"chain"[..], &b"key"[..])
        );
    }
    assert_eq!(cloud.requests().len(), 2);
}

#[tokio::test(start_paused = true)]
async fn task_metadata_bypasses_proxy() {
    let cloud = cloud();
    let mut variables = VARIABLES.to_vec();
    variables.push(("HTTP_PROXY", "http://proxy.example:3128"));
    variables.push(("ECS_CONTAINER_METADATA_URI_V4", "http://169.254.170.2/v4/a"));
    cloud.resolve_with(&variables, "").await.unwrap();
    let [task, call] = cloud.requests().try_into().unwrap();
    assert_eq!(task.route.http_proxy, None);
    assert!(call.route.http_proxy.is_some());
}

#[tokio::test(start_paused = true)]
async fn missing_ca_file_fails_without_request() {
    let cloud = cloud();
    let error = cloud
        .ask(&format!("{ROLE} ca_file=/none.pem"))
        .await
        .unwrap_err();
    assert_eq!(error.kind(), Kind::Credentials);
    assert!(error.to_string().contains("file: /none.pem"), "{error}");
    assert_eq!(cloud.requests(), []);
}

#[tokio::test(start_paused = true)]
async fn secrets_are_read_from_files() {
    let cloud = cloud();
    let keys = "access_key_id=AKID secret_access_key_file=/secret session_token_file=/token";
    cloud
        .resolve_with(&[], &format!("region=eu-west-1 {keys}"))
        .await
        .unwrap();
    let received = &cloud.requests()[0];
    assert_eq!(received.header("x-amz-security-token"), "token-of-file");
    assert!(received.scope().starts_with("AKID/"));

    let keys = "access_key_id=AKID secret_access_key_file=/none";
    let error = cloud
        .resolve_with(&[], &format!("region=eu-west-1 {keys}"))
        .await
        .unwrap_err();
    assert_eq!(error.kind(), Kind::Credentials, "{error}");
}
