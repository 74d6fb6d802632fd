//! Credentials: where they are searched, what is sent, and how a token is renewed.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use serde_json::Value;

use super::{KEY_FILE, NONE, QUERY, at_home, contact_list, list, list_of, machine, token};
use crate::tests::mock::{Exchange, MockServer};
use crate::{BoxFuture, FakeFiles, File, FileError, Files, Kind, Query, resolve_within};

const GCLOUD: &str = "/home/me/.config/gcloud/application_default_credentials.json";

fn refused() -> Exchange {
    list().status(401).json(
        r#"{"error":{"code":401,"message":"Invalid Credentials","errors":[{"reason":"authError"}],"status":"UNAUTHENTICATED"}}"#,
    )
}

#[tokio::test]
async fn rejected_token_is_renewed_once() {
    let renewed = list_of("my-project-1", "&filter=tags.items%3A%22consul%22")
        .header("authorization", "Bearer of-later");
    let mock = machine([refused(), token("of-later"), renewed.json(super::TWO_ZONES)]).await;
    assert_eq!(contact_list(&mock.resolve(QUERY).await.unwrap()).len(), 2);
    mock.finish();

    let mock = machine([refused(), token("of-md"), refused()]).await;
    let error = mock.resolve(QUERY).await.unwrap_err();
    assert_eq!(error.kind(), Kind::Credentials);
    assert!(error.to_string().contains("Invalid Credentials"), "{error}");
    mock.finish();
}

/// The claims in the signed token that was sent.
fn claims(mock: &MockServer) -> Value {
    let received = mock.requests();
    let header = &received.last().unwrap().headers["authorization"];
    let parts: Vec<&str> = header.strip_prefix("Bearer ").unwrap().split('.').collect();
    let decode = |part: &str| BASE64_URL_SAFE_NO_PAD.decode(part).unwrap();
    let head: Value = serde_json::from_slice(&decode(parts[0])).unwrap();
    assert_eq!(
        (&head["alg"], &head["kid"]),
        (&"RS256".into(), &"0123456789abcdef".into())
    );
    assert_eq!(decode(parts[2]).len(), 256);
    serde_json::from_slice(&decode(parts[1])).unwrap()
}

#[tokio::test]
async fn service_account_signs_read_only_scope() {
    for (key, variable) in [("credentials_file=/key.json", ""), ("", "/key.json")] {
        let here = list_of("p-1", "&filter=tags.items%3A%22consul%22").json(NONE);
        let mock = MockServer::expecting([here]).await;
        let mock = mock
            .with_files(FakeFiles::default().with("/key.json", KEY_FILE))
            .with_variables(&[("GOOGLE_APPLICATION_CREDENTIALS", variable)]);
        mock.resolve(&format!("{QUERY} project_name=p-1 {key}"))
            .await
            .unwrap();
        let claims = claims(&mock);
        assert_eq!(claims["iss"], "agents@of-the-file.iam.gserviceaccount.com");
        assert_eq!(
            claims["scope"],
            "https://www.googleapis.com/auth/compute.readonly"
        );
        mock.finish();
    }
}

fn user(token_uri: &str) -> FakeFiles {
    let json = format!(
        r#"{{"type":"authorized_user","client_id":"c","client_secret":"hush","refresh_token":"hush+2","token_uri":"{token_uri}"}}"#
    );
    FakeFiles::default().with(GCLOUD, json)
}

