//! Reads a server's secret file, and keeps its certificate and gossip keys current (ADR 41).
//!
//! Nothing here needs a leader: a replacement server is needed most when there is none.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::join_all;
use quorate_base::host::open_regular;
use quorate_base::log::{error, info, warn};
use quorate_base::tls::{ClusterSecret, SECRET_BYTES_MAX, Tls};
use quorate_base::types::Reason;
use quorate_config::Config;
use quorate_gossip::Keys;
use quorate_gossip::members::alive;
use quorate_server::protocol::call;
use rand::seq::SliceRandom as _;
use tokio::io::AsyncReadExt as _;
use tokio::process::Command;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::gossip::KEYS_TIMEOUT;
use crate::components::Components;
use crate::error::AgentError;
use crate::membership::evidence::Evidence;
use crate::membership::gossip_keys;

/// How long `secret_command` may run. Chosen: a cloud's command line tool with a few retries.
const COMMAND_TIMEOUT: Duration = Duration::from_mins(1);
/// How long the output may stay open after the program has ended, as a child of it keeps it. What
/// the program wrote is in the pipe by then, so any short time would do.
const OUTPUT_GRACE: Duration = Duration::from_millis(500);
/// How often a server signs a new certificate. It costs a millisecond, and leaves nearly the whole
/// validity for clocks that differ.
const RENEWAL_MS: u64 = 3_600_000;
/// How often the clock is compared with the certificate, and the gossip keys with other servers'.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// How many addresses are asked at once. A join source may list many clients, too.
const ASKED_MAX: usize = 16;

/// Returns the settings with the secret and its tokens filled in.
pub(crate) async fn load(mut config: Config) -> Result<Config, AgentError> {
    if let Some(path) = &config.secret.file {
        let file = open_regular(path).map_err(|error| format!("cannot be read: {error}"));
        let failed = |why: String| format!("the secret file {} {why}", path.display());
        let secret = file.and_then(ClusterSecret::read).map_err(failed);
        config.secret.content = Some(secret.map_err(AgentError::Enrolment)?);
        if ClusterSecret::is_exposed(path) {
            warn!(target: "agent", file = %path.display(),
                "the secret file is open to all users; run `chmod o-rw`");
        }
    } else if let [program, arguments @ ..] = &config.secret.command.0[..] {
        let shown = config.secret.command.shown();
        info!(target: "agent", program = shown, "running secure_join.secret_command");
        let output = timeout(COMMAND_TIMEOUT, Box::pin(output_of(program, arguments))).await;
        let secret = output.unwrap_or_else(|_| Err("it did not end within a minute".to_owned()));
        let failed = |why: String| format!("run secure_join.secret_command {shown}: {why}");
        config.secret.content = Some(secret.map_err(failed).map_err(AgentError::Enrolment)?);
    }
    if let Some(secret) = &config.secret.content {
        let (acl, management) = (&mut config.acl, &secret.active.management_token);
        acl.hides_initial_management = acl.initial_management.is_none();
        acl.initial_management
            .get_or_insert_with(|| management.clone());
        acl.server_tokens = secret.server_tokens();
        acl.retired_tokens.clone_from(&secret.retired_tokens);
    }
    Ok(config)
}

/// The program's own errors go to this process's standard error.
async fn output_of(program: &str, arguments: &[String]) -> Result<ClusterSecret, String> {
    let mut command = Command::new(program);
    command.args(arguments).kill_on_drop(true);
    let child = command.stdin(Stdio::null()).stdout(Stdio::piped()).spawn();
    let mut child = child.map_err(|error| error.to_string())?;
    let mut bytes = Vec::new();
    if let Some(output) = child.stdout.take() {
        let mut output = output.take(SECRET_BYTES_MAX + 1);
        let ended = child.wait().then(|_| sleep(OUTPUT_GRACE));
        tokio::select! {
            biased;
            read = output.read_to_end(&mut bytes) => {
                read.map_err(|error| error.to_string())?;
            }
            () = ended => {}
        }
    }
    let status = child.wait().await.map_err(|error| error.to_string())?;
    if !status.success() {
        return Err(format!("it ended with {status}"));
    }
    ClusterSecret::parse(&bytes).map_err(|why| format!("its output {why}"))
}

