//! With `--secure`: a client that holds only a join token joins a cluster with mutual TLS, gossip
//! encryption and ACLs that deny by default.
//!
//! To show the commands of an operator, the example starts itself as the program `quorate`.

use std::net::Ipv4Addr;
use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, Instant};

use tokio::process::Command;

use super::{FORMATION_TIMEOUT, Failure, log};

/// Makes this example act as the program `quorate`.
pub(super) const AS_PROGRAM: &str = "FORM_THREE_IS_QUORATE";
const MANAGEMENT_TOKEN: &str = "6f1c3a52-9d0e-4b7a-8c21-5e4d7f90ab13";

const SERVER: &str = r#"
server = true
bootstrap_expect = 3
secure_join { allow_tokens = true }
tls { defaults {
  ca_file = "consul-agent-ca.pem"
  cert_file = "dc1-server-consul-0.pem"
  key_file = "dc1-server-consul-0-key.pem"
  verify_incoming = true
  verify_server_hostname = true
} }
"#;

fn server_settings(gossip_key: &str) -> String {
    format!(
        "{SERVER}encrypt = {gossip_key:?}\nacl {{\n enabled = true\n default_policy = \"deny\"\n \
         tokens {{ initial_management = {MANAGEMENT_TOKEN:?} }}\n}}"
    )
}

pub(super) async fn run(ip: impl Fn(u8) -> Ipv4Addr, dir: &Path) -> Result<(), Failure> {
    let command = |words: &str| {
        let mut command = Command::new(std::env::current_exe()?);
        command
            .args(words.split(' '))
            .current_dir(dir)
            .kill_on_drop(true);
        command
            .env(AS_PROGRAM, "1")
            .env("QUORATE_HTTP_TOKEN", MANAGEMENT_TOKEN);
        command.env("QUORATE_HTTP_ADDR", format!("{}:8500", ip(1)));
        Ok::<_, Failure>(command)
    };
    // Repeats a command until it succeeds and prints `wanted`.
    let until = async |words: &str, wanted: &str| {
        let (started, mut tick) = (
            Instant::now(),
            tokio::time::interval(Duration::from_millis(100)),
        );
        while started.elapsed() < FORMATION_TIMEOUT {
            tick.tick().await;
            let output = command(words)?.output().await?;
            let text = String::from_utf8(output.stdout)?;
            if output.status.success() && text.contains(wanted) {
                return Ok::<_, Failure>(text.trim().to_owned());
            }
        }
        Err(format!("`quorate {words}` did not succeed").into())
    };
    let agent = |n: u8, name: &str, flag: &str| {
        let (own, seed) = (ip(n), ip(1));
        let words = format!(
            "agent -node={name} -data-dir={name} -bind={own} -client={own} -retry-join={seed} {flag}"
        );
        Ok::<_, Failure>(command(&words)?.stdout(Stdio::null()).spawn()?)
    };

    until("tls ca create", "").await?;
    until("tls cert create -server", "").await?;
    let settings = server_settings(&until("keygen", "").await?);
    std::fs::write(dir.join("server.hcl"), settings)?;
    let started = Some(Instant::now());
    log(started, "starting servers with TLS, a gossip key and ACLs");
    let servers = (1..=3).map(|n| agent(n, &format!("server-{n}"), "-config-file=server.hcl"));
    let mut agents = servers.collect::<Result<Vec<_>, _>>()?;
    let token = until("secure-join token create", "").await?;
    log(
        started,
        "`quorate secure-join token create` has printed a token for one use",
    );
    agents.push(agent(4, "client", &format!("-join-token={token}"))?);
    log(started, "starting a client with that token and one address");
    for (words, wanted) in [("catalog nodes", "client"), ("secure-join list", "client")] {
        let text = until(words, wanted).await?;
        log(started, &format!("quorate {words}\n{text}"));
    }
    for agent in &mut agents {
        agent.kill().await?;
    }
    Ok(())
}
