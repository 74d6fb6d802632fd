//! Login, enrolment and backups against moto, real stores and a real Kubernetes API server. `just stand-ins` installs
//! them and runs these tests.

mod aws;
mod kubernetes;
mod opentofu;
mod proxmox;
#[cfg(feature = "aws")]
mod spot;
mod stores;

use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::process::{Child, Command};

use crate::agents::enrol::{Env, Secured, env, until_reported};
use crate::support::{Agent, World, eventually};

/// These programs take long to start on a busy machine.
const START_TIMEOUT: Duration = Duration::from_mins(3);

fn program(name: &str) -> PathBuf {
    let folder = std::env::var_os("QUORATE_STAND_INS");
    PathBuf::from(folder.expect("run `just stand-ins`")).join(name)
}

fn spawn(name: &str, words: &str, env: Env) -> Child {
    let mut command = Command::new(program(name));
    command
        .args(words.split_whitespace())
        .envs(env)
        .kill_on_drop(true);
    command
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .unwrap()
}

fn client() -> reqwest::Client {
    let tls = quorate_base::tls::Caller {
        skips_verify: true,
        ..Default::default()
    };
    let client = reqwest::Client::builder().tls_backend_preconfigured(tls.config().unwrap());
    client.no_proxy().build().unwrap()
}

/// Waits until a program answers at `url`, and returns a client for it.
async fn reach(url: &str) -> reqwest::Client {
    let client = client();
    let mut tick = tokio::time::interval(Duration::from_millis(200));
    let ready = async {
        while !client
            .get(url)
            .send()
            .await
            .is_ok_and(|reply| reply.status() == 200)
        {
            tick.tick().await;
        }
    };
    tokio::time::timeout(START_TIMEOUT, ready).await.expect(url);
    client
}
