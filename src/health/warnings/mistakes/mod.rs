//! Warns of mistakes in the settings that show in the member list, in refused joins or in
//! certificates.

pub mod risks;
pub(super) mod versions;

use std::net::SocketAddr;

use quorate_backup::recovery::has_caught_up;
use quorate_base::datadir::{DataDir, Reset};
use quorate_base::host::Host;
use quorate_base::tls::Tls;
use quorate_base::types::{Announcement, ClusterId, MemberStatus, Reason, Warning, short_list};
use quorate_cluster::Cluster;
use quorate_cluster::membership::conflicts::{FRESH, TLS_FRESH};
use quorate_config::Config;
use quorate_formation::FormationStatus;
use quorate_gossip::members::alive_servers;
use quorate_gossip::{ConflictKind, PeerIdentity, Roster, SeenConflict};
use quorate_pki::HasSecret as _;
use quorate_recovery::RecoveryStatus;

use super::issuer;

const RECOVER: &str = "quorate operator raft recover";
const TWO_CLUSTERS: &str =
    "If two clusters are intended, give each its own tag or list in `retry_join`.";

/// A successor is ready although it serves nobody else yet, so the last step is easy to forget.
pub(super) fn held_clients(cluster: &Cluster, recovery: &RecoveryStatus) -> Option<Warning> {
    cluster.local()?;
    // A server that is only joining a successor holds its predecessor's clients too, and has no file.
    cluster.membership.cluster()?;
    let old = cluster.membership.predecessors().held()?;
    if recovery.state.is_successor {
        return None;
    }
    Some(Warning::new(
        format!("the clients of cluster {old}, and other datacenters, cannot use this cluster yet"),
        format!("If the file's restore has failed, repeat `{RECOVER} -from=FILE` here."),
    ))
}

pub(super) fn same_address(cluster: &Cluster) -> Option<Warning> {
    let (node_id, at) = cluster.gossip.same_address()?;
    let own = cluster.gossip.own();
    let members = cluster.gossip.roster();
    let other = &members.get(node_id)?.info;
    let name = &own.name;
    let addr = own.gossip_addr;
    (at.elapsed() < FRESH && other.gossip_addr == addr).then(|| {
        let other = &other.name;
        Warning::new(
            format!("{other} advertises {addr}, which is also the address of {name}"),
            format!(
                "Set `advertise_addr` of {name} and of {other} to the address at which the others \
                 reach each of them, and restart them."
            ),
        )
    })
}

pub(super) fn other_cluster(
    cluster: &Cluster,
    formation: &FormationStatus,
    recovery: &RecoveryStatus,
    dir: &DataDir,
) -> Option<Warning> {
    let own = cluster.gossip.own();
    let members = cluster.gossip.roster();
    met_in_gossip(cluster, formation, recovery, &own, &members)
        .or_else(|| other_datacenter(formation, dir, &own, &members))
        .or_else(|| enrolling_from_foreign_cluster(cluster))
}

/// An agent of another cluster that was met recently, or that a join source still leads to.
fn met_in_gossip(
    cluster: &Cluster,
    formation: &FormationStatus,
    recovery: &RecoveryStatus,
    own: &Announcement,
    members: &Roster,
) -> Option<Warning> {
    // `restore-waiting` has the advice for a disk that may be outdated.
    if recovery.state.may_be_replaced() {
        return None;
    }
    let ours = own.cluster?;
    let sources = formation.shown_sources();
    let is_listed = |addr: SocketAddr| {
        let mut refused = sources.iter().flat_map(|source| &source.refused);
        refused.any(|refusal| {
            refusal.reason == Reason::ClusterConflict && refusal.address == addr.to_string()
        })
    };
    let predecessors = cluster.membership.predecessors();
    // After each restore, the clients of the replaced cluster meet the servers before they follow. A join
    // source usually lists servers, and their refusals do not show their role.
    let will_follow = |theirs: &PeerIdentity| {
        !theirs.is_server
            && !is_listed(theirs.addr)
            && theirs.cluster.is_some_and(|old| predecessors.contains(old))
    };
    let is_current = |seen: &&SeenConflict| {
        let addr = seen.conflict.theirs.addr;
        seen.conflict.kind == ConflictKind::Cluster
            && seen
                .conflict
                .theirs
                .cluster
                .is_some_and(|theirs| theirs != ours)
            && (seen.last_seen.elapsed() < FRESH || is_listed(addr))
            && !has_live_member_at(members, addr)
            && !will_follow(&seen.conflict.theirs)
    };
    let seen = cluster.gossip.conflicts().borrow().clone();
    // The oldest, so that the line stays the same while several agents retry.
    let other = &seen
        .iter()
        .filter(is_current)
        .min_by_key(|seen| seen.first_seen)?
        .conflict
        .theirs;
    let theirs = other.cluster?;
    let line = format!(
        "{other} at {} belongs to another cluster, {theirs}",
        other.addr
    );
    let advice = match own.server() {
        Some(role) => {
            let may_start_alone = role.bootstrap || role.expect == Some(1);
            advice_for_server(cluster, ours, theirs, may_start_alone)
        }
        None => advice_for_client(ours, theirs),
    };
    Some(Warning::new(line, advice))
}

