//! Holds each row of the manual's page on limits, at the limit and just above it.

use std::fmt::Write as _;

use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;

use super::{get, send};
use crate::testing::DevAgent;

const KIB: usize = 1 << 10;

/// The start of a row, a number in it, and a request of that size.
struct Probe {
    row: &'static str,
    stated: &'static str,
    limit: usize,
    request: fn(usize) -> (String, String),
}

#[rustfmt::skip]
const PROBES: &[Probe] = &[
    probe("value of a key", "512 KiB", 512 * KIB, |len| put("kv/k", text(len))),
    probe("transaction", "128 operations", 128, |count| put("txn", json!(vec![set_key(); count]))),
    probe("transaction", "512 KiB", 512 * KIB, |len| put("txn", padded(&json!([set_key()]), len))),
    probe("registration", "512 KiB", 512 * KIB, |len| put("agent/service/register", padded(&json!({"Name": "s"}), len))),
    probe("registration", "512 KiB", 512 * KIB, |len| put("agent/check/register", padded(&json!({"Name": "c", "TTL": "1h"}), len))),
    probe("registration", "512 KiB", 512 * KIB, |len| put("catalog/register", padded(&node("n", 1_000), len))),
    probe("metadata", "64 pairs", 64, |count| with_meta((0..count).map(|number| (number.to_string(), text(1))))),
    probe("metadata", "names of 128", 128, |len| with_meta([(text(len), text(1))])),
    probe("metadata", "values of 512", 512, |len| with_meta([(text(1), text(len))])),
    probe("ports of a service", "256", 256, |count| with_ports((0..count).map(|number| number.to_string()))),
    probe("ports of a service", "names of 63", 63, |len| with_ports([text(len)])),
    probe("node name", "128 bytes", 128, |len| put("catalog/register", node(&text(len), 1))),
    probe("payload of an event", "512 bytes", 512, |len| put("event/fire/e", text(len))),
    probe("prepared query", "name of 512", 512, |len| query(&text(len), 1)),
    probe("filter", "8 KiB", 8 * KIB, |len| filter(&format!("Node == {}", text(len - 8)))),
    probe("filter", "32 levels", 32, |depth| filter(&format!("{}Node == a{}", "(".repeat(depth), ")".repeat(depth)))),
    probe("filter", "16 regular", 16, |count| filter(&vec!["Node matches a"; count].join(" or "))),
    probe("ACL policy", "512 KiB", 512 * KIB, |len| put("acl/policy", padded(&json!({"Name": "p"}), len))),
];

/// The other rows, each with the file and the name of its test.
#[rustfmt::skip]
const OTHERS: &[(&str, &str, &str)] = &[
    ("request line", HERE, "head_is_limited_in_bytes_and_in_headers"),
    ("time for a request", "src/http/tests/bounds.rs", "incomplete_head_times_out"),
    ("[groups]", "src/enrol/groups/edit.rs", "change_that_cannot_be_meant_is_refused"),
    ("output of an agent's check", HERE, "output_of_a_check_is_cut"),
    ("login", HERE, "login_is_limited_in_its_token_and_its_metadata"),
    ("uploaded snapshot", HERE, "snapshot_larger_than_the_disk_is_refused_before_its_upload"),
    ("wait of a blocking", "src/http/tests/params.rs", "wait_is_bounded_and_gets_a_sixteenth_of_jitter_at_most"),
    ("catalog and ACL objects", "src/http/archive/mod.rs", "only_what_is_no_key_counts_towards_the_limit"),
    ("record in a snapshot", "src/http/archive/tests_of_consul.rs", "record_may_have_eight_mebibytes"),
    ("entry in the data", "src/cli/kv/entries.rs", "large_entry_is_read_and_an_endless_one_is_refused"),
    ("configuration or", "src/config/tests/mistakes.rs", "file_may_have_one_mebibyte"),
    ("all configuration", "src/config/tests/mistakes.rs", "values_beyond_the_limit_are_the_only_mistake"),
    ("DNS query", "src/agent/tests/dns/sockets.rs", "oversized_tcp_query_closes_connection"),
    ("DNS answer", "src/agent/tests/dns/names.rs", "answer_over_tcp_has_what_fits_into_a_message"),
    ("gossip keys", "src/gossip/keys.rs", "keyring_holds_nine_keys"),
    ("live members", "src/gossip/wire/message.rs", "list_of_too_many_records_is_malformed"),
    ("other datacenters", "src/autojoin/peers/datacenters/tests.rs", "datacenters_and_hints_are_limited"),
    ("a `provider=` string", "providers/common/grammar/tests/mod.rs", "text_length_limit_is_exact"),
    ("one lookup", "providers/aws/tests/failures.rs", "response_size_limit_is_exact"),
    ("YAML", "providers/common/yaml.rs", "document_may_reach_the_limits"),
];

