//! The page updates itself when the state of an agent changes.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use serde_json::Value;

use crate::chromium::Browser;
use crate::made_up::{Made, ready, waiting, why};
use crate::rest::stop_clock;
use crate::timing::assert_time;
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
    // Without a leader, the agent holds some requests for 7 s. The page must not wait for them.
    assert_time(
        Duration::from_secs_f64(shown_ms / 1_000.0),
        Duration::from_secs(5),
    );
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
    assert_time(passed, Duration::from_secs(3));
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
async fn failing_source_shows_its_error_and_next_attempt() {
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
    tab.shows("; next attempt in ").await;
}

#[tokio::test]
async fn next_attempt_is_counted_down_between_answers() {
    let (world, browser) = (World::new(), Browser::start());
    let agent = world.alone().await;
    let tab = browser.tab().await;
    stop_clock(&tab).await;
    // Only the first request is answered, because each answer starts the countdown again.
    let has_answered = AtomicBool::new(false);
    tab.make_up(move |asked| {
        let answer = (asked.path == "agent/why").then(|| Made::new(&waiting("web")))?;
        if has_answered.swap(true, Ordering::Relaxed) {
            return Some(answer.after(Duration::from_hours(1)));
        }
        Some(answer)
    })
    .await;
    tab.open(&agent.page("")).await;
    tab.shows("next attempt in 20 s").await;
    tab.run("seconds += 7").await;
    tab.shows("next attempt in 13 s").await;
    tab.run("seconds += 13").await;
    tab.shows("next attempt now").await;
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
    assert_time(passed, Duration::from_secs(5));
    // The last known data is still shown, in grey.
    tab.shows("1 voter, all here.").await;
    assert_eq!(
        tab.run("document.body.classList.contains('lost')").await,
        true
    );
    let headline = tab
        .run("document.querySelector('.verdict').innerText")
        .await;
    let headline = headline.as_str().unwrap();
    assert!(
        headline.contains("no answer") && !headline.contains("ready"),
        "{headline}"
    );
    tab.shows("May be out of date: the agent is not responding")
        .await;
    tab.click("Keys").await;
    tab.shows("Unknown: the agent is not responding.").await;
    tab.run("history.back()").await;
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
