//! What the page says became of a change: done, not done, or not known.

use serde_json::{Value, json};

use crate::chromium::Browser;
use crate::hidden::{ROOT, put, secured, use_token};
use crate::made_up::Made;
use crate::tab::Tab;
use crate::world::World;

/// Lets writes reach the agent, but keeps their answers from the page until the test passes them
/// on or loses them. The page's time limit is removed, because a busy machine could reach it.
const HOLD_WRITES: &str = "(() => { const real = fetch; window.held = [];
    window.fetch = async (url, how) => {
      if (how.method === 'GET') return real(url, how);
      const response = await real(url, { ...how, signal: null });
      await new Promise((pass, lose) => held.push({ pass, lose }));
      return response;
    }; })()";

/// Calls `pass` or `lose` for the oldest answer that is held.
async fn release(tab: &Tab, how: &str) {
    tab.until("held.length").await;
    tab.run(&format!("held.shift().{how}(new TypeError())"))
        .await;
}

/// Waits until the only result on the page has this colour and these words.
async fn result_is(tab: &Tab, kind: &str, words: &str) {
    let words = Value::from(words);
    tab.until(&format!(
        "(() => {{ const all = document.querySelectorAll('.result');
           return all.length === 1 && all[0].matches('.{kind}') && all[0].innerText.includes({words}); }})()"
    ))
    .await;
}

async fn confirm(tab: &Tab, button: &str) {
    tab.until("document.querySelector('dialog[open]')").await;
    tab.click(button).await;
}

#[tokio::test]
async fn every_change_that_is_not_allowed_is_reported_as_not_done() {
    let (world, browser) = (World::new(), Browser::start());
    let agent = secured(&world).await;
    put(&agent, "kv/app/a", &json!(1)).await;
    let reader = json!({"Policies": [{"Name": "builtin/global-read-only"}]});
    let reader = put(&agent, "acl/token", &reader).await;
    let tab = browser.tab().await;
    use_token(&tab, &agent, reader["SecretID"].as_str().unwrap(), "In use").await;
    for name in ["Keys", "app/", "Delete folder"] {
        tab.click(name).await;
    }
    tab.enter("dialog input", "app/").await;
    tab.click("Delete 1 key").await;
    result_is(&tab, "bad", "Not deleted: not allowed").await;
    for (steps, words) in [
        (&["a", "Delete", "Delete"][..], "Not deleted"),
        (&["Edit", "Save"], "Not saved"),
        (&["Sessions", "End", "End the session"], "Not ended"),
        (
            &["Access", "peers", "Delete", "Delete the policy"],
            "Not deleted",
        ),
        (&["Edit", "Save"], "Not saved"),
    ] {
        for step in steps {
            tab.click(step).await;
        }
        result_is(&tab, "bad", &format!("{words}: not allowed")).await;
    }
    tab.click("Access").await;
    tab.enter("form input[type=text]", "web").await;
    tab.click("Create token").await;
    result_is(&tab, "bad", "Not created: not allowed").await;
}

#[tokio::test]
async fn only_a_refusal_is_reported_as_not_done() {
    const UNKNOWN: &str = "It is not known whether it was saved";
    let (world, browser) = (World::new(), Browser::start());
    let agent = world.alone().await;
    let tab = browser.tab().await;
    // Each case leaves a draft behind.
    tab.say_yes(true);
    for (form, status, reason, text, kind, words) in [
        ("kv", 429, "", "slow down", "bad", "Not saved"),
        ("kv", 507, "", "full", "bad", "Not saved"),
        ("kv", 500, "", "stopped", "warn", UNKNOWN),
        ("acls/roles", 504, "", "gateway", "warn", UNKNOWN),
        ("acls/roles", 500, "no-leader", "none", "warn", UNKNOWN),
        ("acls/roles", 500, "", "may or may not", "warn", UNKNOWN),
        ("acls/roles", 500, "", "invalid name", "bad", "Error"),
    ] {
        tab.make_up(move |asked| {
            let mut refusal = Made::refusal(status, text);
            refusal.headers.push(("x-consul-reason", reason.to_owned()));
            matches!(asked.path.as_str(), "kv/a" | "acl/role").then_some(refusal)
        })
        .await;
        tab.open_anew(&agent.page(&format!("dc1/{form}/create")))
            .await;
        tab.enter("input[type=text]", "a").await;
        tab.click("Create").await;
        result_is(&tab, kind, &format!("{words}: {text}")).await;
    }
}

#[tokio::test]
async fn value_that_is_too_large_names_the_setting() {
    let (world, browser) = (World::new(), Browser::start());
    let limit = "-hcl=limits { kv_max_value_size = 1024 }";
    let agent = world.agent(1, &["-server", "-bootstrap-expect=1", limit]);
    agent.ready().await;
    let tab = browser.tab().await;
    tab.open(&agent.page("dc1/kv/create")).await;
    tab.enter("input[type=text]", "a").await;
    tab.enter("textarea", &"x".repeat(1025)).await;
    tab.click("Create").await;
    let words = "1024 bytes. See the setting limits.kv_max_value_size.";
    result_is(&tab, "bad", words).await;
}

