//! Options and environment variables with which commands find their agent.
//!
//! Command-line options take precedence over environment variables. `QUORATE_<NAME>` takes
//! precedence over `CONSUL_<NAME>`.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufRead as _, Read};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use clap::builder::{StringValueParser, TypedValueParser as _};
use quorate_base::acl::Secret;
use quorate_base::tls::Caller;
use quorate_config::parse_switch;
use quorate_http::{Access, Client};

use super::Failure;
use super::secrets::is_stream;

/// Where an agent has its administrator's socket: under systemd, after `setup`, and in the image.
const SOCKET_FOLDERS: [&str; 3] = ["/run/quorate", "/opt/consul", "/consul/data"];

/// Maximum size of a token file in bytes; far more than a UUID or a JWT needs.
const TOKEN_BYTES_MAX: u64 = 64 * 1024;

/// Environment variables for Consul features that Quorate lacks, as `(name, error message)`. The
/// names omit the `CONSUL_` prefix. Commands fail if a variable selects such a feature. If the
/// variable were ignored, a request could go somewhere that the user did not intend.
const UNSUPPORTED: [(&str, &str); 2] = [
    ("NAMESPACE", "there are no namespaces"),
    ("PARTITION", "there are no partitions"),
];

/// The `QUORATE_*` and `CONSUL_*` environment variables. The map keys include the prefix.
pub(super) type Environment = BTreeMap<String, String>;

/// Options of every command that talks to an agent.
#[derive(Debug, Clone, clap::Args)]
#[command(next_help_heading = "HTTP API options")]
pub(super) struct AgentOptions {
    #[arg(
        long,
        value_name = "ADDRESS",
        help = "Address of the agent, as host:port, https://host:port or unix:///path [default: \
                127.0.0.1:8500, or for root without a token the agent's socket] [env: QUORATE_HTTP_ADDR, CONSUL_HTTP_ADDR]"
    )]
    http_addr: Option<String>,

    #[arg(
        long,
        value_name = "TOKEN",
        value_parser = StringValueParser::new().map(|text| Secret::from(text.as_str())),
        help = "Token to send with each request [env: QUORATE_HTTP_TOKEN, CONSUL_HTTP_TOKEN]"
    )]
    token: Option<Secret>,

    #[arg(
        long,
        value_name = "PATH",
        help = "File containing the token; - is the first line of standard input [env: QUORATE_HTTP_TOKEN_FILE, CONSUL_HTTP_TOKEN_FILE]"
    )]
    token_file: Option<PathBuf>,

    #[arg(
        long,
        value_name = "PATH",
        help = "CA file used to verify the agent's HTTPS certificate [env: QUORATE_CACERT, \
                CONSUL_CACERT]"
    )]
    ca_file: Option<PathBuf>,

    #[arg(
        long,
        value_name = "PATH",
        help = "Directory of CA files [env: QUORATE_CAPATH, CONSUL_CAPATH]"
    )]
    ca_path: Option<PathBuf>,

    #[arg(
        long,
        value_name = "PATH",
        help = "Client certificate to present to the agent [env: QUORATE_CLIENT_CERT, \
                CONSUL_CLIENT_CERT]"
    )]
    client_cert: Option<PathBuf>,

    #[arg(
        long,
        value_name = "PATH",
        help = "Private key of the client certificate [env: QUORATE_CLIENT_KEY, CONSUL_CLIENT_KEY]"
    )]
    client_key: Option<PathBuf>,

    #[arg(
        long,
        value_name = "NAME",
        help = "Server name to verify in the agent's certificate, if it differs from the address \
                [env: QUORATE_TLS_SERVER_NAME, CONSUL_TLS_SERVER_NAME]"
    )]
    tls_server_name: Option<String>,

    /// Consul Enterprise feature: only `default` is accepted
    #[arg(long = "namespace", hide = true, value_parser = only_default)]
    _namespace: Option<String>,

    /// Consul Enterprise feature: only `default` is accepted
    #[arg(long = "partition", hide = true, value_parser = only_default)]
    _partition: Option<String>,
}

