//! Keeps a file with the CAs that verify the HTTPS ports of this datacenter's agents.
//!
//! It is for programs. The agent never trusts it, because a node CA must not vouch for a server.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::time::Duration;

use quorate_api::enrolment::Operation;
use quorate_base::datadir::DataDir;
use quorate_base::host::{LogLimiter, replace_file};
use quorate_base::log::warn;
use quorate_base::tls::Tls;
use quorate_base::tls::make::certificate_pem;
use quorate_base::types::FleetInterval;
use quorate_cluster::Cluster;
use quorate_enrol::Backoff;
use quorate_server::protocol::call;
use serde_json::Value;
use tokio::time::{Instant, sleep};

const FILE: &str = "https-ca.pem";
/// How often the agent looks whether its own certificate has changed. That needs no request.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// How often it asks for the node CAs otherwise. 10,000 clients learn a new one within nine minutes.
const REFRESH: FleetInterval = FleetInterval {
    least: Duration::from_secs(5),
    per_second: 20,
};

/// Runs until the agent stops.
#[expect(clippy::infinite_loop, reason = "the task set ends it with the agent")]
pub(crate) async fn run(cluster: Cluster, dir: DataDir, tls: Tls) {
    let mut certificate = None;
    let mut due = Instant::now();
    let mut retries = Backoff::default();
    let mut log = LogLimiter::default();
    loop {
        cluster.router.servers_known().await;
        let current = tls.issued_certificate();
        if current != certificate || Instant::now() >= due && retries.attempt() {
            certificate = current;
            due = Instant::now();
            match Box::pin(refresh(&cluster, &dir, &tls)).await {
                Ok(true) => {
                    due += REFRESH.at(cluster.peers.fleet());
                    retries = Backoff::default();
                }
                Err(error) if log.allow((), due).is_some() => {
                    warn!(target: "agent", file = FILE, %error, "cannot write the CAs for HTTPS, will retry");
                }
                Ok(false) | Err(_) => {}
            }
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Returns whether a server has listed the node CAs.
async fn refresh(cluster: &Cluster, dir: &DataDir, tls: &Tls) -> io::Result<bool> {
    let nodes = node_cas(cluster).await;
    let is_complete = nodes.is_some();
    let servers = tls.cluster_cas();
    dir.work(move |dir| {
        dir.path()
            .map_or(Ok(()), |path| update(path, &servers, nodes))
    })
    .await?;
    Ok(is_complete)
}

async fn node_cas(cluster: &Cluster) -> Option<String> {
    let answer = cluster.router.ask(call::enrolment(Operation::Roots)).await;
    let answer: Value = serde_json::from_str(answer.ok()?.expose()).ok()?;
    let roots = answer.get("Roots")?.as_array()?.iter();
    roots.map(|root| root.get("RootCert")?.as_str()).collect()
}

/// Replaces the file in one step, and only if it changes, because programs may watch it. Nothing is
/// dropped while the node CAs are unknown.
fn update(dir: &Path, servers: &[Vec<u8>], nodes: Option<String>) -> io::Result<()> {
    let path = dir.join(FILE);
    let old = fs::read_to_string(&path).unwrap_or_default();
    let mut new = nodes.unwrap_or_else(|| old.clone());
    for ca in servers.iter().map(|ca| certificate_pem(ca)) {
        if !new.contains(&ca) {
            new.push_str(&ca);
        }
    }
    if new != old {
        // The certificates are public, and programs run as other users.
        let public = Permissions::from_mode(0o644);
        replace_file(&path, new.as_bytes(), |file| {
            // Where the mount fixes the mode, the data directory has warned already.
            drop(file.set_permissions(public));
            Ok(())
        })?;
    }
    Ok(())
}
