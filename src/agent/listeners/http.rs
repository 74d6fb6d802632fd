//! Opens and serves the HTTP API's listeners. They are bound early in startup, before the agent
//! writes anything to disk.

use std::net::SocketAddr;
use std::os::unix::fs::{FileTypeExt as _, PermissionsExt as _, chown};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};

use nix::unistd::{Group, User};
use quorate_api::Reader;
use quorate_api::warnings::Warnings;
use quorate_base::datadir::DataDir;
use quorate_base::host::ipv6_loopback_for;
use quorate_base::log::{info, warn};
use quorate_base::tls::Tls;
use quorate_base::types::{Warning, WarningCode};
use quorate_cluster::tasks::{Tasks, runtime};
use quorate_config::{ApiPlace, Config, UnixSockets};
use quorate_http::{Api, Listener};
use tokio::net::{TcpListener, UnixListener, UnixStream};
use tokio::sync::watch;

use crate::error::AgentError;
use crate::node::AgentNode;
use crate::settings::outcome::RUNTIME_DIRECTORY;
use crate::statsd;

/// The name of the socket in the data directory on which root needs no token.
pub const ADMIN_SOCKET: &str = "admin.sock";

/// A bound listener of the HTTP API.
pub(crate) struct ApiListener {
    listener: Listener,
    is_tls: bool,
    place: Place,
}

enum Place {
    Tcp(SocketAddr),
    Socket(SocketFile),
}

/// The file of a unix socket; it is removed on drop.
struct SocketFile(PathBuf);

impl Drop for SocketFile {
    fn drop(&mut self) {
        // Best effort: the file may already be gone.
        drop(fs::remove_file(&self.0));
    }
}

/// Binds every configured address of the API.
pub(crate) async fn open(config: &Config, tls: &Tls) -> Result<Vec<ApiListener>, AgentError> {
    let mut opened = Vec::new();
    for port in config.api_ports() {
        let is_tls = port.is_tls;
        let mut add = |mut listener: Listener, place| {
            if is_tls {
                listener = listener.with_tls(tls.clone());
            }
            opened.push(ApiListener {
                listener,
                is_tls,
                place,
            });
        };
        match port.place {
            ApiPlace::Tcp(addr) => {
                let bound = TcpListener::bind(addr).await;
                let listener =
                    bound.map_err(|error| AgentError::listen_for_api(addr, is_tls, error))?;
                let addr = listener.local_addr().unwrap_or(addr);
                add(listener.into(), Place::Tcp(addr));
                if let Some(addr) = ipv6_loopback_for(addr)
                    && let Ok(listener) = TcpListener::bind(addr).await
                {
                    add(listener.into(), Place::Tcp(addr));
                }
            }
            ApiPlace::Socket(path) => {
                let what = format!(
                    "unix://{} for the API, an address set by addresses.http or addresses.https",
                    path.display()
                );
                let bound = listen_at(&path, &config.unix_sockets).await;
                let listener = bound.map_err(|source| AgentError::Listen { what, source })?;
                add(listener.into(), Place::Socket(SocketFile(path)));
            }
        }
    }
    Ok(opened)
}

/// Opens the administrator's socket. The agent works without it, so a failure is only logged.
pub(crate) fn open_admin_socket(dir: &DataDir) -> Option<ApiListener> {
    let path = std::path::absolute(dir.path()?.join(ADMIN_SOCKET)).ok()?;
    // This process has locked the data directory, so a socket in it is stale.
    drop(fs::remove_file(&path));
    let bound = UnixListener::bind(&path).and_then(|listener| {
        fs::set_permissions(&path, fs::Permissions::from_mode(0o600)).map(|()| listener)
    });
    let listener = bound.inspect_err(|error| {
        warn!(target: "agent", path = %path.display(), %error, "cannot open the administrator's socket, so commands need a token");
    });
    // Commands find the socket of a systemd service there, wherever its data directory is.
    if let Some(runtime) = std::env::var_os(RUNTIME_DIRECTORY) {
        let link = Path::new(&runtime).join(ADMIN_SOCKET);
        drop(fs::remove_file(&link));
        drop(std::os::unix::fs::symlink(&path, link));
    }
    Some(ApiListener {
        listener: Listener::for_administrators(listener.ok()?),
        is_tls: false,
        place: Place::Socket(SocketFile(path)),
    })
}

