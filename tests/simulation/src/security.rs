//! A secured cluster: mutual TLS, gossip encryption, default deny, and clients that enrol with the
//! identity of their machine or with a join token.

use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::future::join_all;
use quorate::tls::make::{Ca, Wish};
use serde_json::json;
use tempfile::TempDir;
use tokio::time::sleep;

use crate::clock::{Clock, DAY_MS};
use crate::computer::{Process, Running};
use crate::platform::{ACCOUNTS, Platform};

/// The operator's token. An open cluster ignores it, like the others.
pub const MANAGEMENT: &str = "00000000-1111-4111-8111-000000000001";
/// The token of the workload.
pub const APPLICATION: &str = "00000000-1111-4111-8111-000000000002";
/// A token that expires an hour after its creation, so it must outlast every run.
pub const EXPIRING: &str = "00000000-1111-4111-8111-000000000003";
const GOSSIP_KEY: &str = "c2ltdWxhdGVkLWdvc3NpcC1rZXktb2YtMzItYnl0ZXM=";
const CLIENT_ACL: &str = r#"--hcl=acl { enabled = true, default_policy = "deny" }"#;
const RULES: &str = r#"key_prefix "" { policy = "write" } session_prefix "" { policy = "write" }
    service "web" { policy = "write" } node_prefix "" { policy = "read" }"#;

/// The secrets of one cluster.
#[derive(Debug)]
pub struct Security {
    dir: TempDir,
    platform: Arc<Platform>,
    /// How many join tokens the operator creates.
    wanted: usize,
    /// The unused join tokens; `None` until the operator has set the cluster up.
    join_tokens: Mutex<Option<Vec<String>>>,
}

impl Security {
    /// Creates the CA and the servers' certificate.
    pub fn new(join_tokens: usize) -> Arc<Self> {
        let security = Self {
            dir: tempfile::tempdir().unwrap(),
            platform: Arc::new(Platform::new()),
            wanted: join_tokens,
            join_tokens: Mutex::default(),
        };
        security.create_ca("");
        std::fs::copy(security.file("ca"), security.file("first-ca")).unwrap();
        let key = security.platform.public_key_pem();
        std::fs::write(security.file("platform-key"), key).unwrap();
        Arc::new(security)
    }

    /// Creates a CA and a certificate for the servers, in files whose names have this prefix.
    fn create_ca(&self, prefix: &str) {
        let months_ago = Clock::default();
        months_ago.set_error(-60 * DAY_MS);
        months_ago.enter();
        let ca = Ca {
            common_name: format!("{prefix}simulated"),
            days: 365,
            domains: Vec::new(),
        };
        let server = Wish {
            name: "server.dc1.consul".to_owned(),
            days: 300,
            dns_names: Vec::new(),
            addresses: Vec::new(),
        };
        let file = |name: &str| self.file(&format!("{prefix}{name}"));
        let ca = ca.make().unwrap();
        std::fs::write(file("ca"), ca.certificate).unwrap();
        std::fs::write(file("ca-key"), ca.key).unwrap();
        let server = server.make(&file("ca"), &file("ca-key")).unwrap();
        std::fs::write(file("server"), server.certificate).unwrap();
        std::fs::write(file("server-key"), server.key).unwrap();
    }

    /// Adds a second CA to the servers' `ca_file`.
    pub fn add_ca(&self) {
        self.create_ca("next-");
        let both = ["ca", "next-ca"].map(|name| std::fs::read_to_string(self.file(name)).unwrap());
        std::fs::write(self.file("ca"), both.concat()).unwrap();
    }

    /// Gives the servers a certificate from the second CA, and takes the first away.
    pub fn switch_ca(&self) {
        for name in ["ca", "server", "server-key"] {
            std::fs::copy(self.file(&format!("next-{name}")), self.file(name)).unwrap();
        }
    }

    /// The issuer of the machines' identities.
    pub fn platform(&self) -> Arc<Platform> {
        Arc::clone(&self.platform)
    }

