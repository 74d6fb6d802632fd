//! Certificates on the server port: which agents form a cluster, which are refused, and what a
//! reload changes.

mod files;
mod refused;
mod reload;
mod settings;

use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use serde_json::Value;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::support::{Agent, STEADY, World, eventually, our_program};

/// Files made by `quorate tls`, in their own directory.
pub(crate) struct Pki {
    dir: PathBuf,
}

impl Pki {
    pub(crate) fn new(world: &World, name: &str) -> Self {
        let pki = Self::at(world, name);
        std::fs::create_dir(&pki.dir).unwrap();
        let name = format!("-common-name=CA of {name}");
        assert!(pki.run(&["ca", "create", &name]).status.success());
        pki
    }

    /// The one that was created with this name.
    pub(crate) fn at(world: &World, name: &str) -> Self {
        let dir = world.path(name);
        Self { dir }
    }

    /// Runs `quorate tls` in the directory.
    fn run(&self, words: &[&str]) -> Output {
        let mut command = Command::new(our_program());
        command.current_dir(&self.dir).env_clear().arg("tls");
        command.args(words).output().unwrap()
    }

    /// Makes a certificate, and returns the paths of the certificate and its key.
    fn make(&self, role: &str) -> (PathBuf, PathBuf) {
        self.make_in(role, "dc1")
    }

    fn make_in(&self, role: &str, datacenter: &str) -> (PathBuf, PathBuf) {
        let (role, datacenter) = (format!("-{role}"), format!("-dc={datacenter}"));
        let made = self.run(&["cert", "create", &role, &datacenter]);
        let told = String::from_utf8(made.stdout).unwrap();
        let saved: Vec<&str> = told
            .lines()
            .filter_map(|line| line.strip_prefix("==> Saved "))
            .collect();
        let [certificate, key] = saved[..] else {
            panic!("{told}");
        };
        (self.dir.join(certificate), self.dir.join(key))
    }

    pub(crate) fn ca(&self) -> PathBuf {
        self.dir.join("consul-agent-ca.pem")
    }

    /// Like [`Self::mutual`], for a server of this datacenter.
    pub(crate) fn server_of(&self, world: &World, name: &str, datacenter: &str) -> PathBuf {
        let own = self.make_in("server", datacenter);
        let strict = ["verify_incoming = true", "true"];
        write(world, name, &self.ca(), &own, strict)
    }

    /// A configuration file with the strictest settings and a new certificate for a role.
    pub(crate) fn mutual(&self, world: &World, name: &str, role: &str) -> PathBuf {
        let own = self.make(role);
        write(
            world,
            name,
            &self.ca(),
            &own,
            ["verify_incoming = true", "true"],
        )
    }
}

fn write(
    world: &World,
    name: &str,
    ca: &Path,
    (certificate, key): &(PathBuf, PathBuf),
    [switches, asks_name]: [&str; 2],
) -> PathBuf {
    let [ca, certificate, key] = [ca, certificate.as_path(), key.as_path()].map(Path::display);
    let text = format!(
        "tls {{\n  defaults {{\n    ca_file = \"{ca}\"\n    cert_file = \"{certificate}\"\n    \
         key_file = \"{key}\"\n    {switches}\n  }}\n  internal_rpc {{\n    \
         verify_server_hostname = {asks_name}\n  }}\n}}\n"
    );
    world.write(name, &text)
}

pub(crate) fn flag(file: &Path) -> String {
    format!("-config-file={}", file.display())
}

/// Starts the n-th of three servers, with the first three addresses in its join list and more
/// flags.
fn server(world: &World, n: u8, more: &[&str]) -> Agent {
    let mut flags = vec![
        "-server".to_owned(),
        "-bootstrap-expect=3".to_owned(),
        STEADY.to_owned(),
    ];
    flags.extend(world.list(1..=3));
    flags.extend(more.iter().map(|flag| (*flag).to_owned()));
    let flags: Vec<&str> = flags.iter().map(String::as_str).collect();
    world.agent(n, &flags)
}

/// Three servers with certificates of one CA.
fn three(world: &World, pki: &Pki) -> Vec<Agent> {
    let start = |n: u8| {
        let file = pki.mutual(world, &format!("s{n}.hcl"), "server");
        server(world, n, &[&flag(&file)])
    };
    (1..=3).map(start).collect()
}

async fn why(agent: &Agent) -> Value {
    agent.get_json("/v1/agent/why").await
}

async fn until_reported(agent: &Agent, code: &str) -> String {
    eventually(&format!("{} says {code}", agent.addr()), || async {
        let output = why(agent).await;
        (output["Code"] == code).then(|| output["Line"].as_str().unwrap().to_owned())
    })
    .await
}

/// The servers in the raft configuration.
async fn peers(at: &Agent) -> Vec<String> {
    let configuration = at.get_json("/v1/operator/raft/configuration").await;
    let servers = configuration["Servers"].as_array().unwrap().clone();
    let name = |server: &Value| server["Node"].as_str().unwrap().to_owned();
    let mut names: Vec<String> = servers.iter().map(name).collect();
    names.sort();
    names
}

/// Sends these bytes to a server port, and returns everything until the connection is closed.
async fn answer(addr: std::net::Ipv4Addr, bytes: &[u8]) -> Vec<u8> {
    let mut stream = TcpStream::connect((addr, 8300)).await.unwrap();
    stream.write_all(bytes).await.unwrap();
    let mut got = Vec::new();
    stream.read_to_end(&mut got).await.unwrap();
    got
}