fn advice_for_client(ours: ClusterId, theirs: ClusterId) -> String {
    if has_caught_up(ours, theirs) {
        return format!(
            "That cluster lacks the writes of this client's, so this client stays out. If its servers \
             have restored an outdated store, `quorate status` there has the remedy. If one of its old \
             servers has returned, run `{RECOVER}` there."
        );
    }
    format!(
        "{TWO_CLUSTERS} If that cluster replaces this one, this client follows once its own has no \
         leader; unless a recovery has done so, run `{RECOVER}` on its server."
    )
}

fn advice_for_server(
    cluster: &Cluster,
    ours: ClusterId,
    theirs: ClusterId,
    may_start_alone: bool,
) -> String {
    let elsewhere = Reset::ELSEWHERE;
    let predecessors = cluster.membership.predecessors();
    match predecessors.clients_follow(theirs) {
        Some(true) => format!(
            "This cluster has replaced that one, whose clients follow once it has no leader. If its \
             servers still run, `{RECOVER}` here compares the two, and shows how to keep either."
        ),
        Some(false) => "This cluster is named as its successor, and holds its clients until the \
            backup is restored. See the warning clients-held or restore-waiting."
            .to_owned(),
        None if has_caught_up(theirs, ours) => format!(
            "That cluster has continued the same history elsewhere, so each may accept writes that the \
             other lacks. If these servers have restored an old copy of the store, give all of them \
             the right backup.url. `{RECOVER}` here compares the two, and shows how to keep either."
        ),
        None if cluster.membership.ignored_clusters.contains(&theirs) => format!(
            "The store does not know that cluster, so its clients stay out. Correct their `retry_join`, \
             or let them in with `{RECOVER}` here. If it had the newer data, correct backup.url."
        ),
        // A successor was created on purpose.
        None if may_start_alone && predecessors.latest().is_none() => format!(
            "Each server with `-bootstrap` or `bootstrap_expect = 1` may create a cluster of its own. \
             If two clusters are intended, give each its own tag or list in `retry_join`. If one is, \
             only one server's data can stay: keep that server, and on each other one set \
             `bootstrap_expect` to the number of servers, {elsewhere}. \
             If that cluster is lost, and this one replaces it, run `{RECOVER}` here."
        ),
        None => {
            format!("{TWO_CLUSTERS} If one of the two replaces the other, run `{RECOVER}` here.")
        }
    }
}

/// A server's join source leads to another datacenter. Enough servers with the same wrong
/// `datacenter` form a cluster and are ready, so the reason `wrong-datacenter` no longer shows.
fn other_datacenter(
    formation: &FormationStatus,
    dir: &DataDir,
    own: &Announcement,
    members: &Roster,
) -> Option<Warning> {
    own.server().and(own.cluster)?;
    let sources = formation.shown_sources();
    let mut refusals = sources.iter().flat_map(|source| &source.refused);
    let refusal = refusals.find(|refusal| {
        refusal.reason == Reason::WrongDatacenter
            && !refusal
                .address
                .parse()
                .is_ok_and(|addr| has_live_member_at(members, addr))
    })?;
    let name = &own.name;
    Some(Warning::new(
        format!("retry_join leads to another datacenter: {}", refusal.error),
        format!(
            "If both datacenters are intended, give each its own tag or list in `retry_join`, and \
             link them with `retry_join_wan`. If {name} belongs in the other one, its servers have \
             formed a cluster by mistake: stop them, correct `datacenter`, run {} on each, \
             and start them. Otherwise correct `datacenter` at {}.",
            dir.reset_advice().command(),
            refusal.address
        ),
    ))
}

fn has_live_member_at(members: &Roster, addr: SocketAddr) -> bool {
    members
        .iter()
        .any(|member| member.info.gossip_addr == addr && member.status == MemberStatus::Alive)
}

fn enrolling_from_foreign_cluster(cluster: &Cluster) -> Option<Warning> {
    let theirs = issuer(cluster)?.joiners.other_cluster(FRESH)?;
    let advice = match cluster.membership.cluster() {
        Some(ours) if has_caught_up(theirs, ours) => {
            advice_for_server(cluster, ours, theirs, false)
        }
        _ => format!(
            "If this cluster replaces that one, run `{RECOVER}` here. Otherwise correct that \
             client's join addresses; the leader's log names it."
        ),
    };
    Some(Warning::new(
        format!("a client that asks to enrol says that it belongs to another cluster, {theirs}"),
        advice,
    ))
}

