//! `watch`: prints the result of an API query, or passes the result to a program each time that
//! result changes.

use std::process::Stdio;
use std::time::Duration;

use quorate_definitions::{Question, Seen, Watched};
use quorate_http::Client;
use serde_json::Value;
use tokio::io::AsyncWriteExt;

use super::connect::ReadOptions;
use super::process::program_command;
use super::{Failure, World};

/// Delay after a failed request.
const RETRY_DELAY: Duration = Duration::from_secs(5);
/// How long the agent may hold a request open while waiting for a change. This is sent as the
/// `wait` parameter, and must be shorter than the HTTP client's timeout.
const WAIT: &str = "60s";

/// Watch for changes and run a program on each change
///
/// The program receives the result as JSON on standard input, and its index in `CONSUL_INDEX`.
/// Without a program, the first result is printed.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  quorate watch -type=key -key=app/mode ./reload.sh\n  \
                        quorate watch -type=service -service=web -passingonly"
)]
pub(super) struct Watch {
    /// The program and its arguments
    #[arg(
        value_name = "PROGRAM",
        trailing_var_arg = true,
        allow_hyphen_values = true
    )]
    program: Vec<String>,

    /// Watch type: key, keyprefix, services, nodes, service, checks or event
    #[arg(long = "type", value_name = "TYPE")]
    kind: Option<String>,

    /// Key to watch, for -type=key
    #[arg(long, value_name = "KEY")]
    key: Option<String>,

    /// Key prefix to watch, for -type=keyprefix
    #[arg(long, value_name = "PREFIX")]
    prefix: Option<String>,

    /// Service to watch, for -type=service or -type=checks
    #[arg(long, value_name = "NAME")]
    service: Option<String>,

    /// Watch only instances with this tag; may be repeated
    #[arg(long, value_name = "TAG")]
    tag: Vec<String>,

    /// Watch only instances whose checks are passing
    #[arg(long)]
    passingonly: bool,

    /// Check state to watch, for -type=checks
    #[arg(long, value_name = "STATE")]
    state: Option<String>,

    /// Event name to watch, for -type=event
    #[arg(long, value_name = "NAME")]
    name: Option<String>,

    /// Watch only entries that match this expression
    #[arg(long, value_name = "EXPRESSION")]
    filter: Option<String>,

    /// Run the program with a shell
    #[arg(long, default_value_t = true, action = clap::ArgAction::Set, num_args = 0..=1,
        default_missing_value = "true", require_equals = true)]
    shell: bool,

    #[command(flatten)]
    read: ReadOptions,
}

impl Watch {
    /// Runs the user's program whenever the watched data changes, until interrupted. If no program
    /// was given, prints the data once and returns.
    pub(super) async fn run(self, world: &mut World) -> Result<(), Failure> {
        let watched = self.watched();
        let question = watched.question().map_err(|why| {
            if watched.kind.is_empty() {
                Failure::misuse(why)
            } else {
                Failure::new(why)
            }
        })?;
        let client = self.read.agent.client(&world.env)?;
        let mut seen = Seen::default();
        loop {
            super::acl_notes::print(&mut world.out);
            let (asked, began) = (seen.index(), tokio::time::Instant::now());
            match self.fetch(&client, &question, asked).await {
                Ok((index, answer)) => {
                    let Some(news) = seen.news(&watched, index, answer) else {
                        tokio::time::sleep(seen.pause(asked, began.elapsed())).await;
                        continue;
                    };
                    if self.program.is_empty() {
                        let text = serde_json::to_string_pretty(&news);
                        world.out.line(text.unwrap_or_default());
                        return Ok(());
                    }
                    self.handle(index, &news, world).await;
                }
                Err(error) if self.program.is_empty() => {
                    return Err(Failure::context("Error querying Consul agent")(error));
                }
                Err(error) => {
                    world
                        .out
                        .problem(format!("Watch errored: {error}, retry in {RETRY_DELAY:?}"));
                    tokio::time::sleep(RETRY_DELAY).await;
                }
            }
        }
    }

    fn watched(&self) -> Watched {
        Watched {
            kind: self.kind.clone().unwrap_or_default(),
            key: self.key.clone().unwrap_or_default(),
            prefix: self.prefix.clone().unwrap_or_default(),
            service: self.service.clone().unwrap_or_default(),
            tags: self.tag.clone(),
            passing_only: self.passingonly,
            state: self.state.clone().unwrap_or_default(),
            name: self.name.clone().unwrap_or_default(),
            filter: self.filter.clone().unwrap_or_default(),
            // Leave `is_stale` and `datacenter` unset. `fetch` already adds the `-stale` and
            // `-datacenter` options to each request.
            is_stale: false,
            datacenter: String::new(),
        }
    }

    async fn fetch(
        &self,
        client: &Client,
        question: &Question,
        index: u64,
    ) -> Result<(u64, Value), quorate_http::ClientError> {
        let known = index.to_string();
        let mut params = self.read.params();
        if index > 0 {
            params.extend([("index", known.as_str()), ("wait", WAIT)]);
        }
        let own = question.params.iter();
        params.extend(own.map(|(name, value)| (*name, value.as_str())));
        let got = client.wait(question.path, &question.rest, &params).await?;
        Ok((got.index(), got.json_or_null()?))
    }

    /// Runs the user's handler program with `answer` on its standard input, and waits for it to
    /// exit. Prints an error if the program fails.
    async fn handle(&self, index: u64, answer: &Value, world: &mut World) {
        let mut command = program_command(&self.program, self.shell);
        command.env("CONSUL_INDEX", index.to_string());
        command.stdin(Stdio::piped());
        let ended = async {
            let mut child = command.spawn()?;
            if let Some(mut stdin) = child.stdin.take() {
                // Ignore write errors: the program may exit without reading its input.
                drop(stdin.write_all(format!("{answer}\n").as_bytes()).await);
            }
            child.wait().await
        };
        let why = match ended.await {
            Ok(status) if status.success() => return,
            Ok(status) => status.to_string(),
            Err(error) => error.to_string(),
        };
        world.out.problem(format!("Error executing handler: {why}"));
    }
}
