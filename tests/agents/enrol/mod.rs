//! Clients that hold no secret join a cluster with mutual TLS, gossip encryption and default deny.

mod administrator;
mod aws;
mod azure;
#[cfg(feature = "aws")]
mod by_tag;
mod client;
mod closed;
mod consul;
mod damage;
#[cfg(feature = "aws")]
mod disaster;
mod first_requests;
mod grants;
mod groups;
mod keys;
pub(crate) mod lasting;
mod life;
mod members;
mod mistakes;
mod names;
mod pages;
mod platforms;
mod returning;
mod reviews;
mod rights;
mod rotation;
pub(crate) mod secret;
mod secrets;
#[cfg(feature = "aws")]
mod terminated;
mod tokens;
mod verified_https;

use std::path::PathBuf;

use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use serde_json::{Value, json};

use crate::agents::tls::{Pki, flag};
use crate::support::{Agent, Output, STEADY, World, eventually, quorate};

pub(crate) const ROOT: &str = "0f0e0d0c-0b0a-4908-8706-050403020100";
const GOSSIP_KEY: &str = "MDEyMzQ1Njc4OWFiY2RlZg==";
/// Retries soon, so that a test does not wait for the backoff.
pub(crate) const EAGER: &str = "-retry-interval=500ms";

pub(crate) type Env = Vec<(String, String)>;

pub(crate) fn env(name: &str, value: &str) -> Env {
    vec![(name.to_owned(), value.to_owned())]
}

pub(crate) struct Secured {
    pub(crate) servers: Vec<Agent>,
    pub(crate) world: World,
}

impl Secured {
    /// Starts servers with these further settings, and waits until they are ready.
    pub(crate) async fn start(world: World, count: u8, settings: &str) -> Self {
        let pki = Pki::new(&world, "pki");
        let common = format!(
            "encrypt = \"{GOSSIP_KEY}\"\n{settings}\nacl {{\n enabled = true\n \
             default_policy = \"deny\"\n tokens {{ initial_management = \"{ROOT}\" }}\n}}"
        );
        let files = [
            pki.mutual(&world, "tls.hcl", "server"),
            world.write("common.hcl", &common),
        ];
        let steady = if count > 1 { STEADY } else { EAGER };
        let servers = world.servers(count, &[&flag(&files[0]), &flag(&files[1]), steady]);
        for server in &servers {
            until_reported(server, "ready", "").await;
        }
        Self { servers, world }
    }

    fn ca(&self) -> PathBuf {
        self.world.path("pki/consul-agent-ca.pem")
    }

    /// The setting with the public CA certificate.
    pub(crate) fn trust(&self) -> String {
        let ca = self.ca().display().to_string();
        format!("-hcl=tls {{ defaults {{ ca_file = {ca:?} }} }}")
    }

    /// Starts the n-th agent as a client that knows the addresses of the servers.
    pub(crate) fn client(&self, n: u8, more: &[&str], env: Env) -> Agent {
        let join = |server: &Agent| format!("-retry-join={}", server.addr());
        let join: Vec<String> = self.servers.iter().map(join).collect();
        let flags = join.iter().map(String::as_str).chain([EAGER]);
        self.world.agent_in(
            n,
            &flags.chain(more.iter().copied()).collect::<Vec<_>>(),
            env,
        )
    }

    async fn try_run(&self, words: &[&str]) -> Output {
        let addr = format!("{}:8500", self.servers[0].addr());
        let variables = [
            env("CONSUL_HTTP_ADDR", &addr),
            env("CONSUL_HTTP_TOKEN", ROOT),
        ];
        crate::support::quorate_with(words, variables.concat()).await
    }

    /// Runs a command with the management token, and returns its output.
    pub(crate) async fn run(&self, words: &[&str]) -> String {
        let output = self.try_run(words).await;
        assert_eq!(output.code, Some(0), "{output:?}");
        output.stdout.trim().to_owned()
    }