const HERE: &str = "src/agent/tests/http/limits.rs";

const fn probe(
    row: &'static str,
    stated: &'static str,
    limit: usize,
    request: fn(usize) -> (String, String),
) -> Probe {
    Probe {
        row,
        stated,
        limit,
        request,
    }
}

fn text(len: usize) -> String {
    "x".repeat(len)
}

fn padded(body: &Value, len: usize) -> String {
    let body = body.to_string();
    " ".repeat(len - body.len()) + &body
}

fn put(path: &str, body: impl std::fmt::Display) -> (String, String) {
    (format!("PUT /v1/{path}"), body.to_string())
}

fn set_key() -> Value {
    json!({"KV": {"Verb": "set", "Key": "k"}})
}

fn node(name: &str, value_len: usize) -> Value {
    json!({"Node": name, "Address": "192.0.2.1", "NodeMeta": {"a": text(value_len)}})
}

fn with_meta(pairs: impl IntoIterator<Item = (String, String)>) -> (String, String) {
    let meta: Value = pairs.into_iter().collect();
    put("agent/service/register", json!({"Name": "s", "Meta": meta}))
}

fn with_ports(names: impl IntoIterator<Item = String>) -> (String, String) {
    let port =
        |(name, port): (String, u16)| json!({"Name": name, "Port": port, "Default": port == 1});
    let ports: Value = names.into_iter().zip(1..).map(port).collect();
    put(
        "agent/service/register",
        json!({"Name": "s", "Ports": ports}),
    )
}

fn query(name: &str, tag_len: usize) -> (String, String) {
    let body = json!({"Name": name, "Service": {"Service": "s", "Tags": [text(tag_len)]}});
    ("POST /v1/query".to_owned(), body.to_string())
}

fn filter(expression: &str) -> (String, String) {
    let target = format!(
        "GET /v1/catalog/nodes?filter={}",
        expression.replace(' ', "+")
    );
    (target, String::new())
}

fn repository_file(path: &str) -> String {
    std::fs::read_to_string(format!("{}/../../{path}", env!("CARGO_MANIFEST_DIR"))).unwrap()
}

/// An agent that allows everything, and manages ACL objects.
async fn agent() -> DevAgent {
    let acl = r#"--hcl=acl { enabled = true, default_policy = "allow", tokens { initial_management = "root", default = "root" } }"#;
    DevAgent::with(&[acl]).await
}

/// Sends the head of a request, and returns the status.
async fn status_of(agent: &DevAgent, head: &str) -> u16 {
    let mut stream = BufReader::new(TcpStream::connect(agent.as_ref()).await.unwrap());
    let request = format!("{head}Host: localhost\r\n\r\n");
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut line = String::new();
    stream.read_line(&mut line).await.unwrap();
    line.split(' ').nth(1).unwrap().parse().unwrap()
}

#[test]
fn every_row_has_a_test() {
    let page = repository_file("docs/limits.md");
    let rows = page.lines().filter_map(|line| line.strip_prefix("| "));
    for row in rows.filter(|row| !row.starts_with("what")) {
        let probes: Vec<_> = PROBES
            .iter()
            .filter(|probe| row.starts_with(probe.row))
            .collect();
        assert!(
            probes.iter().all(|probe| row.contains(probe.stated)),
            "{row}"
        );
        let mut others = OTHERS.iter().filter(|(start, ..)| row.starts_with(start));
        let has_other =
            others.any(|(_, file, test)| repository_file(file).contains(&format!("fn {test}(")));
        assert!(has_other || !probes.is_empty(), "{row}");
    }
}

