//! The interface through which the agent uses gossip.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::future::join_all;
use futures_util::{FutureExt as _, StreamExt, stream};
use quorate_autojoin::bootstrap::Predecessors;
use quorate_base::host::{Host, lock};
use quorate_base::log::debug;
use quorate_base::types::{Announcement, ClusterId, Coordinate, Member, NodeId};
use rand::rngs::StdRng;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};

use super::call::Partner;
use super::config::{GossipConfig, Tuning};
use super::conflict_log::SeenConflict;
use super::counters::Counters;
use super::detector::Check;
use super::driver::keyring::{self, KeyringReport};
use super::driver::{
    CALLS_MAX, Calls, Driver, Sockets, bind, exchange, join, lineage, ping, run_calls,
    run_datagrams, run_listener,
};
use super::error::GossipError;
use super::keyring::Keyring;
use super::keys::{KeyChange, Keys, ShownKeys};
use super::machine::{LeavePlan, Machine};
use super::table::{Entry, NameOwners, Roster};
use super::trust::Trust;
use super::wire::{Encryption, IntentKind, Lineage, is_reachable};

/// Maximum number of addresses that one join tries concurrently.
const JOINS_AT_ONCE: usize = 16;

/// A leaving agent declares itself down twice, in case a datagram is lost. This is the delay
/// between the two declarations.
const LEAVE_REPEAT_DELAY: Duration = Duration::from_millis(20);

/// The timeout for notifying one member over TCP that this agent is leaving.
const LEAVE_NOTIFY_TIMEOUT: Duration = Duration::from_millis(500);

/// A cloneable handle to this agent's gossip. Gossip stops when `stop` is called or the last handle
/// is dropped.
#[derive(Debug, Clone)]
pub struct Gossip {
    pub(super) driver: Arc<Driver>,
    /// Dropping the set aborts the tasks.
    tasks: Arc<Mutex<JoinSet<()>>>,
    /// Whether a task has exited.
    ended: watch::Receiver<bool>,
    addr: SocketAddr,
}

/// The outcome of trying to join a list of addresses. Each field keeps the addresses in their
/// original order.
#[derive(Debug, Default)]
pub struct JoinReport {
    /// The addresses and node ids of the agents that were joined successfully.
    pub contacted: Vec<(SocketAddr, NodeId)>,
    /// Addresses of this agent itself. Reaching them does not count as a join.
    pub own: Vec<SocketAddr>,
    /// Addresses that could not be joined, with the reason.
    pub failed: Vec<(SocketAddr, GossipError)>,
}

/// Signals on drop that a task has exited, even if the task panicked.
struct EndGuard(watch::Sender<bool>);

impl Drop for EndGuard {
    fn drop(&mut self) {
        self.0.send_replace(true);
    }
}

impl Gossip {
    /// Opens the ports and starts the tasks. Must be called in a tokio runtime.
    ///
    /// # Errors
    /// The address cannot be bound, the advertised address is unusable, or the announcement does
    /// not fit a datagram.
    pub fn start(config: GossipConfig) -> Result<Self, GossipError> {
        let (listener, socket) = bind(&*config.host, config.bind)?;
        let mut announcement = config.announcement;
        if announcement.gossip_addr.port() == 0 {
            announcement.gossip_addr.set_port(listener.addr().port());
        }
        if !is_reachable(announcement.gossip_addr) {
            let addr = announcement.gossip_addr;
            return Err(GossipError::Advertise { addr });
        }
        let own = announcement.gossip_addr.ip();
        let trust = Trust::new(own, config.prefix, config.allowed);
        let random = (rand::make_rng::<StdRng>(), Instant::now());
        let mut encryption = Encryption::new(config.keys);
        encryption.verify_incoming = !config.accepts_unencrypted;
        encryption.verify_outgoing = !config.sends_unencrypted;
        let mut machine = Machine::new(announcement, encryption, config.tuning, random)?;
        machine
            .detector
            .coordinates
            .take_if(|_| config.disable_coordinates);
        machine.detector.swim.set_spread(config.spread);
        machine.report.awaits_keys = config.awaits_keys;
        machine.with_table(Instant::now(), |it| {
            it.claims.remember_old_addresses(&config.homes);
            it.list.predecessors = config.predecessors;
            it.list.strays = config.strays;
        });
        if config.is_reserved {
            machine.admission.start_deferring();
        }
        let state = (machine, config.keyring, trust);
        let sockets = (listener, socket);
        Ok(Self::spawn(state, config.tuning, config.host, sockets))
    }