pub(super) fn several_bootstrap(cluster: &Cluster) -> Option<Warning> {
    let members = cluster.gossip.servers();
    let alone = alive_servers(&members).filter(|(_, role)| role.bootstrap);
    let names: Vec<_> = alone.map(|(member, _)| &member.info.name).collect();
    (names.len() > 1).then(|| {
        Warning::new(
            format!(
                "more than one server may create a cluster alone: {}",
                short_list(names)
            ),
            "On these servers, replace `-bootstrap` or `bootstrap_expect = 1` with \
             `bootstrap_expect` and the number of servers.",
        )
    })
}

/// The other server still gossips, but cannot report. Without a leader, readiness names the fault.
pub(super) fn server_tls_mismatch(cluster: &Cluster, tls: &Tls) -> Option<Warning> {
    cluster.raft_view.borrow().leader?;
    let servers = cluster.gossip.servers();
    let failures = tls.troubles(TLS_FRESH);
    alive_servers(&servers).find_map(|(member, role)| {
        let failure = failures.iter().find(|failure| {
            !failure.is_caller && failure.addr == role.rpc_addr && tls.is_mismatch(&failure.fault)
        })?;
        let name = &member.info.name;
        Some(Warning::new(
            format!("TLS with {name} fails: {}", failure.fault),
            format!(
                "Give {name} the same secret file as the other servers, or a certificate from their \
                 CA, and restart it. `quorate info -why` there tells more."
            ),
        ))
    })
}

/// TLS that is introduced only halfway.
pub(super) fn unencrypted(config: &Config, tls: &Tls) -> Option<Warning> {
    let name = &config.node_name;
    (tls.takes_tls() && !tls.dials_tls()).then(|| {
        Warning::new(
            format!("{name} has a certificate, but connects to servers without TLS"),
            format!(
                "Once all servers have certificates, set `verify_outgoing` on {name} and reload."
            ),
        )
    })
}

/// Every secret file leaves its management token in the data, and a rotated file remembers its earlier
/// tokens. So any further one is that of an unrelated file. It is not deleted, because that file may
/// be the right one.
pub(super) fn other_secret_file(cluster: &Cluster, tls: &Tls) -> Option<Warning> {
    let file = tls.secret()?;
    let state = cluster.raft()?.shared_state();
    let acls = state.acls();
    let known: Vec<_> = file
        .backup_secrets()
        .filter_map(|secret| Some(&acls.by_secret(secret.expose())?.id))
        .collect();
    let accessors = acls.tokens_of_secret_files().map(|token| &token.id);
    Warning::naming(
        "this cluster's data was used with an unrelated secret file, whose management token \
         still works; its accessor id is",
        accessors.filter(|accessor| !known.contains(accessor)),
        "If the file was replaced by mistake, put the earlier one back on all servers, and restart \
         them. Clients that enrolled under the other file cannot reach the servers, and its backups \
         need that file. If the present file is the right one, run `quorate acl token delete \
         -accessor-id=ID`, and enrol such clients again. All other tokens and the gossip key stay \
         valid when a file is replaced; `quorate keyring` changes that key.",
    )
}

/// The advice is for a planned change of the CA, so it does not fit an unrelated secret file.
pub(super) fn lacking_ca(cluster: &Cluster, tls: &Tls) -> Option<Warning> {
    let warning = Warning::naming(
        "enrolled nodes lack a CA that this server trusts:",
        issuer(cluster)?.rotation.nodes_lacking(),
        "The rotation waits for these nodes. They get the CA once the leader has it; if they \
         do not, `quorate info -why` on them says why. `quorate secure-join status` also \
         shows the nodes that do not run.",
    )?;
    other_secret_file(cluster, tls).is_none().then_some(warning)
}

pub(super) fn expiring(
    config: &Config,
    tls: &Tls,
    https: &Tls,
    host: &dyn Host,
) -> Option<Warning> {
    let all = [tls, https];
    let now = host.now_ms();
    let own = all.iter().find_map(|tls| tls.expiry()?.warning(now));
    let ca = all.iter().find_map(|tls| tls.ca_expiry()?.warning(now));
    let renew = format!(
        "Renew the certificate of {}, and reload it (`systemctl reload quorate`). An agent that has \
         enrolled renews by itself, and logs why it cannot.",
        config.node_name
    );
    let replace = "Replace the CA as the manual's page on TLS describes, and remove the old one from \
                   `ca_file`. A secret file gets a new CA from `quorate secure-join rotate`. \
                   Agents go on trusting an expired CA, but other programs refuse it.";
    Warning::joined([
        own.map(|line| Warning::new(line, renew)),
        ca.map(|line| Warning::new(line, replace)),
    ])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn client_does_not_expect_an_earlier_or_forked_cluster_to_follow() {
        let first = ClusterId::random(1);
        let [ours, fork] = [0, u128::MAX].map(|random| first.successor(random));
        let others = [first, fork, ours.successor(0), ClusterId::random(2)];
        let stays_out = others.map(|theirs| advice_for_client(ours, theirs).contains("stays out"));
        assert_eq!(stays_out, [true, true, false, false]);
    }
}
