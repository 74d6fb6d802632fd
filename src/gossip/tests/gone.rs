//! Agents that leave, die, and return.

use super::*;
use crate::call::Call;
use crate::driver::CALLS_MAX;

/// Agents that all see each other.
async fn pool(count: u16) -> Vec<Gossip> {
    let agents: Vec<Gossip> = (1..=count)
        .map(|n| start(announcement(&format!("s{n}"), n)))
        .collect();
    for agent in &agents[1..] {
        join(agent, &agents[0]).await;
    }
    for agent in &agents {
        until(agent, |members| alive(members).len() == usize::from(count)).await;
    }
    agents
}

/// Records each status of a member until it reaches the given status.
fn statuses(
    gossip: &Gossip,
    name: &'static str,
    last: MemberStatus,
) -> tokio::task::JoinHandle<Vec<MemberStatus>> {
    let mut members = gossip.watch();
    tokio::spawn(async move {
        let mut seen = Vec::new();
        loop {
            seen.extend(status_of(&members.borrow_and_update(), name));
            if seen.last() == Some(&last) {
                seen.dedup();
                return seen;
            }
            members.changed().await.unwrap();
        }
    })
}

#[tokio::test]
async fn leave_is_never_reported_as_failure() {
    let agents = pool(4).await;
    let seen: Vec<_> = agents[..3]
        .iter()
        .map(|agent| statuses(agent, "s4", MemberStatus::Left))
        .collect();
    agents[3].leave().await;
    agents[3].stop().await;
    for statuses in seen {
        let statuses = timeout(DEADLINE, statuses).await.unwrap().unwrap();
        assert!(!statuses.contains(&MemberStatus::Failed), "{statuses:?}");
    }
    assert_eq!(
        status_of(&agents[3].members(), "s4"),
        Some(MemberStatus::Left)
    );
}

#[tokio::test]
async fn killed_agent_is_marked_failed_by_all() {
    let agents = pool(3).await;
    agents[2].stop().await;
    for agent in &agents[..2] {
        until_status(agent, "s3", MemberStatus::Failed).await;
    }
    assert_eq!(agents[0].counters().failed, 1);
}

#[tokio::test]
async fn failure_is_noticed_beside_exchanges_that_hang() {
    let mut patient = config(announcement("s1", 1));
    patient.tuning.join_deadline = DEADLINE * 2;
    let (agent, other) = (
        Gossip::start(patient).unwrap(),
        start(announcement("s2", 2)),
    );
    join(&agent, &other).await;
    let silent = std::net::TcpListener::bind(any_port()).unwrap();
    for _ in 0..CALLS_MAX {
        let call = Call::Exchange(silent.local_addr().unwrap());
        agent.driver.calls.add(call);
    }
    other.stop().await;
    until_status(&agent, "s2", MemberStatus::Failed).await;
}

#[tokio::test]
async fn left_agent_rejoins_with_new_generation() {
    let agents = pool(3).await;
    agents[2].leave().await;
    agents[2].stop().await;
    until_status(&agents[0], "s3", MemberStatus::Left).await;
    let returned = start(Announcement {
        generation: 101,
        ..announcement("s3", 3)
    });
    join(&returned, &agents[1]).await;
    for agent in &agents[..2] {
        until_status(agent, "s3", MemberStatus::Alive).await;
    }
}

#[tokio::test]
async fn left_agent_cannot_join_or_be_joined() {
    let agents = pool(2).await;
    agents[1].leave().await;
    let out = agents[1].join(&[agents[0].local_addr()]).await;
    assert!(matches!(out.failed[0].1, crate::GossipError::Stopped));
    let late = start(announcement("s3", 3));
    let into = late.join(&[agents[1].local_addr()]).await;
    assert!(matches!(
        into.failed[0].1,
        crate::GossipError::LeavingThere { .. }
    ));
    assert_eq!(late.members().len(), 1);
}

#[tokio::test]
async fn force_leave_reaches_all_members() {
    let agents = pool(3).await;
    agents[2].stop().await;
    for agent in &agents[..2] {
        until_status(agent, "s3", MemberStatus::Failed).await;
    }
    agents[0].force_leave("S3", false).await.unwrap();
    for agent in &agents[..2] {
        until_status(agent, "s3", MemberStatus::Left).await;
    }
}

#[tokio::test]
async fn pruned_member_is_forgotten_by_everybody_and_may_return() {
    let agents = pool(3).await;
    agents[2].stop().await;
    for agent in &agents[..2] {
        until_status(agent, "s3", MemberStatus::Failed).await;
    }
    agents[0].force_leave("s3", true).await.unwrap();
    for agent in &agents[..2] {
        until(agent, |members| members.len() == 2).await;
    }
    let newcomer = start(announcement("s4", 4));
    join(&newcomer, &agents[1]).await;
    assert_eq!(newcomer.members().len(), 3, "forgotten for newcomers too");
    let returned = start(Announcement {
        generation: 101,
        ..announcement("s3", 3)
    });
    join(&returned, &agents[1]).await;
    until_status(&agents[0], "s3", MemberStatus::Alive).await;
}

#[tokio::test]
async fn force_leave_needs_no_earlier_verdict_and_spares_a_running_member() {
    let agents = pool(3).await;
    agents[2].stop().await;
    for name in ["s1", "s2", "s3"] {
        agents[0].force_leave(name, true).await.unwrap();
    }
    assert_eq!(alive(&agents[0].members()), ["s1", "s2"]);
    until(&agents[1], |members| members.len() == 2).await;
    assert_eq!(alive(&agents[1].members()), ["s1", "s2"]);
    let error = agents[0].force_leave("s9", false).await.unwrap_err();
    assert_eq!(error.to_string(), "No node found with name 's9'");
}

#[tokio::test]
async fn gossip_ends_when_it_is_stopped() {
    let agent = start(announcement("s1", 1));
    agent.stop().await;
    timeout(DEADLINE, agent.ended()).await.unwrap();
    let again = start(Announcement {
        gossip_addr: agent.local_addr(),
        ..announcement("s1", 1)
    });
    drop(again);
    let config = GossipConfig {
        bind: agent.local_addr(),
        ..config(announcement("s1", 1))
    };
    drop(agent);
    assert!(Gossip::start(config).is_ok(), "the port is free again");
}

#[tokio::test]
async fn new_owner_of_suspect_address_is_not_joined() {
    let of_cluster = |name, number| {
        start(Announcement {
            cluster: cluster(1),
            ..announcement(name, number)
        })
    };
    let (asker, dead) = (of_cluster("s1", 1), of_cluster("s2", 2));
    join(&dead, &asker).await;
    until(&asker, |members| alive(members).len() == 2).await;
    let bind = dead.local_addr();
    dead.stop().await;
    drop(dead);
    let blank = Gossip::start(GossipConfig {
        bind,
        ..config(announcement("blank", 3))
    })
    .unwrap();
    // The old member is probed at the address that the blank agent has now.
    until_status(&asker, "s2", MemberStatus::Failed).await;
    assert_eq!(alive(&blank.members()), ["blank"]);
    assert_eq!(alive(&asker.members()), ["s1"]);
}

#[tokio::test]
async fn gossip_ends_when_its_last_handle_is_dropped() {
    let gossip = start(announcement("s1", 1));
    let (clone, mut members) = (gossip.clone(), gossip.watch());
    drop(gossip);
    join(&start(announcement("s2", 2)), &clone).await;
    drop(clone);
    // The last task drops the sender.
    let ended = async { while members.changed().await.is_ok() {} };
    timeout(DEADLINE, ended).await.unwrap();
}