    /// The arguments of a client with such an identity. They never change.
    pub fn platform_words(&self) -> [String; 2] {
        let ca = self.file("first-ca");
        let settings = format!(
            r#"--hcl=secure_join {{ enabled = true, platform = "gce" }}
            tls {{ defaults {{ ca_file = {ca:?} }} }}"#
        );
        [CLIENT_ACL.to_owned(), settings]
    }

    /// The secrets of another datacenter, with the same CA.
    pub fn for_datacenter(&self, name: &str, join_tokens: usize) -> Arc<Self> {
        let other = Self::new(join_tokens);
        let server = Wish {
            name: format!("server.{name}.consul"),
            days: 300,
            dns_names: Vec::new(),
            addresses: Vec::new(),
        };
        let server = server.make(&self.file("ca"), &self.file("ca-key")).unwrap();
        std::fs::copy(self.file("ca"), other.file("ca")).unwrap();
        std::fs::write(other.file("server"), server.certificate).unwrap();
        std::fs::write(other.file("server-key"), server.key).unwrap();
        other
    }

    fn file(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// The arguments of a server.
    pub fn server_words(&self) -> Vec<String> {
        let [ca, cert, key] = ["ca", "server", "server-key"].map(|name| self.file(name));
        let issuer = self.file("platform-key");
        let rules = ACCOUNTS.map(|account| {
            format!(
                r#"rules {{ platform = "gce", project = "shop", service_account = "{account}"
                           public_key_file = {issuer:?} }}"#
            )
        });
        let rules = rules.join("\n");
        vec![format!(
            r#"--hcl=encrypt = "{GOSSIP_KEY}"
            secure_join {{ allow_tokens = true
                           {rules} }}
            acl {{ enabled = true, default_policy = "deny"
                   tokens {{ initial_management = "{MANAGEMENT}", agent = "{MANAGEMENT}" }} }}
            tls {{ defaults {{ ca_file = {ca:?}, cert_file = {cert:?}, key_file = {key:?} }}
                   internal_rpc {{ verify_incoming = true, verify_server_hostname = true }} }}"#
        )]
    }

    /// The arguments of a client with a join token.
    pub fn client_words(join_token: &str) -> Vec<String> {
        vec![CLIENT_ACL.to_owned(), format!("--join-token={join_token}")]
    }

    /// Whether the operator has created all tokens.
    pub fn is_set_up(&self) -> bool {
        self.join_tokens.lock().unwrap().is_some()
    }

    /// Hands out a join token, once there are some.
    pub fn take_join_token(&self) -> Option<String> {
        let mut tokens = self.join_tokens.lock().unwrap();
        Some(tokens.as_mut()?.pop().expect("too few join tokens"))
    }

    /// Acts as the operator at one server, until the set-up has succeeded at any.
    pub async fn set_up(self: Arc<Self>, process: Process) {
        while !self.is_set_up() {
            sleep(Duration::from_millis(rand::random_range(100..600))).await;
            let Some(agent) = process.agent().filter(|it| it.node.why().is_ready()) else {
                continue;
            };
            if let Some(tokens) = self.create_tokens(&agent).await {
                self.join_tokens.lock().unwrap().get_or_insert(tokens);
            }
        }
    }

    async fn create_tokens(&self, agent: &Running) -> Option<Vec<String>> {
        let put = |path, body| agent.put(MANAGEMENT, path, body);
        // An earlier attempt may have created these, so only the tokens' existence counts.
        let policy = json!({"Name": "application", "Rules": RULES});
        drop(put("/v1/acl/policy", policy).await);
        for (secret, ttl) in [(APPLICATION, "0s"), (EXPIRING, "1h")] {
            let policies = json!([{"Name": "application"}]);
            let token = json!({"SecretID": secret, "Policies": policies, "ExpirationTTL": ttl});
            drop(put("/v1/acl/token", token).await);
            agent.get(secret, "/v1/acl/token/self").await.ok()?;
        }
        let created = (0..self.wanted).map(|_| put("/v1/secure-join/tokens", json!({"TTL": "1h"})));
        let created = join_all(created).await.into_iter();
        created
            .map(|token| Some(token.ok()?["Token"].as_str()?.to_owned()))
            .collect()
    }
}
