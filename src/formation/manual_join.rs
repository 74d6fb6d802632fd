//! `quorate join`: joins the agents at an address that an operator has given.

use std::net::SocketAddr;

use quorate_api::{ErrorKind, NodeError};
use quorate_base::acl::ApiCaller;
use quorate_base::log::{info, warn};
use quorate_base::types::{Address, join_with};
use quorate_config::JoinSource;

use crate::handle::Formation;
use crate::join::lookup::Lookup;
use crate::join::{enrol_and_join, failures};
use crate::server_admission::tell_servers;

impl Formation {
    /// Joins the agents at an operator-supplied address. Returns how many agents were reached, not
    /// counting this agent itself.
    pub async fn join(&self, address: &str, caller: ApiCaller) -> Result<usize, NodeError> {
        let (_, found) = resolve_address(&self.lookup, address).await?;
        let lan_addresses = format!("[{}]", join_with(found.iter(), ", "));
        info!(target: "agent", %lan_addresses, "(LAN) joining");
        let report =
            enrol_and_join(&self.cluster.gossip, self.joiner.as_deref(), &found, false).await;
        let report = report.map_err(|failure| NodeError::Failed(failure.error))?;
        let reached = report.contacted.len();
        if reached == 0 {
            let error = if report.failed.is_empty() {
                ErrorKind::OwnAddress.message(address)
            } else {
                failures(&report)
            };
            warn!(target: "agent", number_of_nodes = 0, error = %error, "(LAN) couldn't join");
            return Err(NodeError::Failed(error));
        }
        let joined: Vec<_> = report.contacted.iter().map(|(_, node)| *node).collect();
        tell_servers(
            &self.cluster.gossip,
            self.cluster.router.pool(),
            &caller,
            &joined,
        )
        .await;
        if let Some(server) = self.server() {
            server
                .admission
                .joined(&joined)
                .await
                .map_err(NodeError::Failed)?;
        }
        info!(target: "agent", number_of_nodes = reached, "(LAN) joined");
        Ok(reached)
    }
}

/// Parses an address from the API, and looks it up.
pub(crate) async fn resolve_address(
    lookup: &Lookup,
    text: &str,
) -> Result<(Address, Vec<SocketAddr>), NodeError> {
    // The parser's error would repeat a provider string with its secrets.
    if JoinSource::is_query(text) {
        let why = "the agent resolves a provider string only from its settings; give an address";
        return Err(NodeError::Invalid(why.to_owned()));
    }
    let address = text.parse::<Address>();
    let address = address.map_err(|error| NodeError::Invalid(error.to_string()))?;
    match lookup.address(&address).await {
        Ok(found) => Ok((address, found.addresses)),
        Err(why) => Err(NodeError::Failed(format!(
            "failed to resolve {text}: {}",
            why.reason
        ))),
    }
}
