//! Finds the observed cause behind a reason, and advice that names the machine to fix.
//!
//! A reason says at which stage the agent is held up, and several mistakes lead to each. The rules
//! here are tried in order. If none applies, the reason keeps its general advice.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use super::{Facts, Said, Source, Warning, WarningCode};
use crate::types::{ClusterId, Reason, short_list};

/// The observed cause of a reason.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Cause {
    /// The reason that it explains.
    pub(crate) reason: Reason,
    pub(crate) code: WarningCode,
    /// Replaces the general advice of the reason.
    pub(crate) advice: String,
}

/// The errors that the agent has observed, beyond the [`Facts`].
#[derive(Debug, Clone, Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent observations")]
pub(crate) struct Signs {
    /// This agent's name.
    pub(crate) name: String,
    /// This server's advertised server address.
    pub(crate) rpc_addr: Option<SocketAddr>,
    /// The server address of each other live server, and the error of its last probe.
    pub(crate) servers: BTreeMap<String, (SocketAddr, Option<String>)>,
    /// What other servers have just reported: the leader, or all while there is no cluster.
    pub(crate) reported: BTreeMap<String, Said>,
    /// Whether this server's raft id belongs to another live server.
    pub(crate) is_copy: bool,
    /// Whether this server left its cluster in its last run, and has had no leader since.
    pub(crate) has_left: bool,
    /// Whether this server's certificate comes from a secret file.
    pub(crate) has_secret_file: bool,
    /// Why this server could not write its bootstrap record.
    pub(crate) disk_error: Option<String>,
    /// Set on a leader whose log entries do not get through.
    pub(crate) stall: Option<Stall>,
    /// The servers whose fsyncs take more than a second, as far as this server knows.
    pub(crate) slow_disks: Vec<String>,
    /// Whether writes through this agent have timed out repeatedly.
    pub(crate) writes_keep_failing: bool,
    /// Join addresses that accept connections, but do not speak the gossip protocol.
    pub(crate) foreign: Vec<SocketAddr>,
    /// The names of the clients among the join addresses.
    pub(crate) listed_clients: Vec<String>,
    /// A cluster that has no live server, and the clients that still belong to it.
    pub(crate) gone: Option<(ClusterId, Vec<String>)>,
    /// Whether no live server is in a cluster.
    pub(crate) servers_are_blank: bool,
    /// The store in which this server looks for a backup to restore, and whether it is empty.
    pub(crate) restores_from: Option<(String, bool)>,
    /// How this client's last enrolment has failed.
    pub(crate) enrolment: Option<Reason>,
    pub(crate) warnings: BTreeMap<WarningCode, Warning>,
}

/// Log entries that have waited for seconds, although heartbeats are answered.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Stall {
    /// The servers that do not acknowledge them, and report no slow disk.
    pub(crate) behind: Vec<String>,
    /// Whether no entry is committed any more.
    pub(crate) stops_writes: bool,
}

/// A rule's result: the status to report, the cause and the advice.
type Explained = Option<(Said, WarningCode, String)>;

const STALL_ADVICE: &str = "Large packets may be lost: compare the MTU of the named servers and of \
    the network between them (`ping -M do -s 1472 ADDRESS`). Otherwise look for a slow link, or a slow disk on an older server.";

type Rule = fn(&Said, &Facts, &Signs) -> Explained;

/// Returns the status to report instead of `said`, and its cause if one was observed.
pub(crate) fn explain(said: Said, facts: &Facts, signs: &Signs) -> (Said, Option<Cause>) {
    let rules: [Rule; 19] = [
        address_gone,
        disk,
        copied,
        restore,
        left,
        slow_disks,
        stalled,
        lost_writes,
        own_address,
        port_unreached,
        silent_servers,
        blank_servers,
        not_enrolled,
        other_secret_file,
        foreign,
        listed_client,
        silent_addresses,
        awaited_source,
        cluster_gone,
    ];
    let Some((said, code, advice)) = rules.iter().find_map(|rule| rule(&said, facts, signs)) else {
        return (name_stalled(said, signs), None);
    };
    let reason = said.reason;
    (
        said,
        Some(Cause {
            reason,
            code,
            advice,
        }),
    )
}