    pub(crate) async fn get(&self, path: &str) -> Value {
        self.servers[0]
            .get_json(&format!("{path}?token={ROOT}"))
            .await
    }

    pub(crate) async fn put(&self, path: &str, body: &Value) -> Value {
        let path = format!("{path}?token={ROOT}");
        let (status, text) = self.servers[0].put(&path, &body.to_string()).await;
        assert_eq!(status, 200, "{text}");
        serde_json::from_str(&text).unwrap()
    }

    /// Waits until the client has registered itself, which takes all that it got. Only the client
    /// writes `consul-version` into its node's metadata.
    pub(crate) async fn admits(&self, client: &Agent, name: &str) {
        until_reported(client, "ready", "").await;
        let path = format!("/v1/catalog/node/{name}");
        eventually(&format!("{name} has registered itself"), || async {
            let node = self.get(&path).await;
            node["Node"]["Meta"].get("consul-version").map(drop)
        })
        .await;
    }

    pub(crate) async fn records(&self) -> Vec<Value> {
        self.get("/v1/secure-join/nodes")
            .await
            .as_array()
            .unwrap()
            .clone()
    }
}

/// Waits until the agent gives this code, and has logged these words.
pub(crate) async fn until_reported(agent: &Agent, code: &str, words: &str) {
    eventually(&format!("{} says {code}", agent.addr()), || async {
        let (_, body) = agent.try_get("/v1/agent/why").await?;
        (serde_json::from_str::<Value>(&body).ok()?["Code"] == code).then_some(())
    })
    .await;
    agent.logged(words).await;
}

/// Signs JWTs.
struct Signer(rcgen::KeyPair);

impl Signer {
    fn new() -> Self {
        Self(quorate_base::tls::new_key().unwrap())
    }

    /// Adds the times to the claims.
    fn sign(&self, mut claims: Value) -> String {
        let now = std::time::UNIX_EPOCH.elapsed().unwrap().as_secs();
        (claims["iat"], claims["exp"]) = (now.into(), (now + 600).into());
        let parts = [json!({"alg": "ES256"}), claims].map(|part| BASE64.encode(part.to_string()));
        let (message, random) = (parts.join("."), SystemRandom::new());
        let algorithm = &ECDSA_P256_SHA256_FIXED_SIGNING;
        let key = EcdsaKeyPair::from_pkcs8(algorithm, self.0.serialized_der()).unwrap();
        let signature = key.sign(&random, message.as_bytes()).unwrap();
        format!("{message}.{}", BASE64.encode(signature))
    }

    fn jwks(&self) -> Value {
        let point = self.0.public_key_raw();
        let (x, y) = (BASE64.encode(&point[1..33]), BASE64.encode(&point[33..]));
        json!({"keys": [{"kty": "EC", "crv": "P-256", "x": x, "y": y}]})
    }
}

/// Serves HTTP on loopback, and returns the address. `respond` gets that address, the path and the
/// query's parameters. The responses carry the headers of Google's and Amazon's metadata services.
pub(crate) async fn mock(
    respond: impl Fn(&str, &str, &Value) -> Option<String> + Clone + Send + Sync + 'static,
) -> String {
    use axum::extract::Query;
    use axum::http::{StatusCode, Uri};
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let addr = listener.local_addr().unwrap().to_string();
    let own = addr.clone();
    let handler = move |uri: Uri, Query(query): Query<Value>| async move {
        let body = respond(&own, uri.path(), &query).ok_or(StatusCode::SERVICE_UNAVAILABLE);
        let lifetime = ("x-aws-ec2-metadata-token-ttl-seconds", "21600");
        ([("metadata-flavor", "Google"), lifetime], body)
    };
    tokio::spawn(async { axum::serve(listener, axum::Router::new().fallback(handler)).await });
    addr
}

/// Serves HTTP on loopback, and returns the URL.
async fn serve(router: axum::Router) -> String {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(async { axum::serve(listener, router).await });
    url
}
