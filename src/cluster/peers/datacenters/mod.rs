//! A server's [table of datacenters](quorate_autojoin::peers::datacenters): shares it, probes what it lists,
//! stores it, and turns its troubles into warnings.

mod exchange;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, StreamExt as _};
use quorate_api::NodeError;
use quorate_api::warnings::Warnings;
use quorate_autojoin::peers::datacenters::{
    Contact, ExchangeFailure, ExchangeFailureKind, Listed, Stored, Table,
};
use quorate_base::datadir::{DataDir, DataDirError};
use quorate_base::host::{Host, every, lock, sleep_to_tick};
use quorate_base::log::{info, warn};
use quorate_base::tls::Tls;
use quorate_base::types::{
    ClusterId, Datacenter, Member, MemberStatus, NodeId, Role, Warning, WarningCode, chain,
    short_list,
};
use quorate_config::Config;
use quorate_gossip::members::{alive_servers, other_servers};
use quorate_gossip::{Gossip, Trust};
use quorate_server::rpc::Pool;
use rand::seq::IteratorRandom as _;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use crate::membership::cluster_id::Membership;
use crate::tasks::publish;
pub(crate) use exchange::kind_of;

/// The name of the table in the data directory.
const RECORD: &str = "datacenters";
const ROUND: Duration = Duration::from_secs(1);
/// The pause after the record could not be written.
const STORE_RETRY: Duration = Duration::from_secs(30);

const WARNINGS: [(ExchangeFailureKind, WarningCode, &str); 4] = [
    (
        ExchangeFailureKind::Unreachable,
        WarningCode::DatacenterUnreachable,
        "Open the server port of that address to this server, or correct `advertise_addr_wan` there. \
         If its servers were replaced, run `quorate info -why` on a new one. If a datacenter is gone \
         for good, run `quorate force-leave -wan '*.NAME'`.",
    ),
    (
        ExchangeFailureKind::Waiting,
        WarningCode::DatacenterUnreachable,
        "Run `quorate info -why` on the server that is in no cluster yet: it waits for other \
         servers, or for a recovery. The link then comes up by itself.",
    ),
    (
        ExchangeFailureKind::Refused,
        WarningCode::DatacenterRefused,
        "Give the servers of both datacenters the same secret file. Without one, they need \
         certificates of one CA, each for its own server.DATACENTER.consul, or else one gossip key. \
         Their addresses must be private, named in `retry_join_wan`, or in `serf_wan_allowed_cidrs` if \
         that is set. After a removal, run `quorate join -wan`.",
    ),
    (
        ExchangeFailureKind::Conflict,
        WarningCode::DatacenterConflict,
        "Give one of the two clusters another `datacenter`. If the first is gone for good, run \
         `quorate join -wan` between the second and another datacenter.",
    ),
];

/// What the table needs of the agent.
#[derive(Debug)]
pub struct Inputs {
    pub gossip: Gossip,
    pub membership: Arc<Membership>,
    pub pool: Pool,
    pub tls: Tls,
    pub dir: DataDir,
    pub host: Arc<dyn Host>,
    /// The prefix length of this server's address; see [`Trust::new`].
    pub prefix: Option<u8>,
}

/// What another server of this cluster has answered.
#[derive(Debug)]
struct Neighbour {
    /// Its WAN address.
    addr: SocketAddr,
    /// The digest of its listing.
    digest: u64,
    /// The datacenters that answer it.
    reaches: BTreeSet<Datacenter>,
}

/// The other servers of this cluster.
#[derive(Debug, Default)]
struct Neighbours {
    /// Those that were asked, each with its answer.
    asked: BTreeMap<NodeId, Option<Neighbour>>,
    /// Whether one has said that it has something to share.
    has_invited: bool,
    /// Whether all live ones have been asked at some time since this server started.
    has_asked_all: bool,
    /// Whether one has told this server what it knows.
    has_answer: bool,
    turn: usize,
}

/// The connections to one datacenter.
#[derive(Debug, Clone)]
pub struct Pools {
    pub small: Pool,
    pub bulk: Pool,
}

/// What a server knows about other datacenters.
#[derive(Debug)]
pub struct Datacenters {
    own: Datacenter,
    /// This server's port, as other datacenters reach it.
    addr: SocketAddr,
    is_closed: bool,
    trust: Trust,
    inputs: Inputs,
    started: Instant,
    table: Mutex<Table>,
    neighbours: Mutex<Neighbours>,
    /// The lost cluster whose name `join -wan` has claimed for this one.
    replaces: Mutex<Option<ClusterId>>,
    /// The predecessor whose clients all live servers of this cluster are known to hold back.
    shared_hold: Mutex<Option<ClusterId>>,
    pools: Mutex<BTreeMap<Datacenter, Pools>>,
    usable: watch::Sender<BTreeSet<(ClusterId, SocketAddr)>>,
    /// What is on disk. Locked while it is written.
    stored: tokio::sync::Mutex<Stored>,
}

