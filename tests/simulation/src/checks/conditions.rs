//! Tracks since when each computer, and the servers as a whole, have been free of faults. The other
//! checks take their excuses from here, so each excuse belongs to one machine and ends in time.

use std::collections::BTreeMap;

use super::{Check, View};
use crate::computer::Computer;
use crate::story;
use crate::workload::{Expectation, When};

/// How soon after the last fault every agent must be ready and served, in milliseconds.
pub const HEALING_MS: u64 = 35_000;
/// How long the effects of a fault may linger once the agent is ready again, in milliseconds. TCP
/// takes up to 5 s to resend, and a verdict that was reached during the fault must be committed.
const GRACE_MS: u64 = 10_000;
/// How long a verdict may stay in force once a leader can commit again, in milliseconds. An entry
/// that is in the log of the next leader is committed, however old it is.
const COMMIT_MS: u64 = 1_000;
/// How long after a fault, and after the agent is ready, its requests are served as usual, in
/// milliseconds. This too waits for TCP.
const SETTLING_MS: u64 = 6_000;
/// How long a server that reaches no other may go on answering, in milliseconds: a `max_stale` of
/// one second after a lease.
const CUT_OFF_MS: u64 = 2_000;
/// The longest lock delay of any program's session, in milliseconds: the default.
const LOCK_DELAY_MS: u64 = 15_000;

/// The conditions of one family.
#[derive(Debug, Default)]
pub struct Conditions {
    machines: BTreeMap<usize, Machine>,
    /// The servers at the last survey, and when each had started.
    servers: Vec<(usize, Option<u64>)>,
    leader: Option<(usize, u64)>,
    /// Since when one leader has had a majority without faults.
    pub led_since: u64,
    /// Since when, beyond that, no server has had a fault.
    pub steady_since: u64,
    /// Set while a restore or a recovery may cost every node its session and its services.
    pub is_recovering: bool,
    /// Whether the cluster has continued from a survivor's disk. That recovery's snapshot delays all
    /// locks, and the delay begins again on each server that starts from the snapshot.
    pub has_continued_from_disk: bool,
    /// Whether blank servers have started after the loss of a cluster that has backups. Their
    /// successor takes in the agents of other families, and its leader may fail to restore.
    pub has_lost_cluster: bool,
    /// Whether requests to the store fail at random. A leader hands over if two of its probes do.
    pub is_store_failing: bool,
}

#[derive(Debug, Default)]
struct Machine {
    /// When its agent started; none until one has run.
    started: Option<u64>,
    /// Since when it has had no fault, and since when it has been ready.
    well_since: u64,
    ready_since: u64,
    /// Since when it has run without reaching another server.
    cut_off_since: u64,
    /// Whether it has been exposed, and has not been ready since.
    is_returning: bool,
    exposed_until: u64,
}

impl Conditions {
    /// Notes the present faults. Also checks what needs nothing else: that a leader without faults
    /// stays, and that an agent without faults becomes ready.
    pub fn update(&mut self, view: &View<'_>) {
        let now = story::now();
        self.update_leader(view);
        let servers: Vec<_> = view.servers().map(|(at, it)| (at, it.started())).collect();
        // Clients may use the copy of a server, which can end at any time.
        let is_copy = |it: &Computer| it.is_copy && it.is_server() && it.is_on();
        let is_steady = self.led_since < now
            && !view.computers.iter().any(|(_, it)| is_copy(it))
            && !self.is_recovering
            && self.servers == servers
            && view.servers().all(|(_, it)| is_well(it, view));
        self.servers = servers;
        if !is_steady {
            self.steady_since = now;
        }
        for (at, computer) in &view.computers {
            let machine = self.machines.entry(*at).or_default();
            machine.update(computer, view, self.is_recovering);
            if self.led_since == now && now < machine.exposed_until {
                machine.exposed_until = machine.exposed_until.max(now + COMMIT_MS);
            }
            let mut since = machine.well_since.max(self.steady_since);
            if machine.ready_since < now {
                view.net.quota(|quota| quota.forget_throttling(computer.ip));
            } else if !computer.is_server() {
                since = since.max(
                    view.net
                        .quota(|quota| quota.paused_until(computer.ip, since)),
                );
            }
            if machine.ready_since == now && since < now {
                Check::AgentHeals.that(now < since + HEALING_MS, || {
                    let why = computer.with(|node| node.health().why().line());
                    format!(
                        "{} has had no fault since {since} ms: {why:?}",
                        computer.role.name
                    )
                });
            }
        }
    }

    fn update_leader(&mut self, view: &View<'_>) {
        let (now, before) = (
            story::now(),
            std::mem::replace(&mut self.leader, view.leader),
        );
        let old = before.and_then(|(at, _)| view.computer(at));
        let old = old.filter(|it| can_lead(it, view));
        let has_reason = self.has_lost_cluster || self.is_store_failing;
        if let Some(old) = old.filter(|_| now > self.led_since + GRACE_MS && !has_reason) {
            Check::HealthyLeaderStays.that(before == view.leader, || {
                format!("{} lost the leadership without a fault", old.role.name)
            });
        }
        let leads = old
            .and_then(Computer::raft_status)
            .is_some_and(|it| it.is_leader());
        if !leads || before != view.leader {
            self.led_since = now;
        }
    }

    /// Whether a computer may lose its session or its place in DNS now.
    pub fn is_exposed(&self, at: usize) -> bool {
        self.machines
            .get(&at)
            .is_none_or(|it| story::now() < it.exposed_until)
    }

