//! Connects a server's ACL replica to the other datacenters.

use std::sync::Weak;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use quorate_api::NodeError;
use quorate_base::acl::{ApiCaller, Secret};
use quorate_cluster::route::Router;
use quorate_server::protocol::{Request, Response};
use quorate_server::serve::acl::Link;

use crate::access::tokens::Tokens;

/// The ACL replica's way to other datacenters. It is weak, because the router holds the replica.
#[derive(Debug)]
pub(crate) struct ReplicaLink {
    pub(crate) router: Weak<Router>,
    pub(crate) tokens: Weak<Tokens>,
}

impl Link for ReplicaLink {
    fn token(&self) -> Option<Secret> {
        self.tokens.upgrade()?.now().replication.clone()
    }

    fn linked(&self) -> Vec<String> {
        let linked = self
            .router
            .upgrade()
            .map_or_default(|router| router.linked());
        linked.iter().map(|link| link.name.to_string()).collect()
    }

    fn ask(
        &self,
        datacenter: &str,
        caller: ApiCaller,
        request: Request,
    ) -> BoxFuture<'static, Result<Response, NodeError>> {
        let router = self.router.upgrade();
        let caller = caller.in_datacenter(datacenter);
        async move {
            let router = router.ok_or(NodeError::NoServers)?;
            router.forward(caller, request).await
        }
        .boxed()
    }
}
