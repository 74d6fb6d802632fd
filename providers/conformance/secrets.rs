//! Checks that secrets never appear in printed queries or errors.

use super::server::{Behavior, FakeServer, LIMITS};
use super::{Fault, Subject, full_text};
use crate::Key;

/// A string that every test secret contains. If it appears in any output, a secret has leaked.
const MARK: &str = "hushhush";

const RULE: &str = "a secret is never shown";

/// Test secrets that contain `MARK`. There are several because some keys require a certain format.
fn values() -> [String; 3] {
    [
        MARK.to_owned(),
        format!("http://user:{MARK}@proxy.example:1"),
        format!("{{\"{MARK}\":1}}"),
    ]
}

fn secret_keys<'a>(subject: &'a Subject<'_>) -> impl Iterator<Item = &'static Key> + use<'a> {
    let keys = subject.keys().iter().copied().flatten();
    keys.filter(|key| key.secret)
}

/// Checks that no secret leaks when a query or its parse error is printed. Sends no requests.
pub(super) fn offline(subject: &Subject<'_>) -> Vec<Fault> {
    let mut faults = Vec::new();
    for key in secret_keys(subject) {
        for value in values() {
            let value = value.replace('"', "\\\"");
            let whole = with(subject, key.name, &value);
            for text in [
                whole.clone(),
                format!("{whole} {}x=1", key.name),
                format!("{whole} nonsense"),
                format!("{whole} {}=\"{value}", key.name),
            ] {
                let rendered = match subject.parse(&text) {
                    Ok(query) => format!("{query} {query:?}"),
                    Err(error) => format!("{error} {error:?}"),
                };
                let rendered = format!("{rendered} {}", subject.registry.redact(&text));
                if rendered.contains(MARK) {
                    faults.push(Fault::new(RULE, format!("{}: {rendered}", key.name)));
                }
            }
        }
    }
    faults
}

/// Checks that no secret leaks into an error when the API echoes the request in its response.
pub(super) async fn repeated(subject: &Subject<'_>) -> Vec<Fault> {
    let mut faults = Vec::new();
    for key in secret_keys(subject) {
        for value in values() {
            let text = with(subject, key.name, &value.replace('"', "\\\""));
            let server = FakeServer::new(subject.sample, Behavior::Repeat);
            if let Err(error) = subject.ask(&text, &server, LIMITS).await {
                let rendered = full_text(&error);
                if rendered.contains(MARK) {
                    faults.push(Fault::new(RULE, format!("{}: {rendered}", key.name)));
                }
            }
        }
    }
    faults
}

/// Returns the query under test with the key `name` set to `value`.
fn with(subject: &Subject<'_>, name: &str, value: &str) -> String {
    let start = format!(" {name}=");
    let text = match subject.text.split_once(&start) {
        None => subject.text.clone(),
        Some((before, after)) => {
            let rest = after.split_once(' ').map_or("", |(_old, rest)| rest);
            format!("{before} {rest}")
        }
    };
    format!("{text} {name}=\"{value}\"")
}
