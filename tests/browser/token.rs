//! The page with ACLs: the token, refusals and hidden entries.

use crate::chromium::Browser;
use crate::hidden::{ROOT, secured};
use crate::made_up::{HOLD, Made, cluster, ready, why};
use crate::world::World;

#[tokio::test]
async fn token_is_prompted_stored_per_tab_and_sent_only_in_header() {
    let (world, browser) = (World::new(), Browser::start());
    let agent = world.alone().await;
    let tab = browser.tab().await;
    tab.make_up(|asked| {
        let refusal = |text: &str| Made::refusal(403, text);
        let mut open = ready();
        open["Line"] = "".into();
        match (asked.token.as_str(), asked.path.as_str()) {
            ("", "agent/why") => Some(why(asked, &open, HOLD)),
            ("", _) => Some(refusal("Permission denied: anonymous token")),
            ("right-secret", "agent/why") => Some(why(asked, &ready(), HOLD)),
            ("right-secret", _) => cluster(asked, "web").map(|mut made| {
                let filtered = ("x-consul-results-filtered-by-acls", "true".to_owned());
                made.headers.push(filtered);
                made
            }),
            _ => Some(refusal("ACL not found")),
        }
    })
    .await;
    tab.open(&agent.page("")).await;
    for text in [
        "A token is needed",
        "the agent serves requests",
        "Not allowed: Permission denied",
    ] {
        tab.shows(text).await;
    }
    for (secret, text) in [
        ("wrong-secret", "Unknown token"),
        ("right-secret", "in cluster c"),
    ] {
        tab.enter("input[type=password]", secret).await;
        tab.click("Use token").await;
        tab.shows(text).await;
        tab.until("document.querySelector('.verdict.good')").await;
    }
    tab.open(&agent.page("dc1/services")).await;
    tab.shows("Some entries are hidden").await;
    let kept =
        "JSON.stringify(localStorage) + document.cookie + document.documentElement.outerHTML";
    let seen = format!("{} {:?}", tab.run(kept).await, tab.seen().requests);
    assert!(!seen.contains("-secret"));

    tab.click("Settings").await;
    tab.click("Forget token").await;
    tab.click("Services").await;
    tab.shows("A token is needed").await;
}

#[tokio::test]
async fn token_of_a_link_is_used_and_leaves_the_address() {
    let (world, browser) = (World::new(), Browser::start());
    let agent = secured(&world).await;
    let tab = browser.tab().await;
    tab.open(&format!("{}#token={ROOT}", agent.page("settings")))
        .await;
    tab.shows("In use").await;
    assert_eq!(tab.run("location.href").await, agent.page("settings"));
}
