//! Watches join sources that are files, so that a change takes effect at once and not with the next
//! attempt.
//!
//! The files are polled. File system notifications would miss a file that is on a network disk,
//! behind a symbolic link that is replaced, or in a directory that does not exist yet.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use quorate_providers::Query;
use tokio::time::{Instant, sleep};

use super::lookup::{Lookup, Text};
use crate::join::SourceId;

/// Minimum interval between two reads of a file. It can be short enough for a waiting operator,
/// because reading a typical list takes about 0.1 ms.
const LOOK_EVERY: Duration = Duration::from_secs(2);

/// The interval is at least this many times as long as the last read took, which limits the cost of
/// polling a large file.
const SHARE: u32 = 20;

/// The result of reading one source, and how long it took.
struct Look {
    source: SourceId,
    query: Query,
    text: Option<Text>,
    took: Duration,
}

/// The join sources that are files.
pub(super) struct Files {
    lookup: Lookup,
    /// The content of each source at its last join attempt; `None` before the first successful
    /// lookup.
    said: BTreeMap<SourceId, Option<Text>>,
    looks: FuturesUnordered<BoxFuture<'static, Look>>,
}

impl Files {
    pub(super) fn new(lookup: &Lookup, sources: impl Iterator<Item = (SourceId, Query)>) -> Self {
        let mut files = Self {
            lookup: lookup.clone(),
            said: BTreeMap::new(),
            looks: FuturesUnordered::new(),
        };
        for (source, query) in sources {
            files.said.insert(source, None);
            files.look_later(source, query, LOOK_EVERY);
        }
        files
    }

    /// Records the content of a source at its latest attempt.
    pub(super) fn note(&mut self, source: SourceId, text: Text) {
        if let Some(said) = self.said.get_mut(&source) {
            *said = Some(text);
        }
    }

    /// Waits for a source whose content has changed since its last join attempt. That source is
    /// returned on every poll until [`Self::note`] records the new content. Returns `None` if no
    /// source is a file.
    ///
    /// # Cancel safety
    /// No change is missed if the future is dropped.
    pub(super) async fn changed(&mut self) -> Option<SourceId> {
        loop {
            let look = self.looks.next().await?;
            let said = self.said.get(&look.source)?;
            let is_news = look.text.is_some() && look.text != *said;
            let pause = LOOK_EVERY.max(look.took.saturating_mul(SHARE));
            self.look_later(look.source, look.query, pause);
            if is_news {
                return Some(look.source);
            }
        }
    }

    fn look_later(&self, source: SourceId, query: Query, pause: Duration) {
        let lookup = self.lookup.clone();
        self.looks.push(Box::pin(async move {
            sleep(pause).await;
            let began = Instant::now();
            let text = lookup.text(&query).await;
            Look {
                source,
                query,
                text,
                took: began.elapsed(),
            }
        }));
    }
}
