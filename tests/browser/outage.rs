//! What the page shows when the cluster or its services fail.

use serde_json::{Value, json};

use crate::chromium::Browser;
use crate::made_up::{HOLD, Made, cluster, health, member, peer, ready, why};
use crate::world::World;

#[tokio::test]
async fn lost_quorum_is_red_and_data_comes_from_a_stale_read() {
    let (world, browser) = (World::new(), Browser::start());
    let agent = world.alone().await;
    let tab = browser.tab().await;
    tab.make_up(|asked| {
        let mut lost = ready();
        (lost["Code"], lost["Ready"]) = ("quorum-lost".into(), false.into());
        lost["Line"] = "run `this`".into();
        Some(Made::new(&match asked.path.as_str() {
            "agent/why" => return Some(why(asked, &lost, HOLD)),
            "agent/members" => {
                json!([
                    member(1, "a", 1, true),
                    member(2, "b", 4, true),
                    member(3, "c", 4, true)
                ])
            }
            "operator/raft/configuration" => {
                json!({"Servers": [peer(1, "a", true), peer(2, "b", true), peer(3, "c", true)]})
            }
            // What the former leader last knew.
            "operator/autopilot/state" => {
                json!({"FailureTolerance": 0, "Servers": {"a": health(1, true, 100)}})
            }
            _ => return cluster(asked, "web"),
        }))
    })
    .await;
    tab.open(&agent.page("")).await;
    tab.shows("1 of 3 voters are here. 1 more voter must come back")
        .await;
    tab.until("document.querySelector('.verdict.bad .line')?.innerText === 'run this'")
        .await;
    assert_eq!(
        tab.run("document.body.innerText.includes('healthy')").await,
        false
    );

    tab.open(&agent.page("dc1/services")).await;
    tab.shows("May be out of date").await;
    tab.shows("1 service").await;
    let requests = tab.seen().requests;
    let mut reads = requests.iter().filter(|line| line.contains("ui/services"));
    assert!(reads.all(|line| line.ends_with("?stale")), "{requests:?}");
}

#[tokio::test]
async fn failing_checks_and_warnings_are_shown_and_fit_a_phone() {
    let (world, browser) = (World::new(), Browser::start());
    let agent = world.alone().await;
    let body = json!({
        "Node": "far", "Address": "192.0.2.1", "Service": {"Service": "web", "Tags": ["t".repeat(90)]},
        "Check": {"Name": "up", "ServiceID": "web", "Notes": "call Ann", "Output": "a line\n".repeat(30) + "last"},
    });
    let registered = agent
        .ask("PUT /v1/catalog/register", body.to_string().as_bytes())
        .await;
    assert_eq!(registered.0, 200);
    let tab = browser.tab().await;
    let mut warned = ready();
    warned["Warnings"] = json!([{"Code": "disk", "Line": "nearly full", "Advice": "Free space."}]);
    warned["Findings"] = warned["Warnings"].clone();
    tab.make_up(move |asked| (asked.path == "agent/why").then(|| why(asked, &warned, HOLD)))
        .await;
    let size = json!({"width": 375, "height": 700, "deviceScaleFactor": 1, "mobile": false});
    tab.call("Emulation.setDeviceMetricsOverride", size).await;
    for (path, texts) in [
        ("", ["disk: nearly full", "1 critical check"]),
        ("dc1/nodes", ["ready, 1 warning", "1 critical"]),
        ("dc1/services/web", ["a line …", "Notes: call Ann"]),
    ] {
        tab.open(&agent.page(path)).await;
        for text in texts {
            tab.shows(text).await;
        }
        let cut = "[...document.querySelectorAll('.scroll')].some((it) => it.scrollWidth > it.clientWidth)";
        assert_eq!(tab.run(cut).await, Value::Bool(false), "{path}");
    }
    assert_eq!(
        tab.run("document.body.innerText.includes('last')").await,
        false
    );
}

#[tokio::test]
async fn each_finding_is_shown_once_and_a_failed_lookup_is_no_missing_server() {
    let (world, browser) = (World::new(), Browser::start());
    let agent = world.alone().await;
    let tab = browser.tab().await;
    let (denied, entry) = (
        "not allowed: ec2:DescribeInstances",
        "provider=aws tag_key=role",
    );
    let report = json!({
        "Code": "credentials", "Line": denied, "Advice": "Grant it.", "Ready": false,
        "SinceSeconds": 1.0, "Missing": [entry],
        "Founding": {"Expect": 3, "Here": ["n1"], "Silent": [entry]},
        "Findings": [
            {"Check": "discovery", "Result": "failed", "Code": "credentials", "Line": denied},
            {"Check": "", "Result": "warning", "Code": "disk", "Line": "full", "Advice": "Free space."},
        ],
    });
    tab.make_up(move |asked| (asked.path == "agent/why").then(|| why(asked, &report, HOLD)))
        .await;
    tab.open(&agent.page("")).await;
    tab.shows("Free space.").await;
    assert_eq!(
        tab.run("document.querySelector('.verdict .line').innerText")
            .await,
        denied
    );
    let page = tab.run("document.body.innerText").await.to_string();
    assert!(
        page.matches(denied).count() == 1 && !page.contains(entry),
        "{page}"
    );
}
