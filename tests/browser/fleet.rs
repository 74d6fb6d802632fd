//! A fleet: the warnings that its agents report, and lists that its machines must not crowd.

use serde_json::json;

use crate::chromium::Browser;
use crate::made_up::{HOLD, Made, cluster, member, ready, why};
use crate::world::World;

#[tokio::test]
async fn reports_are_quoted_and_unknown_agents_are_not_fine() {
    const WORDS: &str = "<b>run</b> `this`";
    let world = World::new();
    let browser = Browser::start();
    let agent = world.alone().await;
    let tab = browser.tab().await;
    tab.make_up(|asked| match (asked.path.as_str(), asked.query.as_str()) {
        ("agent/why", _) => Some(why(asked, &ready(), HOLD)),
        ("operator/fleet", "") => Some(Made::new(&json!({
            "Agents": 12, "Versions": {"0.7.0": 11, "0.6.0": 1},
            "Unknown": {"Count": 1, "Nodes": ["old-1"]},
            "Warnings": [{"Code": "reload-failed", "Count": 7, "Nodes": ["a", "b", "c"], "Message": WORDS, "Hint": WORDS}],
        }))),
        ("operator/fleet", "node=old-1") => Some(Made::new(&json!({
            "Agents": 1, "Versions": {"0.6.0": 1},
            "Unknown": {"Count": 1, "Nodes": ["old-1"]}, "Warnings": [],
        }))),
        _ => cluster(asked, "web"),
    })
    .await;
    tab.open(&agent.page("")).await;
    for text in [
        "reload-failed on 7 nodes: a, b, c and 4 more",
        "a says:",
        "version 0.7.0: 11 agents",
    ] {
        tab.shows(text).await;
    }
    let quoted = "document.querySelector('blockquote').textContent";
    assert_eq!(tab.run(quoted).await, WORDS.repeat(2));
    tab.keep_screenshot("fleet").await;
    tab.click("old-1").await;
    tab.shows("there is no report from this node").await;
    let is_fine = "document.body.innerText.includes('no warning')";
    assert_eq!(tab.run(is_fine).await, false);
    tab.open(&agent.page("dc1/nodes/web")).await;
    tab.shows("This node reports no warning.").await;

    // Without the reports, the page shows the leader's own warnings.
    tab.make_up(|asked| match asked.path.as_str() {
        "agent/why" => Some(why(asked, &ready(), HOLD)),
        "operator/fleet" => Some(Made::refusal(500, "the leader is too old")),
        "operator/warnings" => Some(Made::new(&json!([{"Code": "few-voters"}]))),
        _ => cluster(asked, "web"),
    })
    .await;
    tab.open(&agent.page("")).await;
    tab.shows("Unavailable: the leader is too old").await;
    tab.shows("few-voters (on the leader)").await;
}

#[tokio::test]
async fn departed_nodes_and_tokens_of_nodes_are_hidden_until_asked_for() {
    const NAMES: &str =
        "[...document.querySelectorAll('tbody th')].map((one) => one.innerText).join()";
    let (world, browser) = (World::new(), Browser::start());
    let agent = world.alone().await;
    let tab = browser.tab().await;
    let of_node = json!({
        "AccessorID": "1", "Description": "of a node", "Local": true,
        "ServiceIdentities": [{"ServiceName": "web", "Datacenters": ["dc1"]}],
    });
    tab.make_up(move |asked| {
        Some(Made::new(&match asked.path.as_str() {
            "agent/why" => return Some(why(asked, &ready(), HOLD)),
            "agent/members" => json!([member(1, "gone", 3, false), member(2, "well", 1, false), member(3, "worried", 1, false)]),
            "operator/fleet" => json!({"Warnings": [{"Code": "reload-failed", "Count": 2, "Nodes": ["worried"]}]}),
            "secure-join/nodes" => json!([{"Node": "well", "AccessorID": "1"}]),
            "acl/tokens" => json!([of_node, {"AccessorID": "2", "Description": "Zoe"}, {"AccessorID": "3", "Description": "ann"}]),
            "acl/token/1" => of_node.clone(),
            "acl/policies" => json!([{"ID": "4", "Name": "shop"}]),
            "acl/roles" | "catalog/nodes" | "health/state/any" => json!([]),
            _ => return None,
        }))
    })
    .await;
    for (path, names) in [
        ("dc1/nodes?status=any", "worried\n▲reload-failed,gone,well"),
        ("dc1/nodes?filter=gon", "gone"),
        ("dc1/nodes", "worried\n▲reload-failed,well"),
        ("dc1/acls", "shop,ann,Zoe"),
        ("dc1/acls?enrolled=show", "shop,ann,of a node,Zoe,well"),
    ] {
        tab.open(&agent.page(path)).await;
        tab.until(&format!("{NAMES} === {}", json!(names))).await;
    }
    tab.click("of a node").await;
    tab.shows("This token belongs to an enrolled node").await;
    assert_eq!(
        tab.run("document.querySelector('button.main')").await,
        json!(null)
    );
    tab.click("Nodes").await;
    tab.shows("reload-failed on 2 nodes: worried and 1 more")
        .await;
}
