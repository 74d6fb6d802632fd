//! Checks the peer table against every bounded sequence of answered and lost probes.

#![cfg(test)]

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use quorate_autojoin::bootstrap::{BootstrapState, Contact};
use quorate_autojoin::peers::{Answer, Failure, Leader, Position, Probe, Question, Round, Table};
use quorate_autojoin::why::Readiness;
use quorate_base::types::{
    Announcement, ClusterId, Member, MemberStatus, NodeId, RaftId, Reason, Role, ServerRole,
};

const CLUSTER: Option<ClusterId> = Some(ClusterId::new(7));

const fn at(second: u64) -> Duration {
    Duration::from_secs(second)
}

fn id(n: u8) -> RaftId {
    RaftId::new(n.into())
}

fn addr(n: u8) -> SocketAddr {
    ([192, 0, 2, n], 8300).into()
}

fn leader(n: u8) -> Leader {
    Leader {
        name: format!("s{n}"),
        addr: addr(n),
        id: id(n),
    }
}

fn probe(n: u8, question: Question) -> Probe {
    Probe {
        to: id(n),
        addr: addr(n),
        question,
    }
}

fn servers(cluster: Option<ClusterId>) -> [Member; 3] {
    [1_u8, 2, 3].map(|n| {
        let role = ServerRole {
            raft_id: id(n),
            rpc_addr: addr(n),
            expect: Some(3),
            bootstrap: false,
        };
        let info = Announcement {
            node_id: NodeId::new(n.into()),
            name: format!("s{n}").parse().unwrap(),
            datacenter: "dc1".parse().unwrap(),
            generation: 1,
            version: 0,
            gossip_addr: addr(n),
            build: String::new(),
            cluster,
            role: Role::Server(role),
        };
        Member {
            info: info.into(),
            status: MemberStatus::Alive,
        }
    })
}

/// The table of node `own`. Nodes 1 to 3 are the servers.
fn table_of(own: u8, cluster: Option<ClusterId>) -> Table {
    let mut table = Table::default();
    table.set_members(&servers(cluster), NodeId::new(own.into()), at(0), |end| end);
    table
}

fn outcome(answer: Option<Answer>) -> Result<Answer, Failure> {
    answer.ok_or_else(|| Failure {
        error: "lost".to_owned(),
        is_tls: false,
    })
}

/// All sequences of `length` numbers from `0..choices`.
fn sequences(choices: usize, length: u32) -> impl Iterator<Item = Vec<usize>> {
    (0..choices.pow(length)).map(move |n| {
        (0..length)
            .map(|digit| n / choices.pow(digit) % choices)
            .collect()
    })
}

fn probes(round: Round) -> Vec<Probe> {
    let Round::Probe(probes) = round else {
        panic!("only a leader hands over")
    };
    probes
}

/// A leader and a follower. In each second the leader's port is open or closed.
#[test]
fn closed_port_is_reported_after_four_seconds_and_ends_leadership_after_ten() {
    let start = (table_of(1, CLUSTER), table_of(2, CLUSTER));
    let mut handed_over = 0;
    for port in sequences(2, 13) {
        let (mut first, mut second) = start.clone();
        let mut closed_for = 0;
        for (now, is_open) in (0..).zip(port.iter().map(|state| *state == 1)) {
            assert_eq!(
                second.unreachable_leader(at(now)).is_some(),
                closed_for >= 4,
                "{port:?}"
            );
            let round = first.round(
                id(1),
                CLUSTER,
                Position::Leader {
                    voters: 3,
                    answering: 2,
                },
            );
            assert_eq!(round == Round::HandOver, closed_for == 10, "{port:?}");
            if round == Round::HandOver {
                handed_over += 1;
                second.round(id(2), CLUSTER, Position::Follower(leader(3)));
                assert_eq!(second.unreachable_leader(at(now)), None);
                break;
            }
            let sent = probes(second.round(id(2), CLUSTER, Position::Follower(leader(1))));
            assert_eq!(sent, [probe(1, Question::Ping)]);
            if is_open {
                first.note_request();
            }
            second.record(
                sent[0],
                outcome(is_open.then_some(Answer::Alive)),
                at(now),
                at(now),
            );
            closed_for = if is_open { 0 } else { closed_for + 1 };
        }
    }
    assert!(handed_over > 0);
}

#[test]
fn leader_hands_over_only_if_the_others_are_a_majority_without_it() {
    for (voters, majority) in [(1, 1), (2, 2), (3, 2), (4, 3), (5, 3), (7, 4)] {
        for answering in 0..voters {
            let mut table = table_of(1, CLUSTER);
            let position = Position::Leader { voters, answering };
            let hands_over =
                (0..30).any(|_| table.round(id(1), CLUSTER, position.clone()) == Round::HandOver);
            assert_eq!(hands_over, answering >= majority, "{position:?}");
        }
    }
}

