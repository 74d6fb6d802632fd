//! The warnings that agents report, on the overview and on a node's page.

use serde_json::json;

use crate::chromium::Browser;
use crate::made_up::{HOLD, Made, cluster, ready, why};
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

    // A leader of an earlier release has only its own warnings.
    tab.make_up(|asked| match asked.path.as_str() {
        "agent/why" => Some(why(asked, &ready(), HOLD)),
        "operator/fleet" => Some(Made {
            status: 500,
            body: "the leader is too old".to_owned(),
            ..Made::new(&json!(null))
        }),
        "operator/warnings" => Some(Made::new(&json!([{"Code": "dead-voters"}]))),
        _ => cluster(asked, "web"),
    })
    .await;
    tab.open(&agent.page("")).await;
    tab.shows("Unavailable: the leader is too old").await;
    tab.shows("dead-voters (on the leader)").await;
}
