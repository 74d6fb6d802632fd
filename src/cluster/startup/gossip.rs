//! Starts gossip from the agent's configuration, and keeps the keys current that come from servers.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use quorate_base::host::leaving_from;
use quorate_base::log::info;
use quorate_base::types::{Announcement, FleetInterval, Role, ServerRole};
use quorate_config::Config;
use quorate_enrol::StoredCredentials;
use quorate_gossip::{Gossip, GossipConfig, Keys, Spread, Tuning};
use quorate_server::protocol::{KeyOffer, call};
use tokio::sync::watch;
use tokio::time::sleep;

use super::start::Base;
use crate::components::Components;
use crate::error::AgentError;
use crate::membership::gossip_keys;
use crate::peers::other_server_ports;

/// The pause after a client has asked for the gossip keys. Chosen: half the time that a probe waits
/// for its answer, so that a second try comes before any suspicion.
const KEYS_PAUSE: Duration = Duration::from_millis(250);

/// How often an agent with several keys checks whether it has missed the removal of one. A change of
/// the keys reaches all members that answer within this time.
const REMOVAL_CHECK: FleetInterval = FleetInterval {
    least: Duration::from_secs(5),
    per_second: 100,
};
/// How long a server waits for the gossip keys of another. It allows one lost packet.
pub(super) const KEYS_TIMEOUT: Duration = Duration::from_secs(2);

/// Starts gossip. `role` is set on servers.
pub(crate) async fn start(
    config: &Config,
    base: &Base,
    role: Option<&ServerRole>,
    credentials: Option<&StoredCredentials>,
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
    // A server that has lost the record with its cluster id is not new, and keeps its keyring.
    let is_new = base.former.or(announcement.cluster).is_none();
    let (keyring, keys) = gossip_keys::open(config, &base.dir, is_new).await?;
    let keys = credentials.map_or_else(|| keys.clone(), |it| it.initial_keys(keys.clone()));
    let settings = GossipConfig {
        host: leaving_from(Arc::clone(&base.host), config.gossip_bind().ip()),
        bind: config.gossip_bind(),
        announcement,
        keys,
        homes: base.remembered.clone(),
        is_reserved: true,
        tuning: tuning(config),
        accepts_unencrypted: !config.encrypt_verify_incoming,
        sends_unencrypted: !config.encrypt_verify_outgoing,
        disable_coordinates: config.disable_coordinates,
        awaits_keys: credentials.is_some_and(StoredCredentials::awaits_keys),
        keyring,
        predecessors: base.membership.predecessors(),
        strays: base.membership.strays.clone(),
        spread: spread(config),
        allowed: config.gossip_lan.allowed.clone(),
        prefix: crate::address::prefix_of(config.advertise_addr),
    };
    let gossip = Gossip::start(settings)?;
    base.generations.follow(&gossip);
    Ok(gossip)
}

/// Takes the keys of this client's server whenever a live member has others. Unlike an enrolment,
/// that needs no proof and no leader, so it is done before the client is taken for failed.
pub(super) async fn follow_keys(components: Arc<Components>) {
    let (adopted, mut unstored) = watch::channel(());
    let fetching = async {
        while !adopted.is_closed() {
            components.gossip.doubted_keys().await;
            if fetch_keys(&components).await {
                adopted.send_replace(());
            }
            sleep(KEYS_PAUSE).await;
        }
    };
    // The next step of a key change can come before a slow disk has stored the last one.
    let storing = async {
        while unstored.changed().await.is_ok() {
            components.gossip.store_keys().await;
        }
    };
    tokio::join!(fetching, storing);
}

/// Drops the keys that were removed while this agent was away. It still shares the primary key with
/// the others, so no mismatch would tell it.
#[expect(clippy::infinite_loop, reason = "the task set ends it with the agent")]
pub(super) async fn drop_removed_keys(components: Arc<Components>) {
    loop {
        let before = components.gossip.keys().filter(|it| it.all().count() > 1);
        let fleet = components
            .raft()
            .map_or_else(|| components.peers.fleet(), |_| 0);
        sleep(REMOVAL_CHECK.at(fleet)).await;
        // An operator who changes the keys by reloads does so on one agent after the other.
        if let Some(own) = before.filter(|_| components.settings.now().encrypt_accept.is_empty())
            && let Some(theirs) = Box::pin(keys_of_servers(&components)).await
            && theirs.is_part_of(&own)
            && components.gossip.keys() == Some(own)
        {
            info!(target: "agent", "dropped gossip keys that the servers have removed");
            components.gossip.adopt_keys(Some(theirs));
            components.gossip.store_keys().await;
        }
    }
}

/// The keys of this client's server, or those that a majority of the servers has without this one.
async fn keys_of_servers(components: &Components) -> Option<Keys> {
    let keys_of = |offer: KeyOffer| {
        gossip_keys::of_offer(&offer)
            .filter(|_| gossip_keys::outranks(&offer, components.membership.cluster()))
    };
    if !components.is_server() {
        return keys_of(components.router.ask(call::gossip_keys()).await.ok()?);
    }
    let addresses = other_server_ports(&components.gossip, |_| true).into_iter();
    let asked =
        addresses.map(|to| call::gossip_keys().send(components.router.pool(), to, KEYS_TIMEOUT));
    let offers = join_all(asked).await.into_iter().flatten();
    let all: Vec<Keys> = offers.filter_map(keys_of).collect();
    let servers = components.raft_view.borrow().peers.len();
    let is_shared = |keys: &&Keys| all.iter().filter(|it| it == keys).count() * 2 > servers;
    all.iter().find(is_shared).cloned()
}

/// Asks a server for its keys. Returns whether this client has switched to them.
async fn fetch_keys(components: &Components) -> bool {
    // Not the keys after the answer: a keyring operation may have overtaken that.
    let before = components.gossip.keys();
    if let Some(keys) = keys_of_servers(components).await
        && before.as_ref() != Some(&keys)
        && !components.gossip.has_retired(&keys)
    {
        info!(target: "agent", key = %keys.own().fingerprint(), "took the gossip keys from a server");
        components.gossip.adopt_keys(Some(keys));
        return true;
    }
    false
}

/// The intervals and timeouts of gossip.
fn tuning(config: &Config) -> Tuning {
    let (lan, usual) = (&config.gossip_lan, Tuning::default());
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
