//! The sockets and tasks that drive the state machine.
//!
//! A mutex guards the gossip state machine. The mutex is held while one event is handled, and never
//! across an `await`. Updated member lists are published under the mutex, so readers see them in
//! order.

mod bind;
mod datagrams;
mod exchange;
pub(super) mod keyring;
mod published;
mod serve;
mod streams;

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::{Arc, Mutex};

use quorate_base::log::debug;
use tokio::sync::{Notify, mpsc, watch};
use tokio::time::Instant;

use super::call::Call;
use super::config::Tuning;
use super::conflict_log::SeenConflict;
use super::key::Fingerprint;
use super::keyring::Keyring;
use super::machine::{Effects, Machine};
use super::table::Table;
use super::trust::Trust;
pub(crate) use bind::{Sockets, bind};
pub(crate) use datagrams::run_datagrams;
pub(crate) use exchange::{exchange, join, lineage, ping};
use quorate_base::host::{Datagrams, Host, lock};

use published::Published;
pub(crate) use streams::{run_calls, run_listener};

/// Maximum number of outgoing calls in each queue. If a queue is full, a request is dropped. The
/// gossip state machine repeats the request later.
pub(crate) const CALLS_MAX: usize = 64;

/// The queues of outgoing calls. A failure is declared only after a check, so checks do not wait
/// behind exchanges, which may hang ten times as long.
#[derive(Debug)]
pub(crate) struct Calls {
    pub(crate) exchanges: mpsc::Sender<Call>,
    pub(crate) checks: mpsc::Sender<Call>,
}

impl Calls {
    pub(crate) fn add(&self, call: Call) {
        let queue = match call {
            Call::Exchange(_) | Call::ExchangeWith(..) => &self.exchanges,
            Call::CheckSuspect(_) | Call::CheckOldAddress(..) => &self.checks,
        };
        if queue.try_send(call).is_err() {
            debug!("push/pull skipped: too many are waiting");
        }
    }
}

/// Connects the gossip state machine to the outside world: sends its datagrams, and publishes its
/// member list and conflicts.
#[derive(Debug)]
pub(crate) struct Driver {
    machine: Mutex<Machine>,
    /// The gossip encryption keys. The mutex is held while the keys are changed and saved. Code
    /// that also locks `machine` must lock `keyring` first.
    keyring: Mutex<Keyring>,
    /// The keys that operators have removed from the keyring since this agent started, and those of
    /// [`Keyring::removed`]. A hung disk cannot hold this lock.
    removed_keys: Mutex<BTreeSet<Fingerprint>>,
    pub(super) tuning: Tuning,
    pub(super) trust: Trust,
    host: Arc<dyn Host>,
    socket: Arc<dyn Datagrams>,
    pub(super) published: Published,
    pub(super) conflicts: watch::Sender<Arc<[SeenConflict]>>,
    /// When this agent last rejoined after being declared down.
    pub(super) rejoined_at: watch::Sender<Option<Instant>>,
    /// See [`Effects::doubts_keys`].
    pub(super) key_doubts: Notify,
    pub(super) calls: Calls,
    timer_changed: Notify,
}

impl Driver {
    /// Connects the state machine to the network.
    pub(crate) fn new(
        (mut machine, keyring, trust): (Machine, Keyring, Trust),
        tuning: Tuning,
        host: Arc<dyn Host>,
        socket: Arc<dyn Datagrams>,
        calls: Calls,
    ) -> Self {
        machine.wake(Instant::now());
        let first = machine.take_effects().roster.unwrap_or_default();
        let published = Published::new(machine.own().node_id, first);
        Self {
            machine: Mutex::new(machine),
            removed_keys: Mutex::new(keyring.removed.iter().flatten().copied().collect()),
            keyring: Mutex::new(keyring),
            tuning,
            trust,
            host,
            socket,
            published,
            conflicts: watch::Sender::new(Arc::default()),
            rejoined_at: watch::Sender::new(None),
            key_doubts: Notify::new(),
            calls,
            timer_changed: Notify::new(),
        }
    }

    /// Calls `step` with the gossip state machine locked. Then performs the I/O that the state
    /// machine requested, such as sending datagrams.
    pub(crate) fn step<T>(&self, step: impl FnOnce(&mut Machine, Instant) -> T) -> T {
        let mut machine = lock(&self.machine);
        let before = machine.next_wake();
        let result = step(&mut machine, Instant::now());
        let effects = machine.take_effects();
        self.apply_effects(&mut machine, effects);
        if machine.next_wake() < before {
            self.timer_changed.notify_one();
        }
        result
    }

    /// Reads or modifies the member table in one atomic step.
    pub(crate) fn with_table<T>(&self, work: impl FnOnce(&mut Table) -> T) -> T {
        self.step(|machine, now| machine.with_table(now, work))
    }

    /// Whether a caller may gossip. If messages must be encrypted, the key decides instead of the address.
    fn admits(&self, ip: IpAddr) -> bool {
        let needs_key = || {
            let machine = lock(&self.machine);
            machine.encryption().keys().is_some() && machine.encryption().verify_incoming
        };
        self.trust
            .admits(ip, || needs_key() || self.has_member_at(ip))
    }

    /// Whether a listed member has this address. The search is slow, so a hit is remembered.
    pub(super) fn has_member_at(&self, ip: IpAddr) -> bool {
        let roster = self.published.roster.borrow().clone();
        let is_member = roster
            .iter()
            .any(|member| member.info.gossip_addr.ip() == ip.to_canonical());
        if is_member {
            self.trust.name(ip);
        }
        is_member
    }

    fn apply_effects(&self, machine: &mut Machine, effects: Effects) {
        if let Some(roster) = effects.roster {
            self.published.replace(&roster);
        }
        if let Some(conflicts) = effects.conflicts {
            self.conflicts.send_replace(conflicts);
        }
        if *self.rejoined_at.borrow() != machine.detector.rejoined_at {
            self.rejoined_at.send_replace(machine.detector.rejoined_at);
        }
        if effects.doubts_keys {
            self.key_doubts.notify_one();
        }
        for call in effects.calls {
            self.calls.add(call);
        }
        for (to, datagram) in effects.datagrams {
            // If the socket buffer is full, the datagram is dropped; the protocol tolerates loss.
            match self.socket.send(to, &datagram) {
                Ok(()) => machine.report.counters.datagrams_sent += 1,
                Err(error) => {
                    debug!(addr = %to, %error, "failed to send a gossip datagram");
                    machine.report.counters.datagrams_unsent += 1;
                }
            }
        }
    }
}