impl Datacenters {
    /// Loads the table. `rpc_addr` is the advertised address of the server port.
    pub async fn open(
        config: &Config,
        rpc_addr: SocketAddr,
        inputs: Inputs,
    ) -> Result<Arc<Self>, DataDirError> {
        let stored = inputs.dir.work(|dir| dir.load::<Stored>(RECORD)).await?;
        let is_closed = config.wan.port.is_none();
        let stored = if is_closed {
            Stored::default()
        } else {
            stored.unwrap_or_default()
        };
        let times = (config.wan.retry_interval, config.wan.reconnect_timeout);
        let own = config.datacenter.clone();
        let table = Table::new(own.clone(), &stored, times, rand::random::<u16>().into());
        let ip = config.tagged_addresses.get("wan");
        let ip = ip.and_then(|ip| ip.parse().ok());
        Ok(Arc::new(Self {
            own,
            addr: ip.map_or(rpc_addr, |ip| SocketAddr::new(ip, rpc_addr.port())),
            is_closed,
            trust: Trust::new(rpc_addr.ip(), inputs.prefix, config.wan.allowed.clone()),
            inputs,
            started: Instant::now(),
            usable: watch::Sender::new(table.usable()),
            table: Mutex::new(table),
            neighbours: Mutex::default(),
            replaces: Mutex::default(),
            shared_hold: Mutex::default(),
            pools: Mutex::default(),
            stored: stored.into(),
        }))
    }

    /// This server's port, as other datacenters reach it.
    pub const fn addr(&self) -> SocketAddr {
        self.addr
    }

    /// This server's cluster.
    pub fn cluster(&self) -> Option<ClusterId> {
        self.inputs.membership.cluster()
    }

    /// The cluster that is pinned to another datacenter's name.
    pub(crate) fn cluster_of(&self, name: &str) -> Option<ClusterId> {
        lock(&self.table).cluster_of(name)
    }

    /// Locks the table, for work that does not change which servers are usable.
    pub fn table<T>(&self, work: impl FnOnce(&mut Table) -> T) -> T {
        work(&mut lock(&self.table))
    }

    fn update<T>(&self, work: impl FnOnce(&mut Table, Duration) -> T) -> T {
        let mut table = lock(&self.table);
        let done = work(&mut table, self.started.elapsed());
        publish(&self.usable, table.usable());
        done
    }

    /// Takes a server out of use until it answers a probe.
    pub(crate) fn note_trouble(&self, trouble: ExchangeFailure) {
        let to = Contact {
            addr: trouble.addr,
            name: trouble.name.clone(),
            digest: 0,
            invites: false,
        };
        self.update(|table, now| table.record(&to, Err(trouble), now));
    }

    /// Returns once a server is out of use.
    pub async fn lost(&self, cluster: ClusterId, addr: SocketAddr) {
        let mut usable = self.usable.subscribe();
        drop(usable.wait_for(|all| !all.contains(&(cluster, addr))).await);
    }

    /// Chooses the server for a request, as [`Table::pick`] does. A closed server learns of the
    /// datacenters from its cluster, and reaches none itself.
    pub fn pick(&self, name: &Datacenter) -> Option<Result<SocketAddr, String>> {
        let picked = lock(&self.table).pick(name)?;
        let closed = || Err("ports.serf_wan closes this server to other datacenters".to_owned());
        Some(if self.is_closed { closed() } else { picked })
    }

    /// The other live servers that can have a table.
    fn live_neighbours(&self) -> Vec<Member> {
        let members = self.inputs.gossip.servers();
        let own = self.inputs.gossip.own();
        other_servers(&members, own.node_id)
            .filter(|server| server.info.cluster.is_some())
            .cloned()
            .collect()
    }

    /// Whether the other servers may know datacenters that this one has not heard of yet. It must
    /// not say that a datacenter is unknown then, or list them.
    pub(crate) fn is_catching_up(&self) -> bool {
        let neighbours = lock(&self.neighbours);
        let has_caught_up = neighbours.has_asked_all && neighbours.has_answer;
        drop(neighbours);
        !has_caught_up && !self.live_neighbours().is_empty()
    }

