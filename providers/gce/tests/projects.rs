//! Which project is searched, and how an empty answer names it.

use super::{KEY_FILE, NONE, QUERY, list, list_of, metadata, project, token};
use crate::FakeFiles;
use crate::tests::mock::{Take, Tape};

/// An empty list of a project, for any credentials.
fn none_of(project: &str) -> Take {
    list_of(project, "&filter=tags.items%3A%22consul%22").json(NONE)
}

/// Runs a lookup with a key file for the project `of-the-file`, and returns its result as text.
async fn asked(takes: Vec<Take>, variables: &[(&str, &str)], keys: &str) -> String {
    let tape = Tape::play(takes).await;
    let host = tape.url().trim_start_matches("http://").to_owned();
    let mut all = vec![("GCE_METADATA_HOST", host.as_str())];
    all.extend_from_slice(variables);
    let tape = tape
        .with_files(FakeFiles::default().with("/key.json", KEY_FILE))
        .with_variables(&all);
    let answer = tape.resolve(&format!("{QUERY} {keys}")).await.unwrap();
    let why = answer.why_empty(&tape.notes).unwrap();
    tape.finish();
    why
}

/// No metadata server, but another service at its address.
fn nobody() -> Take {
    metadata("project/project-id").reply_header("metadata-flavor", "None")
}

const VARIABLE: (&str, &str) = ("GOOGLE_CLOUD_PROJECT", "p-2");

#[tokio::test]
async fn the_machines_project_goes_before_that_of_a_variable_or_a_key_file() {
    let of_machine = "nothing was found in project my-project-1 (from the machine)";
    let own = vec![project(), token("of-md"), list().json(NONE)];
    assert_eq!(asked(own, &[VARIABLE], "").await, of_machine);
    let by_file = vec![project(), none_of("my-project-1")];
    let told = asked(by_file, &[VARIABLE], "credentials_file=/key.json").await;
    assert_eq!(told, of_machine);
}

#[tokio::test]
async fn outside_the_cloud_a_variable_and_then_the_key_file_name_the_project() {
    let takes = |project| vec![nobody(), none_of(project)];
    let key = "credentials_file=/key.json";
    assert_eq!(
        asked(takes("p-2"), &[VARIABLE], key).await,
        "nothing was found in project p-2 (from GOOGLE_CLOUD_PROJECT)"
    );
    assert_eq!(
        asked(takes("of-the-file"), &[], key).await,
        "nothing was found in project of-the-file (from the credentials file)"
    );
}

#[tokio::test]
async fn a_project_by_name_asks_no_one_for_it() {
    let takes = vec![token("of-md"), none_of("p-1")];
    let told = asked(takes, &[VARIABLE], "project_name=p-1").await;
    assert_eq!(told, "nothing was found");
}
