//! What the page does not know, or knows only from earlier, is not shown as a fact.

use serde_json::{Value, json};

use crate::chromium::Browser;
use crate::made_up::{Asked, HOLD, Made, cluster, member, ready, why};
use crate::rest::stop_clock;
use crate::tab::Tab;
use crate::world::World;

async fn column_is(tab: &Tab, column: &str, texts: &str) {
    tab.until(&format!(
        "[...document.querySelectorAll('td[data-label={column}]')].map((cell) => cell.innerText).join() === '{texts}'"
    ))
    .await;
}

async fn has(tab: &Tab, text: &str) -> bool {
    let page = tab.run("document.body.innerText").await;
    page.as_str().unwrap().contains(text)
}

/// A fleet of one version in which no agent has a warning.
fn fleet(agents: usize, version: &str, unknown: &[&str]) -> Value {
    json!({
        "Agents": agents, "Versions": {version: agents}, "Warnings": [],
        "Unknown": {"Count": unknown.len(), "Nodes": unknown},
    })
}

#[tokio::test]
async fn vote_is_not_known_without_the_right_to_read_peers() {
    let (world, browser) = (World::new(), Browser::start());
    let agent = world.alone().await;
    let tab = browser.tab().await;
    tab.make_up(|asked| {
        let is_operator = asked.path.starts_with("operator/");
        is_operator.then(|| Made::refusal(403, "Permission denied"))
    })
    .await;
    tab.open(&agent.page("dc1/server-status")).await;
    tab.shows("Not allowed").await;
    column_is(&tab, "Voter", "not known").await;

    tab.make_up(|asked| match asked.path.as_str() {
        "agent/members" => Some(Made::new(&json!([member(9, "new", 1, true)]))),
        _ => None,
    })
    .await;
    tab.open(&agent.page("dc1/server-status")).await;
    column_is(&tab, "Voter", "yes,no").await;
}

#[tokio::test]
async fn reports_are_not_green_while_this_agent_has_a_warning() {
    let (world, browser) = (World::new(), Browser::start());
    let agent = world.alone().await;
    let tab = browser.tab().await;
    let mut warned = ready();
    warned["Warnings"] = json!([{"Code": "few-voters"}]);
    warned["Findings"] = warned["Warnings"].clone();
    tab.make_up(move |asked| match asked.path.as_str() {
        "agent/why" => Some(why(asked, &warned, HOLD)),
        _ => cluster(asked, "web"),
    })
    .await;
    tab.open(&agent.page("")).await;
    tab.shows("version web: 1 agent").await;
    assert!(!has(&tab, "no warning").await);
    // The warning says nothing about another node.
    tab.open(&agent.page("dc1/nodes/other")).await;
    tab.shows("This node reports no warning.").await;
}

#[tokio::test]
async fn totals_have_an_age_and_are_counted_again_if_there_are_more_agents_than_nodes() {
    let (world, browser) = (World::new(), Browser::start());
    let agent = world.alone().await;
    let tab = browser.tab().await;
    let of_size = |size: usize| {
        move |asked: &Asked| match asked.path.as_str() {
            "agent/why" => Some(why(asked, &ready(), HOLD)),
            "operator/fleet" => Some(Made::new(&fleet(size, "0.8.0", &[]))),
            "catalog/nodes" => Some(Made::new(&json!(vec![json!({"Node": "n"}); size]))),
            _ => None,
        }
    };
    stop_clock(&tab).await;
    tab.make_up(of_size(3)).await;
    tab.open(&agent.page("")).await;
    for text in ["3 agents", "3 nodes", "Counted 0 s ago"] {
        tab.shows(text).await;
    }
    tab.make_up(of_size(5)).await;
    // By then the reports are due, but the totals are not.
    tab.run("seconds += 40").await;
    for text in ["5 agents", "5 nodes", "Counted 40 s ago"] {
        tab.shows(text).await;
    }
}

#[tokio::test]
async fn missing_report_is_shown_beside_the_versions() {
    let (world, browser) = (World::new(), Browser::start());
    let agent = world.alone().await;
    let tab = browser.tab().await;
    for version in ["0.9.0", "0.10.0"] {
        tab.make_up(move |asked| {
            (asked.path == "operator/fleet").then(|| Made::new(&fleet(1, version, &["a"])))
        })
        .await;
        tab.open(&agent.page("")).await;
        tab.shows(&format!("version {version}: 1 agent")).await;
        tab.shows("there is no report from").await;
    }
}

#[tokio::test]
async fn enrolled_nodes_say_whether_they_run_and_checks_that_their_output_lags() {
    let (world, browser) = (World::new(), Browser::start());
    let agent = world.alone().await;
    let tab = browser.tab().await;
    tab.make_up(|asked| match asked.path.as_str() {
        "secure-join/nodes" => Some(Made::new(&json!([
            {"Node": "a", "Running": true}, {"Node": "b", "Running": false}, {"Node": "c"},
        ]))),
        _ => cluster(asked, "web"),
    })
    .await;
    tab.open(&agent.page("dc1/acls?enrolled=show")).await;
    column_is(&tab, "Running", "yes,no,not known").await;
    tab.open(&agent.page("dc1/checks")).await;
    tab.shows("its output here may be minutes old").await;
}
