//! Watches the files from which `retry_join` entries read their addresses. An edit thus takes
//! effect without waiting for the next join attempt.
//!
//! The files are polled. File system notifications would miss a file that is on a network disk,
//! behind a symbolic link that is replaced, or in a directory that does not exist yet.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use quorate_autojoin::join::SourceId;
use quorate_providers::Query;
use tokio::time::{Instant, sleep};

use super::lookup::{HostList, Lookup};

/// Minimum interval between two reads of a file of join addresses. The interval is short so that an
/// edit takes effect quickly. Reading a typical file takes only about 0.1 ms.
const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// Slows down the polling of large address files. The delay before the next read is at least the
/// last read's duration times this factor.
const READ_TIME_FACTOR: u32 = 20;

/// The result of polling the address files of one `retry_join` entry, and how long the read took.
struct PollResult {
    source: SourceId,
    query: Query,
    hosts: Option<HostList>,
    took: Duration,
}

/// The join sources that are files.
pub(super) struct Files {
    lookup: Lookup,
    /// The hosts in each source's files as of its last join attempt. A value is `None` until those
    /// files have been read successfully.
    contents: BTreeMap<SourceId, Option<HostList>>,
    polls: FuturesUnordered<BoxFuture<'static, PollResult>>,
}

impl Files {
    pub(super) fn new(lookup: &Lookup, sources: impl Iterator<Item = (SourceId, Query)>) -> Self {
        let mut files = Self {
            lookup: lookup.clone(),
            contents: BTreeMap::new(),
            polls: FuturesUnordered::new(),
        };
        for (source, query) in sources {
            files.contents.insert(source, None);
            files.schedule_poll(source, query, POLL_INTERVAL);
        }
        files
    }

    /// Records the hosts that were read from `source` for a join attempt. Later polls compare
    /// against them to detect an edited file.
    pub(super) fn note(&mut self, source: SourceId, hosts: &HostList) {
        if let Some(contents) = self.contents.get_mut(&source) {
            *contents = Some(hosts.clone());
        }
    }

    /// Waits until a file of join addresses has changed since the last join attempt, and returns
    /// the id of its source. The same change is reported on every poll until [`Self::note`] records
    /// the new content. Returns `None` if there are no files to watch.
    ///
    /// # Cancel safety
    /// No change is missed if the future is dropped.
    pub(super) async fn changed(&mut self) -> Option<SourceId> {
        loop {
            let poll = self.polls.next().await?;
            let contents = self.contents.get(&poll.source)?;
            let has_changed = poll.hosts.is_some() && poll.hosts != *contents;
            let pause = POLL_INTERVAL.max(poll.took.saturating_mul(READ_TIME_FACTOR));
            self.schedule_poll(poll.source, poll.query, pause);
            if has_changed {
                return Some(poll.source);
            }
        }
    }

    fn schedule_poll(&self, source: SourceId, query: Query, pause: Duration) {
        let lookup = self.lookup.clone();
        self.polls.push(Box::pin(async move {
            sleep(pause).await;
            let began = Instant::now();
            let hosts = lookup.hosts(&query).await;
            PollResult {
                source,
                query,
                hosts,
                took: began.elapsed(),
            }
        }));
    }
}
