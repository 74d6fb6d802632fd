//! Generates the page `operator.md` from the output of real lookups. `UPDATE=1 cargo test -p
//! quorate-providers operator` writes it.

use std::error::Error;
use std::fmt::Write as _;
use std::path::Path;
use std::time::Duration;

use crate::tests::mock::{BadResponse, Exchange, MockServer};
use crate::{
    Answer, Environment, FakeDns, Io, Query, Question, Record, RecordData, RecordKind,
    ResolveError, Retry, picture, resolve,
};

const HEAD: &str = "\
# Provider errors

`quorate discover` shows what a `retry_join` entry finds, or why it fails. An agent logs the same
errors. The lines in parentheses are not printed: they say what an agent does next.
";

/// Formats an error as the command-line tool prints it, with one cause per line.
fn chain(what: &str, error: &(dyn Error + 'static)) -> String {
    let causes: Vec<_> = crate::common::error::sources(error)
        .map(ToString::to_string)
        .collect();
    format!("{what}: {}", causes.join("\n  because: "))
}

fn contact_list(outcome: &Result<Answer, ResolveError>) -> String {
    let mut text = String::new();
    match outcome {
        Ok(answer) => {
            for contact in &answer.contacts {
                writeln!(text, "{contact}").unwrap();
            }
            for gap in &answer.gaps {
                let what = format!("missing: {}", gap.part);
                writeln!(text, "{}", chain(&what, &gap.error)).unwrap();
            }
            if let Some(why) = answer.why_empty(&crate::Notes::default()) {
                writeln!(text, "no address: {why}").unwrap();
            }
        }
        Err(error) => {
            writeln!(text, "{}", chain("Error resolving", error)).unwrap();
            let retry = match error.retry() {
                Retry::Never => "not retried".to_owned(),
                Retry::Backoff => "retried with backoff".to_owned(),
                Retry::After(time) => format!("retried after {time:?}, and not sooner"),
            };
            writeln!(text, "({retry})").unwrap();
        }
    }
    text
}

/// Adds a section to the page.
fn block(page: &mut String, title: &str, query: &str, output: &str) {
    write!(
        page,
        "\n## {title}\n\n```text\n$ quorate discover '{query}'\n{output}```\n"
    )
    .unwrap();
}

const QUERY: &str = "provider=http url=https://sd.example/list bearer_token=hush";

fn refused(text: &str) -> String {
    let error = Query::parse(text).unwrap_err();
    let mut out = format!("{}\n", chain("Error in the string", &error));
    if let Some(picture) = picture(text, &error) {
        for line in picture.to_string().lines() {
            writeln!(out, "  {line}").unwrap();
        }
    }
    out
}

fn names() -> Io {
    let question = Question {
        name: "a.example".to_owned(),
        kind: RecordKind::A,
        server: None,
    };
    let record = Record {
        ttl: Duration::from_secs(5),
        data: RecordData::Address([10, 0, 0, 1].into()),
    };
    let dns = FakeDns::default().with_records(question, vec![record]);
    Io::new(Environment::fixed([]), dns)
}

/// Returns example responses from a web server that was asked for an address list, each with a
/// title.
fn replies() -> Vec<(&'static str, Exchange)> {
    let expired =
        r#"{"error":"invalid_token","error_description":"The access token hush expired"}"#;
    let denied = r#"{"message":"role `reader` is needed"}"#;
    let take = || Exchange::get("/list");
    vec![
        ("An expired token", take().status(401).json(expired)),
        ("A missing permission", take().status(403).json(denied)),
        ("An empty list", take().json("[]")),
        (
            "A login page in place of the list",
            take().bad_response(BadResponse::LoginPage),
        ),
        (
            "An answer that breaks off",
            take().bad_response(BadResponse::HalfJson),
        ),
        ("A rate limit", take().bad_response(BadResponse::Busy)),
    ]
}

/// Adds two example errors to `page`: `DigitalOcean` rejects an API key, and Kubernetes rejects an
/// expired token.
async fn of_vendors(page: &mut String) {
    let unknown = r#"{"id":"Unauthorized","message":"Unable to authenticate you"}"#;
    let expired = r#"{"kind":"Status","apiVersion":"v1","status":"Failure","message":"Unauthorized","reason":"Unauthorized","code":401}"#;
    let rows = [
        (
            "A wrong API token",
            "provider=digitalocean tag_name=role api_token=hush",
            "/v2/droplets?per_page=200&tag_name=role",
            unknown,
        ),
        (
            "An expired token of a pod",
            "provider=k8s label_selector=\"role=prod-server\" token=hush",
            "/api/v1/namespaces/default/pods?limit=500&labelSelector=role%3Dprod-server",
            expired,
        ),
    ];
    for (title, query, target, body) in rows {
        let mock = MockServer::expecting([Exchange::get(target).status(401).json(body)]).await;
        let outcome = mock.resolve(query).await;
        mock.finish();
        let query = Query::parse(query).unwrap().to_string();
        block(page, title, &query, &contact_list(&outcome));
    }
}

/// Strings that are refused without a call.
const REFUSED: [(&str, &str); 4] = [
    (
        "A misspelt key",
        "provider=http ulr=https://sd.example/list",
    ),
    (
        "A misspelt provider",
        "provider=htpp url=https://sd.example/list",
    ),
    ("An invalid value", "provider=dns name=a.example port=83011"),
    ("A missing quote", "provider=http url=\"https://sd.example"),
];

async fn page() -> String {
    let mut page = HEAD.to_owned();
    let query = Query::parse(QUERY).unwrap().to_string();
    for (title, take) in replies() {
        let mock = MockServer::expecting([take]).await;
        block(
            &mut page,
            title,
            &query,
            &contact_list(&mock.resolve(QUERY).await),
        );
    }
    of_vendors(&mut page).await;
    let mock = MockServer::always(BadResponse::Broken).await;
    block(
        &mut page,
        "An API that fails",
        &query,
        &contact_list(&mock.resolve(QUERY).await),
    );
    let query = "provider=dns name=a.example,b.example type=A";
    let outcome = resolve(&Query::parse(query).unwrap(), &names()).await;
    block(
        &mut page,
        "A list with a part missing",
        query,
        &contact_list(&outcome),
    );
    for (title, text) in REFUSED {
        block(&mut page, title, text, &refused(text));
    }
    page
}

#[tokio::test]
async fn operator_page_is_up_to_date() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("operator.md");
    let page = page().await;
    assert!(!page.contains("hush"), "{page}");
    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(&path, page).unwrap();
        return;
    }
    let actual = std::fs::read_to_string(&path).unwrap_or_default();
    assert_eq!(
        actual, page,
        "operator.md is old: UPDATE=1 cargo test --lib operator"
    );
}
