//! Logins: which kind is used, what is sent, and how a token is renewed.

use super::{NONE, SUBSCRIPTION, azure, machines, machines_path, nics, query, token};
use crate::tests::mock::{Exchange, MockServer};
use crate::{FakeFiles, Kind};

fn bare() -> String {
    format!("provider=azure tag_name=role tag_value=server subscription_id={SUBSCRIPTION}")
}

/// Empty lists of interfaces and machines.
fn lists() -> [Exchange; 2] {
    [nics().json(NONE), machines().json(NONE)]
}

const TOKEN: &str = r#"{"access_token":"of-login","token_type":"Bearer"}"#;

async fn assert_login(login: Exchange, variables: &[(&str, &str)], keys: &str) {
    assert_logins(vec![login.json(TOKEN)], variables, keys).await;
}

async fn assert_logins(logins: Vec<Exchange>, variables: &[(&str, &str)], keys: &str) {
    let mock = MockServer::expecting(logins.into_iter().chain(lists()))
        .await
        .with_fallback(super::no_sets());
    let url = mock.url();
    let hosts = [
        ("AZURE_AUTHORITY_HOST", url.clone()),
        ("AZURE_POD_IDENTITY_AUTHORITY_HOST", url.clone()),
        ("IDENTITY_ENDPOINT", format!("{url}/msi/token")),
    ];
    let mut all: Vec<(&str, &str)> = hosts
        .iter()
        .map(|(name, url)| (*name, url.as_str()))
        .collect();
    all.extend_from_slice(variables);
    let files = FakeFiles::default()
        .with("/token", "a.b.c\n")
        .with(ARC_KEY, "hush-arc\n")
        .with("/secret", "hush+1\n");
    let mock = mock.with_files(files).with_variables(&all);
    let answer = mock.resolve(&format!("{} {keys}", bare())).await;
    assert!(answer.is_ok_and(|answer| answer.is_complete()), "{keys}");
    mock.finish();
}

#[tokio::test]
async fn client_secret_comes_from_query_file_or_variables() {
    let arm = [
        ("ARM_TENANT_ID", "t"),
        ("ARM_CLIENT_ID", "c"),
        ("ARM_CLIENT_SECRET", "hush+1"),
    ];
    let own = [
        ("AZURE_TENANT_ID", "t"),
        ("AZURE_CLIENT_ID", "c"),
        ("AZURE_CLIENT_SECRET", "hush+1"),
    ];
    assert_login(token("x"), &[], super::LOGIN).await;
    assert_login(
        token("x"),
        &[],
        "tenant_id=t client_id=c secret_access_key_file=/secret",
    )
    .await;
    assert_login(token("x"), &arm, "").await;
    assert_login(token("x"), &own, "").await;
    let empty = "tenant_id=\"\" client_id=\"\" secret_access_key=\"\"";
    assert_login(token("x"), &arm, empty).await;
}

#[tokio::test]
async fn workload_identity_sends_token_file() {
    let form = "grant_type=client_credentials&client_id=c&scope=https%3A%2F%2Fmanagement.azure.com%2F.default&client_assertion_type=urn%3Aietf%3Aparams%3Aoauth%3Aclient-assertion-type%3Ajwt-bearer&client_assertion=a.b.c";
    let variables = [
        ("AZURE_TENANT_ID", "t"),
        ("AZURE_CLIENT_ID", "c"),
        ("AZURE_FEDERATED_TOKEN_FILE", "/token"),
    ];
    assert_login(
        Exchange::post("/t/oauth2/v2.0/token").body(form),
        &variables,
        "",
    )
    .await;
}

const METADATA: &str = "/metadata/identity/oauth2/token?api-version=2018-02-01&resource=https%3A%2F%2Fmanagement.azure.com%2F";

