//! What the programs of one family have done and seen, and what the checks tell them of the
//! servers' state.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard};

use quorate_base::types::SessionId;

use super::locks::{Hold, Renewals};
use super::registers::Registers;
use crate::checks::Check;

/// The history of a family. Clones share it.
#[derive(Debug, Clone, Default)]
pub struct History(Arc<Mutex<Log>>);

/// The content of a [`History`].
#[derive(Debug, Default)]
pub struct Log {
    /// Counts the times at which the operator has put the state back. Each era has its own keys.
    pub era: u32,
    /// When this era began.
    pub era_began: u64,
    /// Whether the programs begin no further rounds.
    pub is_stopped: bool,
    /// The writes and reads of keys.
    pub registers: Registers,
    /// The write that brought the counter to each value.
    pub counts: BTreeMap<u64, usize>,
    /// Every time that a lock was granted.
    pub holds: Vec<Hold>,
    /// When the servers' state last had a holder of each lock.
    pub last_held: BTreeMap<String, u64>,
    /// The sessions with a TTL.
    pub renewals: BTreeMap<SessionId, Renewals>,
    /// The healthy instances of the service in the servers' state, from each time on.
    pub healthy: Vec<(u64, BTreeSet<IpAddr>)>,
    /// The computers whose agents have acknowledged the registration of the service.
    pub registered: BTreeSet<usize>,
    /// When the prepared query was created.
    pub query_since: Option<u64>,
    /// Tokens that could do everything, and when each was deleted or expired.
    pub ended_tokens: Vec<(String, u64)>,
    /// What the world has yet to judge.
    pub expectations: Vec<Expectation>,
}

/// The result of a check that counts only under a condition.
#[derive(Debug)]
pub struct Expectation {
    /// The condition.
    pub when: When,
    /// The check.
    pub check: Check,
    /// The index of the program's computer.
    pub computer: usize,
    /// From when on the condition must have held.
    pub since: u64,
    /// What went wrong, if anything.
    pub failure: Option<String>,
}

/// A condition of a program's computer.
#[derive(Debug, Clone, Copy)]
pub enum When {
    /// Neither the computer nor a server has had a fault lately. Other clients may have.
    Quiet,
    /// It is quiet, and no server can still be waiting for the lock delay of a recovery.
    LocksAreOpen,
    /// It is a server that has long been out of reach of all others.
    CutOff,
}

/// The full name of a key.
pub fn key(era: u32, name: &str) -> String {
    format!("app/{era}/{name}")
}

impl History {
    /// Locks the history.
    pub fn lock(&self) -> MutexGuard<'_, Log> {
        self.0.lock().unwrap()
    }

    /// Reads or changes the history.
    pub fn with<T>(&self, work: impl FnOnce(&mut Log) -> T) -> T {
        work(&mut self.lock())
    }

    /// Stops the programs, because the state is about to go back, and to forget that tokens have
    /// ended from time `to` on. Returns what they have written.
    pub fn end_era(&self, to: u64) -> Registers {
        let mut log = self.lock();
        let mut old = std::mem::take(&mut *log);
        old.ended_tokens.retain(|(_, ended)| *ended < to);
        *log = Log {
            era: old.era + 1,
            era_began: crate::story::now(),
            is_stopped: true,
            healthy: old.healthy,
            registered: old.registered,
            ended_tokens: old.ended_tokens,
            ..Log::default()
        };
        old.registers
    }
}

impl Log {
    /// The full name of a key in this era.
    pub fn key(&self, name: &str) -> String {
        key(self.era, name)
    }
}
