//! Dedicated servers, from Hetzner's Robot web service.
//!
//! Robot returns all servers in one response, without labels or private addresses. It does not know
//! the private addresses, because operators configure those directly on the machines attached to a
//! vSwitch.

use std::net::IpAddr;
use std::time::Duration;

use serde::Deserialize;

use super::keys::exclusion_reason;
use crate::common::answer::States;
use crate::{
    Address, Instance, Kind, Lookup, Pace, Query, Reply, ResolveError, Rest, Seen, judge_status,
};

/// Robot does not report whether a server is switched on.
pub(super) const STATES: States = States {
    running: &["ready"],
    starting: &["in process"],
    stopped: &[],
    ended: &[],
};

const ENDPOINT: &str = "https://robot-ws.your-server.de";

const OPERATION: &str = "list dedicated servers";

/// Minimum intervals between lookups. Hetzner's Robot API allows 200 requests an hour. It also
/// blocks an IP address for ten minutes after three failed logins. Agents that share an address
/// share those three attempts.
pub(super) const PACE: Pace = Pace {
    interval: Duration::from_mins(1),
    refused: Duration::from_mins(15),
};

#[derive(Debug, Deserialize)]
struct Entry {
    server: Server,
}

#[derive(Debug, Deserialize)]
struct Server {
    #[serde(rename = "server_number")]
    number: u64,
    #[serde(rename = "server_name")]
    name: Option<String>,
    #[serde(rename = "server_ip")]
    ip: Option<String>,
    dc: Option<String>,
    status: Option<String>,
    #[serde(default)]
    cancelled: bool,
}

/// Adds the dedicated servers of an account.
pub(super) async fn read(lookup: Lookup<'_>, seen: &mut Seen) -> Result<(), ResolveError> {
    let rest = Rest::open(lookup, ENDPOINT).await?;
    let user = lookup.value("robot_user");
    let (Some(user), Some(password)) = (user, lookup.secret("robot_password").await?) else {
        let error = rest.error(Kind::Credentials, "log in");
        return Err(error.with("cause", "`robot_user` and `robot_password` are required"));
    };
    let rest = rest.with_basic(&user, &password).with_judge(judge);
    let call = rest.get(OPERATION, "server");
    let reply = call.exchange().await?;
    // Treat this error as an empty list: Robot returns it for an account without servers.
    if reply.status == 404 && reply.field("/error/code").as_deref() == Some("SERVER_NOT_FOUND") {
        return Ok(());
    }
    let list: Vec<Entry> = call.parse(&call.accept(reply)?)?;
    let servers = list.into_iter().map(|entry| entry.server);
    seen.instances
        .extend(servers.map(|server| server.instance(lookup.query)));
    Ok(())
}

/// Classifies a response. The service reports throttling with status 403, so check the error code
/// in the body.
fn judge(reply: &Reply) -> Option<Kind> {
    match reply.field("/error/code").as_deref() {
        Some("RATE_LIMIT_EXCEEDED") => Some(Kind::Throttled),
        _ => judge_status(reply),
    }
}

impl Server {
    fn instance(self, query: &Query) -> Instance {
        let name = self.name.unwrap_or_default();
        let dc = self.dc.unwrap_or_default().to_ascii_lowercase();
        // `FSN1-DC8` is a data center in the location `fsn1`.
        let location = dc.split('-').next().filter(|text| !text.is_empty());
        let status = self.status.unwrap_or_default();
        let cancelled = self.cancelled.then(|| "is cancelled".to_owned());
        let dropped = exclusion_reason(query, &name, location).or(cancelled);
        let ip: Option<IpAddr> = self.ip.and_then(|ip| ip.parse().ok());
        Instance {
            id: Some(self.number.to_string()),
            zone: location.map(str::to_owned),
            name: Some(name),
            addresses: ip.map(Address::public).into_iter().collect(),
            dropped,
            ..Instance::from_call(OPERATION)
        }
        .kept_if_running(status, &STATES)
    }
}
