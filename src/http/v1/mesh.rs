//! Service mesh endpoints that Consul's clients call at startup. Quorate has no service mesh.

use quorate_base::acl::{Level, Resource};

use crate::server::endpoint::Context;
use crate::server::reply::{HandlerResult, Refusal, Reply};
use crate::server::request::ApiRequest;

/// Lists things that cannot be created here, such as config entries, for tools that enumerate them.
pub(crate) async fn empty_list(context: Context, request: ApiRequest) -> HandlerResult {
    if request.rest.contains('/') {
        return Err(Refusal::not_found("Config entry not found"));
    }
    nothing(context, request).await
}

/// The proxies or gateways of a service. There are none, but Consul requires access to the service.
pub(crate) async fn proxies(context: Context, request: ApiRequest) -> HandlerResult {
    let name = request.require_rest("service name")?;
    let permit =
        context.enforce(|authorizer| authorizer.require(Resource::Service, Level::Read, name));
    permit.await?;
    nothing(context, request).await
}

/// An empty list. It never changes, so a blocking query waits until it times out.
pub(crate) async fn nothing(context: Context, request: ApiRequest) -> HandlerResult {
    // Like any list, it is refused to an unknown token.
    context.authorizer().await?;
    if request
        .params
        .non_empty("index")
        .is_some_and(|it| it != "0")
    {
        let wait = tokio::time::sleep(request.params.wait(request.random)?);
        context.unless_stopping(wait).await?;
    }
    Ok(Reply::json::<[u8]>(&request.params, &[])?.with_index(1))
}
