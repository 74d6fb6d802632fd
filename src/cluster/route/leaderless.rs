//! Lets a server without a leader answer DNS from another server that has one. Its own copy may be
//! arbitrarily old, and a DNS response cannot say so. If none has a leader, the own copy still answers.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use quorate_api::ApiCaller;
use quorate_base::host::lock;
use quorate_server::protocol::{Request, Response, call};
use quorate_server::serve::local::Local;
use tokio::time::{Instant, sleep};

use super::{Attempt, Router};
use crate::peers::other_server_ports;

/// The pause between two searches, and the timeout of each request. Resolvers wait 2 s or more.
const PATIENCE: Duration = Duration::from_secs(1);

impl Router {
    /// While this server has no leader, looks for a server that has one. No lookup waits for that.
    #[expect(clippy::infinite_loop, reason = "the task set ends it with the agent")]
    pub(crate) async fn find_current_server(self: Arc<Self>, local: Local) {
        loop {
            sleep(PATIENCE).await;
            let is_behind = local.leader().is_none() && local.is_peer();
            let found = if is_behind {
                self.server_with_leader().await
            } else {
                None
            };
            *lock(&self.current_server) = found;
        }
    }

    async fn server_with_leader(&self) -> Option<SocketAddr> {
        let cluster = self.gossip.own().cluster;
        let others = other_server_ports(&self.gossip, |server| server.info.cluster == cluster);
        let asked = others.into_iter().map(async |to| {
            let leader = call::leader().send(&self.pool, to, PATIENCE).await;
            leader.ok().flatten().map(|_| to)
        });
        let answers = join_all(asked.collect::<Vec<_>>()).await;
        answers.into_iter().flatten().next()
    }

    /// The server that should answer this request in place of this one.
    pub(super) fn stand_in(
        &self,
        local: &Local,
        caller: &ApiCaller,
        request: &Request,
    ) -> Option<SocketAddr> {
        let is_lookup =
            caller.setting.is_for_dns() && request.is_stale() && request.wait().is_zero();
        let current = is_lookup.then(|| *lock(&self.current_server))??;
        (local.leader().is_none() && !local.backups.state().is_fenced).then_some(current)
    }

    /// Returns `None` unless that server answers, and still has a leader.
    pub(super) async fn ask_stand_in(
        &self,
        to: SocketAddr,
        caller: &ApiCaller,
        request: &Request,
    ) -> Option<Attempt> {
        let tried = self
            .send(&to, caller, request, true, Instant::now() + PATIENCE)
            .await;
        if matches!(&tried, Attempt::Answer(Response::Selected(reading)) if reading.known_leader) {
            return Some(tried);
        }
        *lock(&self.current_server) = None;
        None
    }
}
