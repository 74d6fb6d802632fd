//! Lookups: contacts, gaps, errors and time limits, and plain host names.

use std::net::IpAddr;
use std::time::Duration;

use super::{End, Scripted, parse};
use crate::common::options::route;
use crate::common::run_provider as run;
use crate::tests::mock::{Exchange, MockServer, contact_list};
use crate::{
    Answer, BoxFuture, Dns, Environment, FakeDns, FakeFiles, Fate, Io, Kind, Limits, Lookup, Notes,
    Query, Question, Record, RecordData, RecordKind, ResolveError, lookup,
};

fn closed() -> Io {
    Io::new(Environment::fixed([]), FakeDns::default())
}

async fn ask(provider: Scripted) -> Result<Answer, ResolveError> {
    let query = parse("provider=scripted tag_key=a").unwrap();
    let (io, limits) = (closed(), Limits::default());
    let lookup = Lookup {
        query: &query,
        io: &io,
        limits: &limits,
    };
    run(&provider, lookup).await
}

fn gaps(answer: &Answer) -> Vec<Kind> {
    answer.gaps.iter().map(|gap| gap.error.kind()).collect()
}

const TWO: &[&str] = &["10.0.0.2", "10.0.0.1", "10.0.0.2"];

#[tokio::test]
async fn contacts_are_sorted_and_deduplicated() {
    let answer = ask(Scripted {
        contacts: TWO,
        ..Scripted::default()
    });
    let answer = answer.await.unwrap();
    assert_eq!(contact_list(&answer), ["10.0.0.1", "10.0.0.2"]);
    assert!(answer.is_complete());
}

#[tokio::test]
async fn no_instances_is_complete_empty_result() {
    let answer = ask(Scripted::default()).await.unwrap();
    assert!(answer.contacts.is_empty() && answer.is_complete());
}

#[tokio::test]
async fn failure_after_some_contacts_gives_partial_result() {
    let answer = ask(Scripted {
        contacts: TWO,
        gap: true,
        end: End::Fails(Kind::Throttled),
    });
    let answer = answer.await.unwrap();
    assert_eq!(contact_list(&answer), ["10.0.0.1", "10.0.0.2"]);
    assert_eq!(gaps(&answer), [Kind::Denied, Kind::Throttled]);
}

#[tokio::test]
async fn failure_before_any_contact_is_an_error() {
    let actual = ask(Scripted {
        end: End::Fails(Kind::Throttled),
        ..Scripted::default()
    });
    assert_eq!(actual.await.unwrap_err().kind(), Kind::Throttled);
}

#[tokio::test]
async fn only_gaps_is_error() {
    let actual = ask(Scripted {
        gap: true,
        ..Scripted::default()
    });
    assert_eq!(actual.await.unwrap_err().kind(), Kind::Denied);
}

#[tokio::test]
async fn malformed_response_discards_contacts() {
    let actual = ask(Scripted {
        contacts: TWO,
        end: End::Fails(Kind::Answer),
        ..Scripted::default()
    });
    assert_eq!(actual.await.unwrap_err().kind(), Kind::Answer);
}

#[tokio::test(start_paused = true)]
async fn deadline_keeps_contacts_found_so_far() {
    let started = tokio::time::Instant::now();
    let answer = ask(Scripted {
        contacts: TWO,
        end: End::Hangs,
        ..Scripted::default()
    });
    let answer = answer.await.unwrap();
    assert_eq!(started.elapsed().as_secs(), 30);
    assert_eq!(contact_list(&answer), ["10.0.0.1", "10.0.0.2"]);
    assert_eq!(gaps(&answer), [Kind::Timeout]);
    let nothing = ask(Scripted {
        end: End::Hangs,
        ..Scripted::default()
    });
    assert_eq!(nothing.await.unwrap_err().kind(), Kind::Timeout);
}

#[derive(Debug)]
struct HangingDns;

impl Dns for HangingDns {
    fn ask(&self, _question: Question) -> BoxFuture<'_, Result<Vec<Record>, crate::DnsError>> {
        Box::pin(std::future::pending())
    }
}

#[tokio::test]
async fn name_gives_all_its_addresses() {
    let ips: [IpAddr; 3] = ["2001:db8::1", "10.0.0.2", "10.0.0.1"].map(|ip| ip.parse().unwrap());
    let dns = FakeDns::default().with("consul.example", ips);
    let io = Io::new(Environment::fixed([]), dns);
    let answer = lookup("consul.example", &io).await.unwrap();
    assert_eq!(
        contact_list(&answer),
        ["10.0.0.1", "10.0.0.2", "2001:db8::1"]
    );
    assert_eq!(answer.fresh_for, Some(Duration::from_mins(1)));
    let literal = lookup("2001:db8::7", &io).await.unwrap();
    assert_eq!(
        (contact_list(&literal), literal.fresh_for),
        (vec!["2001:db8::7".to_owned()], None)
    );
}

