//! Watches the files from which `retry_join` entries read their addresses. An edit thus takes
//! effect without waiting for the next join attempt.
//!
//! The files are polled. File system notifications would miss a file that is on a network disk,
//! behind a symbolic link that is replaced, or in a directory that does not exist yet.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::stream::{self, BoxStream, SelectAll, StreamExt as _};
use quorate_autojoin::join::SourceId;
use quorate_discovery::Query;
use tokio::time::{Instant, sleep};

use super::lookup::{HostList, Lookup};

/// Minimum interval between two reads of a file of join addresses. The interval is short so that an
/// edit takes effect quickly. Reading a typical file takes only about 0.1 ms.
const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// Slows down the polling of large address files. The delay before the next read is at least the
/// last read's duration times this factor.
const READ_TIME_FACTOR: u32 = 20;

/// The reads of one source's files. A read that fails has no hosts.
type Polls = BoxStream<'static, (SourceId, Option<HostList>)>;

/// The join sources that are files.
pub(super) struct Files {
    /// The hosts that each source had at its last join attempt.
    contents: BTreeMap<SourceId, HostList>,
    polls: SelectAll<Polls>,
}

impl Files {
    pub(super) fn new(lookup: &Lookup, sources: impl Iterator<Item = (SourceId, Query)>) -> Self {
        let polls = sources.map(|(source, query)| poll(lookup.clone(), source, query));
        Self {
            contents: BTreeMap::new(),
            polls: polls.collect(),
        }
    }

    /// Records the hosts that were read from `source` for a join attempt. Later polls compare
    /// against them to detect an edited file.
    pub(super) fn note(&mut self, source: SourceId, hosts: &HostList) {
        self.contents.insert(source, hosts.clone());
    }

    /// Waits until a file of join addresses has changed since the last join attempt, and returns
    /// the id of its source. The same change is reported on every poll until [`Self::note`] records
    /// the new content. Returns `None` if there are no files to watch.
    ///
    /// # Cancel safety
    /// No change is missed if the future is dropped.
    pub(super) async fn changed(&mut self) -> Option<SourceId> {
        loop {
            let (source, hosts) = self.polls.next().await?;
            if hosts.is_some() && hosts.as_ref() != self.contents.get(&source) {
                return Some(source);
            }
        }
    }
}

fn poll(lookup: Lookup, source: SourceId, query: Query) -> Polls {
    let read_after = move |pause| {
        let lookup = lookup.clone();
        let query = query.clone();
        async move {
            sleep(pause).await;
            let began = Instant::now();
            let hosts = lookup.hosts(&query).await;
            let next_pause = POLL_INTERVAL.max(began.elapsed().saturating_mul(READ_TIME_FACTOR));
            Some(((source, hosts), next_pause))
        }
    };
    stream::unfold(POLL_INTERVAL, read_after).boxed()
}
