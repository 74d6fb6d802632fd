//! Checks that an agent that stays not ready gives a reason that fits a fault of that time: one of
//! its own machine, or one of the servers that it depends on. Another client's fault explains
//! nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_base::types::Reason;

use super::{Check, Conditions, View};
use crate::computer::Computer;
use crate::story;

/// A reason that is given for this long must fit a fault.
const LASTING: Duration = Duration::from_secs(10);
/// A new server waits this long for its vote without any fault: autopilot's default.
const STABILIZATION: Duration = Duration::from_secs(10);
/// How long after the end of a fault an agent may still begin to report it, in milliseconds.
const DELAY_MS: u64 = 15_000;
/// How long a leader may take to find that the former holder of a name is dead, in milliseconds.
const NAME_MS: u64 = 10_000;

/// A fault of one machine, as far as it can explain a reason.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Fault {
    /// Packets between it and a server are blocked or lost.
    Network,
    /// It does not run, or was terminated a moment ago.
    Down,
    /// Its join source does not list all servers.
    PartialList,
    /// The API throttles, or this client still keeps the pause that follows.
    Throttling,
    /// DNS or the cloud's API fails or hangs.
    Lookups,
    /// Its disk is full, slow or hung.
    Disk,
    Clock,
    /// It shares its name or its id with another agent.
    Duplicate,
    /// It can meet an agent of another cluster.
    OtherCluster,
    /// Its cluster has lost all servers, or it is to restore the backup of such a cluster.
    LostCluster,
}

/// The faults of the agent's own machine, and those of a server, that explain a reason.
const fn causes(reason: Reason) -> (&'static [Fault], &'static [Fault]) {
    use Fault::*;
    match reason {
        Reason::OnlySelf | Reason::DiscoveryEmpty => (&[PartialList], &[]),
        Reason::DiscoveryFailed => (&[PartialList, Lookups], &[]),
        Reason::DiscoveryTimeout => (&[Lookups], &[]),
        Reason::Throttled => (&[Throttling], &[]),
        Reason::PeersUnreachable => (&[Network, PartialList], &[Down]),
        // A client stays with its lost servers until it has found their successor.
        Reason::NoServers => (&[Network, PartialList, OtherCluster], &[Down]),
        Reason::Looking => (&[Network, Throttling, Lookups], &[Down]),
        // A server's first round of joins lasts until a listed server that drops packets has timed out.
        Reason::Starting => (&[Network], &[Network]),
        Reason::PortUnreached => (&[Network], &[Down]),
        // Servers also refuse a client whose certificate they cannot verify.
        Reason::ServersSilent => (&[Network, Clock, OtherCluster], &[Down, Clock]),
        Reason::WaitingForServers | Reason::WaitingUnknownPeers | Reason::WaitingForProposer => (
            &[Network, PartialList, Throttling, LostCluster],
            &[Network, Down, PartialList, Throttling],
        ),
        Reason::FoundingBlocked | Reason::FoundingInProgress => {
            (&[Network, LostCluster], &[Network, Down, Disk])
        }
        Reason::QuorumLost => (&[Network], &[Network, Down, Disk]),
        // An enrolled client reports this while the new servers are in no cluster yet.
        Reason::NoLeader => (&[Network, LostCluster], &[Network, Down, Disk]),
        Reason::Joining | Reason::Formed => (
            &[Network, Disk, Duplicate, LostCluster],
            &[Network, Down, Disk],
        ),
        Reason::TlsMismatch => (&[Clock, OtherCluster], &[Clock]),
        // A client stores its key before it enrols.
        Reason::Credentials => (&[Clock, Duplicate, OtherCluster, Disk], &[Clock]),
        Reason::NodeIdConflict | Reason::NameConflict => (&[Duplicate], &[]),
        Reason::KeyMismatch | Reason::ClusterConflict | Reason::AmbiguousCluster => {
            (&[OtherCluster], &[])
        }
        _ => (&[], &[]),
    }
}

/// The faults of one family.
#[derive(Debug, Default)]
pub struct Reasons {
    /// When each computer last had each fault.
    last: BTreeMap<(usize, Fault), u64>,
    /// The computers that have taken a name or given one up, and when.
    renamed: BTreeMap<usize, u64>,
    /// The computers that may meet another cluster.
    mixed: BTreeSet<usize>,
}

impl Reasons {
    /// Notes that a computer will start under a name that an earlier agent had, or under a new one.
    pub fn name_changed_hands(&mut self, at: usize) {
        self.renamed.insert(at, story::now());
    }