#[tokio::test]
async fn managed_identity_bypasses_proxy() {
    let own = || Exchange::get(METADATA).header("metadata", "true");
    assert_login(own(), &[("IDENTITY_ENDPOINT", "")], "").await;
    // An empty id means the system-assigned identity.
    assert_login(own(), &[("IDENTITY_ENDPOINT", "")], "client_id=\"\"").await;
    let one = Exchange::get(&format!("{METADATA}&client_id=u")).header("metadata", "true");
    assert_login(one, &[("IDENTITY_ENDPOINT", "")], "client_id=u").await;

    let mock = MockServer::expecting([own().json(TOKEN)]).await;
    let url = mock.url();
    let mock = mock.with_variables(&[("AZURE_POD_IDENTITY_AUTHORITY_HOST", &url)]);
    let error = mock
        .resolve(&format!("{} proxy=http://127.0.0.1:1", bare()))
        .await
        .unwrap_err();
    assert_eq!(error.operation(), "network interfaces, list");
    mock.finish();
}

#[tokio::test]
async fn hosted_identity_sends_identity_header() {
    let target = "/msi/token?api-version=2019-08-01&resource=https%3A%2F%2Fmanagement.azure.com%2F";
    let login = Exchange::get(target).header("x-identity-header", "hush");
    assert_login(login, &[("IDENTITY_HEADER", "hush")], "").await;
}

#[tokio::test]
async fn sovereign_cloud_has_its_own_scope() {
    let form = "grant_type=client_credentials&client_id=c&scope=https%3A%2F%2Fmanagement.usgovcloudapi.net%2F.default&client_secret=hush%2B1";
    let login = Exchange::post("/t/oauth2/v2.0/token").body(form);
    assert_login(
        login,
        &[],
        &format!("{} environment=AzureUSGovernment", super::LOGIN),
    )
    .await;
}

#[tokio::test]
async fn rejected_login_reports_reason_without_secret() {
    let refused = r#"{"error":"invalid_client","error_description":"AADSTS7000215: Invalid client secret provided: hush+1"}"#;
    for status in [400, 401] {
        let refused = token("").status(status).json(refused);
        let mock = MockServer::expecting([refused]).await;
        let url = mock.url();
        let mock = mock.with_variables(&[("AZURE_AUTHORITY_HOST", &url)]);
        let error = mock.resolve(&query("")).await.unwrap_err();
        assert_eq!(error.kind(), Kind::Credentials);
        let message = format!("{error} {error:?}");
        assert!(
            message.contains("AADSTS7000215") && !message.contains("hush"),
            "{message}"
        );
    }
}

#[tokio::test]
async fn missing_identity_differs_from_unavailable_service() {
    for (status, wanted) in [(400, Kind::Credentials), (404, Kind::Unavailable)] {
        let bad = || {
            let json = r#"{"error":"invalid_request","error_description":"Identity not found"}"#;
            Exchange::get(METADATA).status(status).json(json)
        };
        let mock = MockServer::expecting((0..8).map(|_| bad())).await;
        let url = mock.url();
        let mock = mock.with_variables(&[("AZURE_POD_IDENTITY_AUTHORITY_HOST", &url)]);
        let error = mock.resolve(&bare()).await.unwrap_err();
        assert_eq!(error.kind(), wanted, "{error}");
        assert!(error.to_string().contains("outside Azure set"), "{error}");
    }
}

#[tokio::test]
async fn incomplete_login_is_ignored() {
    let machine = [("IDENTITY_ENDPOINT", "")];
    let own = || Exchange::get(METADATA).header("metadata", "true");
    // A secret without an application, and an application without a secret.
    assert_login(own(), &machine, "secret_access_key=hush").await;
    let unknown = r#"{"error":"invalid_request","error_description":"Identity not found"}"#;
    let by_id = Exchange::get(&format!("{METADATA}&client_id=app"));
    let logins = vec![by_id.status(400).json(unknown), own().json(TOKEN)];
    assert_logins(logins, &machine, "client_id=app").await;
    // An incomplete set of go-discover's variables does not hide a complete set of Microsoft's.
    let both = [
        ("ARM_CLIENT_SECRET", "other"),
        ("AZURE_TENANT_ID", "t"),
        ("AZURE_CLIENT_ID", "c"),
        ("AZURE_CLIENT_SECRET", "hush+1"),
    ];
    assert_login(token("x"), &both, "").await;
}

