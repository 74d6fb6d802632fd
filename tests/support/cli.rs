//! Runs commands as a user types them.

use std::process::Stdio;

use tokio::process::Command;

/// The result of a command.
#[derive(Debug)]
pub(crate) struct Output {
    pub(crate) code: Option<i32>,
    pub(crate) stdout: String,
    pub(crate) stderr: String,
}

/// Runs `quorate`. If given, the address of an agent's API is set in the environment.
pub(crate) async fn quorate(args: &[&str], http_addr: Option<String>) -> Output {
    let addr = http_addr.map(|addr| ("CONSUL_HTTP_ADDR".to_owned(), addr));
    quorate_with(args, addr.into_iter().collect()).await
}

/// Runs `quorate` with only these environment variables.
pub(crate) async fn quorate_with(args: &[&str], env: Vec<(String, String)>) -> Output {
    let mut command = Command::new(super::our_program());
    command
        .args(args)
        .env_clear()
        .envs(env)
        .stdin(Stdio::null())
        .kill_on_drop(true);
    let output = command.output().await.unwrap();
    Output {
        code: output.status.code(),
        stdout: String::from_utf8(output.stdout).unwrap(),
        stderr: String::from_utf8(output.stderr).unwrap(),
    }
}
