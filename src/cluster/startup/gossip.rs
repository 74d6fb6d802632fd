//! Starts gossip from the agent's configuration.

use std::net::SocketAddr;
use std::sync::Arc;

use quorate_base::host::leaving_from;
use quorate_base::types::{Announcement, Role, ServerRole};
use quorate_config::Config;
use quorate_enrol::StoredCredentials;
use quorate_gossip::{Gossip, GossipConfig, Spread, Tuning};

use super::Startup;
use crate::error::StartError;
use crate::membership::gossip_keys;

impl Startup {
    /// Starts gossip. `role` is set on servers. `prefix` is the prefix length of the advertised
    /// address, if this machine has that address.
    pub async fn start_gossip(
        &self,
        config: &Config,
        role: Option<&ServerRole>,
        credentials: Option<&StoredCredentials>,
        prefix: Option<u8>,
    ) -> Result<Gossip, StartError> {
        let announcement = Announcement {
            node_id: self.node_id,
            name: config.node_name.clone(),
            datacenter: config.datacenter.clone(),
            generation: self.generation,
            version: 0,
            gossip_addr: SocketAddr::new(config.advertise_addr, config.ports.serf_lan),
            build: env!("CARGO_PKG_VERSION").to_owned(),
            cluster: self.membership.cluster(),
            role: role.map_or(Role::Client, |role| Role::Server(role.clone())),
        };
        // A server that has lost the record with its cluster id is not new, and keeps its keyring.
        let is_new = self.former.or(announcement.cluster).is_none();
        let (keyring, keys) = gossip_keys::open(config, &self.dir, is_new).await?;
        let keys = credentials.map_or_else(
            || keys.clone(),
            |credentials| credentials.initial_keys(keys.clone()),
        );
        let settings = GossipConfig {
            host: leaving_from(Arc::clone(&self.host), config.gossip_bind().ip()),
            bind: config.gossip_bind(),
            announcement,
            keys,
            homes: self.remembered.clone(),
            is_reserved: true,
            tuning: tuning(config),
            accepts_unencrypted: !config.encrypt_verify_incoming,
            sends_unencrypted: !config.encrypt_verify_outgoing,
            disable_coordinates: config.disable_coordinates,
            awaits_keys: credentials.is_some_and(StoredCredentials::awaits_keys),
            keyring,
            predecessors: self.membership.predecessors(),
            strays: self.membership.ignored_clusters.clone(),
            spread: spread(config),
            allowed: config.gossip_lan.allowed.clone(),
            prefix,
        };
        let gossip = Gossip::start(settings)?;
        self.generations.follow(&gossip);
        Ok(gossip)
    }
}

/// The intervals and timeouts of gossip.
fn tuning(config: &Config) -> Tuning {
    let lan = &config.gossip_lan;
    let usual = Tuning::default();
    let suspicion = lan.probe_interval * lan.suspicion_mult / 2;
    Tuning {
        probe_period: lan.probe_interval,
        // Consul allows any timeout, but the indirect probes need time too.
        probe_timeout: lan.probe_timeout.min(lan.probe_interval * 4 / 5),
        suspicion,
        confirmation: usual.confirmation.max(lan.probe_timeout * 2),
        hung: suspicion * 5 / 2,
        failed_kept: config.reconnect_timeout,
        ..usual
    }
}

const fn spread(config: &Config) -> Spread {
    Spread {
        interval: config.gossip_lan.gossip_interval,
        nodes: config.gossip_lan.gossip_nodes,
        retransmit_mult: config.gossip_lan.retransmit_mult,
    }
}

#[cfg(test)]
mod tests {
    use quorate_config::testing::dev_config;

    use super::*;

    #[test]
    fn failed_member_is_kept_for_the_reconnect_timeout() {
        let config = dev_config(&["--hcl=reconnect_timeout = \"9h\""]);
        assert_eq!(tuning(&config).failed_kept.as_secs(), 9 * 3_600);
    }

    #[test]
    fn gossip_lan_scales_the_default_timing() {
        let mut config = dev_config(&[]);
        assert_eq!(tuning(&config), Tuning::default());
        assert_eq!(spread(&config), Spread::default());
        config.gossip_lan.probe_interval *= 5;
        config.gossip_lan.probe_timeout *= 10;
        config.gossip_lan.suspicion_mult = 8;
        let it = tuning(&config);
        let times = [
            it.probe_period,
            it.probe_timeout,
            it.confirmation,
            it.suspicion,
            it.hung,
        ];
        assert_eq!(times.map(|time| time.as_secs()), [5, 4, 10, 20, 50]);
    }
}
