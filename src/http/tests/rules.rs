//! The effect of the operator's settings on requests and answers.

use std::collections::BTreeMap;
use std::io::Read as _;
use std::time::Duration;

use flate2::read::GzDecoder;
use quorate_config::HttpConfig;
use quorate_config::testing::defaults;

use super::{get, send};
use crate::Consistency;
use crate::testing::{Served, serve_fake, serve_fake_with};

#[tokio::test]
async fn blocked_path_covers_subpaths_and_encodings() {
    let served = serve_fake_with(HttpConfig {
        block_endpoints: vec!["/v1/agent/self".to_owned(), "/v1/kv/a".to_owned()],
        ..defaults().http
    })
    .await;
    for (path, status) in [
        ("/v1/agent/self", 403),
        ("/v1/kv/a/b", 403),
        ("/v1/kv/%61/b", 403),
        ("/v1/kv/b", 404),
        ("/v1/agent/members", 200),
    ] {
        assert_eq!(get(&served, path).await.status, status, "{path}");
    }
}

#[tokio::test]
async fn writes_are_limited_to_allowed_networks() {
    for (network, status) in [("127.0.0.0/8", 200), ("192.0.2.0/24", 403)] {
        let served = serve_fake_with(HttpConfig {
            allow_write_from: vec![network.parse().unwrap()],
            ..defaults().http
        })
        .await;
        assert_eq!(send(&served, "PUT /v1/kv/a", "b").await.status, status);
        assert_eq!(get(&served, "/v1/agent/members").await.status, 200);
    }
}

#[tokio::test]
async fn configured_headers_are_added_to_responses() {
    let headers = [
        ("Access-Control-Allow-Origin", "*"),
        ("Vary", "Origin"),
        ("Content-Type", "text/html"),
    ];
    let headers: BTreeMap<_, _> = headers
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .into();
    let served = serve_fake_with(HttpConfig {
        response_headers: headers,
        ..defaults().http
    })
    .await;
    for path in ["/v1/agent/members", "/ui/", "/nowhere"] {
        let seen = get(&served, path).await;
        assert_eq!(seen.header("access-control-allow-origin"), "*", "{path}");
        let vary: Vec<_> = seen.headers.get_all("vary").iter().collect();
        assert_eq!(vary, ["Origin", "Accept-Encoding"]);
    }
    let seen = get(&served, "/v1/agent/members").await;
    assert_eq!(seen.header("content-type"), "application/json");
}

#[tokio::test]
async fn value_and_transaction_limits_are_configurable() {
    let served = serve_fake_with(HttpConfig {
        max_value_bytes: 10,
        max_txn_bytes: 100,
        max_body_bytes: 20,
        ..defaults().http
    })
    .await;
    assert_eq!(
        send(&served, "PUT /v1/kv/a", "0123456789").await.status,
        200
    );
    let seen = send(&served, "PUT /v1/kv/a", "0123456789x").await;
    assert_eq!(seen.status, 413);
    assert!(seen.body.contains("max size: 10 bytes"), "{}", seen.body);
    let seen = send(&served, "PUT /v1/txn", &" ".repeat(101)).await;
    assert!(
        seen.body.contains("limits.txn_max_req_len"),
        "{}",
        seen.body
    );
    let seen = send(&served, "PUT /v1/session/create", &" ".repeat(21)).await;
    assert!(
        seen.body.contains("http_max_request_body_size"),
        "{}",
        seen.body
    );
    let long = r#"[{"KV":{"Verb":"set","Key":"a","Value":"MDEyMzQ1Njc4OWFi"}}]"#;
    let seen = send(&served, "PUT /v1/txn", long).await;
    assert_eq!(
        seen.body,
        "Value for key \"a\" is too large (12 > 10 bytes)"
    );
}

#[tokio::test]
async fn wait_times_and_discovery_staleness_are_configurable() {
    let served = serve_fake_with(HttpConfig {
        default_wait: Duration::from_secs(16),
        max_wait: Duration::from_secs(32),
        discovery_max_stale: Duration::from_secs(10),
        ..defaults().http
    })
    .await;
    let asked = async |served: &Served, path: &str| {
        get(served, path).await;
        served.node.reads.lock().unwrap().pop().unwrap()
    };
    let read = asked(&served, "/v1/kv/none?index=1").await;
    assert!((16..=17).contains(&read.wait.as_secs()), "{:?}", read.wait);
    assert_eq!(read.consistency, Consistency::Default);
    let read = asked(&served, "/v1/kv/none?index=1&wait=10m").await;
    assert!((32..=34).contains(&read.wait.as_secs()), "{:?}", read.wait);
    let read = asked(&served, "/v1/catalog/nodes").await;
    assert_eq!(read.consistency, Consistency::Stale);
    let read = asked(&served, "/v1/catalog/nodes?consistent").await;
    assert_eq!(read.consistency, Consistency::Consistent);
}

#[tokio::test]
async fn large_response_is_gzipped_if_accepted() {
    let served = serve_fake().await;
    let client = reqwest::Client::builder()
        .tls_backend_preconfigured(crate::plain_http().unwrap())
        .no_proxy()
        .build()
        .unwrap();
    let ask = async |path: &str, takes: &str| {
        let url = format!("http://{}{path}", served.addr);
        let request = client.get(url).header("accept-encoding", takes);
        let answer = request.send().await.unwrap();
        let form = answer.headers().get("content-encoding").cloned();
        (form, answer.bytes().await.unwrap())
    };
    let (form, plain) = ask("/ui/", "identity").await;
    assert_eq!(form, None);
    let (form, packed) = ask("/ui/", "deflate, gzip;q=1.0").await;
    assert_eq!(form.unwrap(), "gzip");
    assert!(packed.len() < plain.len() / 2);
    let mut unpacked = Vec::new();
    let read = GzDecoder::new(&packed[..]).read_to_end(&mut unpacked);
    assert_eq!((read.unwrap(), &unpacked[..]), (plain.len(), &plain[..]));
    assert_eq!(ask("/ui/", "gzip;q=0").await.0, None);
    assert_eq!(ask("/v1/status/leader", "gzip").await.0, None);
}
