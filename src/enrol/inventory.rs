//! Gets the list of a rule's `machines` from the directory, for a reader that may have to come back for it.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate_base::acl::Secret;
use quorate_base::host::{lock, run_blocking};
use quorate_base::types::{NodeId, Warning, chain};
use quorate_config::{JoinSource, TokenRule};
use quorate_directory::{Directory, MachineList};
use quorate_discovery::{Kind, Query, ResolveError, plugins};
use tokio::time::Instant;

use super::remedy::THROTTLED;

/// When a reader should come back if its rule has no valid query.
const INVALID_PAUSE: Duration = Duration::from_secs(4);
/// How late a reader may come back and keep its place. A client may come only after its own backoff.
const KEPT: Duration = Duration::from_mins(1);
/// Maximum number of callers that are remembered: twice the largest supported cluster.
const WAITING_MAX: usize = 20_000;

const REMEDY: &str = "Let the servers reach that provider, or correct the group's `machines`: with \
    `quorate secure-join admit -replace-conditions`, or for a rule in `secure_join.rules`, edit it and run \
    `quorate reload` on each server. `quorate preflight` tries the lookup of such a rule.";

/// Who needs a list.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Reader {
    Joiner(IpAddr, NodeId),
    /// The leader's search for terminated clients.
    Removal,
    Review,
}

/// Why the last list was incomplete.
#[derive(Debug, Clone)]
pub(super) struct Trouble {
    pub(super) warning: Warning,
    pub(super) is_throttled: bool,
}

/// What a reader gets.
pub(super) struct Turn {
    /// `None` if no lookup has begun since the reader first asked.
    pub(super) list: Option<Arc<MachineList>>,
    /// The time until the next lookup may begin.
    pub(super) next_in: Duration,
}

/// A rule with a lasting token, and the lookups of its machines.
#[derive(Debug)]
pub(super) struct Inventory {
    pub(super) rule: TokenRule,
    provider_dir: Option<PathBuf>,
    /// Why the plug-in that the rule names could not be loaded.
    pub(super) plugin_fault: Mutex<Option<Warning>>,
    /// Counts until that time, after which no reader needs the list any more.
    trouble: Mutex<Option<(Trouble, Instant)>>,
    waiting: Mutex<BTreeMap<Reader, Waiting>>,
}

#[derive(Debug)]
struct Waiting {
    since: Instant,
    until: Instant,
}

impl Inventory {
    pub(super) fn new(rule: TokenRule, provider_dir: Option<PathBuf>) -> Self {
        Self {
            rule,
            provider_dir,
            plugin_fault: Mutex::default(),
            trouble: Mutex::default(),
            waiting: Mutex::default(),
        }
    }

    /// Returns a list that was begun after `reader` first asked for it.
    pub(super) async fn ask(&self, reader: Reader, directory: &Directory) -> Turn {
        let query = match self.query() {
            Ok(query) => query,
            Err(warning) => {
                return self.answer(Arc::default(), Some(warning.into()), INVALID_PAUSE);
            }
        };
        let waiting = lock(&self.waiting).remove(&reader);
        let waiting = waiting.filter(|waiting| Instant::now() < waiting.until);
        let since = waiting.map_or_else(Instant::now, |waiting| waiting.since);
        let turn = Box::pin(directory.list_since(&query, since)).await;
        if !turn.is_fresh {
            let mut waiting = lock(&self.waiting);
            if waiting.len() > WAITING_MAX {
                waiting.clear();
            }
            let until = Instant::now() + turn.next_in + KEPT;
            waiting.insert(reader, Waiting { since, until });
        }
        if let Some(last) = turn.last {
            let (list, trouble) = (last.machines().await, last.error().map(Trouble::of));
            // A failure is worth reporting even if it is older.
            if turn.is_fresh || trouble.is_some() && list.machines.is_empty() {
                return self.answer(list, trouble, turn.next_in);
            }
        }
        Turn {
            list: None,
            next_in: turn.next_in,
        }
    }

    fn answer(&self, list: Arc<MachineList>, trouble: Option<Trouble>, next_in: Duration) -> Turn {
        let until = Instant::now() + next_in + KEPT;
        *lock(&self.trouble) = trouble.map(|trouble| (trouble, until));
        let list = Some(list);
        Turn { list, next_in }
    }

    /// What was wrong with the list that the last reader got.
    pub(super) fn trouble(&self) -> Option<Trouble> {
        let (trouble, until) = lock(&self.trouble).clone()?;
        (Instant::now() < until).then_some(trouble)
    }

    /// Waits for a new list, and says why it is incomplete.
    pub(super) async fn read_list(
        &self,
        directory: &Directory,
    ) -> (Arc<MachineList>, Option<Trouble>) {
        match self.query() {
            Ok(query) => {
                let list = Box::pin(directory.new_list(&query)).await;
                (list.machines().await, list.error().map(Trouble::of))
            }
            Err(warning) => (Arc::default(), Some(warning.into())),
        }
    }

    /// Reads the list once, and describes what it admits.
    pub(super) async fn rehearse(&self, directory: &Directory) -> Result<String, Warning> {
        let group = &self.rule.group;
        if self.rule.machines.is_none() {
            return Ok(format!("the group {group} needs no lookup"));
        }
        let (list, trouble) = self.read_list(directory).await;
        let count = match trouble {
            Some(trouble) if trouble.is_throttled => "unknown, because the cloud throttles".into(),
            Some(trouble) => return Err(trouble.warning),
            None => list.machines.len().to_string(),
        };
        Ok(format!("machines listed for the group {group}: {count}"))
    }

    fn query(&self) -> Result<Query, Warning> {
        if let Some(key) = self.rule.empty_filter() {
            let advice = "Give that key a value on all servers, or remove it, and run `quorate reload` on each.";
            return Err(Warning::new(
                format!("`{key}` in its `machines` is empty"),
                advice,
            ));
        }
        let text = self.rule.machines.as_ref().map_or("", Secret::expose);
        Query::parse(text).map_err(|error| {
            let fault = lock(&self.plugin_fault).clone();
            fault.unwrap_or_else(|| Warning::new(chain(&error), REMEDY))
        })
    }

    /// Loads the rule's plug-in, if that was missing or broken so far.
    pub(super) async fn load_plugin(&self) -> Option<()> {
        let text = self
            .rule
            .machines
            .clone()
            .filter(|text| JoinSource::needs_plugin(text.expose()))?;
        let folder = self.provider_dir.clone()?;
        let loading = run_blocking(move || match plugins::load(&folder, text.expose()) {
            Ok(()) => plugins::hint(&folder, text.expose())
                .map(|hint| format!("unknown provider; {hint}")),
            Err(error) => Some(chain(&error)),
        });
        let advice =
            "Install or repair that plug-in on this server, which then loads it by itself.";
        *lock(&self.plugin_fault) = loading.await?.map(|why| Warning::new(why, advice));
        Some(())
    }
}

impl From<Warning> for Trouble {
    fn from(warning: Warning) -> Self {
        Self {
            warning,
            is_throttled: false,
        }
    }
}

impl Trouble {
    /// The provider's error, with its own remedy if it has one.
    fn of(error: &ResolveError) -> Self {
        let is_throttled = error.kind() == Kind::Throttled;
        let advice = match error.remedy() {
            _ if is_throttled => THROTTLED.to_owned(),
            Some(own) => format!("On the servers: {own} {REMEDY}"),
            None => REMEDY.to_owned(),
        };
        Self {
            warning: Warning::new(chain(error), advice),
            is_throttled,
        }
    }
}