#[tokio::test]
async fn request_at_a_limit_succeeds_and_a_larger_one_is_refused() {
    let agent = agent().await;
    let succeeds = async |(target, body): (String, String)| {
        let seen = send(&agent, &target, &body).await;
        (seen.status == 200).then_some(()).ok_or(seen.body)
    };
    for Probe {
        row,
        stated,
        limit,
        request,
    } in PROBES
    {
        assert!(
            succeeds(request(limit + 1)).await.is_err(),
            "{row}: {stated}"
        );
        assert_eq!(succeeds(request(*limit)).await, Ok(()), "{row}: {stated}");
    }
    // A query counts as it is stored, with its id and its empty fields.
    assert!(succeeds(query("q", 64 * KIB)).await.is_err());
    assert_eq!(succeeds(query("q", 64 * KIB - 100)).await, Ok(()));
}

#[tokio::test]
async fn results_of_a_transaction_are_limited() {
    let agent = DevAgent::start().await;
    agent.set("k", text(512 * KIB - 200).as_bytes()).await;
    // The last operation fails, so that no response has to be encoded.
    let failing = json!({"KV": {"Verb": "get", "Key": "missing"}});
    for (count, is_refused) in [(120, false), (121, true)] {
        let mut operations = vec![json!({"KV": {"Verb": "get", "Key": "k"}}); count];
        operations.extend((!is_refused).then(|| failing.clone()));
        let seen = send(&agent, "PUT /v1/txn", &json!(operations).to_string()).await;
        assert_eq!(
            seen.status == 413,
            is_refused,
            "{} {:.200}",
            seen.status,
            seen.body
        );
    }
}

#[tokio::test]
async fn head_is_limited_in_bytes_and_in_headers() {
    let agent = DevAgent::start().await;
    for (headers, value_len, status) in [
        (99, 1, 200),
        (100, 1, 431),
        (1, 64 * KIB - 100, 200),
        (1, 64 * KIB, 431),
    ] {
        let mut head = "GET /v1/status/leader HTTP/1.1\r\n".to_owned();
        for number in 0..headers {
            write!(head, "X-{number}: {}\r\n", text(value_len)).unwrap();
        }
        assert_eq!(
            status_of(&agent, &head).await,
            status,
            "{headers} of {value_len}"
        );
    }
}

#[tokio::test]
async fn output_of_a_check_is_cut() {
    let agent = DevAgent::start().await;
    send(
        &agent,
        "PUT /v1/agent/check/register",
        r#"{"Name": "c", "TTL": "1h"}"#,
    )
    .await;
    for len in [4 * KIB, 4 * KIB + 1] {
        let update = json!({"Status": "passing", "Output": text(len)}).to_string();
        send(&agent, "PUT /v1/agent/check/update/c", &update).await;
        let checks = get(&agent, "/v1/agent/checks").await.body;
        assert!(checks.contains(&text(4 * KIB)) && !checks.contains(&text(4 * KIB + 1)));
        assert_eq!(checks.contains("captured"), len > 4 * KIB);
    }
}

#[tokio::test]
async fn login_is_limited_in_its_token_and_its_metadata() {
    let agent = agent().await;
    let key = "-----BEGIN PUBLIC KEY-----\n\
        MFkwEwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAEawhg/LlFb9g0bE63gdFOm6ypmp5b\n\
        5JIQUP0uu/vT2E5QYGlHZtVPTRd4Np3YmrfL01HITVV5DTpr1rxNifXtcA==\n\
        -----END PUBLIC KEY-----";
    let method = json!({"Name": "m", "Type": "jwt", "Config": {"JWTValidationPubKeys": [key]}});
    let created = send(&agent, "PUT /v1/acl/auth-method", &method.to_string()).await;
    assert_eq!(created.status, 200, "{}", created.body);
    for (token_len, meta_len, error) in [
        (32 * KIB, 4 * KIB - 40, None),
        (32 * KIB + 1, 1, Some("longer than")),
        (1, 4 * KIB, Some("larger than")),
    ] {
        let login = json!({"AuthMethod": "m", "BearerToken": text(token_len), "Meta": {"a": text(meta_len)}});
        let seen = send(&agent, "POST /v1/acl/login", &login.to_string())
            .await
            .body;
        let named = ["longer than", "larger than"]
            .into_iter()
            .find(|words| seen.contains(words));
        assert_eq!(named, error, "{seen}");
    }
}

#[tokio::test]
async fn snapshot_larger_than_the_disk_is_refused_before_its_upload() {
    let agent = DevAgent::start().await;
    let head = format!(
        "PUT /v1/snapshot HTTP/1.1\r\nContent-Length: {}\r\n",
        1_u64 << 60
    );
    assert_eq!(status_of(&agent, &head).await, 413);
}
