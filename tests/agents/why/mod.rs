//! Every agent reports the right reason code within seconds of a fault, and recovers soon after the
//! fault is fixed.

mod clients;
#[cfg(feature = "aws")]
mod cloud;
mod clusters;
mod corrected;
mod fleet;
mod survivors;
mod tls;
mod unheard;

use std::time::{Duration, Instant};

use serde_json::Value;

use crate::support::{Agent, Clock, Door, World, assert_time, eventually, quorate, ready};

/// Every agent must report the right reason within this time, counted from the moment when all of
/// them listen.
const BOUND: Duration = Duration::from_secs(10);

/// A reason code that may appear late under load, because the cloud SDK retries internally.
const SLOW: &str = "throttled";

/// A gossip key, and another one.
const KEY: &str = "-encrypt=MDEyMzQ1Njc4OWFiY2RlZg==";
const OTHER_KEY: &str = "-encrypt=ZmVkY2JhOTg3NjU0MzIxMA==";

/// The agent's `/v1/agent/why` report; null if it is not listening.
async fn why(agent: &Agent) -> Value {
    match agent.try_get("/v1/agent/why").await {
        Some((200, body)) => serde_json::from_str(&body).unwrap(),
        _ => Value::Null,
    }
}

/// Waits until every agent listens.
async fn listening(agents: &[&Agent]) -> Instant {
    for agent in agents {
        agent.get("/v1/status/live").await;
    }
    Instant::now()
}

/// Waits until every agent reports the code, within the time limit. Returns the reports.
async fn all_say(fault: Instant, code: &str, agents: &[&Agent]) -> Vec<Value> {
    all_miss(fault, code, None, agents).await
}

/// Like [`all_say`], and checks the list of missing servers.
async fn all_miss(
    fault: Instant,
    code: &str,
    missing: Option<&[&str]>,
    agents: &[&Agent],
) -> Vec<Value> {
    let mut output = Vec::new();
    for agent in agents {
        let what = format!("{} says {code}, {missing:?}", agent.addr());
        let found = eventually(&what, || async {
            let output = why(agent).await;
            let is_it = output["Code"] == code
                && missing.is_none_or(|missing| listed(&output, "Missing") == missing);
            is_it.then_some(output)
        });
        let found = found.await;
        let line = found["Line"].as_str().unwrap();
        let took = fault.elapsed();
        println!("{code} on {} after {took:.1?}: {line}", agent.addr());
        output.push(found);
    }
    let took = fault.elapsed();
    if code != SLOW {
        assert_time(took, BOUND);
    }
    output
}

/// The status codes of the three probes: live, ready, formed.
async fn probes(agent: &Agent) -> [u16; 3] {
    let mut found = [0; 3];
    for (status, probe) in found.iter_mut().zip(["live", "ready", "formed"]) {
        *status = agent.get(&format!("/v1/status/{probe}")).await.0;
    }
    found
}

/// Starts the n-th server with `bootstrap_expect = 3`, a join list and more flags.
fn server(world: &World, n: u8, listed: &[u8], more: &[&str]) -> Agent {
    let mut flags = vec!["-server".to_owned(), "-bootstrap-expect=3".to_owned()];
    flags.extend(world.list(listed.iter().copied()));
    flags.extend(more.iter().map(|flag| (*flag).to_owned()));
    let flags: Vec<&str> = flags.iter().map(String::as_str).collect();
    world.agent(n, &flags)
}

fn listed(output: &Value, key: &str) -> Vec<String> {
    let list = output[key].as_array().unwrap();
    list.iter()
        .map(|text| text.as_str().unwrap().to_owned())
        .collect()
}

#[tokio::test]
async fn too_few_servers_report_missing_count_until_ready() {
    let world = World::new();
    let two = [1, 2].map(|n| server(&world, n, &[1, 2], &[]));
    let client = world.agent(7, &[&world.list([1])[0]]);
    let [first, second] = &two;
    let fault = listening(&[first, second, &client]).await;
    let output = all_say(fault, "waiting-for-servers", &[first, second, &client]).await;
    let line = output[0]["Line"].as_str().unwrap().to_owned();
    assert!(line.starts_with("2 of 3 servers are here: "), "{line}");
    assert_eq!(listed(&output[0], "Missing"), ["1 more server"]);
    for agent in [first, second, &client] {
        assert_eq!(probes(agent).await, [200, 503, 503]);
        let (_, body) = agent.get("/v1/status/ready").await;
        assert!(body.starts_with("waiting-for-servers: "), "{body}");
        agent
            .logged("agent is not ready: reason=waiting-for-servers")
            .await;
    }
    let asked = quorate(&["info", "-why"], Some(format!("{}:8500", first.addr()))).await;
    assert_eq!(asked.code, Some(2), "{asked:?}");
    let line = format!("waiting-for-servers: {line}\n");
    assert!(asked.stdout.starts_with(&line), "{asked:?}");
    println!("{}", asked.stdout);
    let cured = Instant::now();
    let third = server(&world, 3, &[1, 2], &[]);
    for agent in [first, second, &third, &client] {
        ready(agent).await;
        println!("ready on {} after {:.1?}", agent.addr(), cured.elapsed());
        assert_eq!(probes(agent).await, [200, 200, 200]);
        agent.logged("agent is ready: reason=ready").await;
    }
    let asked = quorate(&["info", "-why"], Some(format!("{}:8500", client.addr()))).await;
    assert_eq!(asked.code, Some(0), "{asked:?}");
    let (_, metrics) = third.get("/v1/agent/metrics?format=prometheus").await;
    for line in [
        "quorate_why{code=\"ready\"} 1",
        "quorate_why{code=\"waiting-for-servers\"} 0",
        "quorate_ready 1",
        "quorate_serf_lan_members 4",
    ] {
        assert!(metrics.contains(line), "{line}:\n{metrics}");
    }
}

