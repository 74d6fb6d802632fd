//! With `--wan`: a datacenter in AWS and one in Google Cloud find each other by tag, and DNS in the
//! first resolves a service of the second. Both clouds are stand-ins on 127.0.0.1.

use std::net::Ipv4Addr;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::Router;
use axum::http::Request;
use axum::routing::{get, post};
use quorate::agent::Agent;
use quorate::config::{self, AgentConfig};
use quorate::host::Real;
use quorate_providers::Io;
use serde_json::{Value, json};
use tokio::net::{TcpListener, UdpSocket};

use super::{FORMATION_TIMEOUT, Failure, IP, ec2, log};

const DATACENTERS: [&str; 2] = ["aws", "google"];
const NAME: &str = "web.service.google.consul";

pub(super) async fn run(dir: &Path) -> Result<(), Failure> {
    if !cfg!(all(feature = "aws", feature = "gce")) {
        return Err("--wan needs the features aws and gce".into());
    }
    // Each server has three ports from here on: gossip, the server port and DNS.
    let first = 20_000 + 20 * u16::try_from(std::process::id() % 500)?;
    let ports = [first, first + 3];
    let instance = ec2::Instance::running("i-1", IP).tag("role", "wan");
    let amazon = ec2::StandIn::start(vec![instance]).await?;
    let google = start_google(dir).await?;
    // Real servers differ by their addresses, and need no `port`.
    let sources = [
        format!(
            "provider=aws region=eu-west-1 tag_key=role tag_value=wan endpoint={} \
             access_key_id=example secret_access_key=example port={}",
            amazon.url(),
            first + 1
        ),
        format!("provider=gce tag_value=wan {google} port={}", first + 4),
    ];
    let started = Some(Instant::now());
    let mut agents = Vec::new();
    for (name, port) in DATACENTERS.into_iter().zip(ports) {
        log(
            started,
            &format!("starting the server of datacenter {name}, with both provider strings"),
        );
        agents.push(start(name, port, &sources, dir).await?);
    }
    for (name, agent) in DATACENTERS.into_iter().zip(&agents) {
        let has_both = |list: &Value| list.as_array().is_some_and(|it| it.len() == 2);
        let list = until(agent, ("GET", "catalog/datacenters"), "", has_both).await?;
        log(started, &format!("{name} lists the datacenters {list}"));
    }
    let web =
        json!({"Node": "vm-7", "Address": "192.0.2.7", "Service": {"Service": "web", "Port": 80}});
    if let [in_aws, in_google] = agents.as_slice() {
        until(
            in_google,
            ("PUT", "catalog/register"),
            &web.to_string(),
            |_| true,
        )
        .await?;
        log(started, "the service web is registered in google");
        until(in_aws, ("GET", "catalog/service/web?dc=google"), "", |_| {
            true
        })
        .await?;
    }
    let found = resolve(first + 2).await?;
    log(started, &format!("DNS in aws: {NAME} is {found}"));
    for agent in agents {
        agent.stop().await;
    }
    Ok(())
}

/// Serves a Compute Engine API that lists this machine, and the tokens for it. Returns the keys of
/// the provider string that lead there.
async fn start_google(dir: &Path) -> Result<String, Failure> {
    let listener = TcpListener::bind((IP, 0)).await?;
    let url = format!("http://{}", listener.local_addr()?);
    let instance = json!({
        "id": "1", "name": "server", "status": "RUNNING", "tags": {"items": ["wan"]},
        "networkInterfaces": [{"networkIP": IP}],
    });
    let list = json!({
        "kind": "compute#instanceAggregatedList",
        "items": {"zones/europe-west1-b": {"instances": [instance]}},
    });
    let token = json!({"access_token": "example", "expires_in": 3599, "token_type": "Bearer"});
    let answer = |body: Value| {
        move || std::future::ready(([("content-type", "application/json")], body.to_string()))
    };
    let api = Router::new().route("/token", post(answer(token))).route(
        "/compute/v1/projects/example/aggregated/instances",
        get(answer(list)),
    );
    tokio::spawn(async move { axum::serve(listener, api).await });
    let file = dir.join("google.json");
    let user = json!({
        "type": "authorized_user", "client_id": "example", "client_secret": "invented-secret",
        "refresh_token": "invented-token", "token_uri": format!("{url}/token"),
    });
    std::fs::write(&file, user.to_string())?;
    let file = file.display();
    Ok(format!(
        "project_name=example credentials_file={file} endpoint={url}"
    ))
}

async fn start(name: &str, port: u16, sources: &[String], dir: &Path) -> Result<Agent, Failure> {
    let flags = format!(
        "agent --server --bootstrap-expect=1 --node=server --datacenter={name} --bind={IP} \
         --serf-lan-port={port} --server-port={} --dns-port={} --http-port=-1",
        port + 1,
        port + 2
    );
    let mut flags: Vec<String> = flags.split(' ').map(str::to_owned).collect();
    flags.push(format!("--data-dir={}", dir.join(name).display()));
    flags.extend(sources.iter().map(|it| format!("--retry-join-wan={it}")));
    let matches = config::command().try_get_matches_from(flags)?;
    let (config, _warnings) = AgentConfig::load(&matches, |_| Ok(()))?;
    Ok(Agent::start_with(Arc::new(Real), Io::real(), config).await?)
}

/// Repeats a request to the HTTP API until it succeeds with a wanted result.
async fn until(
    agent: &Agent,
    (method, path): (&str, &str),
    body: &str,
    is_wanted: impl Fn(&Value) -> bool,
) -> Result<Value, Failure> {
    let started = Instant::now();
    let mut tick = tokio::time::interval(Duration::from_millis(10));
    while started.elapsed() < FORMATION_TIMEOUT {
        tick.tick().await;
        let request = Request::builder().method(method).uri(format!("/v1/{path}"));
        let response = agent
            .api()
            .send(request.body(body.to_owned().into())?)
            .await?;
        let json = serde_json::from_slice(response.body()).unwrap_or_default();
        if response.status().is_success() && is_wanted(&json) {
            return Ok(json);
        }
    }
    Err(format!("{method} /v1/{path} did not give the wanted result").into())
}

/// Asks an agent for the A record of [`NAME`] (RFC 1035, section 4.1).
async fn resolve(port: u16) -> Result<Ipv4Addr, Failure> {
    let mut question = vec![0, 1, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0];
    for label in NAME.split('.') {
        question.push(u8::try_from(label.len())?);
        question.extend(label.bytes());
    }
    question.extend([0, 0, 1, 0, 1]);
    let (socket, mut buffer) = (UdpSocket::bind((IP, 0)).await?, [0; 512]);
    socket.send_to(&question, (IP, port)).await?;
    let len = tokio::time::timeout(FORMATION_TIMEOUT, socket.recv(&mut buffer)).await??;
    // With one answer and no other records, the message ends with the address.
    match buffer.get(..len) {
        Some(&[_, _, _, _, _, _, 0, 1, 0, 0, 0, 0, .., a, b, c, d]) => Ok([a, b, c, d].into()),
        _ => Err(format!("DNS has no address for {NAME}").into()),
    }
}
