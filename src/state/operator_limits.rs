//! The limits that an operator sets while the cluster runs: the quota, and the rates of single
//! callers. They fit the servers of one cluster, so only its successor takes them from a backup.

use std::collections::BTreeMap;
use std::num::NonZeroU32;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{Applied, Command, State};

/// How many tokens and nodes may have rates of their own.
const SUBJECTS_MAX: usize = 1_024;

/// Stands for each token, or each node, that has no rates of its own.
pub const EACH: &str = "*";

/// A change of the quota, or of a caller's rates.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LimitsCommand(pub Box<Change>);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    /// In bytes; `None` lets the quota follow the servers' memory.
    Quota(Option<usize>),
    /// Replaces the rates of the token with this accessor, or of the node with this name. Both are
    /// in lower case.
    Rates(Subject, String, Rates),
    /// The leader's own decision.
    Follow(Option<SmallServer>),
}

/// A server that has much less memory than the others, and lowers the default quota.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct SmallServer {
    pub memory: usize,
    pub name: String,
}

/// What a rate applies to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Subject {
    Token,
    Node,
}

/// Requests per second at each server; `None` for no limit.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rates {
    pub reads: Option<NonZeroU32>,
    pub writes: Option<NonZeroU32>,
}

type RatesByName = BTreeMap<(Subject, String), Rates>;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Limits {
    pub quota: Option<usize>,
    pub rates: Arc<RatesByName>,
    pub small_server: Option<Arc<SmallServer>>,
}

impl State {
    /// The commands that give another cluster this state's quota and rates.
    pub fn commands_for_limits(&self) -> impl Iterator<Item = Command> {
        let quota = self.limits.quota.map(|bytes| Change::Quota(Some(bytes)));
        let rates = (self.limits.rates.iter())
            .map(|((subject, name), rates)| Change::Rates(*subject, name.clone(), *rates));
        let changes = quota.into_iter().chain(rates);
        changes.map(|change| Command::SetLimits(LimitsCommand(Box::new(change))))
    }
}

impl Limits {
    pub(super) fn apply(&mut self, change: &Change) -> Applied {
        match change {
            Change::Quota(quota) => self.quota = *quota,
            Change::Follow(server) => self.small_server = server.clone().map(Arc::new),
            Change::Rates(subject, name, rates) => {
                let (all, key) = (Arc::make_mut(&mut self.rates), (*subject, name.clone()));
                all.remove(&key);
                if *rates != Rates::default() {
                    if all.len() >= SUBJECTS_MAX {
                        return Applied::Refused(format!(
                            "{SUBJECTS_MAX} tokens and nodes have rates already; remove some, or \
                             use {EACH} for all"
                        ));
                    }
                    all.insert(key, *rates);
                }
            }
        }
        Applied::Done
    }

    /// The server because of which the quota is lower than most need.
    pub fn lowered_for(&self) -> Option<&SmallServer> {
        self.small_server
            .as_deref()
            .filter(|_| self.quota.is_none())
    }

    /// The rates of a token or node: its own, or else those for each one.
    pub fn rates_of(&self, subject: Subject, name: &str) -> Option<Rates> {
        let get = |name: String| self.rates.get(&(subject, name)).copied();
        get(name.to_lowercase()).or_else(|| get(EACH.to_owned()))
    }
}
