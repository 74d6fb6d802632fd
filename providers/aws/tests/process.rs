//! The SDK's own chain of credentials, in a child process with a given environment.

use std::process::Stdio;

use axum::Router;
use axum::routing::post;
use tokio::process::Command;

use super::ec2::StandIn;
use super::instance::{served, with_tokens};
use super::{THREE, contact_list, three};
use crate::{Io, Query, resolve};

/// Runs a lookup in this process's environment, and prints the result.
#[tokio::test]
#[ignore = "other tests run it in a process of its own"]
async fn child() {
    child_resolves().await;
}

async fn child_resolves() {
    let query = Query::parse("provider=aws tag_key=role tag_value=server").unwrap();
    match resolve(&query, &Io::real()).await {
        Ok(answer) => println!("found {}", contact_list(&answer).join(" ")),
        Err(error) => println!("failed {error}"),
    }
}

/// Like [`child`], but in virtual time, so that timeouts expire without waiting.
#[tokio::test(start_paused = true)]
#[ignore = "other tests run it in a process of its own"]
async fn child_with_paused_clock() {
    child_resolves().await;
}

/// The output of [`child`] with only these environment variables.
pub(super) async fn resolve_in_child(variables: &[(&str, &str)]) -> String {
    resolve_in("process::child", variables).await
}

/// The output of one of the functions that run in a process of their own.
pub(super) async fn resolve_in(child: &str, variables: &[(&str, &str)]) -> String {
    let name = format!("aws::tests::{child}");
    let output = Command::new(std::env::current_exe().unwrap())
        .args(["--exact", &name, "--ignored", "--nocapture"])
        .env_clear()
        .envs(variables.iter().copied())
        .stdin(Stdio::null())
        .kill_on_drop(true)
        .output()
        .await
        .unwrap();
    String::from_utf8(output.stdout).unwrap()
}

/// The access key id that signed the first request.
pub(super) fn signer(ec2: &StandIn) -> String {
    let requests = ec2.requests();
    requests
        .first()
        .map_or_else(String::new, |request| request.authorization().to_owned())
}

#[tokio::test]
async fn region_keys_and_endpoint_come_from_environment() {
    let ec2 = three().await;
    let printed = resolve_in_child(&[
        ("AWS_ENDPOINT_URL_EC2", &ec2.url()),
        ("AWS_REGION", "eu-west-2"),
        ("AWS_ACCESS_KEY_ID", "AKIDENV"),
        ("AWS_SECRET_ACCESS_KEY", "s"),
        ("AWS_EC2_METADATA_DISABLED", "true"),
    ])
    .await;
    assert!(
        printed.contains(&format!("found {}", THREE.join(" "))),
        "{printed}"
    );
    assert!(signer(&ec2).contains("/eu-west-2/ec2/"));
}

#[tokio::test]
async fn web_identity_overrides_profile() {
    let ec2 = three().await;
    let folder = tempfile::tempdir().unwrap();
    let file = |name: &str, text: &str| {
        let path = folder.path().join(name);
        std::fs::write(&path, text).unwrap();
        path.to_str().unwrap().to_owned()
    };
    let profile = "[default]\naws_access_key_id = AKIDFILE\naws_secret_access_key = s\n";
    let profile = file("credentials", profile);
    let token = file("token", "a.b.c");
    let assumed = include_str!("../testdata/assume_role.xml")
        .replace("AssumeRole", "AssumeRoleWithWebIdentity")
        .replace("ASIAROLE1", "ASIAWEB");
    let sts = served(Router::new().route("/", post(async move || assumed))).await;
    let (url, metadata) = (ec2.url(), with_tokens().await);
    let variables = [
        ("AWS_ENDPOINT_URL_EC2", url.as_str()),
        ("AWS_ENDPOINT_URL_STS", &sts),
        ("AWS_EC2_METADATA_SERVICE_ENDPOINT", &metadata),
        ("AWS_REGION", "eu-west-2"),
        ("AWS_SHARED_CREDENTIALS_FILE", &profile),
        ("AWS_ROLE_ARN", "arn:aws:iam::1:role/pod"),
        ("AWS_WEB_IDENTITY_TOKEN_FILE", &token),
    ];
    // EKS sets the region in pods; elsewhere the region of the instance is used.
    for (known, key, region) in [
        (7, "ASIAWEB/", "/eu-west-2/"),
        (5, "AKIDFILE/", "/eu-west-3/"),
    ] {
        let printed = resolve_in_child(&variables[..known]).await;
        assert!(printed.contains("found 10.0.0.1"), "{printed}");
        let requests = ec2.requests();
        let signer = requests.last().unwrap().authorization();
        assert!(signer.contains(key) && signer.contains(region), "{signer}");
    }
}

