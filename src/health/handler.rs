//! Answers another agent's question whether this server is ready, and takes its report of warnings.

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, ready};
use quorate_api::fleet::NodeReport;
use quorate_autojoin::why::Readiness;
use quorate_base::acl::ApiCaller;
use quorate_cluster::server_port::is_server;
use quorate_gossip::Gossip;
use quorate_server::protocol::{Request, Response};
use quorate_server::rpc::Caller;
use quorate_server::serve::handlers::{Handler, failed};
use quorate_server::serve::local::Local;

use crate::status::Why;

#[derive(Debug)]
pub(crate) struct HealthHandler {
    pub(crate) local: Local,
    pub(crate) gossip: Gossip,
    pub(crate) why: Why,
}

impl Handler for HealthHandler {
    fn answer<'a>(
        &'a self,
        sender: &'a Caller,
        user: &'a ApiCaller,
        request: &'a Request,
    ) -> Option<BoxFuture<'a, Response>> {
        Some(match request {
            Request::Why => ready(self.readiness(user)).boxed(),
            Request::Report(report) => self.take_report(sender, report).boxed(),
            _ => return None,
        })
    }
}

impl HealthHandler {
    fn readiness(&self, user: &ApiCaller) -> Response {
        let mut readiness = self.why.readiness();
        if !self.local.guard().shows_details(user) {
            readiness = Readiness::plain(readiness.reason);
        }
        Response::Why(readiness.into())
    }

    /// A node speaks only for itself. A report that a server has passed on travels no further.
    async fn take_report(&self, sender: &Caller, report: &NodeReport) -> Response {
        let has_arrived = if report.name == sender.remote.party.name {
            self.local.deliver_report(report.clone()).await
        } else if is_server(&self.gossip, sender) {
            self.local.store_report(report.clone())
        } else {
            return failed("a node may report only its own warnings");
        };
        if has_arrived {
            Response::Changed
        } else {
            Response::NotLeader
        }
    }
}