/// Loads the certificates of the server port and of the API.
pub(crate) fn load_tls(config: &Config, now_ms: u64) -> Result<(Tls, Tls), AgentError> {
    let (settings, https) = (config.tls_of_rpc(), config.load_https()?);
    let secret = config.secret.content.as_ref();
    let signed = secret.map(|it| it.sign_server(&settings.server_name, now_ms));
    let signed = signed.transpose()?;
    if let Some(signed) = &signed {
        https.set_issued(signed.clone())?;
    }
    let tls = Tls::load_signed(&settings, signed)?;
    tls.set_secret(secret.cloned())?;
    Ok((tls, https))
}

/// Signs a new certificate every hour, and after the clock has jumped. Runs until the agent stops.
async fn renew(components: &Components, secret: Option<&ClusterSecret>) {
    let Some(secret) = secret else { return };
    let (name, mut signed_ms) = (
        components.config.tls_of_rpc().server_name,
        components.host.now_ms(),
    );
    while !components.end.is_closed() {
        sleep(POLL_INTERVAL).await;
        let now_ms = components.host.now_ms();
        if now_ms.abs_diff(signed_ms) < RENEWAL_MS {
            continue;
        }
        signed_ms = now_ms;
        let renewed = secret.sign_server(&name, now_ms).and_then(|signed| {
            components.settings.https().set_issued(signed.clone())?;
            components.tls.set_signed(signed)
        });
        if let Err(error) = renewed {
            error!(target: "agent", %error, "cannot renew this server's certificate");
        }
    }
}

/// The background work of a server that has a secret file or admits nodes.
///
/// It stands between the join sources and the bootstrap, which counts a source as resolved only after
/// its addresses were asked for their gossip keys. Otherwise new servers with a retired key would take
/// the old ones for unreachable, and could outvote them. It also tells the bootstrap which addresses
/// are clients that wait to enrol.
pub(super) struct SecretRenewer {
    secret: Option<ClusterSecret>,
    found: watch::Receiver<Evidence>,
    asked: watch::Sender<Evidence>,
}

impl SecretRenewer {
    /// Replaces `evidence` with a receiver of what was asked.
    pub(super) fn new(config: &Config, evidence: &mut watch::Receiver<Evidence>) -> Option<Self> {
        let secret = config.secret.content.clone();
        if secret.is_none() && !config.enrolment.admits_nodes() {
            return None;
        }
        let (asked, delayed) = watch::channel(evidence.borrow().clone());
        let found = std::mem::replace(evidence, delayed);
        Some(Self {
            secret,
            found,
            asked,
        })
    }

    /// Runs until the agent stops.
    pub(super) async fn run(self, components: Arc<Components>) {
        let (mut found, asked) = (self.found, self.asked);
        let mut latest = found.clone();
        // A silent address delays the asking, but has to count as a possible server at once.
        let count = async {
            while latest.changed().await.is_ok() {
                let latest = latest.borrow_and_update().clone();
                asked.send_if_modified(|evidence| evidence.add_doubts(&latest));
            }
        };
        let relay = async {
            let mut mismatches = 0;
            while !matches!(timeout(POLL_INTERVAL, found.changed()).await, Ok(Err(_))) {
                let mut evidence = found.borrow_and_update().clone();
                if self.secret.is_some() {
                    let before =
                        std::mem::replace(&mut mismatches, components.gossip.counters().turned_key);
                    Box::pin(fetch_keys(&components, &evidence, mismatches > before)).await;
                }
                let clients = waiting_clients(&components, &evidence);
                evidence.reached.extend(clients);
                evidence.add_doubts(&found.borrow());
                if *asked.borrow() != evidence {
                    asked.send_replace(evidence);
                }
            }
        };
        tokio::join!(count, relay, renew(&components, self.secret.as_ref()));
    }
}

/// The listed addresses at which an agent with another gossip key answers, if their host has asked
/// to enrol and is listed only once. Servers never enrol.
fn waiting_clients(components: &Components, evidence: &Evidence) -> Vec<SocketAddr> {
    let Some(local) = components
        .router
        .local()
        .filter(|_| components.membership.cluster().is_none())
    else {
        return Vec::new();
    };
    let is_client = |addr: &SocketAddr| {
        let host = SocketAddr::new(addr.ip(), 0)..=SocketAddr::new(addr.ip(), u16::MAX);
        local.issuer().is_awaited_by(addr.ip()) && evidence.listed.range(host).count() == 1
    };
    let refused = components
        .why
        .sources()
        .into_iter()
        .flat_map(|it| it.refused);
    let refused = refused.filter(|it| it.reason == Reason::KeyMismatch);
    let addresses = refused.filter_map(|it| it.address.parse::<SocketAddr>().ok());
    addresses.filter(is_client).collect()
}