impl Signs {
    /// Describes this leader's stall, unless slow disks explain it.
    pub(crate) fn stall_warning(&self) -> Option<Warning> {
        let stall = self.stall.as_ref()?;
        let is_unexplained = stall.stops_writes && self.slow_disks.is_empty();
        (!stall.behind.is_empty() || is_unexplained).then(|| stall.warning(&self.name))
    }
}

impl Stall {
    /// Describes the stall of the leader `name`.
    fn warning(&self, name: &str) -> Warning {
        let line = match self.behind.as_slice() {
            [] => format!("the leader {name} cannot commit its log entries"),
            behind => not_reaching(name, &short_list(behind)),
        };
        Warning::new(line, STALL_ADVICE)
    }
}

fn not_reaching(leader: &str, behind: &str) -> String {
    format!(
        "heartbeats are answered, but log entries of the leader {leader} do not reach {behind}; \
         is the MTU wrong?"
    )
}

/// A leader that still serves lists the stalled servers as missing, and they learn it from that.
fn name_stalled(mut said: Said, signs: &Signs) -> Said {
    if let Some(stall) = signs
        .stall
        .as_ref()
        .filter(|_| said.reason == Reason::Ready)
    {
        said.missing.clone_from(&stall.behind);
    }
    said
}

fn with_line(said: &Said, more: &str) -> Said {
    Said {
        line: format!("{}; {more}", said.line),
        ..said.clone()
    }
}

/// Whether this is a client that passes on what a server reports.
const fn is_relayed(facts: &Facts) -> bool {
    !facts.is_server && !facts.servers.is_empty()
}

/// Whether the reason means that the agent found too few others, or waits for them.
const fn lacks_peers(reason: Reason) -> bool {
    matches!(
        reason,
        Reason::OnlySelf
            | Reason::PeersUnreachable
            | Reason::WaitingForServers
            | Reason::WaitingUnknownPeers
            | Reason::NoServers
    )
}

/// The agent may still reach the others, but the catalog and DNS send everyone to the old address.
fn address_gone(said: &Said, _: &Facts, signs: &Signs) -> Explained {
    let code = WarningCode::AddressGone;
    let warning = signs.warnings.get(&code)?;
    (!matches!(said.reason, Reason::Leaving | Reason::Removed)).then(|| {
        let said = Said {
            reason: Reason::PortUnreached,
            line: warning.line.clone(),
            missing: vec![signs.name.clone()],
        };
        (said, code, warning.advice.clone())
    })
}

/// A restore is the cause once nothing else keeps the server from its cluster, or from serving.
fn restore(said: &Said, facts: &Facts, signs: &Signs) -> Explained {
    let code = WarningCode::RestoreWaiting;
    let warning = signs.warnings.get(&code)?;
    let reason = match said.reason {
        Reason::QuorumLost => {
            let line = format!("most voters are missing; {}", warning.line);
            return Some((
                Said {
                    line,
                    ..said.clone()
                },
                code,
                warning.advice.clone(),
            ));
        }
        // The clients of the lost cluster are refused until the restore is done.
        Reason::Ready | Reason::Formed | Reason::ClusterConflict if facts.cluster.is_some() => {
            Reason::Formed
        }
        // A server whose proposals are refused stops calling, as if it could not reach the port.
        Reason::Joining
        | Reason::PortUnreached
        | Reason::WaitingForProposer
        | Reason::WaitingUnknownPeers
        | Reason::FoundingInProgress
            if facts.cluster.is_none() =>
        {
            Reason::FoundingBlocked
        }
        _ => return None,
    };
    let said = Said {
        line: warning.line.clone(),
        ..Said::plain(reason)
    };
    Some((said, code, warning.advice.clone()))
}

/// A server that has left never learns of its removal, and does not contact its former peers. So it
/// would report them as lost, and advise a recovery beside a cluster that runs.
fn left(said: &Said, facts: &Facts, signs: &Signs) -> Explained {
    let is_cause = signs.has_left && said.reason == Reason::QuorumLost;
    let (name, cluster) = (&signs.name, facts.cluster.filter(|_| is_cause)?);
    let said = Said {
        line: format!("{name} has left cluster {cluster}, and has not found its leader since"),
        ..Said::plain(Reason::Joining)
    };
    let advice = format!(
        "If {name} was replaced, stop it for good. To bring it back, run `quorate join ADDRESS` here \
         with the address of a current server. Its data is outdated, so use `quorate operator raft \
         recover` here only if all current servers are lost for good, and no backup is newer."
    );
    Some((said, WarningCode::ServerLeft, advice))
}

