//! Logins: which kind is used, what is sent, and how a token is renewed.

use super::{NONE, SUBSCRIPTION, azure, machines, machines_path, nics, query, token};
use crate::tests::mock::{Take, Tape};
use crate::{FakeFiles, Kind};

fn bare() -> String {
    format!("provider=azure tag_name=role tag_value=server subscription_id={SUBSCRIPTION}")
}

/// Empty lists of interfaces and machines.
fn lists() -> [Take; 2] {
    [nics().json(NONE), machines().json(NONE)]
}

const TOKEN: &str = r#"{"access_token":"of-login","token_type":"Bearer"}"#;

async fn played(login: Take, variables: &[(&str, &str)], keys: &str) {
    all_played(vec![login.json(TOKEN)], variables, keys).await;
}

async fn all_played(logins: Vec<Take>, variables: &[(&str, &str)], keys: &str) {
    let tape = Tape::play(logins.into_iter().chain(lists()))
        .await
        .with_fallback(super::no_sets());
    let url = tape.url();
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
    let tape = tape.with_files(files).with_variables(&all);
    let answer = tape.resolve(&format!("{} {keys}", bare())).await;
    assert!(answer.is_ok_and(|answer| answer.is_complete()), "{keys}");
    tape.finish();
}

#[tokio::test]
async fn a_secret_comes_from_the_query_a_file_or_either_set_of_variables() {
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
    played(token("x"), &[], super::LOGIN).await;
    played(
        token("x"),
        &[],
        "tenant_id=t client_id=c secret_access_key_file=/secret",
    )
    .await;
    played(token("x"), &arm, "").await;
    played(token("x"), &own, "").await;
    let empty = "tenant_id=\"\" client_id=\"\" secret_access_key=\"\"";
    played(token("x"), &arm, empty).await;
}

#[tokio::test]
async fn a_workload_identity_shows_its_token_file() {
    let form = "grant_type=client_credentials&client_id=c&scope=https%3A%2F%2Fmanagement.azure.com%2F.default&client_assertion_type=urn%3Aietf%3Aparams%3Aoauth%3Aclient-assertion-type%3Ajwt-bearer&client_assertion=a.b.c";
    let variables = [
        ("AZURE_TENANT_ID", "t"),
        ("AZURE_CLIENT_ID", "c"),
        ("AZURE_FEDERATED_TOKEN_FILE", "/token"),
    ];
    played(
        Take::post("/t/oauth2/v2.0/token").body(form),
        &variables,
        "",
    )
    .await;
}

const METADATA: &str = "/metadata/identity/oauth2/token?api-version=2018-02-01&resource=https%3A%2F%2Fmanagement.azure.com%2F";

#[tokio::test]
async fn a_machine_asks_for_its_own_identity_past_any_proxy() {
    let own = || Take::get(METADATA).header("metadata", "true");
    played(own(), &[("IDENTITY_ENDPOINT", "")], "").await;
    // An empty id means the system-assigned identity.
    played(own(), &[("IDENTITY_ENDPOINT", "")], "client_id=\"\"").await;
    let one = Take::get(&format!("{METADATA}&client_id=u")).header("metadata", "true");
    played(one, &[("IDENTITY_ENDPOINT", "")], "client_id=u").await;

    let tape = Tape::play([own().json(TOKEN)]).await;
    let url = tape.url();
    let tape = tape.with_variables(&[("AZURE_POD_IDENTITY_AUTHORITY_HOST", &url)]);
    let error = tape
        .resolve(&format!("{} proxy=http://127.0.0.1:1", bare()))
        .await
        .unwrap_err();
    assert_eq!(error.operation(), "network interfaces, list");
    tape.finish();
}

#[tokio::test]
async fn a_service_asks_its_own_endpoint_with_its_header() {
    let target = "/msi/token?api-version=2019-08-01&resource=https%3A%2F%2Fmanagement.azure.com%2F";
    let login = Take::get(target).header("x-identity-header", "hush");
    played(login, &[("IDENTITY_HEADER", "hush")], "").await;
}

#[tokio::test]
async fn another_cloud_has_its_own_scope() {
    let form = "grant_type=client_credentials&client_id=c&scope=https%3A%2F%2Fmanagement.usgovcloudapi.net%2F.default&client_secret=hush%2B1";
    let login = Take::post("/t/oauth2/v2.0/token").body(form);
    played(
        login,
        &[],
        &format!("{} environment=AzureUSGovernment", super::LOGIN),
    )
    .await;
}

#[tokio::test]
async fn a_login_that_is_refused_says_why_without_the_secret() {
    let refused = r#"{"error":"invalid_client","error_description":"AADSTS7000215: Invalid client secret provided: hush+1"}"#;
    for status in [400, 401] {
        let refused = token("").status(status).json(refused);
        let tape = Tape::play([refused]).await;
        let url = tape.url();
        let tape = tape.with_variables(&[("AZURE_AUTHORITY_HOST", &url)]);
        let error = tape.resolve(&query("")).await.unwrap_err();
        assert_eq!(error.kind(), Kind::Credentials);
        let told = format!("{error} {error:?}");
        assert!(
            told.contains("AADSTS7000215") && !told.contains("hush"),
            "{told}"
        );
    }
}

