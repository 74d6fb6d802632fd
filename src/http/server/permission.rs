//! The permission that an endpoint declares, and its check before the handler runs.

use std::sync::Arc;

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, ready};
use quorate_api::{AccessControl, Resolution, enforce};
use quorate_base::acl::{Authorizer, Denial, Level, Resource};

use crate::server::endpoint::Context;
use crate::server::endpoints::Endpoint;
use crate::server::reply::{HandlerResult, Refusal};
use crate::server::request::ApiRequest;

/// Who may call an endpoint while ACLs are enforced.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Permission {
    /// Anyone.
    Open,
    /// The server that answers decides.
    Servers,
    /// Like `Servers`, for an endpoint that exists only with ACLs switched on.
    Acls,
    /// The handler decides, because the permission depends on the request, or filters the response.
    Handler,
    /// This agent requires this access: to its own node, if the resource has names.
    Local(Resource, Level),
}

impl Context {
    /// The agent's ACLs.
    ///
    /// # Errors
    /// 401 if they are switched off.
    pub(crate) fn acls(&self) -> Result<&dyn AccessControl, Refusal> {
        Some(self.reader.access())
            .filter(|it| it.default_policy().is_some())
            .ok_or_else(Refusal::no_acls)
    }

    /// The caller's rights.
    pub(crate) async fn authorizer(&self) -> Result<Arc<Authorizer>, Refusal> {
        Ok(self.reader.authorizer(Resolution::Cached).await?)
    }

    /// Runs a permission check for the caller.
    pub(crate) async fn enforce(
        &self,
        check: impl Fn(&Authorizer) -> Result<(), Denial>,
    ) -> Result<(), Refusal> {
        Ok(enforce(&*self.authorizer().await?, check)?)
    }

    /// Requires a permission for something that reaches beyond this agent, although no server
    /// carries it out. So a server confirms it, even if this agent has ACLs switched off.
    pub(crate) async fn confirm(&self, resource: Resource, level: Level) -> Result<(), Refusal> {
        let authorizer = self.reader.authorizer(Resolution::Confirmed).await?;
        Ok(enforce(&authorizer, |authorizer| {
            authorizer.require(resource, level, "")
        })?)
    }

    /// Whether diagnosis may name machines and addresses to the caller.
    pub(crate) async fn shows_details(&self) -> bool {
        let authorizer = self.reader.authorizer(Resolution::Quick).await;
        authorizer.is_ok_and(|authorizer| {
            authorizer.allows(Resource::Agent, Level::Read, self.own.name.as_str())
        })
    }

    /// Whether a warning may name any token, node and key to the caller.
    pub(crate) async fn shows_callers(&self) -> bool {
        let authorizer = self.reader.authorizer(Resolution::Quick).await;
        authorizer.is_ok_and(|it| {
            it.allows(Resource::Acl, Level::Read, "")
                && it.reads_all(Resource::Node)
                && it.reads_all(Resource::Key)
        })
    }

    /// Requires this access: to the own node, if the resource has names.
    pub(crate) async fn require(&self, resource: Resource, level: Level) -> Result<(), Refusal> {
        let name = if resource.is_named() {
            self.own.name.as_str()
        } else {
            ""
        };
        self.enforce(|authorizer| authorizer.require(resource, level, name))
            .await
    }
}

impl Endpoint {
    /// Checks the endpoint's permission, and runs its handler.
    pub(super) fn call(
        &'static self,
        context: Context,
        request: ApiRequest,
    ) -> BoxFuture<'static, HandlerResult> {
        match self.permission {
            Permission::Acls if context.acls().is_err() => ready(Err(Refusal::no_acls())).boxed(),
            Permission::Local(resource, level) if context.acls().is_ok() => async move {
                context.require(resource, level).await?;
                let reply = self.handler.call(context.clone(), request).await?;
                // A stream, such as the log, ends when its token loses the permission.
                Ok(reply.stream_while(move || {
                    let context = context.clone();
                    async move { context.require(resource, level).await.is_ok() }
                }))
            }
            .boxed(),
            _ => self.handler.call(context, request),
        }
    }
}
