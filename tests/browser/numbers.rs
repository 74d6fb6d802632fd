//! Large clusters, many keys, and frequent changes while the page is open.

use std::time::Duration;

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use serde_json::{Value, json};

use crate::chromium::Browser;
use crate::made_up::{Asked, Made, cluster, member, ready, why};
use crate::rest::faster;
use crate::timing::assert_time_with_slack;
use crate::world::World;

#[tokio::test]
async fn thousand_nodes_are_drawn_within_a_second_and_filtered_within_a_tenth() {
    let (world, browser) = (World::new(), Browser::start());
    let agent = world.alone().await;
    let tab = browser.tab().await;
    tab.make_up(|asked| {
        let all = (1..=1_000).map(|n| member(n, &format!("node-{n:04}"), 1, false));
        let nodes =
            (1..=1_000).map(|n| json!({"Node": format!("node-{n:04}"), "Address": "192.0.2.1"}));
        match asked.path.as_str() {
            "agent/why" => Some(why(asked, &ready(), crate::made_up::HOLD)),
            "agent/members" => Some(Made::new(&all.collect())),
            "catalog/nodes" => Some(Made::new(&nodes.collect())),
            _ => None,
        }
    })
    .await;
    // The median of three, since the first load competes with the start of the browser.
    let mut times = Vec::new();
    for load in 0..3 {
        tab.open(&agent.page(&format!("dc1/nodes?load={load}")))
            .await;
        let drawn = tab
            .until("document.querySelectorAll('tbody tr').length === 1000 && performance.now()")
            .await;
        let answered = tab.run("performance.getEntriesByType('resource').find((one) => one.name.endsWith('agent/members')).responseEnd").await;
        times.push(drawn.as_f64().unwrap() - answered.as_f64().unwrap());
    }
    times.sort_by(f64::total_cmp);
    let took = times[1];
    println!("1,000 nodes: drawn {took:.0} ms after the answer");
    assert_time_with_slack(millis(took), Duration::from_secs(1), Duration::from_secs(4));
    // Take the fastest of several attempts, to filter out CPU contention.
    let stroke = tab
        .run(
            "(async () => { const field = document.querySelector('input[type=search]'); const times = [];
               for (const text of ['n', 'no', 'node-00', 'node-000', 'node-0007', '']) {
                 const begin = performance.now(); field.value = text;
                 field.dispatchEvent(new Event('input', { bubbles: true }));
                 await null; await null; document.body.offsetHeight; times.push(performance.now() - begin);
               } return times; })()",
        )
        .await;
    println!("1,000 nodes: ms of each key stroke in the filter: {stroke}");
    let quickest = stroke
        .as_array()
        .unwrap()
        .iter()
        .filter_map(Value::as_f64)
        .fold(f64::MAX, f64::min);
    assert_time_with_slack(
        millis(quickest),
        Duration::from_millis(100),
        Duration::from_secs(4),
    );
    assert_eq!(
        tab.run("document.querySelectorAll('tbody tr').length")
            .await,
        1_000
    );
}

#[tokio::test]
async fn first_page_of_three_servers_and_a_thousand_nodes_is_complete_within_a_second() {
    let (world, browser) = (World::new(), Browser::start());
    let servers = [1, 2, 3].map(|n| world.of_three(n));
    servers[0].ready().await;
    for batch in 0..10 {
        let node = |n| json!({"Node": format!("node-{batch}-{n}"), "Address": "192.0.2.1"});
        let all: Value = (0..100)
            .map(|n| json!({"Node": {"Verb": "set", "Node": node(n)}}))
            .collect();
        let (status, body) = servers[0]
            .ask("PUT /v1/txn", all.to_string().as_bytes())
            .await;
        assert_eq!(status, 200, "{}", String::from_utf8_lossy(&body));
    }
    let is_complete = "document.querySelector('.verdict.good') && document.querySelectorAll('tbody tr.good').length === 3 && performance.now()";
    // The quickest of three: the first also waits for the browser to start and for server health.
    let mut times = Vec::new();
    for _ in 0..3 {
        let tab = browser.tab().await;
        tab.open(&servers[0].page("")).await;
        times.push(tab.until(is_complete).await.as_f64().unwrap());
    }
    println!("the first page was complete after {times:.0?} ms");
    let quickest = times.into_iter().fold(f64::MAX, f64::min);
    assert_time_with_slack(
        millis(quickest),
        Duration::from_secs(1),
        Duration::from_secs(4),
    );
}

#[tokio::test]
async fn large_key_list_is_capped_and_searched_without_values() {
    let (world, browser) = (World::new(), Browser::start());
    let agent = world.alone().await;
    let tab = browser.tab().await;
    tab.make_up(|asked| {
        let prefix = asked.path.strip_prefix("kv/")?.to_owned();
        let names = (0..100_000).map(|n| format!("key-{n:05}"));
        let names = names
            .filter(|name| name.starts_with(&prefix))
            .map(Value::from);
        Some(Made::new(&names.collect()))
    })
    .await;
    tab.open(&agent.page("dc1/kv/")).await;
    tab.shows("The first 1,000 of 100,000.").await;
    assert_eq!(
        tab.run("document.querySelectorAll('tbody tr').length")
            .await,
        1_001
    );
    tab.enter("input[type=search]", "key-0012").await;
    tab.shows("10 names").await;
    let asked = tab.seen().requests;
    assert!(
        asked.iter().any(|line| line.ends_with("/v1/kv/?keys")),
        "{asked:?}"
    );
    assert!(
        !asked.iter().any(|line| line.contains("recurse")),
        "{asked:?}"
    );
}