#[tokio::test]
async fn failed_address_family_is_gap() {
    let question = |kind| Question {
        name: "half.example".to_owned(),
        kind,
        server: None,
    };
    let record = Record {
        ttl: Duration::from_secs(5),
        data: RecordData::Address([10, 0, 0, 1].into()),
    };
    let dns = FakeDns::default()
        .with_records(question(RecordKind::A), vec![record])
        .with_failure(question(RecordKind::Aaaa));
    let io = Io::new(Environment::fixed([]), dns);
    let answer = lookup("half.example", &io).await.unwrap();
    assert_eq!(contact_list(&answer), ["10.0.0.1"]);
    assert_eq!(gaps(&answer), [Kind::Unavailable]);
}

#[tokio::test(start_paused = true)]
async fn unknown_name_and_dns_timeout_are_errors() {
    let absent = lookup("nobody.example", &closed()).await.unwrap_err();
    assert_eq!(absent.kind(), Kind::Absent);
    let io = Io::new(Environment::fixed([]), HangingDns);
    let late = tokio::time::timeout(Duration::from_secs(31), lookup("slow.example", &io));
    assert_eq!(late.await.unwrap().unwrap_err().kind(), Kind::Timeout);
}

#[tokio::test]
async fn result_has_outcome_of_every_instance() {
    let answer = ask(Scripted {
        contacts: TWO,
        ..Scripted::default()
    });
    let answer = answer.await.unwrap();
    let fates: Vec<(String, bool)> = answer
        .seen
        .iter()
        .map(|(instance, fate)| (instance.label(), matches!(fate, Fate::Kept(_))))
        .collect();
    let kept = |ip: &str| (ip.to_owned(), true);
    assert_eq!(fates, TWO.iter().map(|ip| kept(ip)).collect::<Vec<_>>());
}

#[tokio::test]
async fn single_quotes_are_named_if_a_lookup_fails_or_finds_nothing() {
    for (value, has_hint) in [("'hunter2'", true), ("\"hunter2\"", false)] {
        for end in [Scripted::default().end, End::Fails(Kind::Credentials)] {
            let query = parse(&format!("provider=scripted tag_key={value}")).unwrap();
            let notes = Notes::default();
            let lookup = Lookup {
                query: &query,
                io: &closed().with_notes(&notes),
                limits: &Limits::default(),
            };
            let provider = Scripted {
                end,
                ..Scripted::default()
            };
            let output = match run(&provider, lookup).await {
                Ok(answer) => answer.why_empty(&notes).unwrap(),
                Err(error) => error.to_string(),
            };
            assert_eq!(output.contains("quotes in `tag_key`"), has_hint, "{output}");
            assert!(!output.contains("hunter2"), "{output}");
        }
    }
}

#[tokio::test]
async fn too_many_instances_are_an_error_not_a_partial_answer() {
    let of = |count| Scripted {
        contacts: vec!["10.0.0.1"; count].leak(),
        ..Scripted::default()
    };
    assert!(ask(of(100_000)).await.unwrap().is_complete());
    let error = ask(of(100_001)).await.unwrap_err();
    assert_eq!(error.kind(), Kind::Answer);
    assert!(
        error
            .to_string()
            .contains("more than 100000 instances in all"),
        "{error}"
    );
}

#[tokio::test]
async fn nothing_is_requested_or_used_past_the_limit_in_bytes() {
    // Exoscale takes a zone that fails for a gap, and goes on.
    let zones: Vec<_> = (1..=12).map(|zone| format!("zone-{zone}")).collect();
    let query = format!(
        "provider=exoscale tag_key=role tag_value=server api_key=k api_secret=s zone={}",
        zones.join(",")
    );
    let page = format!("{:<1000}", r#"{"instances":[]}"#);
    let mut mock = MockServer::expecting(vec![Exchange::get("/v2/instance").json(&page); 9]).await;
    mock.limits.body_bytes = page.len();
    let error = mock.resolve(&query).await.unwrap_err();
    assert!(
        error.to_string().contains("more than 8000 bytes in all"),
        "{error}"
    );
    mock.finish();
}

#[tokio::test]
async fn ca_precedence_is_vendor_file_vendor_directory_system_file() {
    let files = ["/ca/..data", "/ca/a", "/ca/b", "/system"].into_iter();
    let files = files.fold(FakeFiles::default(), |files, path| files.with(path, path));
    for (keys, variable, wanted) in [
        ("consul", "CONSUL_CAPATH", "/ca/a\n/ca/b\n"),
        ("nomad", "NOMAD_CAPATH", "/ca/a\n/ca/b\n"),
        ("nomad ca_file=/ca/b", "NOMAD_CAPATH", "/ca/b"),
        ("nomad", "CONSUL_CAPATH", "/system"),
    ] {
        let variables = Environment::fixed([(variable, "/ca"), ("SSL_CERT_FILE", "/system")]);
        let io = &Io::new(variables, FakeDns::default()).with_files(files.clone());
        let query = &Query::parse(&format!("provider={keys} service=a")).unwrap();
        let limits = &Limits::default();
        let found = route(Lookup { query, io, limits }).await.unwrap().roots_pem;
        assert_eq!(found.as_deref(), Some(wanted.as_bytes()), "{keys}");
    }
}
