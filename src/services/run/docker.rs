//! Docker checks: runs a program in a container through the daemon's exec API. The exit code
//! decides, as for a script check.

use std::time::Duration;

use reqwest::{Client, RequestBuilder, Url};
use serde_json::{Value, json};

use super::http::{cause, client_builder};
use super::output::Tail;
use super::tls::Connector;
use super::{Outcome, SOCKET_TIMEOUT, script};

/// Where the daemon listens unless `DOCKER_HOST` is set.
const DEFAULT_HOST: &str = "unix:///var/run/docker.sock";
/// Maximum size of a JSON response. It may repeat the program's arguments, which a registration
/// limits to half of this.
const JSON_BYTES_MAX: usize = 1 << 20;
/// The daemon may close the output shortly before it records the exit code. It is asked again
/// after this time.
const EXIT_POLL: Duration = Duration::from_millis(50);

/// The address of the daemon.
pub(super) fn host() -> String {
    let host = std::env::var("DOCKER_HOST").ok();
    let host = host.filter(|host| !host.is_empty());
    host.unwrap_or_else(|| DEFAULT_HOST.to_owned())
}

/// Runs `args` in `container`, through the daemon at `host`.
pub(super) async fn run(
    host: &str,
    container: &str,
    args: &[String],
    tls: &Connector,
    max: usize,
) -> Outcome {
    let running = async { Daemon::new(host, tls)?.exec(container, args, max).await };
    running.await.unwrap_or_else(|error| {
        Outcome::critical(format!("exec failed for container {container}: {error}"))
    })
}

struct Daemon {
    client: Client,
    base: Url,
}

impl Daemon {
    fn new(host: &str, tls: &Connector) -> Result<Self, String> {
        let wrong = "DOCKER_HOST must be unix://PATH or tcp://HOST:PORT";
        let builder = client_builder(tls, false, SOCKET_TIMEOUT)?.no_proxy();
        let (builder, authority) = match host.split_once("://") {
            Some(("unix", path)) => (builder.unix_socket(path), "docker"),
            Some(("tcp" | "http", authority)) => (builder, authority),
            _ => return Err(wrong.to_owned()),
        };
        Ok(Self {
            client: builder.build().map_err(|error| cause(&error))?,
            base: Url::parse(&format!("http://{authority}")).map_err(|_invalid| wrong)?,
        })
    }

    /// The URL of a resource. Each segment is escaped, so an id cannot name another resource.
    fn url(&self, segments: [&str; 3]) -> Url {
        let mut url = self.base.clone();
        if let Ok(mut path) = url.path_segments_mut() {
            path.pop_if_empty().extend(segments);
        }
        url
    }

    async fn exec(&self, container: &str, args: &[String], max: usize) -> Result<Outcome, String> {
        let create = self
            .client
            .post(self.url(["containers", container, "exec"]));
        let body = json!({"AttachStdout": true, "AttachStderr": true, "Cmd": args});
        let created = json_of(create.json(&body)).await?;
        let id = created.get("Id").and_then(Value::as_str);
        let id = id.ok_or("the daemon returned no id")?;
        // With `Tty`, the output comes as it is, without a header before each piece.
        let start = self.client.post(self.url(["exec", id, "start"]));
        let output = send(start.json(&json!({"Detach": false, "Tty": true})), max).await?;
        loop {
            let state = json_of(self.client.get(self.url(["exec", id, "json"]))).await?;
            if state.get("Running") != Some(&Value::Bool(true)) {
                let health = script::health_of(state.get("ExitCode").and_then(Value::as_i64));
                let output = output.text_with_count();
                return Ok(Outcome { health, output });
            }
            tokio::time::sleep(EXIT_POLL).await;
        }
    }
}

/// Sends a request, and returns the last `max` bytes of a successful response.
async fn send(request: RequestBuilder, max: usize) -> Result<Tail, String> {
    let unreachable = |error| format!("cannot reach Docker: {}", cause(&error));
    let mut response = request.send().await.map_err(unreachable)?;
    let mut body = Tail::new(max);
    // The daemon may end a program's output by resetting the connection.
    while let Ok(Some(chunk)) = response.chunk().await {
        body.push(&chunk);
    }
    match response.status() {
        status if status.is_success() => Ok(body),
        status => Err(format!("{status}: {}", body.text().trim())),
    }
}

async fn json_of(request: RequestBuilder) -> Result<Value, String> {
    let body = send(request, JSON_BYTES_MAX).await?.text();
    serde_json::from_str(&body).map_err(|error| format!("invalid response: {error}"))
}
