//! Helpers for tests of services: files in memory, and a catalog without servers.

#![expect(
    clippy::unwrap_used,
    reason = "a test panics after an unexpected result"
)]

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, ready};
use quorate_base::types::{ErrorKind, NodeId};
use quorate_state::{Answer, Applied, Command, NodeInfo, NodeItems, Query, State};
use tokio::sync::watch;

use super::{Catalogue, FileChange, FileStore, Rules, Services};

/// Contents by directory and name.
type Files = BTreeMap<(String, String), Vec<u8>>;

/// Rules that allow every check to run.
pub const RULES: Rules = Rules {
    output_defer: Duration::from_mins(5),
    output_max: 4096,
    keeps_output: true,
    files_run_scripts: true,
    api_runs_scripts: true,
};

/// Files by directory and name.
#[derive(Debug, Default)]
pub struct MemoryFiles {
    pub files: Mutex<Files>,
    pub now_ms: Mutex<u64>,
    /// A directory in which every write fails.
    pub broken: Mutex<Option<&'static str>>,
    /// Whether writes take effect but never return.
    pub hangs: bool,
}

impl FileStore for MemoryFiles {
    fn keep(&self, changes: Vec<FileChange>) -> BoxFuture<'_, Result<(), String>> {
        let mut files = self.files.lock().unwrap();
        for change in changes {
            if *self.broken.lock().unwrap() == Some(change.folder) {
                return ready(Err("disk full".to_owned())).boxed();
            }
            let at = (change.folder.to_owned(), change.name);
            match change.content {
                Some(content) => files.insert(at, content),
                None => files.remove(&at),
            };
        }
        if self.hangs {
            return std::future::pending().boxed();
        }
        ready(Ok(())).boxed()
    }

    fn kept(&self, folder: &'static str) -> BoxFuture<'_, Result<Vec<(String, Vec<u8>)>, String>> {
        let files = self.files.lock().unwrap();
        let own = files.iter().filter(|((of, _), _)| of == folder);
        let own = own.map(|((_, name), content)| (name.clone(), content.clone()));
        ready(Ok(own.collect())).boxed()
    }

    fn now_ms(&self) -> u64 {
        *self.now_ms.lock().unwrap()
    }
}

/// A node of the catalog.
pub fn node(name: &str) -> NodeInfo {
    NodeInfo {
        id: Some(NodeId::new(7)),
        name: name.parse().unwrap(),
        address: "192.0.2.7".to_owned(),
        datacenter: "dc1".to_owned(),
        tagged_addresses: [("lan".to_owned(), "192.0.2.7".to_owned())].into(),
        meta: BTreeMap::new(),
        locality: None,
    }
}

/// Creates a `Services` for node `name`. The result does not run checks or sync with a catalog.
pub fn idle(name: &str) -> Services {
    Services::new(RULES, node(name), Arc::new(MemoryFiles::default()))
}

/// An in-memory catalog for tests. It stands in for a cluster with one server.
#[derive(Debug)]
pub struct FakeCatalog {
    /// The replicated state, paired with the raft index of its latest write.
    pub state: watch::Sender<(u64, State)>,
    /// The error that every request fails with, if set.
    pub failure: Mutex<Option<String>>,
    /// ACLs deny each write that mentions this text.
    pub denied: Mutex<Option<&'static str>>,
    /// A rate limit refuses each write that mentions this text.
    pub limited: Mutex<Option<&'static str>>,
    /// The quota refuses each write that mentions this text.
    pub over_quota: Mutex<Option<&'static str>>,
    /// Every command that was written.
    pub written: Mutex<Vec<Command>>,
    /// How many writes were refused.
    pub rejections: Mutex<usize>,
    /// How often a node was read.
    pub looks: Mutex<usize>,
}

impl Default for FakeCatalog {
    fn default() -> Self {
        Self {
            state: watch::Sender::new((1, State::default())),
            failure: Mutex::default(),
            denied: Mutex::default(),
            limited: Mutex::default(),
            over_quota: Mutex::default(),
            written: Mutex::default(),
            rejections: Mutex::default(),
            looks: Mutex::default(),
        }
    }
}

impl FakeCatalog {
    /// Writes to the catalog as another client.
    pub fn apply(&self, command: &Command) -> Applied {
        let mut applied = Applied::Done;
        self.state.send_modify(|(index, state)| {
            *index += 1;
            applied = state.apply(*index, command);
        });
        applied
    }

    /// The catalog's entry for a node.
    pub fn items(&self, node: &str) -> Option<NodeItems> {
        let query = Query::NodeItems {
            node: node.to_owned(),
        };
        match self.state.borrow().1.query(&query).1 {
            Answer::NodeItems(items) => items,
            _ => None,
        }
    }

    fn check(&self) -> Result<(), String> {
        self.failure.lock().unwrap().clone().map_or(Ok(()), Err)
    }
}

impl Catalogue for FakeCatalog {
    fn node(&self) -> NodeInfo {
        node("n1")
    }

    fn agents(&self) -> usize {
        3
    }

    fn ready(&self) -> BoxFuture<'_, ()> {
        ready(()).boxed()
    }

    fn look(
        &self,
        node: String,
        newer_than: Option<u64>,
    ) -> BoxFuture<'_, Result<(u64, Option<NodeItems>), String>> {
        async move {
            self.check()?;
            *self.looks.lock().unwrap() += 1;
            let mut state = self.state.subscribe();
            if let Some(index) = newer_than {
                drop(state.wait_for(|(now, _)| *now > index).await.map(drop));
            }
            let index = self.state.borrow().0;
            Ok((index, self.items(&node)))
        }
        .boxed()
    }

    fn write(&self, command: Command) -> BoxFuture<'_, Result<Applied, String>> {
        async move {
            self.check()?;
            let refusals = [
                (&self.denied, ErrorKind::Denied),
                (&self.limited, ErrorKind::RateLimited),
                (&self.over_quota, ErrorKind::QuotaExceeded),
            ];
            for (text, kind) in refusals {
                if text
                    .lock()
                    .unwrap()
                    .is_some_and(|it| format!("{command:?}").contains(it))
                {
                    *self.rejections.lock().unwrap() += 1;
                    return Err(kind.message(""));
                }
            }
            let bytes = postcard::to_stdvec(&command).unwrap().len();
            if bytes > 4 << 20 {
                return Err(format!("a command of {bytes} bytes is too large"));
            }
            self.written.lock().unwrap().push(command.clone());
            Ok(self.apply(&command))
        }
        .boxed()
    }
}
