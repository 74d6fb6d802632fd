//! Watches join sources that are files, so that a change takes effect at once and not with the next
//! attempt.
//!
//! This module reads the files again and again instead of using the system's notifications: a list
//! may be on a network disk, behind a symbolic link that is replaced, or in a folder that does not
//! exist yet, and none of these is reported.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use quorate_providers::Query;
use tokio::time::{Instant, sleep};

use super::lookup::{Lookup, Text};
use crate::join::SourceId;

/// Least pause between two reads. Chosen: short for a waiting operator, and reading a list of usual
/// size takes a tenth of a millisecond.
const LOOK_EVERY: Duration = Duration::from_secs(2);

/// Reading takes at most `1 / SHARE` of the time, however long the file is.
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
    /// The content of each source at its last attempt; `None` before the first answer.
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

    /// Returns the next source whose content differs from its last attempt. The same source is
    /// returned until it is queried again. Never returns if no source is a file.
    ///
    /// # Cancel safety
    /// Nothing is lost.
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