    /// Since when a computer has had no fault.
    pub fn well_since(&self, at: usize) -> u64 {
        self.machines
            .get(&at)
            .map_or(story::now(), |it| it.well_since)
    }

    /// From when on a computer's requests must be served as usual, if no further fault comes.
    pub fn quiet_from(&self, at: usize) -> u64 {
        let ready_since = self
            .machines
            .get(&at)
            .map_or(story::now(), |it| it.ready_since);
        ready_since.max(self.well_since(at)).max(self.steady_since) + SETTLING_MS
    }

    /// Whether the condition of an expectation has held from its start until now.
    pub fn has_held(&self, expectation: &Expectation) -> bool {
        let at = expectation.computer;
        expectation.since
            >= match expectation.when {
                When::LocksAreOpen if self.has_continued_from_disk => {
                    self.quiet_from(at).max(self.steady_since + LOCK_DELAY_MS)
                }
                When::Quiet | When::LocksAreOpen => self.quiet_from(at),
                When::CutOff => self.machines[&at].cut_off_since + CUT_OFF_MS,
            }
    }
}

impl Machine {
    fn update(&mut self, computer: &Computer, view: &View<'_>, is_recovering: bool) {
        let (now, before) = (story::now(), self.started);
        self.started = computer.started().or(before);
        let (is_new, is_ready) = (before != self.started, computer.is_ready());
        if is_new || !is_well(computer, view) {
            self.well_since = now;
        }
        if !is_ready {
            self.ready_since = now;
        }
        if is_new || !is_cut_off_server(computer, view) {
            self.cut_off_since = now;
        }
        self.is_returning = is_new && before.is_some()
            || self.started.is_some() && (is_recovering || is_exposed(computer, view))
            || self.is_returning && !is_ready;
        if self.is_returning {
            self.exposed_until = now + GRACE_MS;
        }
    }
}

/// Whether a computer runs without a fault, and can find and reach all servers.
fn is_well(computer: &Computer, view: &View<'_>) -> bool {
    let listed = view.net.view(computer.ip);
    let is_reached = |(_, server): (usize, &Computer)| {
        view.net.is_linked(computer.ip, server.ip) && listed.contains(&server.ip)
    };
    is_sound(computer, view) && view.servers().all(is_reached)
}

/// Whether a computer runs, with a good disk, clock and network.
fn is_sound(computer: &Computer, view: &View<'_>) -> bool {
    computer.is_member()
        && computer.is_running()
        && computer.disk.is_healthy()
        && !computer.clock.is_wrong()
        && view.net.weather_at(computer.ip).is_calm()
}

/// Whether a fault of its own may cost a computer its session: it does not run, its clock is wrong,
/// its packets are lost or late beyond what gossip tolerates, or a cut separates it from a majority
/// of the servers. A slow or hung disk is no excuse. Neither is the lack of a leader.
fn is_exposed(computer: &Computer, view: &View<'_>) -> bool {
    let is_linked = |server: &Computer| {
        view.net.is_linked(computer.ip, server.ip) && view.net.weather_at(server.ip).is_tolerable()
    };
    let reached = view
        .servers()
        .filter(|(_, it)| is_linked(it) && it.is_running());
    let is_cut_off = !view.servers().all(|(_, it)| is_linked(it))
        && reached.count() * 2 <= view.servers().count();
    !computer.is_member()
        || !computer.is_running()
        || computer.clock.is_wrong()
        || !view.net.weather_at(computer.ip).is_tolerable()
        || is_cut_off
        || has_missed_a_move(computer, view)
}

/// Whether all servers have moved away from the addresses that an agent knows. It then waits for its
/// share of the fleet's lookups (ADR 43).
fn has_missed_a_move(computer: &Computer, view: &View<'_>) -> bool {
    let members = computer.with(|it| (!it.health().why().is_ready()).then(|| it.members()));
    let members = members.flatten().unwrap_or_default();
    let mut known = members
        .iter()
        .filter(|member| member.info.server().is_some())
        .peekable();
    known.peek().is_some()
        && known.all(|it| {
            view.servers()
                .all(|(_, server)| server.ip != it.info.gossip_addr.ip())
        })
}

fn is_cut_off_server(computer: &Computer, view: &View<'_>) -> bool {
    let is_reached = |(_, other): &(usize, &Computer)| {
        other.is_server()
            && other.ip != computer.ip
            && other.is_on()
            && view.net.is_linked(computer.ip, other.ip)
    };
    computer.is_server()
        && computer.is_running()
        && !view.computers.iter().any(is_reached)
        && computer
            .raft_status()
            .is_some_and(|it| it.voters().count() > 1)
}

/// Whether a leader and a majority of its voters are free of faults and reach each other.
fn can_lead(leader: &Computer, view: &View<'_>) -> bool {
    /// An agent this young may have been down since the last survey, in milliseconds.
    const RESTART_MS: u64 = 1_000;
    let is_fit = |it: &Computer| {
        is_sound(it, view)
            && it
                .started()
                .is_some_and(|at| at + RESTART_MS < story::now())
            && view.net.is_linked(leader.ip, it.ip)
    };
    let Some(status) = leader.raft_status() else {
        return false;
    };
    let is_voter = |it: &Computer| {
        status
            .voters()
            .any(|voter| voter.peer.rpc_addr.ip() == it.ip)
    };
    let fit = view.servers().filter(|(_, it)| is_voter(it) && is_fit(it));
    is_fit(leader) && fit.count() * 2 > status.voters().count()
}
