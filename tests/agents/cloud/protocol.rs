//! The plug-in protocol, with programs that answer as the test says. A loaded plug-in is known to the
//! whole process, so these tests do not run beside those of the providers.

use std::path::Path;

use quorate_discovery::plugins::{check, load, names};
use quorate_discovery::{FakeDns, SystemExec, redact};
use quorate_providers::{
    Answer, Environment, Io, Kind, Limits, Query, ResolveError, Retry, resolve,
};

const QUERY: &str = r#"provider=scripted site=a pin="hu\"sh-7""#;

fn folder() -> std::path::PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/agents/cloud/fixtures")
}

fn scripted(answer: &str, code: &str) -> (Query, Io) {
    load(&folder(), QUERY).unwrap();
    let answer = format!(r#"{{"protocol": 1, {answer}}}"#);
    let variables = Environment::fixed([("ANSWER", answer.as_str()), ("CODE", code)]);
    let io = Io::new(variables, FakeDns::default()).with_exec(SystemExec);
    (Query::parse(QUERY).unwrap(), io)
}

async fn ask(answer: &str, code: &str) -> Result<Answer, ResolveError> {
    let (query, io) = scripted(answer, code);
    let outcome = resolve(&query, &io).await;
    assert!(!format!("{outcome:?}").contains("sh-7"), "{outcome:?}");
    outcome
}

#[test]
fn described_keys_are_checked_and_their_secrets_hidden() {
    assert_eq!(names(&folder()).unwrap(), ["later", "scripted"]);
    load(&folder(), QUERY).unwrap();
    assert_eq!(redact(QUERY), "provider=scripted site=a pin=****");
    let error = |text| Query::parse(text).unwrap_err().to_string();
    assert_eq!(error("provider=scripted"), "scripted needs the key `site`");
    assert!(error("provider=scripted site=a pin_fiel=x").contains("pin_file"));
    assert!(
        load(&folder(), "provider=later")
            .unwrap_err()
            .to_string()
            .contains("\"protocol\": 1")
    );
    for text in [
        "provider=../fixtures/quorate-provider-scripted",
        "provider=none",
        "10.0.0.1",
    ] {
        load(&folder(), text).unwrap();
    }
    let all = quorate_discovery::providers();
    assert_eq!(all.last().unwrap().name(), "scripted");
}

#[tokio::test]
async fn answer_is_complete_or_partial() {
    let found = r#""instances": [{"address": "10.0.0.1", "name": "hu\"sh-7"}]"#;
    for (status, gaps) in [("complete", 0), ("partial", 1)] {
        let answer = ask(&format!(r#""status": "{status}", {found}"#), "0")
            .await
            .unwrap();
        assert_eq!((answer.contacts.len(), answer.gaps.len()), (1, gaps));
    }
}

#[tokio::test]
async fn failure_is_never_an_empty_list_and_shows_no_secret() {
    let throttled = r#""status": "failed", "error": {"kind": "throttled", "message": "hu\"sh-7", "retry_after_seconds": 9}"#;
    let error = ask(throttled, "1").await.unwrap_err();
    assert_eq!(
        (error.kind(), error.retry()),
        (
            Kind::Throttled,
            Retry::After(std::time::Duration::from_secs(9))
        )
    );
    for (answer, code, kind) in [
        (r#""status": "complete""#, "0", Kind::Answer),
        (
            r#""status": "hu\"sh-7", "instances": []"#,
            "0",
            Kind::Answer,
        ),
        (
            r#""status": "partial", "instances": []"#,
            "0",
            Kind::Unavailable,
        ),
        (
            r#""status": "complete", "instances": ["10.0.0.1"]"#,
            "3",
            Kind::Unavailable,
        ),
    ] {
        assert_eq!(
            ask(answer, code).await.unwrap_err().kind(),
            kind,
            "{answer}"
        );
    }
}

#[tokio::test]
async fn conformance_finds_a_plugin_that_accepts_everything_and_prints_its_secret() {
    let (query, io) = scripted(r#""status": "complete", "instances": ["10.0.0.1"]"#, "0");
    let results = check(&query, &io, &Limits::default()).await.unwrap();
    let broken: Vec<_> = results
        .iter()
        .filter(|it| it.1.is_err())
        .map(|it| &it.0)
        .collect();
    let expected = [
        "an unknown version fails",
        "a request that is not JSON fails",
        "a request without `site` fails",
        "it prints no secret",
    ];
    assert_eq!(broken, expected);
}