/// Each second, the peers are silent (0), have no leader (1), have a leader that cannot reach this
/// server (2), or have a leader that can (3).
#[test]
fn leaderless_server_distinguishes_closed_port_from_silent_peers() {
    let start = table_of(1, CLUSTER);
    for seconds in sequences(4, 6) {
        let mut table = start.clone();
        for (index, now) in (0..seconds.len()).zip(0..) {
            let past = &seconds[..=index];
            let named = (past[index] >= 2).then(|| leader(2));
            for probe in probes(table.round(id(1), CLUSTER, Position::Leaderless)) {
                let answer = match probe.question {
                    Question::LeaderOf(_) => Answer::Leader(named.clone()),
                    _ => Answer::Alive,
                };
                table.record(
                    probe,
                    outcome((past[index] > 0).then_some(answer)),
                    at(now),
                    at(now),
                );
            }
            if past[index] == 3 {
                table.note_raft_message(at(now));
            }
            let is_cut_off = now >= 2 && past.ends_with(&[2, 2]);
            assert_eq!(
                table.unheard_leaders(at(now + 1)).contains(&leader(2)),
                is_cut_off,
                "{past:?}"
            );
            assert_eq!(
                table.silent(at(now + 1)).contains(&id(3)),
                past.ends_with(&[0, 0]),
                "{past:?}"
            );
        }
        // Nothing carries over to the next time without a leader.
        table.round(id(1), CLUSTER, Position::Follower(leader(2)));
        table.round(id(1), CLUSTER, Position::Leaderless);
        assert!(table.silent(at(99)).is_empty() && table.unheard_leaders(at(99)).is_empty());
    }
}

/// Each server is ready and near (0), ready and far (1), without a leader (2), or silent (3).
#[test]
fn client_uses_the_best_server_and_shows_its_reason() {
    let reasons = [
        Some(Reason::Ready),
        Some(Reason::Ready),
        Some(Reason::NoLeader),
        None,
    ];
    for states in sequences(4, 3) {
        let mut table = table_of(9, CLUSTER);
        let all: Vec<Probe> = table.servers().collect();
        for (probe, state) in all.iter().zip(&states) {
            let answer = reasons[*state].map(|reason| Answer::Reason(Readiness::plain(reason)));
            table.record(*probe, outcome(answer), at(0), at((*state == 1).into()));
        }
        let order = |table: &Table| -> Vec<usize> {
            table
                .servers()
                .map(|one| states[all.iter().position(|it| *it == one).unwrap()])
                .collect()
        };
        let best = reasons[*states.iter().min().unwrap()];
        assert_eq!(
            table
                .choose(&all)
                .unwrap()
                .ok()
                .map(|told| told.readiness.reason),
            best
        );
        assert_eq!(reasons[order(&table)[0]], best, "{states:?}");
        table.rank(|| 0);
        assert!(order(&table).is_sorted(), "{states:?}");
    }
}

#[test]
fn client_does_not_quote_a_server_that_joins_or_leaves_while_another_answers() {
    for own in [Reason::Joining, Reason::Leaving, Reason::Removed] {
        for other in [Reason::Ready, Reason::QuorumLost] {
            let mut table = table_of(9, CLUSTER);
            let asked: Vec<Probe> = table.servers().take(2).collect();
            for (probe, reason) in asked.iter().zip([own, other]) {
                let answer = Answer::Reason(Readiness::plain(reason));
                table.record(*probe, outcome(Some(answer)), at(0), at(0));
            }
            assert_eq!(
                table.choose(&asked).unwrap().unwrap().readiness.reason,
                other
            );
            assert_eq!(table.servers().next(), Some(asked[1]));
        }
    }
}

#[test]
fn equal_servers_are_ranked_randomly() {
    let firsts = [[0, 1, 2], [1, 0, 2], [2, 1, 0]].map(|draws| {
        let (mut table, mut draws) = (table_of(9, CLUSTER), draws.into_iter());
        table.rank(|| draws.next().unwrap());
        table.servers().next().unwrap().to
    });
    assert_eq!(firsts, [1, 2, 3].map(id));
}

#[test]
fn timeout_keeps_last_standing() {
    let mut table = table_of(1, None);
    let (asked, standing) = (
        probe(2, Question::Standing),
        CLUSTER.map(BootstrapState::InCluster),
    );
    table.record(asked, outcome(standing.map(Answer::Standing)), at(0), at(0));
    assert_eq!(table.standing(id(2), at(0)), (Contact::Answered, standing));
    assert_eq!(table.standing(id(2), at(1)), (Contact::Unasked, standing));
    table.record(asked, outcome(None), at(1), at(2));
    let mut members = servers(None);
    members[1].status = MemberStatus::Failed;
    table.set_members(&members, NodeId::new(1), at(2), |end| end);
    assert_eq!(table.standing(id(2), at(2)), (Contact::Silent, standing));
}

#[test]
fn late_timeout_does_not_override_newer_response() {
    let (mut table, asked) = (table_of(1, CLUSTER), probe(2, Question::Reason));
    table.record(asked, Ok(Answer::Alive), at(2), at(2));
    table.record(asked, outcome(None), at(1), at(3));
    assert!(table.has_answered(id(2), at(2)));
    assert!(!table.has_answered(id(2), at(3)));
}

#[test]
fn only_a_tls_error_keeps_a_new_server_out_and_only_for_five_seconds() {
    for is_tls in [false, true] {
        let (mut table, error) = (table_of(1, CLUSTER), String::new());
        table.record(
            probe(2, Question::Reason),
            Err(Failure { error, is_tls }),
            at(0),
            at(0),
        );
        assert_eq!(
            [4, 5].map(|now| table.fails_tls(id(2), at(now))),
            [is_tls, false]
        );
    }
}

#[test]
fn blank_server_that_never_calls_is_named_after_three_seconds() {
    let mut table = table_of(1, None);
    table.note_bootstrap_message(NodeId::new(2), at(2));
    assert!(table.not_calling(at(2)).is_empty());
    assert_eq!(table.not_calling(at(3)), BTreeSet::from(["s3".to_owned()]));
    table.set_members(&servers(CLUSTER), NodeId::new(1), at(3), |end| end);
    assert!(table.not_calling(at(9)).is_empty());
}
