//! Reads a server's secret file, and keeps its certificate and gossip keys current (ADR 41).
//!
//! Nothing here needs a leader: a replacement server is needed most when there is none.

pub(super) mod rotation;
mod source;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::join_all;
use quorate_base::host::sleep_to_tick;
use quorate_base::log::{error, info, warn};
use quorate_base::tls::{ClusterSecret, SECRET_BYTES_MAX, Tls, TlsError};
use quorate_base::types::Reason;
use quorate_config::Config;
use quorate_enrol::AgentToken as _;
use quorate_gossip::Keys;
use quorate_gossip::members::alive;
use quorate_raft::Raft;
use quorate_server::protocol::call;
use quorate_state::enrolment::Milestone;
use rand::seq::SliceRandom as _;
use tokio::io::AsyncReadExt as _;
use tokio::process::Command;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::gossip::KEYS_TIMEOUT;
use super::start::Base;
use crate::components::Components;
use crate::error::AgentError;
use crate::membership::evidence::Evidence;
use crate::membership::gossip_keys;
use crate::settings::secret_history;

/// How long `secret_command` may run. Chosen: a cloud's command line tool with a few retries.
const COMMAND_TIMEOUT: Duration = Duration::from_mins(1);
/// How long the output may stay open after the program has ended, as a child of it keeps it. What
/// the program wrote is in the pipe by then, so any short time would do.
const OUTPUT_GRACE: Duration = Duration::from_millis(500);
/// How often a server signs a new certificate. It costs a millisecond, and leaves nearly the whole
/// validity for clocks that differ.
const RENEWAL_MS: u64 = 3_600_000;
/// How often the gossip keys are compared with other servers'.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// How many addresses are asked at once. A join source may list many clients, too.
const ASKED_MAX: usize = 16;

/// Returns the settings with the secret filled in.
pub(crate) async fn load(mut config: Config) -> Result<Config, AgentError> {
    if let Some(path) = &config.secret.file {
        let secret = secret_history::read_file(path).and_then(|bytes| ClusterSecret::parse(&bytes));
        let failed = |why: String| format!("the secret file {} {why}", path.display());
        config.secret.content = Some(secret.map_err(failed).map_err(AgentError::Enrolment)?);
        if ClusterSecret::is_exposed(path) {
            warn!(target: "agent", file = %path.display(),
                "the secret file is open to all users; run `chmod o-rw`");
        }
    } else if !config.secret.command.0.is_empty() {
        let program = config.secret.command.shown();
        info!(target: "agent", program, "running secure_join.secret_command");
        config.secret.content = Some(run_command(&config).await.map_err(AgentError::Enrolment)?);
    }
    Ok(config)
}

async fn run_command(config: &Config) -> Result<ClusterSecret, String> {
    let command = &config.secret.command;
    let (program, arguments) = command
        .0
        .split_first()
        .ok_or("secure_join.secret_command is empty")?;
    let output = timeout(COMMAND_TIMEOUT, Box::pin(output_of(program, arguments))).await;
    let secret = output.unwrap_or_else(|_| Err("it did not end within a minute".to_owned()));
    secret.map_err(|why| format!("run secure_join.secret_command {}: {why}", command.shown()))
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
    let signed = secret.map(|secret| secret.sign_server(&settings.server_name, now_ms));
    let tls = Tls::load_signed(&settings, signed.transpose()?)?;
    if let Some(secret) = secret {
        sign(&tls, &https, secret.clone(), now_ms)?;
        show_chain([&tls, &https], secret.chain())?;
    }
    Ok((tls, https))
}

fn sign(tls: &Tls, https: &Tls, secret: ClusterSecret, now_ms: u64) -> Result<(), TlsError> {
    let signed = secret.sign_server(&tls.server_name(), now_ms)?;
    https.set_issued(signed.clone())?;
    tls.set_secret(secret, signed, now_ms)
}

/// Lets whoever knows only an earlier CA verify this server.
fn show_chain(ports: [&Tls; 2], chain: impl Iterator<Item = Vec<u8>>) -> Result<(), TlsError> {
    let chain: Vec<_> = chain.collect();
    ports
        .into_iter()
        .try_for_each(|tls| tls.set_ca_links(chain.clone()))
}

