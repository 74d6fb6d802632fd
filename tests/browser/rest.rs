//! Limits on the number of requests that an idle page sends.

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::json;

use crate::chromium::Browser;
use crate::eventually::eventually;
use crate::made_up::{HOLD, cluster, ready, why};
use crate::tab::Tab;
use crate::world::World;

/// Makes time pass this many times faster in every page that the tab opens from now on.
pub(crate) async fn faster(tab: &Tab, times: u32) {
    let script = format!(
        "(() => {{ const [wait, every, now] = [setTimeout, setInterval, performance.now.bind(performance)];
           window.setTimeout = (run, time = 0, ...rest) => wait(run, time / {times}, ...rest);
           window.setInterval = (run, time = 0, ...rest) => every(run, time / {times}, ...rest);
           performance.now = () => now() * {times}; }})()"
    );
    let script = json!({"source": script});
    tab.call("Page.addScriptToEvaluateOnNewDocument", script)
        .await;
}

/// Stops the clock of every page that the tab opens from now on, so that no answer grows old. A
/// test moves it on through the page's variable `seconds`.
pub(crate) async fn stop_clock(tab: &Tab) {
    let script = json!({"source": "window.seconds = 1; performance.now = () => seconds * 1000"});
    tab.call("Page.addScriptToEvaluateOnNewDocument", script)
        .await;
}

/// Waits until this much of the page's own time has passed.
pub(crate) async fn passes(tab: &Tab, span: Duration) {
    let ms = span.as_millis();
    tab.run(&format!(
        "new Promise((done) => {{ setTimeout(() => done(1), {ms}); }})"
    ))
    .await;
}

#[tokio::test]
async fn idle_page_polls_slowly_and_hidden_page_never() {
    const FASTER: u32 = 10;
    let (world, browser) = (World::new(), Browser::start());
    let agent = world.alone().await;
    let tab = browser.tab().await;
    faster(&tab, FASTER).await;
    tab.make_up(|asked| match asked.path.as_str() {
        "agent/why" => Some(why(asked, &ready(), HOLD / FASTER)),
        _ => cluster(asked, "web"),
    })
    .await;
    for path in [
        "",
        "dc1/server-status",
        "dc1/nodes",
        "dc1/services",
        "dc1/kv/web/edit",
    ] {
        // Cancel the previous page's requests.
        tab.open("about:blank").await;
        tab.until("location.href === 'about:blank'").await;
        tab.forget();
        tab.open(&agent.page(path)).await;
        tab.shows("ready").await;
        passes(&tab, Duration::from_secs(1)).await;
        let first = tab.seen().requests;
        // Deduplicate, because on a busy machine some requests have already been repeated.
        let first = first.iter().filter(|line| !line.contains("data:"));
        let first: BTreeSet<_> = first.map(|line| line.split('?').next()).collect();
        // One request for the document, three for the agent and its datacenters, three for the
        // servers, three for what is failing, and four for the cluster at a glance.
        assert!(first.len() <= 14, "{path}: {:?}", tab.seen().requests);
        tab.forget();
        passes(&tab, Duration::from_mins(1)).await;
        let count = tab.seen().requests.len();
        println!("`/ui/{path}` at rest: {count} requests a minute");
        assert!(count <= 30, "{path}: {:?}", tab.seen().requests);
    }
    let hide = "Object.defineProperty(document, 'hidden', { get: () => true, configurable: true }); document.dispatchEvent(new Event('visibilitychange')); 1";
    tab.run(hide).await;
    passes(&tab, Duration::from_secs(1)).await;
    tab.forget();
    passes(&tab, Duration::from_mins(1)).await;
    assert_eq!(tab.seen().requests, Vec::<String>::new());
    tab.run("delete document.hidden; document.dispatchEvent(new Event('visibilitychange')); 1")
        .await;
    eventually("the page asks again", || async {
        (!tab.seen().requests.is_empty()).then_some(())
    })
    .await;
}

#[tokio::test]
async fn eight_tabs_that_are_open_at_once_all_load() {
    let (world, browser) = (World::new(), Browser::start());
    let agent = world.alone().await;
    let mut tabs = Vec::new();
    for _ in 0..8 {
        let tab = browser.tab().await;
        // Emulate focus in all eight tabs, because a hidden tab sends no requests.
        tab.call(
            "Emulation.setFocusEmulationEnabled",
            json!({"enabled": true}),
        )
        .await;
        tab.open(&agent.page("")).await;
        tabs.push(tab);
    }
    for tab in &tabs {
        tab.shows("1 voter, all here.").await;
    }
}