/// Listens on a unix socket at `path`, replacing a stale socket file from an earlier run. Fails if
/// another process is listening there, or if the existing file is not a socket.
async fn listen_at(path: &Path, owner: &UnixSockets) -> io::Result<UnixListener> {
    if is_stale(path).await? {
        warn!(target: "agent", path = %path.display(), "Replacing socket");
        fs::remove_file(path)?;
    }
    let listener = UnixListener::bind(path)?;
    let given = set_owner_and_mode(path, owner);
    // On failure, remove the socket file here. Startup is aborted, so the usual cleanup will not
    // run.
    given.inspect_err(|_error| drop(fs::remove_file(path)))?;
    Ok(listener)
}

/// Whether an earlier run has left its socket at `path`. Fails if something else is there.
async fn is_stale(path: &Path) -> io::Result<bool> {
    let Ok(found) = fs::symlink_metadata(path) else {
        return Ok(false);
    };
    if !found.file_type().is_socket() {
        let why = "the file exists and is not a socket; remove it, or use another path";
        return Err(io::Error::new(io::ErrorKind::AlreadyExists, why));
    }
    if UnixStream::connect(path).await.is_ok() {
        let why = "another process is listening on it; stop it, or use another path";
        return Err(io::Error::new(io::ErrorKind::AddrInUse, why));
    }
    Ok(true)
}

/// Takes the steps of [`listen_at`] with a temporary file, and leaves `path` alone.
pub(crate) async fn try_socket(path: &Path, owner: &UnixSockets) -> io::Result<()> {
    std::os::unix::net::SocketAddr::from_pathname(path)?;
    is_stale(path).await?;
    let file = tempfile::NamedTempFile::new_in(path.parent().unwrap_or(path))?;
    set_owner_and_mode(file.path(), owner)
}

/// Sets the owner and mode of a socket as configured.
fn set_owner_and_mode(path: &Path, owner: &UnixSockets) -> io::Result<()> {
    let unknown = |setting: &str, name: &str| {
        let why = format!(
            "{setting} = {name:?} is not known on this machine; use an existing name or a numeric id"
        );
        io::Error::new(io::ErrorKind::InvalidInput, why)
    };
    let id = |setting, name: &Option<String>, look_up: fn(&str) -> Option<u32>| {
        let found = name.as_deref().map(|name| {
            let id = name.parse().ok().or_else(|| look_up(name));
            id.ok_or_else(|| unknown(setting, name))
        });
        found.transpose()
    };
    let user = id("unix_sockets.user", &owner.user, |name| {
        Some(User::from_name(name).ok()??.uid.as_raw())
    })?;
    let group = id("unix_sockets.group", &owner.group, |name| {
        Some(Group::from_name(name).ok()??.gid.as_raw())
    })?;
    if user.is_some() || group.is_some() {
        chown(path, user, group)?;
    }
    match owner.mode {
        Some(mode) => fs::set_permissions(path, fs::Permissions::from_mode(mode)),
        None => Ok(()),
    }
}

/// Serves the API on every listener. Returns it, and the first TCP address without TLS.
pub(crate) fn serve(
    opened: Vec<ApiListener>,
    node: &AgentNode,
    reader: Reader,
    warnings: Warnings,
    tasks: &Tasks,
) -> (Api, Option<SocketAddr>) {
    let first = opened.iter().find_map(|one| match one.place {
        Place::Tcp(addr) if !one.is_tls => Some(addr),
        _ => None,
    });
    tasks.spawn("statsd", statsd::run(node.clone()));
    let api = Api::new(Arc::new(node.clone()), reader);
    let users = runtime::for_users();
    let _spawns_there = users.enter();
    for one in opened {
        let (network, address) = match &one.place {
            Place::Tcp(addr) => ("tcp", addr.to_string()),
            Place::Socket(SocketFile(path)) => ("unix", path.display().to_string()),
        };
        let protocol = if one.is_tls { "https" } else { "http" };
        info!(target: "agent", address, network, protocol, "Starting server");
        let api = api.clone();
        let stopping = tasks.stopping();
        tasks.spawn_to_end("http", async move {
            api.serve(one.listener, stopping.cancelled_owned()).await;
            drop(one.place);
        });
    }
    tasks.spawn("http warnings", warn_of_limits(api.refusals(), warnings));
    (api, first)
}