/// Takes a starting server to the step of a rotation at which it has stopped.
pub(super) async fn resume(base: &Base, https: &Tls) -> Result<(), AgentError> {
    let (tls, now_ms) = (&base.tls, base.host.now_ms());
    let Some(file) = tls.secret() else {
        return Ok(());
    };
    let resumed = base.dir.work(move |dir| {
        let resumed = secret_history::resume(dir, &file);
        let resumed = resumed.map_err(|why| secret_history::refusal_at_start(dir, &why))?;
        secret_history::record(dir, &resumed).map_err(|why| format!("the secret file {why}"))?;
        Ok(resumed)
    });
    let resumed = resumed.await.map_err(AgentError::Enrolment)?;
    Ok(sign(tls, https, resumed, now_ms)?)
}

/// Makes a running server use another file, or another step of the same.
async fn switch_to(components: &Components, file: ClusterSecret) -> Result<(), String> {
    let recorded = file.clone();
    components
        .dir
        .work(move |dir| secret_history::record(dir, &recorded))
        .await?;
    let (token, step) = (file.in_use().server_token.clone(), file.step());
    let (tls, https) = (&components.tls, components.settings.https());
    // The chain comes first, because no other server knows the new CA yet.
    let switched = show_chain([tls, https], file.chain())
        .and_then(|()| sign(tls, https, file, components.host.now_ms()));
    switched.map_err(|error| format!("cannot be used: {error}"))?;
    components.access.tokens.set_issued(Some(token));
    info!(target: "agent", ?step, "took a step in the rotation of the secret file");
    Ok(())
}

/// Signs a new certificate every hour, and after the clock has jumped. Once the rotation after a theft
/// is complete, it hides the signature of the stolen CA, so that old digests and tokens stop working.
fn refresh_certificate(components: &Components) {
    let (tls, https) = (&components.tls, components.settings.https());
    let (Some(file), now_ms) = (tls.secret(), components.host.now_ms()) else {
        return;
    };
    let is_complete = |raft: &Raft| {
        raft.shared_state().rotation_to(&file.active.digest()) == Some(Milestone::Completed)
    };
    let mut refreshed = Ok(());
    if file.previous_was_stolen && components.raft().is_some_and(is_complete) {
        refreshed = show_chain([tls, https], std::iter::empty());
    }
    if now_ms.abs_diff(tls.signed_ms()) >= RENEWAL_MS {
        refreshed = sign(tls, https, ClusterSecret::clone(&file), now_ms);
    }
    if let Err(error) = refreshed {
        error!(target: "agent", %error, "cannot renew this server's certificate");
    }
}

/// The background work of a server that has a secret file or admits nodes.
///
/// It stands between the join sources and the bootstrap, which counts a source as resolved only after
/// its addresses were asked for their gossip keys. Otherwise new servers with a retired key would take
/// the old ones for unreachable, and could outvote them. It also tells the bootstrap which addresses
/// are clients that wait to enrol.
pub(super) struct SecretRenewer {
    has_secret: bool,
    found: watch::Receiver<Evidence>,
    asked: watch::Sender<Evidence>,
}

impl SecretRenewer {
    /// Replaces `evidence` with a receiver of what was asked.
    pub(super) fn new(config: &Config, evidence: &mut watch::Receiver<Evidence>) -> Option<Self> {
        let has_secret = config.secret.is_set();
        if !has_secret && !config.enrolment.admits_nodes() {
            return None;
        }
        let (asked, delayed) = watch::channel(evidence.borrow().clone());
        let found = std::mem::replace(evidence, delayed);
        Some(Self {
            has_secret,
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
            while tokio::select! {
                changed = found.changed() => changed.is_ok(),
                () = sleep_to_tick(POLL_INTERVAL) => true,
            } {
                let mut evidence = found.borrow_and_update().clone();
                if self.has_secret {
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
        tokio::join!(count, relay);
    }
}

/// The listed addresses at which an agent with another gossip key answers, if their host has asked
/// to enrol and is listed only once. Servers never enrol.
fn waiting_clients(components: &Components, evidence: &Evidence) -> Vec<SocketAddr> {
    let Some(local) = components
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
    let peers = components.raft_view.borrow().peers.clone();
    let port = components.config.ports.serf_lan;
    let in_raft = peers
        .into_iter()
        .map(|(_, to)| (SocketAddr::new(to.ip(), port), to));
    let members = components.gossip.servers();
    let info = members.iter().map(|member| &member.info);
    let in_gossip = info.filter_map(|server| Some((server.gossip_addr, server.server()?.rpc_addr)));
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
    let is_alive =
        |addr: &SocketAddr| alive(&members).any(|member| member.info.gossip_addr == *addr);
    let listed = evidence.listed.iter().filter(|it| !known.contains_key(it));
    let port = components.config.ports.server;
    let listed = listed.map(|addr| (*addr, SocketAddr::new(addr.ip(), port)));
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
