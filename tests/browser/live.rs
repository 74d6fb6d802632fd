//! The page updates itself when the state of an agent changes.

use std::time::{Duration, Instant};

use serde_json::Value;

use crate::chromium::Browser;
use crate::made_up::{Made, ready, why};
use crate::timing::record_time;
use crate::world::World;

/// Records every text that a screen reader would read out.
const HEARD: &str = "(() => { window.heard = []; const line = document.querySelector('.unseen');
    new MutationObserver(() => heard.push(line.textContent)).observe(line, { childList: true, characterData: true, subtree: true });
    window.isSame = true; return true; })()";

#[tokio::test]
async fn waiting_server_shows_reason_and_becomes_ready_without_reload() {
    let (world, browser) = (World::new(), Browser::start());
    let first = world.of_three(1);
    let tab = browser.tab().await;
    // The page can be opened only once the agent listens.
    crate::eventually::eventually("the first server says why", || async {
        let (_, body) = first.try_ask("GET /v1/agent/why", b"").await?;
        let why: Value = serde_json::from_slice(&body).ok()?;
        (why["Code"] == "waiting-for-servers" || why["Code"] == "waiting-unknown-peers")
            .then_some(())
    })
    .await;
    tab.open(&first.page("")).await;
    tab.shows("What to do").await;
    let shown_ms = tab.run("performance.now()").await.as_f64().unwrap();
    println!("why it waits was shown after {shown_ms:.0} ms");
    // Without a leader, the agent holds some requests for 7 s. The page must not wait for them.
    assert!(shown_ms < 5_000.0, "{shown_ms}");
    let (_, body) = first.ask("GET /v1/agent/why", b"").await;
    let why: Value = serde_json::from_slice(&body).unwrap();
    for name in ["Code", "Line", "Advice"] {
        tab.shows(&why[name].as_str().unwrap().replace('`', ""))
            .await;
    }
    for missing in why["Missing"].as_array().unwrap() {
        tab.shows(missing.as_str().unwrap()).await;
    }
    tab.shows("1 of 3 servers are here.").await;

    tab.until(HEARD).await;
    let (second, third) = (world.of_three(2), world.of_three(3));
    first.ready().await;
    let since = Instant::now();
    tab.until("document.querySelector('.verdict.good')").await;
    let passed = since.elapsed();
    record_time(passed, Duration::from_secs(3));
    assert_eq!(
        tab.run("isSame").await,
        true,
        "the page was not loaded anew"
    );
    let heard = tab.run("heard").await;
    let told = heard.as_array().unwrap().iter();
    let told = told.filter(|line| line.as_str().unwrap().starts_with("ready"));
    assert_eq!(told.count(), 1, "{heard}");
    drop((second, third));
}

#[tokio::test]
async fn failing_source_shows_error_and_countdown() {
    let (world, browser) = (World::new(), Browser::start());
    let [key, other] = ["MTIzNDU2Nzg5MDEyMzQ1Ng==", "NjU0MzIxMDk4NzY1NDMyMQ=="];
    let _other = world.agent(
        2,
        &[
            "-server",
            "-bootstrap-expect=1",
            &format!("-encrypt={other}"),
        ],
    );
    let join = format!("-retry-join={}", world.addr(2));
    let first = world.agent(
        1,
        &[
            "-server",
            "-bootstrap-expect=3",
            &join,
            &format!("-encrypt={key}"),
        ],
    );
    let tab = browser.tab().await;
    crate::eventually::eventually("it was refused", || async {
        let (_, body) = first.try_ask("GET /v1/agent/why", b"").await?;
        let why: Value = serde_json::from_slice(&body).ok()?;
        (why["Sources"][0]["Refused"][0]["Address"].is_string()).then_some(())
    })
    .await;
    tab.open(&first.page("")).await;
    tab.shows(&format!(
        "{}:8301 refused: gossip-key-mismatch",
        world.addr(2)
    ))
    .await;
    let (_, body) = first.ask("GET /v1/agent/why", b"").await;
    let why: Value = serde_json::from_slice(&body).unwrap();
    tab.shows(why["Sources"][0]["Error"].as_str().unwrap())
        .await;
    // Records the last elapsed time that was shown for each attempt, in seconds.
    tab.run(
        "window.last = {}; new MutationObserver(() => {
            const told = document.body.innerText.match(/attempt (\\d+); next attempt (?:in (\\d+) s|now)/);
            if (told) { const own = (last[told[1]] ??= []); own.push(Number(told[2] ?? 0)); }
        }).observe(document.body, { childList: true, characterData: true, subtree: true }); 1",
    )
    .await;
    // Wait for a retry whose backoff lasted several seconds.
    let last = tab
        .until("(() => { const all = Object.values(last); const ended = all.slice(0, -1).filter((own) => Math.max(...own) > 2); return ended[0]; })()")
        .await;
    let last = last.as_array().unwrap();
    assert!(last.last().unwrap().as_u64().unwrap() <= 1, "{last:?}");
}

#[tokio::test]
async fn killed_agent_is_shown_and_page_reconnects() {
    let (world, browser) = (World::new(), Browser::start());
    let mut agent = world.alone().await;
    let tab = browser.tab().await;
    tab.open(&agent.page("")).await;
    tab.shows("1 voter, all here.").await;
    agent.kill().await;
    let since = Instant::now();
    tab.shows("no answer").await;
    let passed = since.elapsed();
    record_time(passed, Duration::from_secs(5));
    // The last known data is still shown, in grey.
    tab.shows("1 voter, all here.").await;
    assert_eq!(
        tab.run("document.body.classList.contains('lost')").await,
        true
    );
    agent.restart();
    tab.until(
        "!document.body.classList.contains('lost') && document.querySelector('.verdict.good')",
    )
    .await;
}

#[tokio::test]
async fn hung_agent_leaves_rest_of_page_usable() {
    let (world, browser) = (World::new(), Browser::start());
    let agent = world.alone().await;
    let tab = browser.tab().await;
    let hang = Duration::from_mins(1);
    tab.make_up(move |asked| match asked.path.as_str() {
        "agent/why" => Some(why(asked, &ready(), crate::made_up::HOLD)),
        "operator/autopilot/state" => Some(Made::new(&Value::Null).after(hang)),
        _ => None,
    })
    .await;
    tab.open(&agent.page("")).await;
    tab.shows("1 voter, all here.").await;
    tab.click("Nodes").await;
    tab.shows("1 node").await;
}