    /// Notes that a server was terminated or restarted.
    pub fn server_stopped(&mut self, at: usize) {
        self.last.insert((at, Fault::Down), story::now());
    }

    /// Replaces the computers that know an address at which an agent of another cluster runs.
    pub fn set_mixed(&mut self, computers: impl IntoIterator<Item = usize>) {
        self.mixed = computers.into_iter().collect();
    }

    /// Whether any computer may meet another cluster.
    pub fn is_mixed(&self) -> bool {
        !self.mixed.is_empty()
    }

    /// Notes the present faults, and checks the reason of every agent.
    pub fn check(&mut self, view: &View<'_>, conditions: &Conditions) {
        let now = story::now();
        // The former holder's name stays taken until a leader has found it dead.
        self.renamed.retain(|at, since| {
            // The backup may bring that holder back.
            if conditions.is_recovering {
                *since = now;
            }
            let started = view
                .computer(*at)
                .and_then(Computer::started)
                .unwrap_or(now);
            now < started.max(*since).max(conditions.led_since) + NAME_MS
        });
        let members = || view.computers.iter().filter(|(_, it)| it.is_member());
        for (at, computer) in members() {
            // A machine that is launched during a recovery meets a successor that holds its clients.
            if conditions.is_recovering && self.is_mixed() {
                self.mixed.insert(*at);
            }
            let present = self.faults(*at, computer, view).into_iter();
            let present = present.chain([(Fault::LostCluster, conditions.has_lost_cluster)]);
            let present = present.filter(|(_, is_present)| *is_present);
            self.last
                .extend(present.map(|(fault, _)| ((*at, fault), now)));
        }
        members().for_each(|(at, computer)| self.check_agent(*at, computer, view));
    }

    fn faults(&self, at: usize, computer: &Computer, view: &View<'_>) -> [(Fault, bool); 9] {
        let (net, listed) = (view.net, view.net.view(computer.ip));
        let is_troubled = |server: &Computer| {
            !net.is_linked(computer.ip, server.ip) || !net.weather_at(server.ip).is_calm()
        };
        let is_copy = |it: &Computer| {
            it.is_copy && it.is_on() && it.role.name.starts_with(&computer.role.name)
        };
        let now = story::now();
        let is_paused =
            !computer.is_server() && now < net.quota(|quota| quota.paused_until(computer.ip, now));
        [
            (
                Fault::Network,
                !net.weather_at(computer.ip).is_calm()
                    || view.servers().any(|it| is_troubled(it.1)),
            ),
            (Fault::Down, !computer.is_running()),
            (
                Fault::PartialList,
                view.servers().any(|it| !listed.contains(&it.1.ip)),
            ),
            (Fault::Throttling, net.is_throttled() || is_paused),
            (
                Fault::Lookups,
                net.lookups(|lookups| lookups.outage.is_some()),
            ),
            (Fault::Disk, !computer.disk.is_healthy()),
            (Fault::Clock, computer.clock.is_wrong()),
            (
                Fault::Duplicate,
                self.renamed.contains_key(&at) || view.computers.iter().any(|it| is_copy(it.1)),
            ),
            (Fault::OtherCluster, self.mixed.contains(&at)),
        ]
    }

    fn check_agent(&self, at: usize, computer: &Computer, view: &View<'_>) {
        let report = computer
            .with(|node| node.health().why())
            .filter(|_| computer.is_running());
        let Some(report) = report.filter(|it| !it.is_ready() && it.held >= LASTING) else {
            return;
        };
        let is_learner = computer
            .raft_status()
            .is_some_and(|status| status.learners().any(|peer| peer.id == status.id));
        if is_learner
            && report.readiness.reason == Reason::Formed
            && report.held < LASTING + STABILIZATION
        {
            return;
        }
        let began = story::now().saturating_sub(report.held.as_millis() as u64 + DELAY_MS);
        let had = |at: usize, faults: &[Fault]| {
            let mut times = faults
                .iter()
                .filter_map(|fault| self.last.get(&(at, *fault)));
            times.any(|last| *last >= began)
        };
        let (own, of_servers) = causes(report.readiness.reason);
        let mut servers = view.computers.iter().filter(|(_, it)| it.is_server());
        let fits = had(at, own) || servers.any(|(server, _)| had(*server, of_servers));
        Check::ReasonFitsAFault.that(fits, || {
            format!(
                "no fault explains why {} reports {}",
                computer.role.name,
                report.line()
            )
        });
    }
}