/// A server that cannot write names itself as missing, and the others repeat its status.
fn disk(said: &Said, facts: &Facts, signs: &Signs) -> Explained {
    if facts.cluster.is_some() || matches!(said.reason, Reason::Leaving | Reason::Removed) {
        return None;
    }
    let own = signs.disk_error.as_ref().map(|error| Said {
        reason: Reason::FoundingBlocked,
        line: format!("{} cannot write to its disk: {error}", signs.name),
        missing: vec![signs.name.clone()],
    });
    let mut others = signs.reported.iter().filter(|(name, other)| {
        let names_itself = other.missing == std::slice::from_ref(*name);
        other.reason == Reason::FoundingBlocked && names_itself && said.reason != Reason::Joining
    });
    let blocked = own.or_else(|| Some(others.next()?.1.clone()))?;
    let advice = format!(
        "Free space on the disk of {}, or repair it. The bootstrap then continues without a restart.",
        short_list(&blocked.missing)
    );
    Some((blocked, WarningCode::DiskWriteFailed, advice))
}

/// Slow disks are the cause if they hold up an election, or keep the leader from committing.
fn slow_disks(said: &Said, facts: &Facts, signs: &Signs) -> Explained {
    let slow = &signs.slow_disks;
    let leader_commits_nothing = || match (&signs.stall, signs.reported.first_key_value()) {
        (Some(stall), _) => stall.stops_writes && stall.behind.is_empty(),
        // The leader reports what this rule returns.
        (None, Some((_, leader))) => {
            leader.reason == Reason::NoLeader && leader.missing.iter().any(|it| slow.contains(it))
        }
        (None, None) => false,
    };
    let (what, missing) = match said.reason {
        _ if slow.is_empty() => return None,
        Reason::NoLeader => ("no leader has been elected yet", &said.missing),
        Reason::Ready | Reason::Formed if facts.is_led && leader_commits_nothing() => {
            ("the leader cannot commit its log entries", slow)
        }
        _ => return None,
    };
    let names = short_list(slow);
    let said = Said {
        reason: Reason::NoLeader,
        line: format!("{what}; an fsync takes more than 1 s on the disk of {names}"),
        missing: missing.clone(),
    };
    let advice = format!(
        "Repair or replace the disk of {names}, or take other load off it. The cluster goes on \
         without a restart."
    );
    Some((said, WarningCode::DiskSlow, advice))
}

/// The other servers ignore a copy, so it would report them as unreachable.
fn copied(said: &Said, _: &Facts, signs: &Signs) -> Explained {
    let code = WarningCode::RaftIdConflict;
    let warning = signs.warnings.get(&code)?;
    (signs.is_copy && !matches!(said.reason, Reason::Leaving | Reason::Removed)).then(|| {
        let said = Said {
            line: warning.line.clone(),
            ..Said::plain(Reason::NodeIdConflict)
        };
        (said, code, warning.advice.clone())
    })
}

fn stalled(said: &Said, facts: &Facts, signs: &Signs) -> Explained {
    if !facts.is_led || !matches!(said.reason, Reason::Ready | Reason::Formed) {
        return None;
    }
    let (line, missing) = match (&signs.stall, signs.reported.first_key_value()) {
        (Some(stall), _) if stall.stops_writes => {
            (stall.warning(&signs.name).line, stall.behind.clone())
        }
        // This is the only cause for which a leader reports this reason.
        (None, Some((_, leader))) if leader.reason == Reason::PortUnreached => {
            (leader.line.clone(), leader.missing.clone())
        }
        (None, Some((name, leader)))
            if leader.reason == Reason::Ready && leader.missing.contains(&signs.name) =>
        {
            (not_reaching(name, &signs.name), vec![signs.name.clone()])
        }
        _ => return None,
    };
    let reason = Reason::PortUnreached;
    let said = Said {
        reason,
        line,
        missing,
    };
    Some((said, WarningCode::ReplicationStalled, STALL_ADVICE.into()))
}