    /// A live server of this cluster that has last said that it reaches a datacenter.
    pub fn detour(&self, name: &Datacenter) -> Option<SocketAddr> {
        let members = self.inputs.gossip.servers();
        let neighbours = lock(&self.neighbours);
        let reaches = |member: &Member| {
            let known = neighbours.asked.get(&member.info.node_id);
            known
                .and_then(Option::as_ref)
                .is_some_and(|neighbour| neighbour.reaches.contains(name))
        };
        let able = alive_servers(&members).filter(|(member, _)| reaches(member));
        able.map(|(_, role)| role.rpc_addr).choose(&mut rand::rng())
    }

    /// The connections to a datacenter. They accept only its certificates.
    pub fn pools(&self, name: &Datacenter) -> Pools {
        let mut pools = lock(&self.pools);
        let pools = pools.entry(name.clone()).or_insert_with(|| Pools {
            small: self.inputs.pool.to_datacenter(Some(name)),
            bulk: self.inputs.pool.to_datacenter(Some(name)),
        });
        pools.clone()
    }

    /// The servers of this cluster, with their WAN addresses. One whose address is not known yet
    /// keeps its LAN address if `has_all`, and is left out otherwise.
    fn own_servers(&self, has_all: bool) -> Vec<Member> {
        let members = self.inputs.gossip.servers();
        let own = self.inputs.gossip.own();
        let neighbours = lock(&self.neighbours);
        let servers = members.iter().filter_map(|member| {
            let lan = member.info.server()?.rpc_addr;
            let addr = match neighbours.asked.get(&member.info.node_id) {
                _ if member.info.node_id == own.node_id => self.addr,
                _ if member.status == MemberStatus::Left && !has_all => return None,
                Some(Some(neighbour)) => neighbour.addr,
                _ => has_all.then_some(lan)?,
            };
            let mut member = member.clone();
            let info = Arc::make_mut(&mut member.info);
            info.gossip_addr = addr;
            if let Role::Server(role) = &mut info.role {
                role.rpc_addr = addr;
            }
            Some(member)
        });
        let mut servers: Vec<Member> = servers.collect();
        // Live ones first, because the receiver keeps a limited number, and one for each address.
        servers.sort_by_cached_key(|server| (server.status, server.info.name.clone()));
        servers
    }

    /// All datacenters: the own one, and then the nearest first.
    pub fn listed(&self) -> Vec<Listed> {
        let own = Listed {
            name: self.own.clone(),
            round_trip: Some(Duration::ZERO),
            servers: self.own_servers(true),
        };
        let others = lock(&self.table).listed();
        std::iter::once(own).chain(others).collect()
    }

    /// Forgets a failed server, `NODE.DATACENTER`, or removes a datacenter, `*.DATACENTER`.
    pub async fn force_leave(&self, whole: &str) -> Result<(), NodeError> {
        let unknown = || NodeError::NotFound(format!("agent: No node found with name '{whole}'"));
        let (node, name) = whole.rsplit_once('.').ok_or_else(unknown)?;
        let name: Datacenter = name.parse().map_err(|_invalid| unknown())?;
        if name == self.own {
            let left = self.inputs.gossip.force_leave(node, false).await;
            return left.map_err(|error| NodeError::NotFound(format!("agent: {error}")));
        }
        // The server may have died since its last probe.
        let listed = self
            .listed()
            .into_iter()
            .filter(|listed| listed.name == name);
        let server = listed
            .flat_map(|listed| listed.servers)
            .find(|server| server.info.name.as_str().eq_ignore_ascii_case(node));
        if let Some(server) = server {
            let to = Contact {
                addr: server.info.gossip_addr,
                name: Some(name.clone()),
                digest: 0,
                invites: false,
            };
            Box::pin(self.probe(to)).await;
        }
        // Otherwise this server would forget the datacenter, and tell its clients that there is none.
        let is_silent = |listed: &Listed| listed.name == name && listed.is_silent();
        if node != "*"
            && self.listed().iter().any(is_silent)
            && let Some(other) = self.detour(&name)
        {
            return Err(NodeError::Failed(format!(
                "this server reaches no server of {name}, but the server at {other} does; run the \
                 command there, and `quorate info -why` here"
            )));
        }
        // A removal would hit both names, and a name that is only forgotten is back at the next probe.
        if node == "*"
            && let Some(other) = self.table(|table| table.second_name(&name))
        {
            return Err(NodeError::Failed(format!(
                "{name} and {other} are one cluster, whose servers differ in `datacenter`; correct \
                 that setting, and the wrong name goes by itself"
            )));
        }
        if !self.update(|table, _| table.force_leave(&name, node)) {
            return Err(unknown());
        }
        let stored = self.store().await;
        stored.map_err(|error| NodeError::Failed(chain(&error)))
    }

