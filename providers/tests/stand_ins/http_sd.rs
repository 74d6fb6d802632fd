//! `http` against a server of Prometheus' `http_sd` format. Prometheus reads the same server, for
//! comparison.

use std::collections::BTreeMap;
use std::net::SocketAddrV4;

use quorate_providers::Contact;
use serde_json::Value;

use crate::{Program, Sandbox, ask, client, contact_list, eventually, program};

/// Typical target groups.
const GROUPS: &str = r#"[
    {"targets": ["10.0.0.2:8301", "10.0.0.1:8301"], "labels": {"role": "server", "dc": "eu"}},
    {"targets": ["[fd00::1]:8301", "peer.example.com:8301"], "labels": {"role": "client"}},
    {"targets": [], "labels": {"role": "nobody"}}
]"#;

const SINGLE_TARGET: &str = r#"[{"targets": ["10.0.0.9:8301"], "labels": {}}]"#;

/// Starts the server with its files.
async fn server(path: &std::path::Path, sandbox: &Sandbox) -> (Program, SocketAddrV4) {
    std::fs::create_dir(sandbox.path("lists")).unwrap();
    sandbox.write("lists/peers.json", GROUPS);
    std::fs::create_dir(sandbox.path("lists/other")).unwrap();
    sandbox.write("lists/other/calm.json", SINGLE_TARGET);
    std::fs::create_dir(sandbox.path("lists/none")).unwrap();
    let at = sandbox.port();
    let (ip, port) = (at.ip().to_string(), at.port().to_string());
    let lists = sandbox.text("lists");
    let cache = sandbox.text("");
    let serve = [
        "serve",
        "--host",
        &ip,
        "--port",
        &port,
        "--cache-dir",
        &cache,
        "--cache-refresh-interval",
        "1",
        &lists,
    ];
    let args = serve.map(str::to_owned);
    let client = client(None);
    // Until the server has read its files in the background, it responds with an error.
    let is_ready = || {
        let client = client.clone();
        async move {
            for path in ["targets", "targets/other", "targets/none"] {
                let reply = client.get(format!("http://{at}/{path}")).send().await;
                if !reply.is_ok_and(|reply| reply.status() == 200) {
                    return false;
                }
            }
            true
        }
    };
    (Program::start(path, sandbox, &args, is_ready).await, at)
}

#[tokio::test]
#[ignore = "needs Prometheus and prometheus-http-sd: just stand-ins"]
async fn http_sd_result_matches_prometheus() {
    let path = program("prometheus-http-sd");
    let sandbox = Sandbox::new();
    let (_server, at) = server(&path, &sandbox).await;
    let list = |path: &str| format!("provider=http url=http://{at}/{path}");
    let all = ask(&list("targets")).await.unwrap();
    let wanted = [
        "10.0.0.1:8301",
        "10.0.0.2:8301",
        "10.0.0.9:8301",
        "[fd00::1]:8301",
        "peer.example.com:8301",
    ];
    assert_eq!(contact_list(&all), wanted);
    assert!(all.is_complete(), "{:?}", all.gaps);
    let part = ask(&list("targets/other")).await.unwrap();
    assert_eq!(contact_list(&part), ["10.0.0.9:8301"]);
    let none = ask(&list("targets/none")).await.unwrap();
    assert!(none.contacts.is_empty() && none.is_complete(), "{none:?}");
    for wrong in ["nowhere", "targets/nowhere", "metrics"] {
        let error = ask(&list(wrong)).await;
        assert!(error.is_err(), "{wrong}: {error:?}");
    }

    let path = program("prometheus");
    let read = prometheus(&path, &sandbox, at, wanted.len()).await;
    assert_eq!(read, labelled(&all.contacts));
}

/// Targets by address, with their labels.
type Labelled = BTreeMap<String, BTreeMap<String, String>>;

fn labelled(contacts: &[Contact]) -> Labelled {
    let one = |contact: &Contact| (contact.to_string(), contact.tags.clone());
    contacts.iter().map(one).collect()
}

/// The targets that Prometheus reads from the server, once there are `many` of them.
async fn prometheus(
    path: &std::path::Path,
    sandbox: &Sandbox,
    from: SocketAddrV4,
    many: usize,
) -> Labelled {
    // The configuration drops all targets after reading them, so that Prometheus never requests
    // metrics from them.
    let config = format!(
        "scrape_configs:\n  - job_name: peers\n    http_sd_configs: [{{url: 'http://{from}/targets'}}]\n    relabel_configs: [{{action: drop}}]\n"
    );
    let config = sandbox.write("prometheus.yml", &config);
    let at = sandbox.port();
    let args = [
        format!("--config.file={config}"),
        format!("--storage.tsdb.path={}", sandbox.text("tsdb")),
        format!("--web.listen-address={at}"),
    ];
    let client = client(None);
    let ask = || {
        let reply = client
            .get(format!("http://{at}/api/v1/targets?state=dropped"))
            .send();
        async move {
            let body = reply.await.ok()?.bytes().await.ok()?;
            let body: Value = serde_json::from_slice(&body).ok()?;
            let targets = body.pointer("/data/droppedTargets")?.as_array()?.clone();
            (targets.len() == many).then_some(targets)
        }
    };
    let _program = Program::start(path, sandbox, &args, || async { ask().await.is_some() }).await;
    let targets = eventually("the targets are there", ask).await;
    let one = |target: &Value| {
        let all = target["discoveredLabels"].as_object().unwrap().clone();
        let text = |value: Value| value.as_str().unwrap().to_owned();
        let address = text(all["__address__"].clone());
        let plain = all
            .into_iter()
            .filter(|(name, _)| !name.starts_with("__") && name != "job");
        (
            address,
            plain.map(|(name, value)| (name, text(value))).collect(),
        )
    };
    targets.iter().map(one).collect()
}