    /// Where gossip listens, over UDP and TCP.
    pub const fn local_addr(&self) -> SocketAddr {
        self.addr
    }

    /// Joins the agents at `addrs` by exchanging member lists with them. The exchanges run
    /// concurrently, and each has its own timeout.
    ///
    /// # Cancel safety
    /// Member lists that were already merged are kept. Exchanges in progress are aborted.
    pub async fn join(&self, addrs: &[SocketAddr]) -> JoinReport {
        let mut seen = BTreeSet::new();
        let unique: Vec<SocketAddr> = addrs
            .iter()
            .copied()
            .filter(|addr| seen.insert(*addr))
            .collect();
        let driver = &self.driver;
        let tried = stream::iter(unique)
            .map(|addr| async move { (addr, join(driver, addr).await) })
            .buffered(JOINS_AT_ONCE)
            .collect::<Vec<_>>()
            .await;
        let mut report = JoinReport::default();
        for (addr, outcome) in tried {
            match outcome {
                Ok(Partner::Other(node_id)) => report.contacted.push((addr, node_id)),
                Ok(Partner::Own) => report.own.push(addr),
                Err(error) => report.failed.push((addr, error)),
            }
        }
        report
    }

    /// Starts accepting incoming joins. From now on, any peer may add this agent to that peer's
    /// cluster.
    ///
    /// Call this once the agent has tried its own join addresses, such as those in `retry_join`.
    /// Member lists that peers sent earlier were set aside. Those lists are merged now, unless the
    /// agent has already found a cluster.
    pub fn open(&self) {
        self.driver.step(Machine::open);
    }

    /// Returns the clusters that this agent has heard of while it has no cluster id of its own.
    ///
    /// Contact with a member of the cluster is enough, even if the join failed with a conflict or
    /// was postponed until [`Self::open`]. A cluster is forgotten ten minutes after the last
    /// contact.
    pub fn heard_of(&self) -> BTreeSet<ClusterId> {
        self.driver.step(Machine::heard_of)
    }

    /// All known members sorted by name, including this agent and members that failed or left.
    ///
    /// The first call after a change sorts the whole list.
    pub fn members(&self) -> Arc<[Member]> {
        self.driver.published.members()
    }

    /// Subscribes to the member list. When a peer's list is merged, subscribers see all the
    /// resulting changes at once.
    ///
    /// While there is a subscriber, every change sorts the whole list.
    pub fn watch(&self) -> watch::Receiver<Arc<[Member]>> {
        self.driver.published.watch_members()
    }

    /// The members by node id, and their numbers. Unlike [`Self::members`], this costs the same at
    /// any size, and so does everything below.
    pub fn roster(&self) -> Roster {
        self.driver.published.roster.borrow().clone()
    }

    /// Subscribes to every change of a member; see [`Roster::changes_since`].
    pub fn watch_roster(&self) -> watch::Receiver<Roster> {
        self.driver.published.roster.subscribe()
    }

    /// The servers of any status, sorted by name.
    pub fn servers(&self) -> Arc<[Member]> {
        Arc::clone(self.driver.published.roster.borrow().servers())
    }

    /// Subscribes to [`Self::servers`]. Clients wake the subscriber only if this agent's own status
    /// or [`Self::is_alone`] changes.
    pub fn watch_servers(&self) -> watch::Receiver<Arc<[Member]>> {
        self.driver.published.servers.subscribe()
    }

    /// Subscribes to the time at which this agent last rejoined after being declared down.
    pub fn watch_rejoins(&self) -> watch::Receiver<Option<Instant>> {
        self.driver.rejoined_at.subscribe()
    }

    /// Whether no other member is alive.
    pub fn is_alone(&self) -> bool {
        self.roster().is_alone(self.driver.published.own)
    }

    /// The members with this name, in any case.
    pub fn named(&self, name: &str) -> Vec<Member> {
        self.driver.with_table(|table| {
            let named = table
                .list
                .named(name)
                .filter(|it| table.list.is_visible(it));
            named.map(Entry::member).collect()
        })
    }

    /// Subscribes to recent conflicts between agents, such as duplicate node names, newest first. A
    /// recurring conflict is updated every second.
    pub fn conflicts(&self) -> watch::Receiver<Arc<[SeenConflict]>> {
        self.driver.conflicts.subscribe()
    }

