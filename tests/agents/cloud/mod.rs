//! Agents that know their place, and providers that are programs.

#[cfg(feature = "aws")]
pub(crate) mod aws;
mod plugin_calls;
mod plugins;
mod protocol;
mod restored;

use std::collections::BTreeSet;

use crate::agents::serving::dns::ask;
use crate::support::{Agent, STEADY, World, eventually, ready, vote};

const WEB: &str = r#"-hcl=service { name = "web" }"#;

/// The addresses of the service `web`; `None` without an answer.
pub(crate) async fn web_at(agent: &Agent) -> Option<BTreeSet<String>> {
    let answer = ask(agent.addr(), "web.service.consul.").await?;
    Some(
        answer
            .answers
            .iter()
            .map(|it| it.data.to_string())
            .collect(),
    )
}

/// Waits until `web` resolves to exactly these agents.
pub(crate) async fn web_is(at: &Agent, agents: &[&Agent]) {
    let expected: BTreeSet<_> = agents.iter().map(|it| it.addr().to_string()).collect();
    eventually(&format!("web resolves to {expected:?}"), || async {
        (web_at(at).await? == expected).then_some(())
    })
    .await;
}

async fn warns(agent: &Agent, code: &str, is_raised: bool) {
    eventually(&format!("{code} is raised: {is_raised}"), || async {
        (agent.try_get("/v1/agent/why").await?.1.contains(code) == is_raised).then_some(())
    })
    .await;
}

#[tokio::test]
async fn dns_prefers_the_own_zone_until_too_few_instances_are_left() {
    let (world, zone) = (World::new(), |it| {
        format!(r#"-hcl=locality {{ region = "r" zone = "{it}" }}"#)
    });
    let join = format!("-retry-join={}", world.addr(1));
    let server = &world.servers(
        1,
        &[WEB, &zone("a"), "-hcl=dns_config { prefer_zone = true }"],
    )[0];
    let [near, far] = [(2, "a"), (3, "b")].map(|(n, it)| world.agent(n, &[&join, WEB, &zone(it)]));
    ready(&far).await;
    web_is(&far, &[server, &near, &far]).await;
    web_is(server, &[server, &near]).await;
    assert_eq!(
        near.put("/v1/agent/maintenance?enable=true", "").await.0,
        200
    );
    web_is(server, &[server, &far]).await;
}

#[tokio::test]
async fn failed_client_goes_after_the_timeout_that_it_has_advertised() {
    let world = World::new();
    let (server, join) = (
        &world.servers(1, &[])[0],
        format!("-retry-join={}", world.addr(1)),
    );
    let mut brief = world.agent(
        2,
        &[&join, WEB, r#"-hcl=advertise_reconnect_timeout = "1s""#],
    );
    let mut usual = world.agent(3, &[&join, WEB]);
    web_is(server, &[&brief, &usual]).await;
    usual.kill().await;
    web_is(server, &[&brief]).await;
    brief.kill().await;
    eventually("n2 is out of the catalog", || async {
        (server.catalog().await == ["n1", "n3"]).then_some(())
    })
    .await;
    assert_eq!(server.members(4).await, ["n3"]);
    brief.restart();
    web_is(server, &[&brief]).await;
}

#[tokio::test]
#[ignore = "waits for a dead voter"]
async fn vote_moves_to_a_new_zone_and_a_spare_replaces_a_dead_voter() {
    let world = World::new();
    let start = |n, zone| {
        let flags = [
            "-server",
            "-bootstrap-expect=3",
            STEADY,
            r#"-hcl=autopilot { redundancy_zone_tag = "az" server_stabilization_time = "1s" }"#,
            &format!("-node-meta=az:{zone}"),
            &format!("-retry-join={}", world.addr(1)),
        ];
        world.agent(n, &flags)
    };
    let mut servers = [start(1, "a"), start(2, "a"), start(3, "b")];
    warns(&servers[2], "voters-in-one-zone", true).await;
    let mut new = start(4, "c");
    let spare = eventually("a server of the zone a is a spare", || async {
        let raft = servers[2]
            .try_get("/v1/operator/raft/configuration")
            .await?
            .1;
        let raft: serde_json::Value = serde_json::from_str(&raft).ok()?;
        let is_spare = |name| {
            raft["Servers"]
                .as_array()
                .unwrap()
                .iter()
                .any(|it| it["Node"] == name && it["Voter"] == false)
        };
        ["n1", "n2"].into_iter().position(is_spare)
    })
    .await;
    vote(&[&servers[1 - spare], &servers[2], &new]).await;
    warns(&servers[2], "voters-in-one-zone", false).await;
    ready(&servers[spare]).await;

    servers[1 - spare].kill().await;
    vote(&[&servers[spare], &servers[2], &new]).await;
    new.kill().await;
    eventually("the other two take a write", || async {
        (servers[spare].try_put("/v1/kv/after", "x").await? == 200).then_some(())
    })
    .await;
}

#[tokio::test]
#[ignore = "waits for the warning of too few voters"]
async fn stopped_voters_give_up_their_votes_down_to_bootstrap_expect() {
    let world = World::new();
    let flags = [
        "-server",
        "-bootstrap-expect=3",
        STEADY,
        r#"-hcl=autopilot { server_stabilization_time = "1s" last_contact_threshold = "10s" }"#,
        &format!("-retry-join={}", world.addr(1)),
    ];
    let mut servers = [1, 2, 3, 4, 5].map(|n| world.agent(n, &flags));
    vote(&servers.each_ref()).await;
    // Three of five would be a majority.
    for server in &mut servers[2..] {
        server.signal("TERM").await;
        server.ended().await;
    }
    eventually("the other two take a write", || async {
        (servers[0].try_put("/v1/kv/after", "x").await? == 200).then_some(())
    })
    .await;
    warns(&servers[0], "failed servers still count", true).await;
    assert_eq!(servers[0].put("/v1/agent/force-leave/n5", "").await.0, 200);
    warns(&servers[0], "expected servers vote", true).await;
}

#[tokio::test]
#[ignore = "needs six servers that answer in time"]
async fn voters_that_stop_together_leave_their_votes_to_new_servers() {
    let world = World::new();
    let slow =
        r#"-hcl=autopilot { server_stabilization_time = "1h" last_contact_threshold = "10s" }"#;
    let join = format!("-retry-join={}", world.addr(1));
    let start = |n| world.agent(n, &["-server", "-bootstrap-expect=3", STEADY, slow, &join]);
    let mut old = [1, 2, 3].map(start);
    vote(&old.each_ref()).await;
    let new = [4, 5, 6].map(start);
    for server in old.iter().chain(&new) {
        server.write("before", "1").await;
        server.holds("before").await;
        server.sees(6).await;
    }
    futures_util::future::join_all(old.iter().map(|server| server.signal("TERM"))).await;
    for server in &mut old {
        server.ended().await;
    }
    vote(&new.each_ref()).await;
}
