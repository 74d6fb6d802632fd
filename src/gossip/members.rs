//! Filters for gossip's member list.

use quorate_autojoin::autopilot::claim;
use quorate_base::types::{Member, MemberStatus, NodeId, RaftId, ServerRole};

/// The members that are alive.
pub fn alive(members: &[Member]) -> impl Iterator<Item = &Member> {
    let all = members.iter();
    all.filter(|member| member.status == MemberStatus::Alive)
}

/// The live servers, including this agent if it is a server.
pub fn alive_servers(members: &[Member]) -> impl Iterator<Item = (&Member, &ServerRole)> {
    alive(members).filter_map(|member| Some((member, member.info.server()?)))
}

/// The live servers other than this agent.
pub fn other_servers(members: &[Member], own: NodeId) -> impl Iterator<Item = &Member> {
    alive(members)
        .filter(move |member| member.info.node_id != own && member.info.server().is_some())
}

/// Whether the member is the server with this raft id.
pub fn has_raft_id(member: &Member, id: RaftId) -> bool {
    member.info.server().is_some_and(|role| role.raft_id == id)
}

/// The member that the raft id stands for, if several announce it; see [`claim`].
pub fn holder<'a>(members: &'a [Member], id: RaftId, listed: Option<&str>) -> Option<&'a Member> {
    let claiming = members.iter().filter(|member| has_raft_id(member, id));
    claiming.max_by_key(|member| claim(member.status, &member.info.name, listed))
}

/// The highest `bootstrap_expect` among the live servers. That of a dead one would keep it a voter.
pub fn expected(members: &[Member]) -> Option<usize> {
    let expecting = alive_servers(members).filter_map(|(_, role)| role.expect);
    expecting
        .max()
        .and_then(|expect| usize::try_from(expect).ok())
}
