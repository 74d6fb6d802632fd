//! Connects the issuer of node certificates to this server's ACLs and to its raft log.

use std::net::SocketAddr;
use std::sync::Arc;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;

use super::local::Local;
use crate::acl::{ApiCaller, Authorizer};
use crate::agent::protocol::{Response, upgrade};
use crate::api::NodeError;
use crate::api::enrolment::Operation;
use crate::enrol::{Issuer, Server};
use crate::rpc::Enrolments;
use crate::state::{Applied, Command};
use crate::tls::Channel;

impl Server for Local {
    fn authorize(&self, caller: &ApiCaller) -> Result<Arc<Authorizer>, NodeError> {
        self.replica().fetch_soon(caller);
        self.guard().authorizer(caller)
    }

    fn is_upgraded(&self) -> bool {
        self.writes.all_run(upgrade::V0_4)
    }

    async fn commit(&self, command: Command) -> Result<Applied, NodeError> {
        match self.writes.write(&command).await {
            Response::Written(applied) => Ok(applied),
            Response::Failed(error) => Err(error),
            _ => Err(NodeError::NoLeader),
        }
    }
}

impl Enrolments for Local {
    fn serve(&self, channel: Channel, from: SocketAddr) -> BoxFuture<'_, ()> {
        self.issuer.serve(self, channel, from).boxed()
    }
}

impl Local {
    pub(crate) const fn issuer(&self) -> &Arc<Issuer> {
        &self.issuer
    }

    pub(super) async fn enrolment(&self, operation: &Operation) -> Response {
        match self.issuer.operate(self, operation).await {
            Ok(json) => Response::Enrolment(json.to_string().as_str().into()),
            Err(NodeError::NoLeader) => Response::NotLeader,
            Err(error) => Response::Failed(error),
        }
    }
}