/// The gossip addresses and server ports of the servers that raft or gossip knows, alive or not.
fn known_servers(components: &Components) -> BTreeMap<SocketAddr, SocketAddr> {
    let (peers, port) = (
        components.raft_view.borrow().peers.clone(),
        components.config.ports.serf_lan,
    );
    let in_raft = peers
        .into_iter()
        .map(|(_, to)| (SocketAddr::new(to.ip(), port), to));
    let members = components.gossip.servers();
    let says = members.iter().map(|it| &it.says);
    let in_gossip = says.filter_map(|it| Some((it.gossip_addr, it.server()?.rpc_addr)));
    in_raft.chain(in_gossip).collect()
}

/// The gossip keys of another server.
#[derive(Clone)]
struct Offered {
    /// Its gossip address, and its server port.
    addr: SocketAddr,
    to: SocketAddr,
    /// Whether its keys count even if no majority has them.
    suffices: bool,
    alive: usize,
    keys: Option<Keys>,
}

/// Asks the hosts that gossip does not reach for their keys, if this server may lack them: it is new
/// or alone, or it has just met other keys (`has_mismatch`) and gossips with no majority.
async fn fetch_keys(components: &Components, evidence: &Evidence, has_mismatch: bool) {
    let cluster = components.membership.cluster();
    let is_alone = cluster.is_none() || components.gossip.is_alone();
    if !is_alone && (!has_mismatch || is_majority(components, &components.router.servers())) {
        return;
    }
    let mut known = known_servers(components);
    known.retain(|_, _| has_mismatch);
    let members = components.gossip.members();
    let is_alive = |addr: &SocketAddr| alive(&members).any(|it| it.says.gossip_addr == *addr);
    let listed = evidence.listed.iter().filter(|it| !known.contains_key(it));
    let listed = listed.map(|it| {
        (
            *it,
            SocketAddr::new(it.ip(), components.config.ports.server),
        )
    });
    let all = listed.chain(known.clone());
    let mut targets: Vec<_> = all.filter(|(addr, _)| !is_alive(addr)).collect();
    targets.shuffle(&mut rand::rng());
    targets.sort_by_key(|(addr, _)| !known.contains_key(addr));
    let pool = &components.router.pool().without_cluster();
    let asked = targets
        .into_iter()
        .take(ASKED_MAX)
        .map(|(addr, to)| async move {
            let suffices =
                is_alone || call::leader().send(pool, to, KEYS_TIMEOUT).await.ok()? == Some(to);
            let offer = call::gossip_keys().send(pool, to, KEYS_TIMEOUT).await.ok();
            let offer = offer.filter(|it| gossip_keys::outranks(it, cluster))?;
            let (alive, keys) = (offer.alive, gossip_keys::of_offer(&offer));
            Some(Offered {
                addr,
                to,
                suffices,
                alive,
                keys,
            })
        });
    let offers: Vec<Offered> = join_all(asked).await.into_iter().flatten().collect();
    let Some(Offered { addr, keys, .. }) = best_offer(components, &offers).cloned() else {
        return;
    };
    if keys.is_some() && keys != components.gossip.keys() {
        components.gossip.adopt_keys(keys);
        components.gossip.store_keys().await;
        info!(target: "agent", %addr, "took the gossip keys from another server");
    }
    components.gossip.join(&[addr]).await;
}

/// Every change of the keys has reached a majority of the servers, so a majority has the current ones,
/// whoever leads. Where no side is a majority, the leader's keys count, so that two sides never swap,
/// unless this server has seen them removed.
fn best_offer<'a>(components: &Components, offers: &'a [Offered]) -> Option<&'a Offered> {
    let is_shared = |offer: &Offered| {
        let same = offers.iter().filter(|it| it.keys == offer.keys);
        is_majority(components, &same.map(|it| it.to).collect::<Vec<_>>())
    };
    let is_retired = |offer: &Offered| {
        offer
            .keys
            .iter()
            .any(|it| components.gossip.has_retired(it))
    };
    let valid = offers
        .iter()
        .filter(|it| it.suffices && !is_retired(it) || is_shared(it));
    valid.max_by_key(|it| (is_shared(it), it.alive))
}

/// Whether the servers with these server ports are more than half of the raft configuration.
fn is_majority(components: &Components, servers: &[SocketAddr]) -> bool {
    let peers = &components.raft_view.borrow().peers;
    peers.iter().filter(|it| servers.contains(&it.1)).count() * 2 > peers.len()
}
