//! Names the live agents that this one refuses because they are too old (ADR 57). They cannot know
//! that rule, so their own messages may not tell the cause.

use quorate_base::types::{Announcement, Member, Warning, short_list};
use quorate_cluster::Cluster;
use quorate_server::protocol::cluster_version::Versions;
use quorate_server::protocol::upgrade::{OLDEST, is_before};
use quorate_state::Version;

pub(crate) fn too_old(cluster: &Cluster) -> Option<Warning> {
    Warning::joined([old_servers(cluster), old_agents(cluster)])
}

/// The servers of this datacenter.
fn old_servers(cluster: &Cluster) -> Option<Warning> {
    let versions = cluster
        .raft()
        .map(|raft| Versions::observe(raft, &cluster.gossip));
    let required = versions.map_or(OLDEST, |versions| versions.required());
    servers_warning(required, &cluster.gossip.servers())
}

fn servers_warning(required: Version, servers: &[Member]) -> Option<Warning> {
    let older = servers.iter().filter(|server| is_before(required, server));
    let older = short_list(older.map(|server| with_build(&server.info)));
    (!older.is_empty()).then(|| {
        Warning::new(
            format!("this agent needs version {required} on the servers, so it refuses {older}"),
            format!(
                "Upgrade {older} to {required} or later; in a scaling group, also update the image from \
                 which servers start. If this agent was upgraded too early, start it with its former \
                 program, and upgrade all agents to {required} first."
            ),
        )
    })
}

/// On a server, the clients and the servers of linked datacenters.
fn old_agents(cluster: &Cluster) -> Option<Warning> {
    cluster.local()?;
    let roster = cluster.gossip.roster();
    let clients = roster
        .iter()
        .filter(|member| member.info.server().is_none());
    let linked = cluster.router.linked();
    let servers = linked.iter().flat_map(|datacenter| &datacenter.servers);
    agents_warning(clients, servers)
}

fn agents_warning<'a, 'b>(
    clients: impl Iterator<Item = &'a Member>,
    linked: impl Iterator<Item = &'b Member>,
) -> Option<Warning> {
    let is_old = |member: &&Member| is_before(OLDEST, member);
    let clients = clients
        .filter(is_old)
        .map(|client| with_build(&client.info));
    let linked = linked
        .filter(is_old)
        .map(|server| format!("{} in {}", with_build(&server.info), server.info.datacenter));
    let older = short_list(linked.chain(clients));
    (!older.is_empty()).then(|| {
        Warning::new(
            format!("this server works only with version {OLDEST} or later, so it refuses the requests of {older}"),
            format!(
                "Upgrade {older}. In a scaling group, also update the image from which they start."
            ),
        )
    })
}

fn with_build(info: &Announcement) -> String {
    format!("{} ({})", info.name, info.build)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use quorate_base::types::MemberStatus::{self, Alive, Failed};
    use quorate_base::types::testing::server;

    use super::*;

    fn running(number: u8, build: &str, status: MemberStatus) -> Member {
        let mut member = server(number, &format!("n{number}"), status);
        Arc::make_mut(&mut member.info).build = build.to_owned();
        member
    }

    #[test]
    fn only_live_agents_before_the_previous_release_are_named() {
        let members = [
            running(1, "0.9.0", Alive),
            running(2, "0.8.0", Failed),
            running(3, "0.8.1", Alive),
        ];
        assert!(servers_warning(OLDEST, &members[..2]).is_none());
        assert!(agents_warning(members[..2].iter(), members[..2].iter()).is_none());
        let line = servers_warning(OLDEST, &members).unwrap().line;
        assert!(line.ends_with("so it refuses n3 (0.8.1)"), "{line}");
        let line = agents_warning(members.iter(), [].iter()).unwrap().line;
        assert!(line.ends_with("requests of n3 (0.8.1)"), "{line}");
        let line = agents_warning([].iter(), members.iter()).unwrap().line;
        assert!(line.ends_with("requests of n3 (0.8.1) in dc1"), "{line}");
    }
}