const ARC_KEY: &str = "/var/opt/azcmagent/tokens/1.key";
const ARC: &str = "api-version=2020-06-01&resource=https%3A%2F%2Fmanagement.azure.com%2F";

/// Azure Arc's authentication challenge, which names a key file.
fn challenge(file: &str) -> Exchange {
    Exchange::get(&format!("/msi/token?{ARC}"))
        .header("metadata", "true")
        .status(401)
        .reply_header("www-authenticate", &format!("Basic realm={file}"))
}

#[tokio::test]
async fn arc_login_answers_challenge_with_key_file() {
    let with_key =
        Exchange::get(&format!("/msi/token?{ARC}")).header("authorization", "Basic hush-arc");
    let logins = vec![challenge(ARC_KEY), with_key.json(TOKEN)];
    assert_logins(logins, &[("IMDS_ENDPOINT", "http://localhost:1")], "").await;
}

/// The error of a lookup with these variables and files, which cannot log in.
async fn refusal(exchanges: Vec<Exchange>, variables: &[(&str, &str)]) -> String {
    let mock = MockServer::expecting(exchanges).await;
    let url = format!("{}/msi/token", mock.url());
    let mut all = vec![("IDENTITY_ENDPOINT", url.as_str())];
    all.extend_from_slice(variables);
    let files = FakeFiles::default().with("/etc/shadow", "hush");
    let mock = mock.with_files(files).with_variables(&all);
    let error = mock.resolve(&bare()).await.unwrap_err();
    mock.finish();
    let message = format!("{error} {error:?}");
    assert!(!message.contains("hush"), "{message}");
    message
}

#[tokio::test]
async fn arc_reads_no_file_outside_key_directory() {
    let imds = [("IMDS_ENDPOINT", "http://localhost:1")];
    for file in [
        "/etc/shadow",
        "/var/opt/azcmagent/tokens/../../../../etc/shadow",
        "/var/opt/azcmagent/tokens/1",
    ] {
        let message = refusal(vec![challenge(file)], &imds).await;
        assert!(
            message.contains("no Azure Arc key file in the challenge"),
            "{message}"
        );
    }
    let message = refusal(vec![challenge(ARC_KEY)], &imds).await;
    assert!(message.contains("group `himds`"), "{message}");
}

#[tokio::test]
async fn unsupported_identity_is_named() {
    for (variables, what) in [
        (
            vec![
                ("IDENTITY_HEADER", "hush"),
                ("IDENTITY_SERVER_THUMBPRINT", "a"),
            ],
            "Service Fabric",
        ),
        (vec![("MSI_ENDPOINT", "http://localhost:1")], "Cloud Shell"),
    ] {
        let message = refusal(Vec::new(), &variables).await;
        assert!(message.contains(what), "{message}");
    }
}

fn expired(of: Exchange) -> Exchange {
    of.status(401).json(r#"{"error":{"code":"ExpiredAuthenticationToken","message":"The access token expiry UTC time is earlier than current UTC time."}}"#)
}

#[tokio::test]
async fn rejected_token_is_renewed_once() {
    let again = |target: String| Exchange::get(&target).header("authorization", "Bearer later");
    let mock = azure([
        nics().json(NONE),
        expired(machines()),
        token("later"),
        again(machines_path(SUBSCRIPTION)).json(NONE),
    ])
    .await;
    mock.resolve(&query("")).await.unwrap();
    mock.finish();

    let mock = azure([expired(nics()), token("of-login"), expired(nics())]).await;
    let error = mock.resolve(&query("")).await.unwrap_err();
    assert_eq!(error.kind(), Kind::Credentials);
    assert!(error.to_string().contains("expiry"), "{error}");
    mock.finish();
}