/// A large write that is lost on its way to the leader stalls no log, so only its sender can tell.
fn lost_writes(said: &Said, _: &Facts, signs: &Signs) -> Explained {
    let code = WarningCode::LargePacketsLost;
    let warning = signs.warnings.get(&code)?;
    (signs.writes_keep_failing && said.reason == Reason::Ready).then(|| {
        let said = Said {
            line: format!("writes keep timing out: {}", warning.line),
            ..Said::plain(Reason::PortUnreached)
        };
        (said, code, warning.advice.clone())
    })
}

/// An agent whose advertised address is wrong sees the others as the ones at fault.
fn own_address(said: &Said, facts: &Facts, signs: &Signs) -> Explained {
    let waits = matches!(
        said.reason,
        Reason::PortUnreached | Reason::WaitingForProposer
    );
    let codes = [WarningCode::SameAddress, WarningCode::AddressUnreachable];
    let raised = |code: WarningCode| Some((code, signs.warnings.get(&code)?));
    let (code, warning) = codes.into_iter().find_map(raised)?;
    (!is_relayed(facts) && (waits || lacks_peers(said.reason))).then(|| {
        let said = Said {
            reason: said.reason,
            line: format!("{}; {}", warning.line, said.line),
            missing: vec![signs.name.clone()],
        };
        (said, code, warning.advice.clone())
    })
}

fn port_unreached(said: &Said, facts: &Facts, signs: &Signs) -> Explained {
    let own = signs
        .rpc_addr
        .filter(|_| said.reason == Reason::PortUnreached)?;
    let (name, others) = (&signs.name, short_list(&said.missing));
    let mut said = said.clone();
    let advice = if facts.is_led {
        format!(
            "Allow TCP from {name} to the server port of {others} in every firewall on the way, or \
             correct `advertise_addr` of {others}."
        )
    } else if facts.cut_off.is_some() || facts.not_calling.len() >= facts.servers.len() {
        said.line = format!("{name} is not reached at {own}: {}", said.line);
        said.missing = vec![name.clone()];
        format!(
            "Allow TCP to {own} on {name} and in every firewall on the way, or correct \
             `advertise_addr` of {name}."
        )
    } else {
        format!("Other servers reach {name}, so allow TCP from {others} to {own}.")
    };
    Some((said, WarningCode::ServerPortClosed, advice))
}

fn silent_servers(said: &Said, facts: &Facts, signs: &Signs) -> Explained {
    if !facts.is_server || said.reason != Reason::WaitingUnknownPeers {
        return None;
    }
    let known = |name: &String| signs.servers.get_key_value(name);
    let silent: Vec<_> = said.missing.iter().filter_map(known).collect();
    let (first, (_, error)) = silent.first()?;
    let error = error.as_ref().map(|error| format!(": {error}"));
    let line = format!(
        "{first} is alive in gossip, but its server port does not answer{}",
        error.unwrap_or_default()
    );
    let advice = format!(
        "Allow TCP from {} to {} in every firewall on the way, or correct `advertise_addr` there.",
        signs.name,
        short_list(
            silent
                .iter()
                .map(|(name, (addr, _))| format!("{name} at {addr}"))
        )
    );
    Some((
        with_line(said, &line),
        WarningCode::ServerPortClosed,
        advice,
    ))
}

/// Servers without a cluster cannot check an enrolled client, so they end its handshakes.
fn blank_servers(said: &Said, facts: &Facts, signs: &Signs) -> Explained {
    let is_refused = said.reason == Reason::ServersSilent && signs.servers_are_blank;
    let cluster = facts.cluster.filter(|_| is_refused)?;
    let new = short_list(&facts.servers);
    let said = Said {
        reason: Reason::NoLeader,
        line: format!(
            "no server of cluster {cluster} is alive, and the new ones are in no cluster yet: {new}"
        ),
        missing: facts.servers.clone(),
    };
    let advice = format!(
        "Nothing is needed on {}. Run `quorate info -why` on one of the new servers, which says \
         what they wait for.",
        signs.name
    );
    Some((said, WarningCode::ClusterGone, advice))
}