#[tokio::test]
async fn failure_before_the_write_is_reported_as_not_done() {
    let (world, browser) = (World::new(), Browser::start());
    let agent = world.alone().await;
    agent.put("app/a", b"").await;
    let tab = browser.tab().await;
    tab.make_up(|asked| (asked.query == "keys").then(|| Made::refusal(500, "stopped")))
        .await;
    tab.open(&agent.page("dc1/kv/app/")).await;
    tab.click("Delete folder").await;
    result_is(&tab, "bad", "Not deleted: stopped").await;
}

#[tokio::test]
async fn lost_answer_leaves_the_outcome_unknown_until_the_next_try() {
    let (world, browser) = (World::new(), Browser::start());
    let agent = world.alone().await;
    let tab = browser.tab().await;
    tab.open(&agent.page("dc1/kv/create")).await;
    tab.enter("input[type=text]", "a").await;
    tab.run(HOLD_WRITES).await;
    for (button, value) in [("Create", "one"), ("Save", "two")] {
        tab.enter("textarea", value).await;
        tab.click(button).await;
        tab.shows("Sent; the agent has not answered yet.").await;
        release(&tab, "lose").await;
        result_is(&tab, "warn", "It is not known whether it was saved").await;
        if button == "Save" {
            tab.shows("The key now holds what you typed.").await;
        }
        tab.click(button).await;
        release(&tab, "pass").await;
        result_is(&tab, "good", "Saved.").await;
        tab.click("Edit").await;
    }
    tab.click("Cancel").await;
    tab.click("Delete").await;
    confirm(&tab, "Delete").await;
    release(&tab, "lose").await;
    result_is(&tab, "warn", "It is not known whether it was deleted").await;
}

#[tokio::test]
async fn late_result_names_its_key_and_leaves_another_draft_alone() {
    let (world, browser) = (World::new(), Browser::start());
    let agent = world.alone().await;
    agent.put("other", b"first").await;
    let tab = browser.tab().await;
    tab.open(&agent.page("dc1/kv/")).await;
    tab.shows("other").await;
    tab.run(HOLD_WRITES).await;
    for (key, how, kind, words) in [
        ("a", "pass", "good", "The key a was saved."),
        ("b", "lose", "warn", "not known whether the key b was saved"),
    ] {
        tab.say_yes(true);
        tab.click("Keys").await;
        tab.click("New key").await;
        tab.enter("input[type=text]", key).await;
        tab.click("Create").await;
        // Text that is typed now would not be saved.
        tab.until("document.querySelector('textarea').readOnly")
            .await;
        for name in ["Keys", "other", "Edit"] {
            tab.click(name).await;
        }
        tab.enter("textarea", "draft").await;
        release(&tab, how).await;
        result_is(&tab, kind, words).await;
        // The draft is still there, and still protected.
        tab.say_yes(false);
        tab.click("Nodes").await;
        let draft = "document.querySelector('textarea')?.value";
        assert_eq!(tab.run(draft).await, "draft");
    }
}

#[tokio::test]
async fn double_click_creates_one_token() {
    const CLICK: &str = "document.querySelector('form [type=submit]').click();";
    let (world, browser) = (World::new(), Browser::start());
    let agent = secured(&world).await;
    let tab = browser.tab().await;
    use_token(&tab, &agent, ROOT, "In use").await;
    tab.click("Access").await;
    tab.enter("form input[type=text]", "web").await;
    tab.run("window.writes = 0; { const real = fetch; window.fetch = (url, how) => { writes += how.method !== 'GET'; return real(url, how); }; } 1").await;
    // The second click may come before the answer, or after it.
    tab.run(&CLICK.repeat(2)).await;
    tab.shows("The token for web").await;
    tab.run(CLICK).await;
    assert_eq!(tab.run("writes").await, 1);
}

#[tokio::test]
async fn change_stays_in_the_datacenter_in_which_it_began() {
    let (world, browser) = (World::new(), Browser::start());
    let agent = secured(&world).await;
    let tab = browser.tab().await;
    use_token(&tab, &agent, ROOT, "In use").await;
    for name in ["Access", "peers", "Edit"] {
        tab.click(name).await;
    }
    tab.enter("[name=Description]", "edited").await;
    tab.say_yes(true);
    // A save reads before it writes, and the reader leaves in between.
    tab.run(
        "document.querySelector('form [type=submit]').click();
         history.pushState(null, '', '/ui/dc2/services'); dispatchEvent(new Event('popstate'))",
    )
    .await;
    result_is(&tab, "good", "The policy peers was saved.").await;
}
