//! Lets a DNS server that stops finish the queries that it has received.

use std::time::Duration;

use quorate_base::host::propagate_panic;
use tokio::task::JoinSet;
use tokio::time::timeout;

/// A healthy cluster answers much sooner, and new queries wait in their sockets meanwhile.
const GRACE: Duration = Duration::from_millis(100);

/// Waits for the tasks that answer queries, for at most [`GRACE`].
pub(super) async fn finish(tasks: &mut JoinSet<()>) {
    let finishing = async {
        while let Some(ended) = tasks.join_next().await {
            propagate_panic(ended);
        }
    };
    let _some_may_remain = timeout(GRACE, finishing).await;
}