/// Servers refuse a client without credentials in several ways, and only its enrolment tells why.
fn not_enrolled(said: &Said, _: &Facts, signs: &Signs) -> Explained {
    let code = WarningCode::NotEnrolled;
    let warning = signs.warnings.get(&code)?;
    let is_refused = matches!(said.reason, Reason::TlsMismatch | Reason::KeyMismatch);
    let is_stranded = matches!(said.reason, Reason::ServersSilent | Reason::ClusterConflict);
    let said = match signs.enrolment {
        Some(reason) if reason == said.reason => said.clone(),
        Some(Reason::Credentials) if is_refused || is_stranded => Said {
            line: warning.line.clone(),
            ..Said::plain(Reason::Credentials)
        },
        // The agent does not try to enrol.
        None if is_refused => Said {
            line: warning.line.clone(),
            ..said.clone()
        },
        _ => return None,
    };
    Some((said, code, warning.advice.clone()))
}

/// The error of the handshake names the settings for certificates by hand, which this server lacks.
fn other_secret_file(said: &Said, _: &Facts, signs: &Signs) -> Explained {
    (signs.has_secret_file && said.reason == Reason::TlsMismatch).then(|| {
        let (name, others) = (&signs.name, short_list(&said.missing));
        let advice = format!(
            "{name} has met servers that do not accept its secret file: {others}. If those are another \
             cluster, give each cluster its own tag or list in `retry_join`, and restart the new \
             servers; copying the file would merge the clusters. Only if all are meant to be one \
             cluster, compare `quorate secure-join show ca-digest FILE` on them, give all the cluster's \
             file, and restart them; in a rotation, no server may be more than one step behind. If the \
             digests are equal, compare `datacenter` and the clocks. No `tls` block is needed."
        );
        (said.clone(), WarningCode::SecureJoinDiffers, advice)
    })
}

fn foreign(said: &Said, facts: &Facts, signs: &Signs) -> Explained {
    let addr = signs
        .foreign
        .first()
        .filter(|_| lacks_peers(said.reason) && !is_relayed(facts))?;
    let (line, advice) = if matches!(addr.port(), 8300 | 8500 | 8501 | 8600) {
        let right = SocketAddr::new(addr.ip(), 8301);
        (
            format!("{addr} is not a gossip port; join at {right}"),
            format!("Correct `retry_join` of {}, and restart it.", signs.name),
        )
    } else {
        (
            format!("the program at {addr} is not a Quorate agent; it may be Consul"),
            "Quorate and Consul cannot be in one cluster. Correct `retry_join`, or move all agents \
             at once, as the manual's page on migration describes."
                .to_owned(),
        )
    };
    Some((with_line(said, &line), WarningCode::NotQuorate, advice))
}

fn listed_client(said: &Said, facts: &Facts, signs: &Signs) -> Explained {
    let waits = facts.is_server && said.reason == Reason::WaitingForServers;
    (waits && !signs.listed_clients.is_empty()).then(|| {
        let names = short_list(&signs.listed_clients);
        let line = format!("listed for joining, but running as a client: {names}");
        let advice = format!(
            "If {names} should be a server, set `server = true` (`-server`) there and restart it. \
             Otherwise start the missing servers."
        );
        (with_line(said, &line), WarningCode::ListedClient, advice)
    })
}

fn silent_addresses(said: &Said, _facts: &Facts, _signs: &Signs) -> Explained {
    let is_address = |text: &&String| text.parse::<SocketAddr>().is_ok();
    let addresses = short_list(said.missing.iter().filter(is_address));
    (said.reason == Reason::WaitingUnknownPeers && !addresses.is_empty()).then(|| {
        let advice = format!(
            "If {addresses} belong to another cluster, or are gone for good, make `retry_join` leave \
             them out: give each cluster its own tag, add `network=` with this network to a cloud's \
             query, or shorten the list; then restart. If they are servers of this cluster, start their agents, and \
             open that gossip port for TCP and UDP."
        );
        (said.clone(), WarningCode::GossipPortClosed, advice)
    })
}

/// The source's error is reported, which does not say that nothing else keeps the cluster from
/// forming.
fn awaited_source(said: &Said, facts: &Facts, _signs: &Signs) -> Explained {
    let waits = facts.founding.as_ref().filter(|_| facts.lacking == 0)?;
    let is_awaited =
        |it: &Source| it.failure == Some(said.reason) && waits.missing.contains(&it.name);
    let is_cause =
        waits.reason == Reason::WaitingUnknownPeers && facts.sources.iter().any(is_awaited);
    is_cause.then(|| {
        let advice = format!(
            "{} The bootstrap waits for this source, because it may list the servers of an \
             existing cluster. If there is none, remove it from `retry_join`, or set \
             `bootstrap_safety = \"open\"` for the first start.",
            said.reason.advice()
        );
        (said.clone(), WarningCode::SourceAwaited, advice)
    })
}