    /// Changes the metadata that this agent announces about itself, and broadcasts the result.
    ///
    /// Changes to the node id, `generation`, `version` and address are ignored. `change` runs under
    /// a lock, so it must not call methods of this handle.
    ///
    /// # Errors
    /// The new announcement is too large for a datagram. The previous announcement remains in
    /// effect.
    pub fn announce(&self, change: impl FnOnce(&mut Announcement)) -> Result<(), GossipError> {
        self.driver
            .step(|machine, now| machine.announce(now, change))
    }

    /// Raises the version of this agent's announcement, to tell the members that something has
    /// changed which the announcement has no field for.
    pub fn announce_again(&self) {
        self.driver.step(Machine::announce_again);
    }

    /// This agent's announcement.
    pub fn own(&self) -> Announcement {
        self.driver
            .step(|machine, _| Announcement::clone(&machine.own()))
    }

    /// Leaves the cluster, so that others see this agent as left rather than failed. Takes about
    /// 0.1 s. Afterwards the agent ignores all messages and `join` fails; `stop` must still be
    /// called.
    ///
    /// # Cancel safety
    /// If cancelled midway, other members see this agent as leaving, and as left once it stops.
    pub async fn leave(&self) {
        let LeavePlan { notify, wait } = self.driver.step(Machine::begin_leave);
        let until = Instant::now() + wait;
        if let Some(notify) = notify {
            let told = exchange(&self.driver, notify, None, LEAVE_NOTIFY_TIMEOUT).await;
            debug!(addr = %notify, is_told = told.is_ok(), "notified a member of the leave");
        }
        sleep_until(until).await;
        self.driver.step(Machine::finish_leave);
        if notify.is_some() {
            sleep(LEAVE_REPEAT_DELAY).await;
            self.driver.step(Machine::finish_leave);
        }
    }

    /// Marks the named member as left, cluster-wide. With `prune`, it is removed from all member lists
    /// instead. A member that really runs rejoins.
    ///
    /// A script calls this right after it has ended the member. So a member that still looks alive
    /// is pinged, and the result shows in this agent's list on return.
    ///
    /// # Errors
    /// No member has this name.
    pub async fn force_leave(&self, name: &str, prune: bool) -> Result<(), GossipError> {
        let named = self.named(name);
        let entries = named
            .iter()
            .filter_map(|member| self.entry(member.info.node_id));
        let live = entries
            .filter(|entry| !entry.is_down())
            .map(|entry| entry.identity());
        for member in live.collect::<Vec<_>>() {
            if !self.answers(member.node_id).await {
                self.driver.with_table(|table| table.mark_down(&member));
            }
        }
        if self
            .driver
            .with_table(|table| table.force_leave(name, prune))
        {
            return Ok(());
        }
        let name = name.to_owned();
        Err(GossipError::UnknownName { name })
    }

    /// Changes a member's status from failed to left, cluster-wide. It may still rejoin.
    pub fn mark_left(&self, node_id: NodeId) {
        self.driver.with_table(|table| {
            if let Some(entry) = table.list.get(node_id).filter(|entry| entry.is_down()) {
                table.announce(entry.identity(), IntentKind::Forced);
            }
        });
    }

    /// A member of this cluster that the lists hide because it was pruned. Its status is `Left`.
    ///
    /// The members of a replaced cluster are pruned too, but they have not left: they may yet follow.
    pub fn pruned(&self, node_id: NodeId) -> Option<Member> {
        self.driver.with_table(|table| {
            let entry = table.list.get(node_id)?;
            let cluster = entry.info.cluster;
            let is_ours = cluster.is_none() || cluster == table.list.own().cluster;
            (entry.is_pruned() && is_ours).then(|| entry.member())
        })
    }

    /// Removes a member that is down from all member lists. It may still rejoin.
    pub fn prune(&self, node_id: NodeId) {
        self.driver.with_table(|table| {
            if let Some(entry) = table.list.get(node_id).filter(|it| it.is_down()) {
                table.prune(entry.identity());
            }
        });
    }

    /// Whether the member itself has said that it leaves, as opposed to `force-leave`.
    pub fn has_announced_leave(&self, node_id: NodeId) -> bool {
        self.entry(node_id)
            .is_some_and(|it| it.has_announced_leave())
    }

