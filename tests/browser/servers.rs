//! The servers, as gossip and raft see them.

use serde_json::json;

use crate::chromium::Browser;
use crate::made_up::{HOLD, Made, health, member, peer, ready, why};
use crate::world::World;

#[tokio::test]
async fn killed_voter_is_shown_with_failure_tolerance() {
    let (world, browser) = (World::new(), Browser::start());
    let (first, second) = (world.of_three(1), world.of_three(2));
    let mut third = world.of_three(3);
    first.ready().await;
    let tab = browser.tab().await;
    tab.open(&first.page("dc1/server-status")).await;
    tab.shows("3 voters, all here. 1 more may fail").await;
    third.kill().await;
    tab.shows("2 of 3 voters are here. No other may fail").await;
    let row = "[...document.querySelectorAll('tbody tr')].find((row) => row.innerText.startsWith('n3'))?.innerText";
    let row = tab.run(row).await;
    assert!(row.as_str().unwrap().contains("voter is down"), "{row}");
    drop(second);
}

#[tokio::test]
async fn largest_prefix_and_its_writer_are_shown() {
    let (world, browser) = (World::new(), Browser::start());
    let agent = world.alone().await;
    for n in 0..3 {
        agent
            .put(&format!("app/flood/{n}"), &vec![b'x'; 500_000])
            .await;
    }
    let tab = browser.tab().await;
    tab.open(&agent.page("dc1/server-status")).await;
    tab.shows("The state takes 1.4 MiB of").await;
    for (table, row) in [
        ("Largest prefixes", "app/flood/\t3\t1.4 MiB"),
        ("Busiest callers", "1.4 MiB"),
    ] {
        let text = tab
            .run(&format!(
                "document.querySelector('[aria-label=\"{table}\"] tbody tr').innerText"
            ))
            .await;
        assert!(text.as_str().unwrap().contains(row), "{text}");
    }
    tab.keep_screenshot("limits").await;
}

#[tokio::test]
async fn gossip_and_raft_differences_have_labels() {
    let (world, browser) = (World::new(), Browser::start());
    let agent = world.alone().await;
    let tab = browser.tab().await;
    tab.make_up(|asked| {
        let mut moved = peer(5, "moved", true);
        moved["Address"] = "192.0.2.99:8300".into();
        Some(Made::new(&match asked.path.as_str() {
            "agent/why" => return Some(why(asked, &ready(), HOLD)),
            "agent/members" => json!([
                member(1, "leads", 1, true), member(2, "slow", 1, true), member(3, "failed", 4, true),
                member(4, "new", 1, true), member(5, "moved", 1, true), member(6, "learns", 1, true),
            ]),
            "operator/raft/configuration" => json!({"Servers": [
                peer(1, "leads", true), peer(2, "slow", true), peer(3, "failed", true), moved,
                peer(6, "learns", false), peer(7, "(unknown)", true),
            ]}),
            "operator/autopilot/state" => json!({"FailureTolerance": 0, "Servers": {
                "a": health(1, true, 100), "b": health(2, false, 90), "c": health(6, true, 0),
            }}),
            "operator/why" => json!([{"Node": "new", "ID": "id-4", "Code": "joining", "Line": "waiting to be added", "Missing": [], "Error": ""}]),
            _ => return None,
        }))
    })
    .await;
    tab.open(&agent.page("dc1/overview")).await;
    tab.shows("3 of 5 voters are here.").await;
    tab.shows("waiting to be added").await;
    tab.shows("10 entries").await;
    let rows = tab.run("Object.fromEntries([...document.querySelectorAll('tbody tr')].map((row) => [row.cells[0].firstChild.textContent, row.innerText]))").await;
    for (name, texts) in [
        ("leads", &["leader", "healthy", "0 entries"][..]),
        ("slow", &["not healthy", "12ms", "10 entries"]),
        ("failed", &["failed", "voter is down"]),
        (
            "(unknown)",
            &[
                "not known",
                "unknown voter",
                "quorate operator raft remove-peer -id=id-7",
            ],
        ),
        (
            "new",
            &[
                "alive",
                "not yet a Raft peer",
                "joining: waiting to be added",
            ],
        ),
        ("moved", &["moved", "192.0.2.99:8300"]),
        ("learns", &["non-voter", "healthy", "not known"]),
    ] {
        let row = rows[name].as_str().unwrap_or_default();
        for text in texts {
            assert!(row.contains(text), "{name} has no `{text}`: {row}");
        }
    }
}

#[tokio::test]
async fn first_page_shows_the_cluster_and_a_service_its_failing_instance_first() {
    let (world, browser) = (World::new(), Browser::start());
    let agent = world.alone().await;
    for (node, zone, status) in [
        ("a", "z1", "passing"),
        ("b", "z1", "passing"),
        ("c", "z2", "critical"),
    ] {
        let body = json!({
            "Node": node, "Address": "192.0.2.1", "NodeMeta": {"quorate-zone": zone},
            "Service": {"ID": format!("web-{node}"), "Service": "web",
                "Ports": [{"Name": "http", "Port": 80, "Default": true}]},
            "Check": {"Name": "disk", "Status": status},
        });
        let body = body.to_string();
        let (status, _) = agent.ask("PUT /v1/catalog/register", body.as_bytes()).await;
        assert_eq!(status, 200);
    }
    let tab = browser.tab().await;
    tab.open(&agent.page("")).await;
    for text in [
        "z1: 2",
        "z2: 1",
        "none is scheduled",
        "1 unhealthy service",
        "disk on c",
    ] {
        tab.shows(text).await;
    }
    tab.keep_screenshot("glance").await;
    tab.open(&agent.page("dc1/nodes")).await;
    tab.until("document.querySelector('tbody th')?.innerText === 'c'")
        .await;
    tab.open(&agent.page("dc1/services/web")).await;
    tab.shows("2 of 3 instances passing").await;
    tab.shows("http:80").await;
    let first = "document.querySelector('[aria-label=Instances] tbody th').innerText";
    assert_eq!(tab.run(first).await, "web-c");
    tab.keep_screenshot("failing-instance").await;
}

#[tokio::test]
async fn new_warning_renews_the_panels_at_once() {
    let (world, browser) = (World::new(), Browser::start());
    let agent = world.alone().await;
    let tab = browser.tab().await;
    // The page's clock stands still, so that no answer is asked for again because of its age.
    let still = json!({"source": "performance.now = () => 1"});
    tab.call("Page.addScriptToEvaluateOnNewDocument", still)
        .await;
    let three = |status: u8| {
        move |asked: &crate::made_up::Asked| {
            let mut told = ready();
            if status != 1 {
                told["Warnings"] = json!([{"Code": "few-voters", "Line": "c", "Advice": ""}]);
            }
            let members = [(1, "a", 1), (2, "b", 1), (3, "c", status)];
            Some(Made::new(&match asked.path.as_str() {
                "agent/why" => told,
                "agent/members" => json!(members.map(|(n, name, it)| member(n, name, it, true))),
                "operator/raft/configuration" => {
                    json!({"Servers": members.map(|(n, name, _)| peer(n, name, true))})
                }
                "operator/autopilot/state" => json!({"FailureTolerance": 1, "Servers": {}}),
                _ => return None,
            }))
        }
    };
    tab.make_up(three(1)).await;
    tab.open(&agent.page("")).await;
    tab.shows("1 more may fail").await;
    tab.make_up(three(4)).await;
    tab.shows("2 of 3 voters are here. No other may fail").await;
}
