//! Lets the next entries carry the news of a commit.
//!
//! After each commit, openraft sends every follower a request without entries. Only one request is
//! under way at a time, so a caller's next write would wait for that round trip before its own.

use std::time::Duration;

use futures_util::{Stream, StreamExt as _, stream};
use openraft::raft::AppendEntriesRequest;
use tokio::time::timeout;

use super::super::type_config::TypeConfig;

type Request = AppendEntriesRequest<TypeConfig>;

/// How long the notice waits, and so how much later a follower applies the last of a series of
/// writes. It is tokio's shortest timer, and enough for a caller in the same datacenter.
const DELAY: Duration = Duration::from_millis(1);

/// Drops a request without entries if another follows at once. That one continues from the same
/// entry, and has the same commit index or a later one.
///
/// Heartbeats and probes do not wait, because each is the last of its stream.
pub(super) fn merged(requests: impl Stream<Item = Request> + Unpin) -> impl Stream<Item = Request> {
    stream::unfold(requests.fuse(), |mut requests| async move {
        let mut request = requests.next().await?;
        if request.entries.is_empty()
            && let Ok(Some(next)) = timeout(DELAY, requests.next()).await
        {
            request = next;
        }
        Some((request, requests))
    })
}

#[cfg(test)]
mod tests {
    use openraft::entry::RaftEntry as _;
    use quorate_base::types::RaftId;
    use tokio::time::{Instant, sleep_until};

    use super::*;
    use crate::type_config::{Entry, LogId, Vote};

    /// Takes and returns the millisecond of each request, and its number of entries.
    async fn sent(offered: &[(u64, usize)]) -> Vec<(u128, usize)> {
        let start = Instant::now();
        let requests = stream::iter(offered).then(async |(ms, entries)| {
            sleep_until(start + Duration::from_millis(*ms)).await;
            Request {
                vote: Vote::new(1, RaftId::new(1)),
                prev_log_id: None,
                entries: vec![Entry::new_blank(LogId::new_term_index(1, 0)); *entries],
                leader_commit: None,
            }
        });
        let timed = |it: Request| (start.elapsed().as_millis(), it.entries.len());
        merged(Box::pin(requests)).map(timed).collect().await
    }

    #[tokio::test(start_paused = true)]
    async fn notice_is_dropped_only_if_a_request_follows_at_once() {
        assert_eq!(sent(&[(0, 1), (0, 0), (0, 2)]).await, [(0, 1), (0, 2)]);
        assert_eq!(sent(&[(0, 0), (9, 1)]).await, [(1, 0), (9, 1)]);
        assert_eq!(sent(&[(0, 0)]).await, [(0, 0)]);
    }
}
