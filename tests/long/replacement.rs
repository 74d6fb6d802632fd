//! Empty servers that must wait for two minutes, because the servers of the existing cluster do not
//! answer.

use std::time::Duration;

use crate::agents::recovery::replacement::{a_leader_hears_nobody, three_are_stopped};

/// How long they wait.
const SPAN: Duration = Duration::from_mins(2);

#[tokio::test]
#[ignore = "takes minutes: just long"]
async fn no_bootstrap_while_leader_is_unreachable_for_minutes() {
    a_leader_hears_nobody(SPAN).await;
}

#[tokio::test]
#[ignore = "takes minutes: just long"]
async fn no_bootstrap_while_servers_are_paused_for_minutes() {
    three_are_stopped(SPAN).await;
}
