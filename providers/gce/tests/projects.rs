//! Which project is searched, and how an empty answer names it.

use super::{KEY_FILE, NONE, QUERY, list, list_of, metadata, project, token};
use crate::FakeFiles;
use crate::tests::mock::{Exchange, MockServer};

/// An empty list of a project, for any credentials.
fn none_of(project: &str) -> Exchange {
    list_of(project, "&filter=tags.items%3A%22consul%22").json(NONE)
}

/// Runs a lookup with a key file for the project `of-the-file`, and returns its result as text.
async fn asked(exchanges: Vec<Exchange>, variables: &[(&str, &str)], keys: &str) -> String {
    let mock = MockServer::expecting(exchanges).await;
    let host = mock.url().trim_start_matches("http://").to_owned();
    let mut all = vec![("GCE_METADATA_HOST", host.as_str())];
    all.extend_from_slice(variables);
    let mock = mock
        .with_files(FakeFiles::default().with("/key.json", KEY_FILE))
        .with_variables(&all);
    let answer = mock.resolve(&format!("{QUERY} {keys}")).await.unwrap();
    let reason = answer.why_empty(&mock.notes).unwrap();
    mock.finish();
    reason
}

/// No metadata server, but another service at its address.
fn nobody() -> Exchange {
    metadata("project/project-id").reply_header("metadata-flavor", "None")
}

const VARIABLE: (&str, &str) = ("GOOGLE_CLOUD_PROJECT", "p-2");

#[tokio::test]
async fn metadata_project_overrides_variable_and_key_file() {
    let of_machine = "nothing was found in project my-project-1 (from the machine)";
    let own = vec![project(), token("of-md"), list().json(NONE)];
    assert_eq!(asked(own, &[VARIABLE], "").await, of_machine);
    let by_file = vec![project(), none_of("my-project-1")];
    let message = asked(by_file, &[VARIABLE], "credentials_file=/key.json").await;
    assert_eq!(message, of_machine);
}

#[tokio::test]
async fn project_outside_cloud_comes_from_variable_or_key_file() {
    let exchanges = |project| vec![nobody(), none_of(project)];
    let key = "credentials_file=/key.json";
    assert_eq!(
        asked(exchanges("p-2"), &[VARIABLE], key).await,
        "nothing was found in project p-2 (from GOOGLE_CLOUD_PROJECT)"
    );
    assert_eq!(
        asked(exchanges("of-the-file"), &[], key).await,
        "nothing was found in project of-the-file (from the credentials file)"
    );
}

#[tokio::test]
async fn named_project_skips_metadata() {
    let exchanges = vec![token("of-md"), none_of("p-1")];
    let message = asked(exchanges, &[VARIABLE], "project_name=p-1").await;
    assert_eq!(message, "nothing was found in project p-1");
}
