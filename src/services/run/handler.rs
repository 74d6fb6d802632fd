//! Runs watch handlers to completion. A watch monitors a query, and passes each new result to its
//! handler.

use std::process::Stdio;
use std::sync::LazyLock;
use std::time::Duration;

use quorate_base::types::Health;
use quorate_definitions::{Handler, HttpProbe};
use serde_json::Value;
use tokio::io::AsyncWriteExt as _;

use super::output::Tail;
use super::script::{command, finish};
use super::tls::Connector;
use super::{Outcome, http};

/// Maximum number of bytes of a handler's output that are kept.
const OUTPUT_MAX: usize = 4 << 10;

/// Shared by all handlers, because reading the root certificates costs more than a request.
static TLS: LazyLock<Connector> = LazyLock::new(Connector::default);

/// Why a handler has failed.
#[derive(Debug)]
pub struct HandlerError {
    /// Without the handler's output, which may quote the watched values.
    pub cause: String,
    /// With any output.
    pub message: String,
}

impl From<String> for HandlerError {
    fn from(cause: String) -> Self {
        let message = cause.clone();
        Self { cause, message }
    }
}

/// Passes the new result of a watched query to `handler`, which is a program or an HTTP endpoint.
/// Returns the handler's output.
pub async fn run_handler(
    handler: &Handler,
    index: u64,
    answer: &Value,
) -> Result<String, HandlerError> {
    match handler {
        Handler::Program(args) => run(args, index, answer).await,
        Handler::Http { request, within } => {
            let sent = send(request, *within, index, answer).await;
            let cause = "see this agent's log".to_owned();
            sent.map_err(|message| HandlerError { cause, message })
        }
    }
}

/// The shell that runs a script: `$SHELL` as in Consul, or else `/bin/sh`.
pub fn shell() -> String {
    usable_shell(std::env::var("SHELL").unwrap_or_default())
}

/// systemd sets `$SHELL` to the login shell of the agent's account, which often refuses to run.
fn usable_shell(shell: String) -> String {
    match shell.rsplit('/').next() {
        Some("" | "false" | "nologin") => "/bin/sh".to_owned(),
        _ => shell,
    }
}

async fn run(args: &[String], index: u64, answer: &Value) -> Result<String, HandlerError> {
    let (program, rest) = args
        .split_first()
        .ok_or_else(|| "no command specified".to_owned())?;
    let spawned = command(program, rest)
        .env("CONSUL_INDEX", index.to_string())
        .stdin(Stdio::piped())
        .spawn();
    let mut child = spawned.map_err(|error| format!("exec {program:?}: {error}"))?;
    let (stdin, mut output) = (child.stdin.take(), Tail::new(OUTPUT_MAX));
    let text = format!("{answer}\n");
    let feeding = async {
        if let Some(mut stdin) = stdin {
            // Ignore write errors, because the program is not required to read its input.
            drop(stdin.write_all(text.as_bytes()).await);
        }
    };
    let ((), ended) = tokio::join!(feeding, finish(&mut child, &mut output));
    let output = output.text_with_count();
    match ended {
        Ok(status) if status.success() => Ok(output),
        Ok(status) => Err(HandlerError {
            cause: format!("{program:?} failed with {status}; this agent's log has its output"),
            message: format!("{program:?} failed with {status}: {output}"),
        }),
        Err(error) => Err(format!("wait for {program:?}: {error}").into()),
    }
}

async fn send(
    request: &HttpProbe,
    within: Duration,
    index: u64,
    answer: &Value,
) -> Result<String, String> {
    let mut request = request.clone();
    let own = [
        ("Content-Type", "application/json".to_owned()),
        ("X-Consul-Index", index.to_string()),
    ];
    for (name, value) in own {
        let mut configured = request.headers.iter();
        if !configured.any(|(other, _)| other.eq_ignore_ascii_case(name)) {
            request.headers.push((name.to_owned(), value));
        }
    }
    request.body = answer.to_string();
    let Outcome { health, output } = http::run(&request, &TLS, within, OUTPUT_MAX).await;
    let output = output.replace(&http::shown(&request.url), &http::origin(&request.url));
    if health == Health::Passing {
        Ok(output)
    } else {
        Err(output)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn shell_of_an_account_without_login_is_replaced() {
        for shell in ["", "/bin/false", "/usr/sbin/nologin"] {
            assert_eq!(usable_shell(shell.to_owned()), "/bin/sh");
        }
        assert_eq!(usable_shell("/bin/bash".to_owned()), "/bin/bash");
    }

    #[tokio::test]
    async fn handler_gets_result_and_failure_includes_output() {
        let program = |script: &str| {
            let args = ["/bin/sh", "-c", script].map(str::to_owned);
            Handler::Program(args.into())
        };
        let long = json!("x".repeat(1 << 20));
        let output = run_handler(&program("wc -c; echo $CONSUL_INDEX"), 7, &long).await;
        assert_eq!(output.unwrap().trim(), format!("{}\n7", (1 << 20) + 3));
        let result = run_handler(&program("echo no; exit 3"), 7, &json!(1)).await;
        let why = result.unwrap_err().message;
        assert!(
            why.contains("exit status: 3") && why.contains("no"),
            "{why}"
        );
    }
}
