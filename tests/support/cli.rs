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

/// Runs the `quorate reset` that a message prints, through a shell and in another working directory.
pub(crate) async fn follow_reset(message: &str) {
    // The directory must be named, or the command would look for this machine's own agent.
    let printed = message
        .split('`')
        .find_map(|quote| quote.strip_prefix("quorate reset -data-dir="));
    let dir = printed.unwrap_or_else(|| panic!("no reset is advised: {message}"));
    let script = format!(r#""$0" reset -data-dir={dir}"#);
    let mut shell = Command::new("sh");
    shell.args(["-c", &script, super::our_program()]);
    let output = shell.current_dir("/").output().await.unwrap();
    assert!(output.status.success(), "{script}: {output:?}");
}