#[tokio::test]
async fn an_identity_that_is_not_there_and_a_service_that_starts_are_told_apart() {
    for (status, wanted) in [(400, Kind::Credentials), (404, Kind::Unavailable)] {
        let bad = || {
            let json = r#"{"error":"invalid_request","error_description":"Identity not found"}"#;
            Take::get(METADATA).status(status).json(json)
        };
        let tape = Tape::play((0..8).map(|_| bad())).await;
        let url = tape.url();
        let tape = tape.with_variables(&[("AZURE_POD_IDENTITY_AUTHORITY_HOST", &url)]);
        let error = tape.resolve(&bare()).await.unwrap_err();
        assert_eq!(error.kind(), wanted, "{error}");
        assert!(error.to_string().contains("outside Azure set"), "{error}");
    }
}

#[tokio::test]
async fn half_of_a_login_is_passed_over_as_in_go_discover() {
    let machine = [("IDENTITY_ENDPOINT", "")];
    let own = || Take::get(METADATA).header("metadata", "true");
    // A secret without an application, and an application without a secret.
    played(own(), &machine, "secret_access_key=hush").await;
    let unknown = r#"{"error":"invalid_request","error_description":"Identity not found"}"#;
    let by_id = Take::get(&format!("{METADATA}&client_id=app"));
    let logins = vec![by_id.status(400).json(unknown), own().json(TOKEN)];
    all_played(logins, &machine, "client_id=app").await;
    // An incomplete set of go-discover's variables does not hide a complete set of Microsoft's.
    let both = [
        ("ARM_CLIENT_SECRET", "other"),
        ("AZURE_TENANT_ID", "t"),
        ("AZURE_CLIENT_ID", "c"),
        ("AZURE_CLIENT_SECRET", "hush+1"),
    ];
    played(token("x"), &both, "").await;
}

const ARC_KEY: &str = "/var/opt/azcmagent/tokens/1.key";
const ARC: &str = "api-version=2020-06-01&resource=https%3A%2F%2Fmanagement.azure.com%2F";

/// Azure Arc's authentication challenge, which names a key file.
fn challenge(file: &str) -> Take {
    Take::get(&format!("/msi/token?{ARC}"))
        .header("metadata", "true")
        .status(401)
        .reply_header("www-authenticate", &format!("Basic realm={file}"))
}

#[tokio::test]
async fn a_server_under_azure_arc_proves_itself_with_the_key_that_arc_names() {
    let with_key =
        Take::get(&format!("/msi/token?{ARC}")).header("authorization", "Basic hush-arc");
    let logins = vec![challenge(ARC_KEY), with_key.json(TOKEN)];
    all_played(logins, &[("IMDS_ENDPOINT", "http://localhost:1")], "").await;
}

/// The error of a lookup with these variables and files, which cannot log in.
async fn refusal(takes: Vec<Take>, variables: &[(&str, &str)]) -> String {
    let tape = Tape::play(takes).await;
    let url = format!("{}/msi/token", tape.url());
    let mut all = vec![("IDENTITY_ENDPOINT", url.as_str())];
    all.extend_from_slice(variables);
    let files = FakeFiles::default().with("/etc/shadow", "hush");
    let tape = tape.with_files(files).with_variables(&all);
    let error = tape.resolve(&bare()).await.unwrap_err();
    tape.finish();
    let told = format!("{error} {error:?}");
    assert!(!told.contains("hush"), "{told}");
    told
}

#[tokio::test]
async fn no_other_file_is_read_for_arc() {
    let imds = [("IMDS_ENDPOINT", "http://localhost:1")];
    for file in [
        "/etc/shadow",
        "/var/opt/azcmagent/tokens/../../../../etc/shadow",
        "/var/opt/azcmagent/tokens/1",
    ] {
        let told = refusal(vec![challenge(file)], &imds).await;
        assert!(
            told.contains("no Azure Arc key file in the challenge"),
            "{told}"
        );
    }
    let told = refusal(vec![challenge(ARC_KEY)], &imds).await;
    assert!(told.contains("group `himds`"), "{told}");
}

#[tokio::test]
async fn identities_that_are_not_supported_are_named() {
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
        let told = refusal(Vec::new(), &variables).await;
        assert!(told.contains(what), "{told}");
    }
}

fn expired(of: Take) -> Take {
    of.status(401).json(r#"{"error":{"code":"ExpiredAuthenticationToken","message":"The access token expiry UTC time is earlier than current UTC time."}}"#)
}

#[tokio::test]
async fn a_token_that_is_refused_is_renewed_once_also_for_the_crate() {
    let again = |target: String| Take::get(&target).header("authorization", "Bearer later");
    let tape = azure([
        nics().json(NONE),
        expired(machines()),
        token("later"),
        again(machines_path(SUBSCRIPTION)).json(NONE),
    ])
    .await;
    tape.resolve(&query("")).await.unwrap();
    tape.finish();

    let tape = azure([expired(nics()), token("of-login"), expired(nics())]).await;
    let error = tape.resolve(&query("")).await.unwrap_err();
    assert_eq!(error.kind(), Kind::Credentials);
    assert!(error.to_string().contains("expiry"), "{error}");
    tape.finish();
}