#[tokio::test]
async fn gcloud_credentials_are_found_and_refreshed() {
    let form = "grant_type=refresh_token&client_id=c&client_secret=hush&refresh_token=hush%2B2";
    let fresh = |text: &str| {
        let json =
            format!(r#"{{"access_token":"{text}","expires_in":3599,"token_type":"Bearer"}}"#);
        Exchange::post("/token").body(form).json(&json)
    };
    let mock =
        MockServer::expecting([fresh("of-md"), refused(), fresh("of-md"), list().json(NONE)]).await;
    let files = user(&format!("{}/token", mock.url()));
    let mock = mock
        .with_files(files)
        .with_variables(&[("HOME", "/home/me")]);
    mock.resolve(&format!("{QUERY} project_name=my-project-1"))
        .await
        .unwrap();
    mock.finish();
}

#[tokio::test]
async fn expired_refresh_token_is_reported_without_secret() {
    let ended =
        r#"{"error":"invalid_grant","error_description":"hush+2 has been expired or revoked."}"#;
    let mock = MockServer::expecting([Exchange::post("/token").status(400).json(ended)]).await;
    let files = user(&format!("{}/token", mock.url()));
    let mock = mock
        .with_files(files)
        .with_variables(&[("HOME", "/home/me")]);
    let error = mock
        .resolve(&format!("{QUERY} project_name=p-1"))
        .await
        .unwrap_err();
    assert_eq!(error.kind(), Kind::Credentials);
    assert!(error.to_string().contains("log in again"), "{error}");
    assert!(!format!("{error} {error:?}").contains("hush"), "{error:?}");
}

#[tokio::test]
async fn invalid_credentials_file_is_reported_without_content() {
    let with = |from: &str, to: &str| KEY_FILE.replacen(from, to, 1);
    for (file, wanted) in [
        (String::new(), "invalid JSON"),
        ("{\"hush\"".to_owned(), "invalid JSON"),
        ("[\"hush\"]".to_owned(), "no `type`"),
        (
            "{\"type\":\"authorized_user\",\"client_id\":\"hush\"}".to_owned(),
            "lacks the client",
        ),
        (
            with("service_account\"", "gdch_service_account\""),
            "`gdch_service_account` are not",
        ),
        (
            with("private_key_id", "other"),
            "missing field `private_key_id`",
        ),
        (with("-----BEGIN PRIVATE KEY-----", "hush"), "PEM"),
        (with("\\n", "\\nAAAA"), "failed to parse private key"),
    ] {
        let mock = MockServer::expecting([])
            .await
            .with_files(FakeFiles::default().with("/key.json", file));
        let query = format!("{QUERY} project_name=p-1 credentials_file=/key.json");
        let error = mock.resolve(&query).await.unwrap_err();
        assert_eq!(error.kind(), Kind::Credentials, "{error}");
        assert!(error.to_string().contains(wanted), "{wanted}: {error}");
        let message = format!("{error} {error:?}");
        assert!(
            !message.contains("hush") && !message.contains("MII"),
            "{message}"
        );
        assert!(mock.requests().is_empty());
    }
}

#[tokio::test]
async fn missing_credentials_file_fails_without_request() {
    let mock = at_home(MockServer::expecting([]).await);
    let error = mock
        .resolve(&format!("{QUERY} credentials_file=/none"))
        .await
        .unwrap_err();
    assert_eq!(error.kind(), Kind::Credentials);
    assert!(error.to_string().contains("file: /none"), "{error}");
    assert!(mock.requests().is_empty());
}

/// A home directory that belongs to another user.
#[derive(Debug)]
struct Foreign;

impl Files for Foreign {
    fn read<'a>(&'a self, path: &'a Path, _: usize) -> BoxFuture<'a, Result<File, FileError>> {
        let source = Arc::new(io::Error::from(io::ErrorKind::PermissionDenied));
        let path = path.to_owned();
        Box::pin(std::future::ready(Err(FileError::Failed { path, source })))
    }

    fn list<'a>(&'a self, _: &'a Path) -> BoxFuture<'a, Result<Vec<PathBuf>, FileError>> {
        Box::pin(std::future::ready(Ok(Vec::new())))
    }
}

#[tokio::test]
async fn unreadable_home_falls_back_to_metadata() {
    let mock = machine([list().json(NONE)]).await;
    let host = mock.url().trim_start_matches("http://").to_owned();
    let mock = mock.with_variables(&[("GCE_METADATA_HOST", &host), ("HOME", "/root")]);
    let io = mock.io().with_files(Foreign);
    let ask = async |more: &str| {
        let text = format!("{QUERY} endpoint={} {more}", mock.url());
        resolve_within(&Query::parse(&text).unwrap(), &io, &mock.limits).await
    };
    ask("").await.unwrap();
    // A configured file must be readable.
    let error = ask("credentials_file=/root/key.json").await.unwrap_err();
    assert_eq!(error.kind(), Kind::Credentials);
    mock.finish();
}