    /// Returns whether the member is unknown, or is listed as down and fails a ping over TCP now.
    /// A member that answers is alive again in the list.
    pub async fn is_unreachable(&self, node_id: NodeId) -> bool {
        let Some(entry) = self.entry(node_id) else {
            return true;
        };
        let member = entry.identity();
        entry.is_down() && {
            let ended = ping(&self.driver, member.addr, node_id).await;
            !matches!(Check::of(&member, &ended), Check::Answered | Check::Unknown)
        }
    }

    /// Since when a member has been suspected or down; `None` if it is alive or unknown.
    pub fn suspected_since(&self, node_id: NodeId) -> Option<Instant> {
        self.entry(node_id)?.suspected_since
    }

    /// Whether a member of the list answers a ping over TCP now.
    pub async fn answers(&self, node_id: NodeId) -> bool {
        let Some(member) = self.entry(node_id).map(|it| it.identity()) else {
            return false;
        };
        Check::of(&member, &ping(&self.driver, member.addr, node_id).await) == Check::Answered
    }

    /// Whether the member is in the list, even if it is hidden because it was pruned or replaced.
    pub fn knows(&self, node_id: NodeId) -> bool {
        self.entry(node_id).is_some()
    }

    /// Whether another process with this agent's node id answers at `addr`.
    pub async fn is_own_id_used_at(&self, addr: SocketAddr) -> bool {
        use GossipError::{Early, LeavingThere, Refused};
        let ended = ping(&self.driver, addr, self.own().node_id).await;
        matches!(
            ended,
            Ok(Partner::Other(_)) | Err(Refused { .. } | Early { .. } | LeavingThere { .. })
        )
    }

    /// Exchanges member lists with the other live servers, which may have heard what this agent
    /// has missed. Takes at most as long as two pings.
    pub async fn catch_up(&self) {
        let servers: Vec<_> = self.driver.with_table(|table| {
            let own = table.list.own().node_id;
            let servers = table
                .list
                .servers()
                .filter(|member| member.info.node_id != own && !member.is_down());
            servers.map(Entry::identity).collect()
        });
        let limit = self.driver.tuning.confirmation.saturating_mul(2);
        let exchanges = servers
            .iter()
            .map(|it| exchange(&self.driver, it.addr, Some(it.node_id), limit));
        join_all(exchanges).await;
    }

    fn entry(&self, node_id: NodeId) -> Option<Entry> {
        self.driver.with_table(|it| it.list.get(node_id).cloned())
    }

    /// Switches to `keys`, starting with the next message, and updates the keyring file. An agent that
    /// was started without a key stays unencrypted. May block on the disk.
    pub fn configure_keys(&self, keys: Keys) -> Result<(), String> {
        keyring::configure(&self.driver, keys)
    }

    /// Switches to the keys that a server has sent; `None` if the cluster does not encrypt. This does
    /// not wait for the disk, because members fail an agent that they cannot decrypt. Call
    /// [`Self::store_keys`] afterwards.
    pub fn adopt_keys(&self, keys: Option<Keys>) {
        self.driver.step(|machine, _| machine.replace_keys(keys));
    }

    /// Whether switching to these keys would undo a `keyring -remove` that this agent has made.
    pub fn has_retired(&self, keys: &Keys) -> bool {
        keyring::was_removed(&self.driver, keys.own())
    }

    /// Writes the keys that are in use to the keyring file. A failure is only logged.
    pub async fn store_keys(&self) {
        keyring::store_current(&self.driver).await;
    }

    /// This agent's keys.
    pub fn keys(&self) -> Option<Keys> {
        self.driver
            .step(|machine, _| machine.encryption().keys().cloned())
    }

    /// Reads the gossip keys of every live member. Then applies `change` to each member, provided
    /// that the change is valid for all members.
    ///
    /// If a member fails midway or the future is cancelled, the change may have reached only some
    /// members. Call this method again to complete the change.
    ///
    /// `fetching` gets the live members, and returns the names of
    /// those that fetch the keys by themselves. The operation goes on if only these fail.
    pub async fn keyring<F: Future<Output = BTreeSet<String>>>(
        &self,
        change: Option<KeyChange>,
        fetching: impl Fn(Vec<Arc<Announcement>>) -> F,
    ) -> KeyringReport {
        keyring::operate(&self.driver, change, fetching).await
    }

    /// Returns once a live member has turned out to have other keys, since the last call. For one
    /// caller only.
    pub async fn doubted_keys(&self) {
        self.driver.key_doubts.notified().await;
    }

