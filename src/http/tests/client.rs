//! The client: addresses, keys, and the texts of its errors.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::http::Uri;
use bytes::Bytes;
use proptest::prelude::*;
use tokio::net::TcpListener;
use tokio::sync::Semaphore;
use tokio::time::Instant;

use crate::client::path_of;
use crate::server::request::decode_path;
use crate::testing::serve_fake;
use crate::{Client, ClientError, MemberJson, NodeError};

/// Longer than anything here takes on a busy machine.
const PATIENCE: Duration = Duration::from_mins(1);

fn client(addr: SocketAddr) -> Client {
    Client::new(Some(&addr.to_string()), None).unwrap()
}

/// The hint that lists the valid address formats.
const WAYS: &str = "use host:port, http://host:port, https://host:port or unix:///path";

#[tokio::test]
async fn response_decodes_as_json() {
    let served = serve_fake().await;
    let client = client(served.addr);
    let got = client.get("/v1/agent/members", "", &[]).await.unwrap();
    let members: Vec<MemberJson> = got.json().unwrap();
    assert_eq!(members.len(), 4);
    assert!(client.find("/v1/kv/", "none", &[]).await.unwrap().is_none());
}

#[tokio::test]
async fn overload_does_not_look_final_to_the_holder_of_a_lock() {
    use quorate_base::types::ErrorKind;
    let served = serve_fake().await;
    let client = client(served.addr);
    for (kind, mode, status) in [
        (ErrorKind::Overloaded, "consistent", "code: 500"),
        (ErrorKind::Overloaded, "stale", "code: 429"),
        (ErrorKind::RateLimited, "consistent", "code: 429"),
    ] {
        served.node.fail(NodeError::of_kind(kind, ""));
        let error = client.get("/v1/kv/", "a", &[(mode, "")]).await.unwrap_err();
        assert!(error.to_string().contains(status), "{error}");
    }
}

#[tokio::test]
async fn error_text_matches_consul() {
    let served = serve_fake().await;
    served.node.fail(NodeError::NoLeader);
    let error = client(served.addr)
        .get("/v1/kv/", "a", &[])
        .await
        .unwrap_err();
    assert_eq!(
        error.to_string(),
        "Unexpected response code: 500 (No cluster leader)"
    );
    let error = client(served.addr)
        .find("/v1/x", "", &[])
        .await
        .unwrap_err();
    let text = "Unexpected response code: 404 (Invalid URL path: not a recognized HTTP API \
                endpoint)";
    assert_eq!(error.to_string(), text);
}

#[tokio::test]
async fn unreachable_agent_is_named() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let addr = listener.local_addr().unwrap();
    drop(listener);
    let params = [("segment", "_all"), ("stale", "")];
    let sent = client(addr).get("/v1/agent/members", "", &params).await;
    let text = format!(
        "Get \"http://{addr}/v1/agent/members?segment=_all&stale\": dial tcp {addr}: connect: \
         connection refused; check that the agent is running, \
         or set its address with -http-addr or CONSUL_HTTP_ADDR"
    );
    assert_eq!(sent.unwrap_err().to_string(), text);
}

#[tokio::test]
async fn non_agent_response_is_error() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let addr = listener.local_addr().unwrap();
    let page = axum::Router::new().fallback(|| async { "<html>" });
    let _serving = tokio::spawn(async move { axum::serve(listener, page).await });
    let got = client(addr).get("/v1/agent/members", "", &[]).await;
    let read: Result<Vec<MemberJson>, ClientError> = got.unwrap().json();
    let text = read.unwrap_err().to_string();
    assert!(text.contains("unexpected response from"), "{text}");
}

#[tokio::test(start_paused = true)]
async fn silent_agent_times_out_with_advice() {
    // The kernel accepts connections for this listener, as for a process that is stopped.
    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let addr = silent.local_addr().unwrap();
    let begun = Instant::now();
    let sent = client(addr).get("/v1/agent/why", "", &[]).await;
    let text = format!(
        "Get \"http://{addr}/v1/agent/why\": the agent at {addr} accepts connections but has \
         not responded for 12 s: check whether its process is hung or stopped \
         (state D or T in `ps`), and resume or restart it"
    );
    assert_eq!(sent.unwrap_err().to_string(), text);
    assert_eq!(begun.elapsed().as_secs(), 12);
}

#[tokio::test]
async fn live_agent_may_respond_slowly() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let addr = listener.local_addr().unwrap();
    // The answer is held back until the client has checked three times whether the agent is alive.
    let asked = Arc::new(Semaphore::new(0));
    let touched = Arc::clone(&asked);
    let held = async move || {
        drop(asked.acquire_many(3).await);
        "done"
    };
    let lives = async move || touched.add_permits(1);
    let app = axum::Router::new()
        .route("/v1/agent/leave", axum::routing::put(held))
        .fallback(lives);
    let _serving = tokio::spawn(async move { axum::serve(listener, app).await });
    let client = client(addr).with_liveness(Duration::from_millis(1), PATIENCE);
    let left = client.put("/v1/agent/leave", "", &[], Bytes::new()).await;
    assert_eq!(left.unwrap().text(), "done");
}

#[test]
fn invalid_address_is_explained() {
    for (address, why) in [
        ("unix://", WAYS),
        ("ftp://127.0.0.1", WAYS),
        ("127.0.0.1:port", WAYS),
        ("", WAYS),
        (
            "user:secret@127.0.0.1:8500",
            "remove the user, query or fragment",
        ),
        (
            "http://127.0.0.1:8500/?a",
            "remove the user, query or fragment",
        ),
    ] {
        match Client::new(Some(address), None) {
            Err(ClientError::Input(text)) => {
                assert_eq!(text, format!("agent address {address:?}: {why}"));
            }
            other => panic!("{address}: {other:?}"),
        }
    }
    for address in [
        "127.0.0.1:8500",
        "[::1]:8500",
        "agent",
        "http://agent:8500/prefix/",
    ] {
        assert!(Client::new(Some(address), None).is_ok(), "{address}");
    }
}

#[test]
fn debug_output_hides_token() {
    let client = Client::new(None, Some("secret-token".into())).unwrap();
    assert!(!format!("{client:?}").contains("secret-token"));
}

#[test]
fn dot_segments_are_encoded_or_rejected() {
    for key in [".", ".."] {
        assert!(
            matches!(path_of("/v1/kv/", key), Err(ClientError::Input(_))),
            "{key}"
        );
    }
    assert_eq!(path_of("/v1/kv/", "a/../b").unwrap(), "/v1/kv/a%2F..%2Fb");
    assert_eq!(
        path_of("/v1/kv/", "a//b?c d/é").unwrap(),
        "/v1/kv/a//b%3Fc%20d/%C3%A9"
    );
}

proptest! {
    #[test]
    fn key_path_round_trips(
        key in "[ -~]{0,40}|[./%]{0,12}|\\PC{0,20}",
    ) {
        match path_of("/v1/kv/", &key) {
            Err(_refused) => prop_assert!([".", ".."].contains(&key.as_str()), "{key:?}"),
            Ok(path) => {
                let uri: Uri = path.parse().unwrap();
                let arrived = decode_path(uri.path()).unwrap();
                prop_assert_eq!(arrived.strip_prefix("/v1/kv/"), Some(key.as_str()));
            }
        }
    }
}
