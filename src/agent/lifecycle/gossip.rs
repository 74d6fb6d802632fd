//! Starts gossip from the agent's configuration.

use std::net::SocketAddr;
use std::sync::Arc;

use super::start::Base;
use crate::agent::common::AgentError;
use crate::agent::membership::gossip_keys;
use crate::config::Config;
use crate::gossip::{Gossip, GossipConfig, Options, Tuning};
use crate::types::{Announcement, Role, ServerRole};

/// Starts gossip. `role` is set on servers.
pub(crate) async fn start(
    config: &Config,
    base: &Base,
    role: Option<&ServerRole>,
    joiner: Option<&crate::enrol::Joiner>,
) -> Result<Gossip, AgentError> {
    let announcement = Announcement {
        node_id: base.node_id,
        name: config.node_name.clone(),
        datacenter: config.datacenter.clone(),
        generation: base.generation,
        version: 0,
        gossip_addr: SocketAddr::new(config.advertise_addr, config.ports.serf_lan),
        build: env!("CARGO_PKG_VERSION").to_owned(),
        cluster: base.membership.cluster(),
        role: role.map_or(Role::Client, |role| Role::Server(role.clone())),
    };
    let (keyring, keys) = gossip_keys::open(config, &base.dir, base.former.is_none()).await?;
    let keys = joiner.map_or_else(|| keys.clone(), |it| it.initial_keys(keys.clone()));
    let options = Options {
        accepts_unencrypted: !config.encrypt_verify_incoming,
        sends_unencrypted: !config.encrypt_verify_outgoing,
        disable_coordinates: config.disable_coordinates,
        keyring,
        predecessors: base.membership.predecessors(),
    };
    let settings = GossipConfig {
        host: Arc::clone(&base.host),
        bind: config.gossip_bind(),
        announcement,
        keys,
        homes: base.remembered.clone(),
        is_reserved: true,
        tuning: tuning(config),
    };
    let gossip = Gossip::start_with(settings, options)?;
    base.generations.follow(&gossip);
    Ok(gossip)
}

/// The intervals and timeouts of gossip.
fn tuning(config: &Config) -> Tuning {
    Tuning {
        failed_kept: config.reconnect_timeout,
        ..Tuning::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::agent::common::dev_config;

    #[test]
    fn failed_member_is_kept_for_the_reconnect_timeout() {
        let config = dev_config(&["--hcl=reconnect_timeout = \"9h\""]);
        assert_eq!(tuning(&config).failed_kept.as_secs(), 9 * 3_600);
    }
}
