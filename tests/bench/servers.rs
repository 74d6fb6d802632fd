//! The three servers that many clients join. With `--secure`, the cluster has mutual TLS and a
//! gossip key, and the clients enrol with a join token.

use crate::rows::{Program, option};
use crate::support::{self, Agent, World};

/// The `Nice=` priority of `config/quorate-server.service`. `--nice` sets another.
const NICE: &str = "-10";

/// Three servers, as the unit in `config/` starts them. `log` replaces the flag with the log level.
pub(crate) fn start_servers(world: &World, program: &Program, log: Option<&str>) -> Vec<Agent> {
    let secure = is_secure().then(|| secure_settings(world));
    let nice = option("--nice");
    let start = |n| {
        let mut flags = world.flags(n);
        flags.retain(|flag| log.is_none() || !flag.starts_with("-log-level="));
        flags.extend(log.map(String::from));
        flags.extend(secure.clone());
        flags.extend(["-server", "-bootstrap-expect=3"].map(String::from));
        flags.extend(world.list(1..=3));
        let nice = ["nice", "-n", nice.as_deref().unwrap_or(NICE), &program.path];
        Agent::launch(
            nice.map(String::from).into(),
            world.addr(n),
            flags,
            Vec::new(),
        )
    };
    (1..=3).map(start).collect()
}

pub(crate) fn is_secure() -> bool {
    std::env::args().any(|word| word == "--secure")
}

/// Creates the servers' secrets, and returns the flag with their settings.
fn secure_settings(world: &World) -> String {
    let dir = world.path("");
    let run = |words: &str| {
        let mut command = std::process::Command::new(support::our_program());
        let output = command.args(words.split(' ')).current_dir(&dir).output();
        String::from_utf8(output.unwrap().stdout).unwrap()
    };
    run("tls ca create");
    run("tls cert create -server");
    let (key, dir) = (run("keygen"), dir.display());
    format!(
        "-hcl=encrypt = \"{}\" secure_join {{ allow_tokens = true }} tls {{ defaults {{ \
         ca_file = \"{dir}/consul-agent-ca.pem\" cert_file = \"{dir}/dc1-server-consul-0.pem\" \
         key_file = \"{dir}/dc1-server-consul-0-key.pem\" verify_incoming = true \
         verify_server_hostname = true }} }}",
        key.trim()
    )
}

/// The flags with which so many clients join.
pub(crate) async fn join_flags(world: &World, server: &Agent, clients: u32) -> Vec<String> {
    let mut joins = world.list(1..=3);
    if is_secure() {
        let words = [
            "secure-join",
            "token",
            "create",
            &format!("-uses={clients}"),
        ];
        let created = support::quorate(&words, Some(format!("{}:8500", server.addr()))).await;
        joins.push(format!("-join-token={}", created.stdout.trim()));
    }
    joins
}

pub(crate) async fn term(server: &Agent) -> f64 {
    server.stat("raft", "term").await.parse().unwrap()
}
