//! `/v1/agent/`: this agent and its members, joining and leaving.

use std::sync::Arc;

use quorate_api::filter::matching::{number, text, text_map};
use quorate_api::{ErrorKind, fields};
use quorate_base::acl::{Initiator, Level, Resource};
use quorate_base::types::{Member, MemberStatus};

use crate::json::agent::{BUILD_DATE, MemberJson, SelfJson, VersionJson};
use crate::listing;
use crate::server::endpoint::Context;
use crate::server::reply::{HandlerResult, Refusal, Reply};
use crate::server::request::ApiRequest;

/// Describes this agent.
pub(crate) async fn own(context: Context, request: ApiRequest) -> HandlerResult {
    let own = context.node.own();
    let members = context.node.members();
    let known = members
        .into_iter()
        .find(|member| member.info.node_id == own.info.node_id);
    let member = known.unwrap_or_else(|| Member {
        info: Arc::new(own.info.clone()),
        status: MemberStatus::Alive,
    });
    let mut shown = SelfJson::new(own, &member);
    set_acl_tag(&context, &mut shown.member);
    shown.coord = super::coordinate::own(&context);
    Reply::json(&request.params, &shown)
}

/// Sets the tag `acls` of a server. Gossip does not carry it. Servers ask each other, and on a
/// client its own setting stands in.
fn set_acl_tag(context: &Context, member: &mut MemberJson) {
    let id = member.tags.get("id").and_then(|id| id.parse().ok());
    if let Some(tag) = member.tags.get_mut("acls") {
        let known = id.and_then(|id| context.reader.access().is_enforced_at(id));
        *tag = u8::from(known.unwrap_or_else(|| context.acls().is_ok())).to_string();
    }
}

/// The version of the program.
pub(crate) async fn version(context: Context, request: ApiRequest) -> HandlerResult {
    let version = VersionJson {
        sha: String::new(),
        build_date: BUILD_DATE.to_owned(),
        human_version: context.node.own().info.build,
        fips: String::new(),
    };
    Reply::json(&request.params, &version)
}

/// All members that gossip knows. With `?wan`, the servers of all datacenters, each named
/// `NODE.DATACENTER`.
pub(crate) async fn members(context: Context, request: ApiRequest) -> HandlerResult {
    let is_wan = request.params.non_empty("wan").is_some();
    let mut members = if is_wan {
        context.node.wan().servers()
    } else {
        context.node.members()
    };
    let is_filtered = listing::hide(&context, &mut members, |it| {
        (Resource::Node, it.info.name.as_str())
    })
    .await?;
    let members = members
        .iter()
        .filter(|member| !is_wan || member.info.server().is_some());
    let mut members: Vec<MemberJson> = members.map(MemberJson::from).collect();
    for member in &mut members {
        set_acl_tag(&context, member);
        if is_wan {
            let datacenter = member.tags.get("dc").map_or("", String::as_str);
            member.name = format!("{}.{datacenter}", member.name);
        }
    }
    let members = listing::apply_filter(&context, &request, members, member_fields).await?;
    Ok(Reply::json(&request.params, &members)?.with_filtered(is_filtered))
}

fields! {
    fn member_fields(it: MemberJson) {
        "Name" => text(it.name),
        "Addr" => text(it.addr),
        "Port" => number(it.port.into()),
        "Tags" => text_map(it.tags),
        "Status" => number(it.status.into()),
        "ProtocolMin" => number(it.protocol_min.into()),
        "ProtocolMax" => number(it.protocol_max.into()),
        "ProtocolCur" => number(it.protocol_cur.into()),
        "DelegateMin" => number(it.delegate_min.into()),
        "DelegateMax" => number(it.delegate_max.into()),
        "DelegateCur" => number(it.delegate_cur.into()),
    }
}

/// Reloads the settings.
pub(crate) async fn reload(context: Context, _request: ApiRequest) -> HandlerResult {
    context.node.reload().await?;
    Ok(Reply::empty())
}

/// Joins another agent, whose address is given in the URL path. With `?wan`, links the datacenter of
/// that server with this one.
pub(crate) async fn join(context: Context, request: ApiRequest) -> HandlerResult {
    let is_wan = request.params.non_empty("wan").is_some();
    // A server without a cluster cannot check a token. This is for its own machine only.
    let is_new = context.own.server().is_some() && !context.node.health().why().is_formed;
    let is_local = match context.reader.sender().initiator {
        Initiator::Client(ip) => {
            ip.to_canonical().is_loopback() || ip == context.own.gossip_addr.ip()
        }
        Initiator::Unknown | Initiator::CatalogSync | Initiator::User(_) => true,
    };
    if is_wan || !is_local || !is_new {
        context.require(Resource::Agent, Level::Write).await?;
    }
    let joined = if is_wan {
        context.node.wan().join_wan(&request.rest).await
    } else {
        context.node.join(&request.rest).await.map(drop)
    };
    match joined {
        // Consul's clients expect success when an agent is told to join itself, so hide this error.
        // `quorate join` wants the error, and asks for it with `?others`.
        Err(error) if error.kind() == ErrorKind::OwnAddress && !request.params.has("others") => {
            Ok(Reply::empty())
        }
        joined => joined.map(|()| Reply::empty()).map_err(Refusal::from),
    }
}

/// Makes this agent leave the cluster. With `?force`, it leaves even if the remaining servers would
/// lose quorum.
///
/// By default the response body is empty, as in Consul. With `?stages`, the body lists the steps
/// taken, one per line. The work runs in a separate task, so it completes even if the client
/// disconnects.
pub(crate) async fn leave(context: Context, request: ApiRequest) -> HandlerResult {
    let force = request.params.has("force");
    // Afterwards the agent has no server to report to.
    request.report.send();
    let leaving = tokio::spawn(async move { context.node.leave(force).await });
    let interrupted = |error| Refusal::failed(format!("the leave was interrupted: {error}"));
    let stages = leaving.await.map_err(interrupted)??;
    Ok(if request.params.has("stages") {
        Reply::text(stages.join("\n"))
    } else {
        Reply::empty()
    })
}

/// Marks a failed member as left, or forgets the member if `?prune` is set. The URL path names the
/// member, or with `?wan` a server or all servers of another datacenter.
pub(crate) async fn force_leave(context: Context, request: ApiRequest) -> HandlerResult {
    context.confirm(Resource::Operator, Level::Write).await?;
    let prune = request.params.has("prune");
    if request.params.has("wan") {
        context.node.wan().force_leave_wan(&request.rest).await?;
    } else {
        context.node.force_leave(&request.rest, prune).await?;
    }
    Ok(Reply::empty())
}