/// Mocks a changing cluster: node versions and states differ in every list of members.
///
/// The agent's reason code changes with every fourth list. A new code makes the page replace its
/// pending requests, so if the code changed by the clock, a slow machine would never show a list.
fn changing(asked: &Asked, lists: &AtomicUsize, faster: u32) -> Option<Made> {
    match asked.path.as_str() {
        "agent/why" => {
            let mut told = ready();
            told["Code"] = ["ready", "formed"][lists.load(Ordering::Relaxed) / 4 % 2].into();
            Some(why(asked, &told, crate::made_up::HOLD / faster))
        }
        "agent/members" => {
            let now = lists.fetch_add(1, Ordering::Relaxed);
            let all = (1..=200).map(|n| {
                let mut one = member(
                    n,
                    &format!("node-{n:03}"),
                    if (n + now).is_multiple_of(7) { 4 } else { 1 },
                    false,
                );
                one["Tags"]["build"] = format!("0.{now}").into();
                one
            });
            Some(Made::new(&all.collect()))
        }
        _ => cluster(asked, "web"),
    }
}

#[tokio::test]
async fn updates_keep_focus_and_position() {
    let (world, browser) = (World::new(), Browser::start());
    let agent = world.alone().await;
    let tab = browser.tab().await;
    faster(&tab, 100).await;
    let lists = Arc::new(AtomicUsize::default());
    tab.make_up(move |asked| changing(asked, &lists, 100)).await;
    tab.open(&agent.page("dc1/nodes")).await;
    tab.until("document.querySelectorAll('tbody tr').length > 199")
        .await;
    tab.enter("input[type=search]", "node").await;
    // Track a row's position rather than `scrollY`, which the browser adjusts when a line above the
    // rows wraps.
    tab.run("window.rowTop = () => Math.round(document.querySelectorAll('tbody tr')[30].getBoundingClientRect().top); 1").await;
    let version = "Number(document.querySelector('tbody tr').cells[4].innerText.slice(2))";
    for (act, state) in [
        (
            "document.querySelector('input[type=search]').setSelectionRange(2, 3); scrollTo(0, 700)",
            "(() => { const field = document.activeElement; return [field.value, field.selectionStart, field.selectionEnd, rowTop()]; })()",
        ),
        (
            "getSelection().selectAllChildren(document.querySelectorAll('tbody a')[50]); scrollTo(0, 900)",
            "[String(getSelection()), rowTop()]",
        ),
    ] {
        tab.run(act).await;
        let before = tab.run(state).await;
        let first = tab.run(version).await.as_f64().unwrap();
        for change in 1..=20 {
            tab.until(&format!("{version} >= {first} + {change}")).await;
        }
        assert_eq!(tab.run(state).await, before);
    }
}

#[tokio::test]
async fn memory_is_stable_over_an_hour() {
    const FASTER: u32 = 200;
    // The page updates four times a minute. It measures itself after an update, so that a slow
    // machine does the same work as a fast one.
    const MEASURE: &str = "window.updates = 0; window.awaited = 0; window.heaps = [];
        new MutationObserver(() => {
          updates += 1;
          if ([40, 280].some((first) => updates >= first && updates < first + 20)) {
            gc(); heaps.push(performance.memory.usedJSHeapSize);
          }
        }).observe(document.querySelector('tbody'), { subtree: true, characterData: true })";
    // Disable the JIT: compiled code counts towards the heap and would look like a leak.
    let flags = [
        "--js-flags=--jitless --expose-gc",
        "--enable-precise-memory-info",
    ];
    let (world, browser) = (World::new(), Browser::with(&flags));
    let agent = world.alone().await;
    let tab = browser.tab().await;
    faster(&tab, FASTER).await;
    let lists = Arc::new(AtomicUsize::default());
    tab.make_up(move |asked| changing(asked, &lists, FASTER))
        .await;
    tab.open(&agent.page("dc1/nodes")).await;
    tab.until("document.querySelectorAll('tbody tr').length > 199")
        .await;
    // Layout and painting would take most of the time, and do not use the measured heap.
    tab.run("document.querySelector('tbody').style.display = 'none'")
        .await;
    tab.run(MEASURE).await;
    // Chromium keeps each new script in the measured heap, so every wait has the same text.
    for _ in 0..60 {
        tab.until("updates >= awaited + 5 && (awaited += 5)").await;
    }
    // Take the minimum: an in-flight response inflates some samples, but a leak inflates all.
    let held = tab
        .run("[Math.min(...heaps.slice(0, 20)), Math.min(...heaps.slice(20))]")
        .await;
    let held: [f64; 2] = serde_json::from_value(held).unwrap();
    println!("memory after ten minutes and after an hour more: {held:?} bytes");
    assert!(held[1] < held[0] * 1.1, "{held:?}");
}

fn millis(ms: f64) -> Duration {
    Duration::from_secs_f64(ms / 1_000.0)
}