#[tokio::test]
async fn isolated_servers_report_only_self() {
    let world = World::new();
    let three = [1, 2, 3].map(|n| server(&world, n, &[n], &[]));
    let [first, second, third] = &three;
    let fault = listening(&[first, second, third]).await;
    for output in all_say(fault, "only-self", &[first, second, third]).await {
        assert_eq!(output["Sources"][0]["Code"], "only-self");
    }
    // There was no error: the agent only found itself.
    first.logged("reason=only-self").await;
    assert!(!first.log_text().contains("Join cluster failed"));
}

#[tokio::test]
async fn key_mismatch_names_other_server() {
    let world = World::new();
    let three = [(1, KEY), (2, KEY), (3, OTHER_KEY)];
    let three = three.map(|(n, key)| server(&world, n, &[1, 2, 3], &[key]));
    let [first, second, third] = &three;
    let fault = listening(&[first, second, third]).await;
    all_say(fault, "gossip-key-mismatch", &[first, second, third]).await;
    // An incoming connection reveals the mismatch, but not the peer's address. An agent learns that
    // only from its own attempt to join, which may come later.
    let address = format!("{}:8301", world.addr(3));
    for server in [first, second] {
        eventually("n3 is named", || async {
            (listed(&why(server).await, "Missing") == [address.as_str()]).then_some(())
        })
        .await;
    }
    eventually("n3 says what to do", || async {
        let output = why(third).await;
        let line = output["Line"].as_str()?;
        line.contains("set the same `encrypt`").then_some(())
    })
    .await;
}

#[tokio::test]
async fn expect_mismatch_names_each_value() {
    let world = World::new();
    let mut three = vec![
        server(&world, 1, &[1, 2, 3], &[]),
        server(&world, 2, &[1, 2, 3], &[]),
    ];
    let list = world.list(1..=3);
    let mut flags = vec!["-server", "-bootstrap-expect=5"];
    flags.extend(list.iter().map(String::as_str));
    three.push(world.agent(3, &flags));
    let all: Vec<&Agent> = three.iter().collect();
    let fault = listening(&all).await;
    let output = all_say(fault, "expect-mismatch", &all).await;
    assert_eq!(
        output[0]["Line"],
        "this server has bootstrap_expect = 3, n3 has bootstrap_expect = 5"
    );
}

#[tokio::test]
async fn silent_server_port_is_reported_on_both_sides() {
    let world = World::new();
    let list = world.list(1..=3);
    // The last server has the highest node id, so it waits for the proposal of another one.
    let ids = [1, 2, 3].map(|n| format!("-node-id=00000000-0000-0000-0000-00000000000{n}"));
    let flags = |id: usize| {
        let mut flags = vec!["-server", "-bootstrap-expect=3", ids[id].as_str()];
        flags.extend(list.iter().map(String::as_str));
        flags
    };
    let (third, gate) = world.gated(3, &flags(2)).await;
    gate.set(Door::Silent);
    let first = world.agent(1, &flags(0));
    let second = world.agent(2, &flags(1));
    let fault = listening(&[&first, &second, &third]).await;
    let code = "waiting-unknown-peers";
    all_miss(fault, code, Some(&["n3"]), &[&first, &second]).await;
    let code = "server-port-unreached";
    let output = all_miss(fault, code, Some(&["n3"]), &[&third]).await;
    assert!(output[0]["Line"].as_str().unwrap().ends_with("n1, n2"));
    let cured = Instant::now();
    gate.set(Door::Open);
    for agent in [&first, &second, &third] {
        ready(agent).await;
        println!("ready on {} after {:.1?}", agent.addr(), cured.elapsed());
    }
}

