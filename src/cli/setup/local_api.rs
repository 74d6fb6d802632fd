//! Reaches this machine's agent with its recovery token, which works even without servers.

use quorate_config::{ApiPlace, Config};
use quorate_http::{Access, Client, Token};

/// `None` if the agent has no HTTP port.
pub(super) fn client(config: &Config) -> Option<Client> {
    let port = config.api_ports().into_iter().find(|port| !port.is_tls)?;
    let address = match port.place {
        ApiPlace::Tcp(addr) if addr.ip().is_unspecified() => format!("localhost:{}", addr.port()),
        ApiPlace::Tcp(addr) => addr.to_string(),
        ApiPlace::Socket(path) => format!("unix://{}", path.display()),
    };
    let token = std::fs::read_to_string(config.data_dir.as_ref()?.join("agent-recovery-token"));
    let access = Access {
        address: Some(address),
        token: token.ok().map(|token| Token::new(token.trim().to_owned())),
        ..Access::default()
    };
    Client::with(access).ok()
}