#[tokio::test]
async fn no_proxy_variable_bypasses_proxy() {
    let ec2 = three().await;
    let printed = resolve_in_child(&[
        ("HTTP_PROXY", "http://127.0.0.1:1"),
        ("NO_PROXY", "127.0.0.1"),
        ("AWS_EC2_METADATA_DISABLED", "true"),
        ("AWS_ENDPOINT_URL_EC2", &ec2.url()),
        ("AWS_REGION", "eu-west-2"),
        ("AWS_ACCESS_KEY_ID", "AKIDENV"),
        ("AWS_SECRET_ACCESS_KEY", "s"),
    ])
    .await;
    assert!(printed.contains("found 10.0.0.1"), "{printed}");
}

#[tokio::test]
async fn credential_process_gives_credentials() {
    let ec2 = three().await;
    let folder = tempfile::tempdir().unwrap();
    let config = folder.path().join("config");
    let text = concat!(
        "[default]\nregion = eu-central-1\ncredential_process = echo ",
        r#"'{"Version":1,"AccessKeyId":"AKIDPROG","SecretAccessKey":"s"}'"#,
        "\n",
    );
    std::fs::write(&config, text).unwrap();
    let printed = resolve_in_child(&[
        ("AWS_ENDPOINT_URL_EC2", &ec2.url()),
        ("AWS_CONFIG_FILE", config.to_str().unwrap()),
        ("AWS_EC2_METADATA_DISABLED", "true"),
        ("PATH", "/usr/bin:/bin"),
    ])
    .await;
    assert!(printed.contains("found 10.0.0.1"), "{printed}");
    let signer = signer(&ec2);
    assert!(signer.contains("Credential=AKIDPROG/"), "{signer}");
    assert!(signer.contains("/eu-central-1/"), "{signer}");
}

#[tokio::test]
async fn proxy_variable_is_used() {
    let ec2 = three().await;
    // The simulated API answers requests for any host, so it can serve as a proxy for plain HTTP.
    let printed = resolve_in_child(&[
        ("HTTP_PROXY", &ec2.url()),
        ("AWS_ENDPOINT_URL_EC2", "http://ec2.invalid"),
        ("AWS_REGION", "eu-west-2"),
        ("AWS_ACCESS_KEY_ID", "AKIDENV"),
        ("AWS_SECRET_ACCESS_KEY", "s"),
        ("AWS_EC2_METADATA_DISABLED", "true"),
    ])
    .await;
    assert!(printed.contains("found 10.0.0.1"), "{printed}");
}

#[tokio::test]
async fn missing_region_or_credentials_is_explained() {
    let printed = resolve_in_child(&[("AWS_EC2_METADATA_DISABLED", "true")]).await;
    assert!(
        printed.contains("failed aws: find the region: unavailable"),
        "{printed}"
    );
    let printed = resolve_in_child(&[
        ("AWS_EC2_METADATA_DISABLED", "true"),
        ("AWS_REGION", "eu-west-2"),
    ])
    .await;
    assert!(
        printed.contains("failed aws: load credentials: no usable"),
        "{printed}"
    );
}