#[tokio::test]
async fn duplicate_node_id_stops_server_and_is_reported() {
    let world = World::new();
    let id = "-node-id=00000000-0000-0000-0000-0000000000aa";
    let first = server(&world, 1, &[1, 2, 3], &[]);
    let holder = server(&world, 3, &[1, 2, 3], &[id]);
    for agent in [&first, &holder] {
        agent.sees(2).await;
    }
    let fault = Instant::now();
    let mut second = server(&world, 2, &[1, 2, 3], &[id]);
    for output in all_say(fault, "node-id-conflict", &[&first, &holder]).await {
        let line = output["Line"].as_str().unwrap();
        assert!(line.contains("0000000000aa"), "{line}");
        assert!(line.contains(&world.addr(2).to_string()), "{line}");
    }
    assert_eq!(second.ended().await, Some(1));
    let last = second.logged("agent failed").await;
    assert!(last.contains("error=\"node-id-conflict: "), "{last}");
}

#[tokio::test]
async fn single_server_whose_join_name_does_not_resolve_is_told_a_way_out_that_works() {
    let world = World::new();
    let flags = [
        "-server",
        "-bootstrap-expect=1",
        "-retry-join=no-such-host.invalid",
    ];
    let mut server = world.agent(1, &flags);
    eventually("it names the way out", || async {
        let (_, body) = server.try_get("/v1/agent/why").await?;
        (body.contains("waits for this entry") && body.contains("bootstrap_safety")).then_some(())
    })
    .await;
    server.kill().await;
    let server = world.agent(1, &[&flags[..], &["-bootstrap-safety=open"]].concat());
    server.led().await;
}

#[tokio::test]
async fn source_that_does_not_resolve_is_named_with_its_error_and_next_attempt() {
    let world = World::new();
    let source = "-retry-join=no-such-host.invalid";
    let three = [1, 2, 3].map(|n| server(&world, n, &[], &[source]));
    let [first, second, third] = &three;
    let fault = listening(&[first, second, third]).await;
    for output in all_say(fault, "discovery-failed", &[first, second, third]).await {
        let source = &output["Sources"][0];
        assert_eq!(source["Source"], "no-such-host.invalid");
        assert!(!source["Error"].as_str().unwrap().is_empty(), "{output}");
        let next = source["NextAttemptSeconds"].as_f64();
        assert!(next.is_some() || source["Doing"] != "waiting", "{output}");
    }
}

#[tokio::test]
async fn servers_without_bootstrap_expect_wait_to_be_added() {
    let world = World::new();
    let list = world.list([1, 2]);
    let two = [1, 2].map(|n| world.agent(n, &["-server", &list[0], &list[1]]));
    let [first, second] = &two;
    let fault = listening(&[first, second]).await;
    all_say(fault, "found-not-asked", &[first, second]).await;
}

#[tokio::test]
async fn clock_skew_does_not_block_readiness() {
    let world = World::new();
    let clock = Clock::new(&world);
    let list = world.list(1..=3);
    let mut flags = vec!["-server", "-bootstrap-expect=3"];
    flags.extend(list.iter().map(String::as_str));
    let days = [0, 2, -2];
    let three = [1, 2, 3].map(|n: u8| {
        let off = days[usize::from(n) - 1] * 86_400;
        world.agent_in(n, &flags, clock.env(off))
    });
    let [first, second, third] = &three;
    let fault = listening(&[first, second, third]).await;
    all_say(fault, "ready", &[first, second, third]).await;
    let since = why(second).await["Since"].as_str().unwrap().to_owned();
    let here = why(first).await["Since"].as_str().unwrap().to_owned();
    assert_ne!(since[..10], here[..10], "the clock is not off");
    second.logged("days behind that of n2").await;
}

#[tokio::test]
async fn status_info_and_log_show_the_same_findings_without_waiting_for_a_leader() {
    let world = World::new();
    let entry = format!(
        "-retry-join=provider=file path={}",
        world.path("absent").display()
    );
    // A command that waited for the leader would outlast the test.
    let agent = server(
        &world,
        1,
        &[],
        &[&entry, "-hcl=performance { rpc_hold_timeout = \"10m\" }"],
    );
    let report = eventually("the lookup has failed", || async {
        let report = why(&agent).await;
        let first = &report["Findings"][0];
        (first["Check"] == "discovery" && first["Result"] == "failed").then_some(report)
    })
    .await;
    let error = report["Sources"][0]["Error"].as_str().unwrap();
    let advice = report["Advice"].as_str().unwrap();
    let second = report["Findings"][1]["Code"].as_str().unwrap();
    for command in [&["status"][..], &["info", "-why"]] {
        let shown = quorate(command, Some(agent.url(""))).await;
        assert_eq!(shown.code, Some(2));
        for part in [error, advice, second] {
            assert!(shown.stdout.contains(part), "{part}: {shown:?}");
        }
        assert!(!shown.stdout.contains("0 critical"), "{shown:?}");
    }
    agent.logged(advice).await;
}