    /// This agent's network coordinate; `None` if coordinates are disabled.
    pub fn coordinate(&self) -> Option<Coordinate> {
        self.driver
            .step(|it, _| Some(it.detector.coordinates.as_ref()?.own()))
    }

    /// Returns the fingerprints of this agent's gossip keys, and statistics on the messages that
    /// its secondary keys have decrypted. Returns `None` if this agent has no key.
    pub fn shown_keys(&self) -> Option<ShownKeys> {
        self.driver.step(|machine, _| machine.shown_keys())
    }

    /// Sets the clusters that this agent's cluster replaces.
    pub fn set_predecessors(&self, predecessors: Predecessors) {
        self.driver
            .with_table(|it| it.list.predecessors = predecessors);
    }

    /// Admits the node that `owner_of` returns for a name, even while another client has that name.
    /// `owner_of` runs under a lock, so it must not call methods of this handle.
    pub fn set_name_owners(&self, owner_of: impl Fn(&str) -> Option<NodeId> + Send + 'static) {
        self.driver
            .with_table(|it| it.list.name_owners = NameOwners(Box::new(owner_of)));
    }

    /// Asks the agent at `addr`, which may be in another cluster, which clusters its own replaces.
    pub async fn lineage(&self, addr: SocketAddr) -> Option<Lineage> {
        lineage(&self.driver, addr).await
    }

    /// Whether anything but this agent itself has ever connected to the gossip port.
    pub fn was_called(&self) -> bool {
        self.driver.step(|machine, _| machine.report.was_called)
    }

    /// The last agent that advertised this agent's address when the two spoke, and the time. A mere
    /// entry in the member list may be a former owner of the address.
    pub fn same_address(&self) -> Option<(NodeId, Instant)> {
        self.driver.step(|machine, _| machine.report.same_address)
    }

    /// The last agent that was refused for having no key, and the time.
    pub fn unencrypted_caller(&self) -> Option<(SocketAddr, Instant)> {
        self.driver
            .step(|machine, _| machine.report.unencrypted_caller)
    }

    /// The addresses that this agent admits.
    pub fn trust(&self) -> &Trust {
        &self.driver.trust
    }

    /// Whether a listed member has this address.
    pub fn has_member_at(&self, ip: IpAddr) -> bool {
        self.driver.has_member_at(ip)
    }

    /// Counters and gauges.
    pub fn counters(&self) -> Counters {
        self.driver.step(|machine, _| machine.counters())
    }

    /// Waits until any gossip task exits, either after `stop` or because it panicked.
    ///
    /// # Cancel safety
    /// This method is cancel safe.
    pub async fn ended(&self) {
        let mut ended = self.ended.clone();
        // `wait_for` fails only once all tasks have ended, so the error can be ignored.
        drop(ended.wait_for(|ended| *ended).await);
    }

    /// Stops listening and shuts down the tasks. Unless `leave` was called first, other members see
    /// this agent as failed.
    pub async fn stop(&self) {
        let mut tasks = std::mem::take(&mut *lock(&self.tasks));
        tasks.shutdown().await;
    }

    fn spawn(
        state: (Machine, Keyring, Trust),
        tuning: Tuning,
        host: Arc<dyn Host>,
        (listener, socket): Sockets,
    ) -> Self {
        let addr = listener.addr();
        let (exchanges, due_exchanges) = mpsc::channel(CALLS_MAX);
        let (checks, due_checks) = mpsc::channel(CALLS_MAX);
        let calls = Calls { exchanges, checks };
        let reader = Arc::clone(&socket);
        let driver = Arc::new(Driver::new(state, tuning, host, socket, calls));
        let (ended_in, ended) = watch::channel(false);
        let mut tasks = JoinSet::new();
        for task in [
            run_datagrams(Arc::clone(&driver), reader).boxed(),
            run_listener(Arc::clone(&driver), listener).boxed(),
            run_calls(Arc::clone(&driver), due_exchanges).boxed(),
            run_calls(Arc::clone(&driver), due_checks).boxed(),
        ] {
            let guard = EndGuard(ended_in.clone());
            tasks.spawn(async move {
                let _guard = guard;
                task.await;
            });
        }
        Self {
            driver,
            tasks: Arc::new(Mutex::new(tasks)),
            ended,
            addr,
        }
    }
}