async fn warn_of_limits(mut events: watch::Receiver<Option<Warning>>, warnings: Warnings) {
    while events.changed().await.is_ok() {
        let latest = events.borrow().clone();
        if let Some(latest) = latest {
            warnings.note(WarningCode::RequestsRefused, latest);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::MetadataExt as _;

    use bytes::Bytes;
    use quorate_base::tls::Caller;
    use quorate_base::tls::make::{Ca, CertificateParameters};
    use quorate_config::testing::dev_config;
    use quorate_http::{Access, Client, ClientError, Got};
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    use super::*;
    use crate::Agent;
    use crate::Reloader;

    /// The settings of an in-memory server without DNS, extended by the HCL in `text`.
    fn settings(text: &str) -> Config {
        dev_config(&["--dns-port=-1", &format!("--hcl={text}")])
    }

    #[tokio::test]
    async fn ipv4_wildcard_serves_ipv6_loopback_and_all_of_ipv6_only_if_that_is_advertised() {
        // On a machine without IPv6, the wildcard must still serve IPv4.
        let has_ipv6 = TcpListener::bind("[::1]:0").await.is_ok();
        let rows = [("127.0.0.1", "0.0.0.0")].into_iter();
        for (advertised, first) in rows.chain(has_ipv6.then_some(("::1", "::"))) {
            let advertise = format!("--advertise={advertised}");
            let flags = [
                "--bind=0.0.0.0",
                "--client=0.0.0.0",
                "--dns-port=auto",
                "--http-port=auto",
            ];
            let config = dev_config(&[&flags[..], &[advertise.as_str()]].concat());
            assert_eq!(config.gossip_bind().ip().to_string(), first);
            assert_eq!(config.server_bind().ip().to_string(), first);
            let agent = Agent::start(config).await.unwrap();
            for addr in [agent.http_addr().unwrap(), agent.dns_addr().unwrap()] {
                assert_eq!(addr.ip().to_string(), first);
                let connect = |host| tokio::net::TcpStream::connect((host, addr.port()));
                connect("127.0.0.1").await.unwrap();
                assert_eq!(connect("::1").await.is_ok(), has_ipv6);
            }
            agent.stop().await;
        }
    }

    /// Creates a CA, and a certificate for this machine signed by it.
    fn certify(dir: &Path, name: &str) {
        let path = |file: &str| dir.join(format!("{name}-{file}.pem"));
        let ca = Ca {
            common_name: name.to_owned(),
            days: 1,
            domains: Vec::new(),
        };
        let ca = ca.make().unwrap();
        fs::write(path("ca"), ca.certificate).unwrap();
        fs::write(path("ca-key"), ca.key).unwrap();
        let parameters = CertificateParameters {
            name: "server.dc1.consul".to_owned(),
            days: 1,
            dns_names: Vec::new(),
            addresses: Vec::new(),
        };
        let own = parameters.make(&path("ca"), &path("ca-key")).unwrap();
        fs::write(path("own"), own.certificate).unwrap();
        fs::write(path("own-key"), own.key).unwrap();
    }

    #[tokio::test]
    async fn https_only_agent_reloads_certificate() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().to_owned();
        let socket = path.join("api.sock");
        let at = path.clone();
        let text = move |name: &str| {
            let at = at.display();
            format!(
                "ports {{ http = -1 https = 8501 }} addresses {{ https = \"unix://{at}/api.sock\" }}\n\
                 tls {{ https {{ cert_file = \"{at}/{name}-own.pem\" key_file = \"{at}/{name}-own-key.pem\" }} }}"
            )
        };
        for name in ["one", "other"] {
            certify(&path, name);
        }
        let agent = Agent::start(settings(&text("one"))).await.unwrap();
        let ask = async |ca: &str| -> Result<Got, ClientError> {
            let access = Access {
                address: Some(format!("unix://{}", socket.display())),
                wants_tls: true,
                tls: Caller {
                    ca: Some(path.join(ca)),
                    ..Caller::default()
                },
                ..Access::default()
            };
            let client = Client::with(access).unwrap();
            client.get("/v1/agent/members", "", &[]).await
        };
        ask("one-ca.pem").await.unwrap();
        ask("other-ca.pem").await.unwrap_err();
        let reload = Reloader {
            load: Box::new(move || Ok(settings(&text("other")))),
            set_log_level: Box::new(|_| {}),
        };
        agent.settings().reload(&reload).unwrap();
        ask("other-ca.pem").await.unwrap();
        ask("one-ca.pem").await.unwrap_err();
        agent.stop().await;
        assert!(!socket.exists());
    }

    /// Accepts one request, answers 200, and returns its body.
    async fn receive(listener: &TcpListener) -> String {
        let (mut stream, _) = listener.accept().await.unwrap();
        let mut text = String::new();
        loop {
            if let Some((head, body)) = text.split_once("\r\n\r\n") {
                let head = head.to_lowercase();
                let length = head.split_once("content-length: ").unwrap().1;
                let length = length.split("\r\n").next().unwrap();
                if body.len() == length.parse::<usize>().unwrap() {
                    let answer = b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n";
                    stream.write_all(answer).await.unwrap();
                    return body.to_owned();
                }
            }
            let mut bytes = [0; 4096];
            let len = stream.read(&mut bytes).await.unwrap();
            assert_ne!(len, 0, "{text}");
            text.push_str(std::str::from_utf8(&bytes[..len]).unwrap());
        }
    }

    #[tokio::test]
    async fn configured_watch_calls_http_handler_on_change() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let addr = listener.local_addr().unwrap();
        let config = settings(&format!(
            "ports {{ http = \"auto\" }} watches {{ type = \"key\" key = \"a\" handler_type = \"http\"\n\
             http_handler_config {{ path = \"http://{addr}/\" }} }}"
        ));
        let agent = Agent::start(config).await.unwrap();
        assert_eq!(receive(&listener).await, "null");
        let http = agent.http_addr().unwrap().to_string();
        let client = Client::new(Some(&http), None).unwrap();
        let value = Bytes::from_static(b"blue");
        client.put("/v1/kv/", "a", &[], value).await.unwrap();
        let text = receive(&listener).await;
        assert!(text.contains("\"Value\":\"Ymx1ZQ==\""), "{text}");
        agent.stop().await;
    }

    #[tokio::test]
    async fn only_stale_socket_is_replaced() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("api.sock");
        let owner = UnixSockets {
            user: None,
            group: Some(rustix::process::getgid().as_raw().to_string()),
            mode: Some(0o620),
        };
        let first = listen_at(&path, &owner).await.unwrap();
        assert_eq!(fs::metadata(&path).unwrap().mode() & 0o7777, 0o620);
        let taken = listen_at(&path, &owner).await.unwrap_err();
        assert_eq!(taken.kind(), io::ErrorKind::AddrInUse);
        drop(first);
        let second = listen_at(&path, &owner).await.unwrap();
        UnixStream::connect(&path).await.unwrap();
        drop(second);
        fs::remove_file(&path).unwrap();
        fs::write(&path, "precious").unwrap();
        let other = listen_at(&path, &owner).await.unwrap_err();
        assert_eq!(other.kind(), io::ErrorKind::AlreadyExists);
        assert_eq!(fs::read_to_string(&path).unwrap(), "precious");
    }

    #[tokio::test]
    async fn unknown_socket_user_is_named() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("api.sock");
        let owner = UnixSockets {
            user: Some("nobody-of-this-name".to_owned()),
            ..UnixSockets::default()
        };
        let text = listen_at(&path, &owner).await.unwrap_err().to_string();
        assert!(
            text.contains("unix_sockets.user = \"nobody-of-this-name\""),
            "{text}"
        );
        assert!(!path.exists());
    }
}
