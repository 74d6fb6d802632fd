//! The settings for gossip in this datacenter, and for the links to others.

use std::net::IpAddr;
use std::time::Duration;

use ipnet::IpNet;

use super::Texts;

/// The block `gossip_lan`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct GossipLan {
    /// `serf_lan_allowed_cidrs`.
    pub allowed: Vec<IpNet>,
    pub probe_interval: Duration,
    pub probe_timeout: Duration,
    pub suspicion_mult: u32,
    pub gossip_interval: Duration,
    pub gossip_nodes: usize,
    pub retransmit_mult: u32,
}

/// The settings for other datacenters.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct WanConfig {
    /// `ports.serf_wan`; `None` closes the server to other datacenters.
    pub port: Option<u16>,
    /// `serf_wan_allowed_cidrs`.
    pub allowed: Vec<IpNet>,
    pub retry_join: Texts,
    pub start_join: Texts,
    pub retry_interval: Duration,
    pub reconnect_timeout: Duration,
    /// `translate_wan_addrs`.
    pub translates: bool,
}

/// Parses a range in CIDR notation, or a single address.
pub(crate) fn parse_network(text: &str) -> Result<IpNet, &'static str> {
    let single = text.parse::<IpAddr>().map(IpNet::from);
    let network = single.ok().or_else(|| text.parse().ok());
    network.ok_or("is not a valid network; use CIDR notation, such as 10.0.0.0/8")
}