    /// Writes the table to disk, if it has changed.
    async fn store(&self) -> Result<(), DataDirError> {
        let mut stored = self.stored.lock().await;
        let next = lock(&self.table).stored();
        if next != *stored {
            let copy = next.clone();
            let writing = self.inputs.dir.work(move |dir| dir.store(RECORD, &copy));
            writing.await?;
            *stored = next;
        }
        Ok(())
    }

    /// Keeps the record current. This is a task of its own, so that no probe waits for the disk.
    #[expect(clippy::infinite_loop, reason = "the task set ends it with the agent")]
    pub(crate) async fn keep_stored(self: Arc<Self>) {
        loop {
            sleep_to_tick(ROUND).await;
            if let Err(error) = self.store().await {
                warn!(target: "agent", error = %chain(&error), "cannot store the table of datacenters");
                sleep(STORE_RETRY).await;
            }
        }
    }

    /// Probes until the agent stops. A server that knows no other datacenter asks the other servers of
    /// its cluster when it starts, and then sends nothing.
    pub async fn run(self: Arc<Self>, warnings: Warnings) {
        let mut rounds = every(ROUND);
        let mut probes: FuturesUnordered<BoxFuture<'_, ()>> = FuturesUnordered::new();
        let mut names = BTreeSet::new();
        loop {
            tokio::select! {
                Some(()) = probes.next() => {}
                _ = rounds.tick() => if self.cluster().is_some() {
                    let due = self.update(Table::next_round);
                    probes.extend(due.into_iter().map(|to| self.probe(to).boxed()));
                    let due = self.due_neighbours();
                    probes.extend(due.into_iter().map(|to| self.ask_neighbour(to).boxed()));
                    self.report(&warnings, &mut names);
                },
            }
        }
    }

    /// One neighbour in turn, and those that were never asked. All are due while this server catches
    /// up, or if it has an empty table and a neighbour has something to share.
    fn due_neighbours(&self) -> Vec<(NodeId, Contact)> {
        let invites = !lock(&self.table).is_empty();
        let has_invited = std::mem::take(&mut lock(&self.neighbours).has_invited);
        let asks_all = self.is_catching_up() || (has_invited && !invites);
        if !invites && !asks_all {
            return Vec::new();
        }
        let members = self.inputs.gossip.servers();
        let others = self.live_neighbours();
        let mut neighbours = lock(&self.neighbours);
        let is_member = |id: &NodeId| members.iter().any(|member| member.info.node_id == *id);
        neighbours.asked.retain(|id, _| is_member(id));
        neighbours.turn = neighbours.turn.wrapping_add(1);
        let turn = neighbours.turn.checked_rem(others.len());
        let due = others.iter().enumerate().filter_map(|(at, member)| {
            let asked = neighbours.asked.get(&member.info.node_id);
            let to = Contact {
                addr: member.info.server()?.rpc_addr,
                name: Some(self.own.clone()),
                digest: asked
                    .and_then(Option::as_ref)
                    .map_or(0, |neighbour| neighbour.digest),
                invites,
            };
            let is_due = asks_all || asked.is_none() || Some(at) == turn;
            is_due.then_some((member.info.node_id, to))
        });
        due.collect()
    }

    /// Logs the datacenters that came or went since `before`, and sets the warnings.
    fn report(&self, warnings: &Warnings, before: &mut BTreeSet<Datacenter>) {
        let (listed, troubles) = self.table(|table| {
            let troubles: Vec<ExchangeFailure> = table.troubles().into_iter().cloned().collect();
            (table.listed(), troubles)
        });
        let names: BTreeSet<Datacenter> = listed.into_iter().map(|listed| listed.name).collect();
        for name in names.difference(before) {
            info!(target: "agent", datacenter = %name, "datacenter added");
        }
        for name in before.difference(&names) {
            info!(target: "agent", datacenter = %name, "datacenter removed");
        }
        lock(&self.pools).retain(|name, _| names.contains(name));
        *before = names;
        for (_, code, _) in WARNINGS {
            warnings.set(code, warning(code, &troubles));
        }
    }
}

/// The warning with this code. It has the advice for each kind of trouble that it lists.
fn warning(code: WarningCode, troubles: &[ExchangeFailure]) -> Option<Warning> {
    let mut listed = Vec::new();
    let mut advice = Vec::new();
    for (kind, _, text) in WARNINGS
        .into_iter()
        .filter(|(_, raised, _)| *raised == code)
    {
        listed.extend(troubles.iter().filter(|trouble| trouble.kind == kind));
        advice.extend(
            troubles
                .iter()
                .any(|trouble| trouble.kind == kind)
                .then_some(text),
        );
    }
    (!listed.is_empty()).then(|| Warning::new(short_list(listed), advice.join(" ")))
}
