//! Answers the questions and orders of other agents about backups and recovery.

use std::sync::Arc;

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, ready};
use quorate_autojoin::bootstrap::Offer;
use quorate_base::acl::ApiCaller;
use quorate_base::types::{ClusterId, Named, RaftId};
use quorate_server::protocol::{Request, Response, SurvivorStep};
use quorate_server::rpc::Caller;
use quorate_server::serve::handlers::{Handler, failed};
use quorate_state::losses::Loss;

use crate::server::ServerRecovery;

#[derive(Debug)]
pub(crate) struct RecoveryHandler(pub(crate) Arc<ServerRecovery>);

impl Handler for RecoveryHandler {
    fn answer<'a>(
        &'a self,
        sender: &'a Caller,
        _user: &'a ApiCaller,
        request: &'a Request,
    ) -> Option<BoxFuture<'a, Response>> {
        Some(match request {
            Request::CheckStore => self.check_store().boxed(),
            Request::Survivor => self.describe_data().boxed(),
            Request::SurvivorStep(to, step) => self.take_step(sender, *to, *step).boxed(),
            Request::RecordLoss(loss) => self.write_loss(sender, &loss.0).boxed(),
            Request::Summary => self.summary().boxed(),
            Request::Yield(kept) => ready(self.yield_to(*kept)).boxed(),
            Request::Predecessors => ready(self.predecessors()).boxed(),
            Request::BackupView => ready(self.backup_view()).boxed(),
            _ => return None,
        })
    }
}

impl RecoveryHandler {
    async fn check_store(&self) -> Response {
        let Some(stores) = &self.0.stores else {
            return failed("this server takes no backups");
        };
        match stores.check().await {
            Ok(()) => Response::Changed,
            Err(error) => failed(error.to_string()),
        }
    }

    async fn describe_data(&self) -> Response {
        match self.0.describe_data().await {
            Some(found) => Response::Survivor(Box::new(found)),
            None => failed("this server has no cluster"),
        }
    }

    async fn summary(&self) -> Response {
        Response::Summary(Box::new(Named(self.0.summary().await)))
    }

    async fn take_step(&self, sender: &Caller, to: RaftId, step: SurvivorStep) -> Response {
        // The server port also admits agents without a cluster.
        if sender.cluster != self.0.cluster.membership.cluster() {
            return failed("only a server of this cluster may recover it");
        }
        match self.0.take_survivor_step(to, step).await {
            Ok(()) => Response::Changed,
            Err(error) => Response::Failed(error),
        }
    }

    async fn write_loss(&self, sender: &Caller, loss: &Loss) -> Response {
        if sender.cluster != self.0.cluster.membership.cluster() {
            return failed("only a server of this cluster may record a loss");
        }
        match self.0.write_loss(loss.clone()).await {
            Ok(()) => Response::Changed,
            Err(error) => Response::Failed(error),
        }
    }

    fn yield_to(&self, kept: ClusterId) -> Response {
        self.0.yield_to(kept);
        Response::Changed
    }

    fn predecessors(&self) -> Response {
        let membership = &self.0.cluster.membership;
        let has_leader = self.0.raft.status().leader.is_some();
        Response::Predecessors(Offer {
            cluster: membership.cluster(),
            // A server that may have been replaced must keep no client from following its successor.
            has_leader: has_leader && !self.0.backups.may_be_replaced(),
            predecessors: membership.predecessors(),
        })
    }

    fn backup_view(&self) -> Response {
        let own = self.0.raft.status().id;
        Response::BackupView(Box::new(self.0.backups.view(own)))
    }
}