/// Options for commands that send requests to the leader through the agent.
#[derive(Debug, Clone, clap::Args)]
#[command(next_help_heading = "HTTP API options")]
pub(super) struct ServerOptions {
    /// Datacenter to query [default: the agent's]
    #[arg(long, value_name = "NAME")]
    datacenter: Option<String>,

    /// Ignored by the commands that only the leader handles
    #[arg(long = "stale", hide = true)]
    _stale: bool,

    #[command(flatten)]
    pub(super) agent: AgentOptions,
}

impl ServerOptions {
    /// The options as HTTP query parameters.
    pub(super) fn params(&self) -> Vec<(&str, &str)> {
        let datacenter = self.datacenter.as_deref();
        datacenter.map(|name| ("dc", name)).into_iter().collect()
    }
}

/// The options shared by commands that read from the servers.
#[derive(Debug, Clone, clap::Args)]
#[command(next_help_heading = "HTTP API options")]
pub(super) struct ReadOptions {
    /// Datacenter to query [default: the agent's]
    #[arg(long, value_name = "NAME")]
    datacenter: Option<String>,

    /// Allow any server to respond, even without a leader; the result may be stale
    #[arg(long)]
    stale: bool,

    #[command(flatten)]
    pub(super) agent: AgentOptions,
}

impl ReadOptions {
    /// The options as HTTP query parameters.
    pub(super) fn params(&self) -> Vec<(&str, &str)> {
        let datacenter = self.datacenter.as_deref().map(|name| ("dc", name));
        let stale = self.stale.then_some(("stale", ""));
        datacenter.into_iter().chain(stale).collect()
    }
}

impl AgentOptions {
    /// Uses the command-line options and environment variables to create an HTTP client for the
    /// agent's API.
    pub(super) fn client(&self, env: &Environment) -> Result<Client, Failure> {
        let fail = |why: String| Failure::new(format!("Error connecting to Consul agent: {why}"));
        refuse_unsupported(env).map_err(fail)?;
        let address = self.http_addr.clone();
        let login = variable(env, "HTTP_AUTH");
        let mut access = Access {
            address: address.or_else(|| variable(env, "HTTP_ADDR").map(str::to_owned)),
            wants_tls: switch(env, "HTTP_SSL", false).map_err(fail)?,
            tls: self.tls(env).map_err(fail)?,
            token: self.token(env).map_err(fail)?,
            login: login.map(Secret::from),
        };
        if access.address.is_none() && access.token.is_none() && !access.wants_tls {
            access.address = SOCKET_FOLDERS
                .into_iter()
                .map(Path::new)
                .find_map(admin_socket);
        }
        Client::with(access).map_err(|error| fail(error.to_string()))
    }

    /// The client's TLS settings: which CAs it trusts, and which certificate it presents.
    fn tls(&self, env: &Environment) -> Result<Caller, String> {
        let file = |option: &Option<PathBuf>, name| {
            let option = option.clone().filter(|path| !path.as_os_str().is_empty());
            option.or_else(|| variable(env, name).map(PathBuf::from))
        };
        let server_name = self.tls_server_name.clone();
        let server_name = server_name.filter(|name| !name.is_empty());
        Ok(Caller {
            ca: file(&self.ca_file, "CACERT").or_else(|| file(&self.ca_path, "CAPATH")),
            cert_file: file(&self.client_cert, "CLIENT_CERT"),
            key_file: file(&self.client_key, "CLIENT_KEY"),
            server_name: server_name
                .or_else(|| variable(env, "TLS_SERVER_NAME").map(str::to_owned)),
            skips_verify: !switch(env, "HTTP_SSL_VERIFY", true)?,
        })
    }

