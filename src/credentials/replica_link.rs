//! Connects a server's ACL replica to the other datacenters.

use std::sync::{Arc, Weak};

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use quorate_api::NodeError;
use quorate_base::acl::{ApiCaller, Secret};
use quorate_server::protocol::{Request, Response};
use quorate_server::serve::acl::Link;

use crate::components::Components;

/// The ACL replica's way to other datacenters. It is weak, because the agent's components hold the replica.
#[derive(Debug)]
pub(crate) struct ReplicaLink(pub(crate) Weak<Components>);

impl Link for ReplicaLink {
    fn token(&self) -> Option<Secret> {
        self.0.upgrade()?.access.tokens.now().replication.clone()
    }

    fn linked(&self) -> Vec<String> {
        let components = self.0.upgrade();
        let linked = components.map_or_default(|components| components.router.linked());
        linked.iter().map(|link| link.name.to_string()).collect()
    }

    fn ask(
        &self,
        datacenter: &str,
        caller: ApiCaller,
        request: Request,
    ) -> BoxFuture<'static, Result<Response, NodeError>> {
        let components = self.0.upgrade();
        let router = components.map(|components| Arc::clone(&components.router));
        let caller = caller.in_datacenter(datacenter);
        async move {
            let router = router.ok_or(NodeError::NoServers)?;
            router.forward(caller, request).await
        }
        .boxed()
    }
}
