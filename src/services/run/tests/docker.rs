//! Docker checks against a mock of the daemon.

use std::sync::atomic::{AtomicBool, Ordering};

use axum::extract::Path;
use axum::http::StatusCode;
use axum::routing::{get, post};
use axum::{Json, Router};
use serde_json::{Value, json};

use super::*;
use crate::run::docker::run;

/// A daemon with the container `web`, in which `exit N` prints a line and ends with that code.
fn daemon() -> Router {
    let create = async |Json(body): Json<Value>| {
        assert_eq!(body["Cmd"][0], "exit");
        (StatusCode::CREATED, Json(json!({"Id": body["Cmd"][1]})))
    };
    // Every other inspection finds the program still running.
    let has_ended = Arc::new(AtomicBool::new(false));
    let inspect = move |Path(code): Path<u8>| {
        let has_ended = has_ended.fetch_not(Ordering::Relaxed);
        let state = json!({"Running": !has_ended, "ExitCode": has_ended.then_some(code)});
        std::future::ready(Json(state))
    };
    Router::new()
        .route("/containers/web/exec", post(create))
        .route("/exec/{id}/start", post(async || "printed\n"))
        .route("/exec/{id}/json", get(inspect))
}

#[tokio::test]
async fn exit_code_in_the_container_is_the_state() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("docker.sock");
    let unix = tokio::net::UnixListener::bind(&path).unwrap();
    let tcp = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let hosts = [
        format!("unix://{}", path.display()),
        format!("tcp://{}", tcp.local_addr().unwrap()),
    ];
    tokio::spawn(axum::serve(unix, daemon()).into_future());
    tokio::spawn(axum::serve(tcp, daemon()).into_future());
    let tls = Connector::default();
    for host in hosts {
        for (container, code, health, output) in [
            ("web", "0", Health::Passing, "printed\n"),
            ("web", "1", Health::Warning, "printed\n"),
            ("web", "2", Health::Critical, "printed\n"),
            ("db/../web", "0", Health::Critical, "404 Not Found"),
        ] {
            let args = ["exit", code].map(str::to_owned);
            let outcome = run(&host, container, &args, &tls, 100).await;
            assert_eq!(outcome.health, health, "{outcome:?}");
            assert!(outcome.output.contains(output), "{outcome:?}");
        }
    }
}