    /// Returns the API token. As in Consul, the sources are tried in this order: `-token-file`,
    /// `-token`, then the environment variables `*_HTTP_TOKEN_FILE` and `*_HTTP_TOKEN`.
    fn token(&self, env: &Environment) -> Result<Option<Secret>, String> {
        if let Some(path) = &self.token_file {
            return token_in(path).map(Some);
        }
        if let Some(token) = &self.token {
            return Ok(Some(token.clone()));
        }
        if let Some(path) = variable(env, "HTTP_TOKEN_FILE") {
            return token_in(Path::new(path)).map(Some);
        }
        Ok(variable(env, "HTTP_TOKEN").map(Secret::from))
    }
}

/// The address of the administrator's socket in a folder, if this user can connect to it.
pub(super) fn admin_socket(folder: &Path) -> Option<String> {
    let path = folder.join(quorate_agent::ADMIN_SOCKET);
    UnixStream::connect(&path).ok()?;
    Some(format!("unix://{}", path.display()))
}

fn only_default(name: &str) -> Result<String, &'static str> {
    match name {
        "" | "default" => Ok(name.to_owned()),
        _ => Err("namespaces and partitions are Consul Enterprise features; remove the flag"),
    }
}

fn token_in(path: &Path) -> Result<Secret, String> {
    let fail = |error| format!("token file {}: {error}", path.display());
    let bytes = if is_stream(path) {
        first_line_of_input()
    } else {
        let mut bytes = Vec::new();
        let mut file = File::open(path).map_err(fail)?.take(TOKEN_BYTES_MAX + 1);
        file.read_to_end(&mut bytes).map_err(fail)?;
        bytes
    };
    if u64::try_from(bytes.len()).is_ok_and(|length| length > TOKEN_BYTES_MAX) {
        let why = format!("larger than {} KiB", TOKEN_BYTES_MAX / 1024);
        return Err(fail(io::Error::other(why)));
    }
    let text = quorate_discovery::decode_text(&bytes);
    let text = text.map_err(|error| format!("token file {} {error}", path.display()))?;
    let token = text.trim();
    // This is no error, because scripts also name a file where no token is needed.
    if token.is_empty() {
        quorate_http::Seen::note_empty_file();
    }
    Ok(token.into())
}

/// It is read once, because a command may create several clients. The further lines stay for the command's data.
fn first_line_of_input() -> Vec<u8> {
    static LINE: OnceLock<Vec<u8>> = OnceLock::new();
    let read = || {
        let mut line = Vec::new();
        let mut input = io::stdin().lock().take(TOKEN_BYTES_MAX + 1);
        // An input that cannot be read counts as an empty file.
        input.read_until(b'\n', &mut line).map_or_default(|_| line)
    };
    LINE.get_or_init(read).clone()
}

/// Reads the environment variable `QUORATE_<name>`, falling back to `CONSUL_<name>`. An empty
/// variable counts as unset.
fn variable<'a>(env: &'a Environment, name: &str) -> Option<&'a str> {
    named(env, name).map(|(_, value)| value)
}

fn named<'a>(env: &'a Environment, name: &str) -> Option<(String, &'a str)> {
    let families = ["QUORATE_", "CONSUL_"].map(|family| format!("{family}{name}"));
    families.into_iter().find_map(|full| {
        let value = env.get(&full).filter(|value| !value.is_empty())?;
        Some((full, value.as_str()))
    })
}

/// Reads a boolean environment variable. If the variable is missing, returns the value of `unset`.
fn switch(env: &Environment, name: &str, unset: bool) -> Result<bool, String> {
    let Some((full, value)) = named(env, name) else {
        return Ok(unset);
    };
    parse_switch(value).ok_or_else(|| format!("{full}={value:?} is neither true nor false"))
}

fn refuse_unsupported(env: &Environment) -> Result<(), String> {
    for (name, why) in UNSUPPORTED {
        match named(env, name) {
            Some((full, value))
                if only_default(value).is_err() && parse_switch(value) != Some(false) =>
            {
                return Err(format!("{full} is set, but {why}; unset it"));
            }
            _ => {}
        }
    }
    Ok(())
}
