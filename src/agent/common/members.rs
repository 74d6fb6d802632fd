//! Filters for gossip's member list.

use crate::types::{Member, MemberStatus, NodeId, ServerRole};

/// The members that are alive.
pub(crate) fn alive(members: &[Member]) -> impl Iterator<Item = &Member> {
    let all = members.iter();
    all.filter(|member| member.status == MemberStatus::Alive)
}

/// The servers that are alive, including this agent if it is one.
pub(crate) fn alive_servers(members: &[Member]) -> impl Iterator<Item = (&Member, &ServerRole)> {
    alive(members).filter_map(|member| Some((member, member.says.server()?)))
}

/// The servers that are alive, without this agent.
pub(crate) fn other_servers(members: &[Member], own: NodeId) -> impl Iterator<Item = &Member> {
    alive(members)
        .filter(move |member| member.says.node_id != own && member.says.server().is_some())
}

/// Whether no other member is alive.
pub(crate) fn is_alone(members: &[Member], own: NodeId) -> bool {
    alive(members).all(|member| member.says.node_id == own)
}