fn cluster_gone(said: &Said, facts: &Facts, signs: &Signs) -> Explained {
    let waits = facts.is_server && said.reason == Reason::Joining;
    let (cluster, clients) = signs.gone.as_ref().filter(|_| waits)?;
    let said = match clients.as_slice() {
        [] => said.clone(),
        _ => with_line(
            said,
            &format!("clients that belong to it: {}", short_list(clients)),
        ),
    };
    // With a backup in sight, the rule `restore` would have applied.
    let store = match &signs.restores_from {
        None => String::new(),
        Some((url, true)) => format!(
            "This server has found no backup at {url}. If there should be one, mount the folder or \
             correct backup.url, and do nothing else. "
        ),
        Some((url, false)) => {
            let advice = format!("Wait: this server is still looking for a backup at {url}.");
            return Some((said, WarningCode::ClusterGone, advice));
        }
    };
    let advice = format!(
        "{store}Start a server that has the cluster's data. If all are lost for good, run `quorate \
         operator raft replace-cluster {cluster}` on this server; add `-hold-clients` if you will \
         restore a backup."
    );
    Some((said, WarningCode::ClusterGone, advice))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What the server s1 reports instead of `reason`, while the disk of s2 is slow.
    fn explained(reason: Reason, signs: Signs) -> (Said, Option<WarningCode>) {
        let facts = Facts {
            is_led: reason == Reason::Ready,
            ..super::super::tests::server()
        };
        let signs = Signs {
            name: "s1".to_owned(),
            slow_disks: vec!["s2".to_owned()],
            ..signs
        };
        let (said, cause) = explain(Said::plain(reason), &facts, &signs);
        let code = cause.map(|cause| cause.code);
        let is_stall = code == Some(WarningCode::ReplicationStalled);
        assert_eq!(signs.stall_warning().is_some(), is_stall);
        (said, code)
    }

    fn stall(behind: &[&str], stops_writes: bool) -> Signs {
        let behind = behind.iter().map(|name| (*name).to_owned()).collect();
        Signs {
            stall: Some(Stall {
                behind,
                stops_writes,
            }),
            ..Signs::default()
        }
    }

    #[test]
    fn slow_disk_is_named_instead_of_the_network() {
        let leader = explained(Reason::Ready, stall(&[], true));
        let follower = Signs {
            reported: [("s3".to_owned(), leader.0.clone())].into(),
            ..Signs::default()
        };
        let follower = explained(Reason::Ready, follower);
        let leaderless = explained(Reason::NoLeader, Signs::default());
        for (said, code) in [leader, follower, leaderless] {
            assert_eq!(code, Some(WarningCode::DiskSlow));
            assert!(said.line.ends_with("the disk of s2"), "{said:?}");
        }
    }

    #[test]
    fn slow_disk_hides_no_other_cause_and_is_none_while_writes_succeed() {
        let (said, code) = explained(Reason::Ready, stall(&[], false));
        assert_eq!((said, code), (Said::plain(Reason::Ready), None));
        let (said, code) = explained(Reason::Ready, stall(&["s3"], true));
        assert_eq!(code, Some(WarningCode::ReplicationStalled));
        assert_eq!(said.missing, ["s3"]);
    }

    #[test]
    fn failed_source_that_alone_holds_back_the_bootstrap_names_the_way_out() {
        let source = Source {
            name: "servers.test".to_owned(),
            failure: Some(Reason::DiscoveryFailed),
            refused: Vec::new(),
            ..super::super::testing::waiting().sources.remove(0)
        };
        for (lacking, names_way_out) in [(0, true), (2, false)] {
            let facts = Facts {
                lacking,
                founding: Some(Said {
                    missing: vec![source.name.clone()],
                    ..Said::plain(Reason::WaitingUnknownPeers)
                }),
                sources: vec![source.clone()],
                ..super::super::tests::server()
            };
            let (said, cause) = explain(super::super::decide(&facts), &facts, &Signs::default());
            assert_eq!(said.reason, Reason::DiscoveryFailed);
            let is_named = cause.is_some_and(|it| it.advice.contains("bootstrap_safety"));
            assert_eq!(is_named, names_way_out);
        }
    }
}
