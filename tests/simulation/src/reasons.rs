//! Checks that an agent that stays not ready gives a reason that fits a fault of the run.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate::types::Reason;

use crate::computer::Computer;
use crate::net::Net;
use crate::story;

/// A reason that is given for this long must fit a fault.
const LASTING: Duration = Duration::from_secs(10);
/// How long after the end of a fault an agent may still begin to report it, in milliseconds.
const DELAY_MS: u64 = 15_000;

/// A fault, as far as it can explain a reason.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Fault {
    /// Packets to or from a server are blocked or lost.
    Network,
    /// A server does not run, or was terminated a moment ago.
    ServerDown,
    /// A join source does not list all servers.
    PartialList,
    Throttling,
    /// A disk is full, slow or hung.
    Disk,
    Clock,
    /// An agent has the name or the id of another one.
    Duplicate,
    /// An agent can meet one of another cluster.
    OtherCluster,
}

/// The faults that explain a reason.
const fn causes(reason: Reason) -> &'static [Fault] {
    use Fault::*;
    match reason {
        Reason::OnlySelf | Reason::DiscoveryEmpty | Reason::DiscoveryFailed => &[PartialList],
        Reason::Throttled => &[Throttling],
        Reason::PeersUnreachable | Reason::NoServers => &[Network, ServerDown, PartialList],
        Reason::Looking => &[Network, ServerDown, Throttling],
        Reason::PortUnreached => &[Network, ServerDown],
        // Servers also refuse a client whose certificate they cannot verify.
        Reason::ServersSilent => &[Network, ServerDown, Clock],
        Reason::WaitingForServers | Reason::WaitingUnknownPeers | Reason::WaitingForProposer => {
            &[Network, ServerDown, PartialList, Throttling]
        }
        Reason::FoundingInProgress
        | Reason::FoundingBlocked
        | Reason::QuorumLost
        | Reason::NoLeader => &[Network, ServerDown, Disk],
        Reason::Joining | Reason::Formed => &[Network, ServerDown, Disk, Duplicate],
        Reason::TlsMismatch => &[Clock, OtherCluster],
        // A client stores its key before it enrols.
        Reason::Credentials => &[Clock, Duplicate, OtherCluster, Disk],
        Reason::NodeIdConflict | Reason::NameConflict => &[Duplicate],
        Reason::KeyMismatch | Reason::ClusterConflict | Reason::AmbiguousCluster => &[OtherCluster],
        _ => &[],
    }
}

/// When each fault was last present in one family.
#[derive(Debug, Default)]
pub struct Reasons(BTreeMap<Fault, u64>);

impl Reasons {
    /// Notes that a new agent has the name of an earlier one.
    pub fn name_reused(&mut self) {
        self.0.insert(Fault::Duplicate, story::now());
    }

    /// Notes that a server was terminated.
    pub fn server_terminated(&mut self) {
        self.0.insert(Fault::ServerDown, story::now());
    }

    /// Notes that an agent was given the address of an agent of another cluster, or sent there.
    pub fn clusters_mixed(&mut self) {
        // Agents remember addresses, so this has no end.
        self.0.insert(Fault::OtherCluster, u64::MAX);
    }

    /// Notes the present faults, and checks the reason of every agent.
    pub fn check(&mut self, family: &[(usize, &Computer)], net: &Net) {
        let all = || family.iter().map(|it| it.1);
        let members = || all().filter(|it| it.is_member());
        let servers = || members().filter(|it| it.is_server());
        let is_cut = |it: &Computer| servers().any(|server| !net.is_linked(it.ip, server.ip));
        let lacks_server = |it: &Computer| {
            let view = net.view(it.ip);
            servers().any(|server| !view.contains(&server.ip))
        };
        let present = [
            (Fault::Network, !net.is_calm() || members().any(is_cut)),
            (Fault::ServerDown, servers().any(|it| !it.is_running())),
            (Fault::PartialList, members().any(lacks_server)),
            (Fault::Throttling, net.is_throttled()),
            (Fault::Disk, members().any(|it| !it.disk.is_healthy())),
            (Fault::Clock, members().any(|it| it.clock.is_wrong())),
            (Fault::Duplicate, all().any(|it| it.is_copy && it.is_on())),
        ];
        let now = story::now();
        let present = present.into_iter().filter(|(_, is_present)| *is_present);
        self.0.extend(present.map(|(fault, _)| (fault, now)));
        members().for_each(|computer| self.check_agent(computer));
    }

    fn check_agent(&self, computer: &Computer) {
        let report = computer
            .with(|node| node.why())
            .filter(|_| computer.is_running());
        let Some(report) = report.filter(|it| !it.is_ready() && it.held >= LASTING) else {
            return;
        };
        // A renamed client is refused until a leader has found that its former name is dead. Other
        // faults can put that off for any time.
        if computer.is_renamed && report.said.reason == Reason::Credentials {
            return;
        }
        let began = story::now().saturating_sub(report.held.as_millis() as u64 + DELAY_MS);
        let fits = |fault| self.0.get(fault).is_some_and(|last| *last >= began);
        if !causes(report.said.reason).iter().any(fits) {
            let (name, line) = (&computer.role.name, report.line());
            story::fail(&format!(
                "reason: no fault explains why {name} reports {line}"
            ));
        }
    }
}
