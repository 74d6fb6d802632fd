//! The key editor: it never silently overwrites a concurrent change, and preserves values byte for
//! byte.

use serde_json::Value;

use crate::chromium::Browser;
use crate::rest::stop_clock;
use crate::world::{Agent, World};

/// The flags and the value of a key. The test reads them itself, because numbers in JavaScript have
/// fewer than 64 bits.
async fn entry(agent: &Agent, key: &str) -> (u64, Vec<u8>) {
    let (_, body) = agent.ask(&format!("GET /v1/kv/{key}"), b"").await;
    let entry: Value = serde_json::from_slice(&body).unwrap();
    let (_, value) = agent.ask(&format!("GET /v1/kv/{key}?raw"), b"").await;
    (entry[0]["Flags"].as_u64().unwrap(), value)
}

#[tokio::test]
async fn concurrent_edit_is_shown_and_not_overwritten() {
    let (world, browser) = (World::new(), Browser::start());
    let agent = world.alone().await;
    agent.put("a", b"first").await;
    let tab = browser.tab().await;
    tab.open(&agent.page("dc1/kv/a/edit")).await;
    tab.click("Edit").await;
    tab.enter("textarea", "mine").await;
    agent.put("a", b"theirs").await;
    tab.click("Save").await;
    tab.shows("somebody else changed this key").await;
    tab.until("document.querySelector('pre').innerText === 'theirs'")
        .await;
    assert_eq!(
        tab.run("document.querySelector('textarea').value").await,
        "mine"
    );
    assert_eq!(entry(&agent, "a").await.1, b"theirs");
    // The user can only overwrite the conflicting value that was shown. Another concurrent write
    // causes a new conflict.
    agent.put("a", b"theirs again").await;
    tab.click("Replace theirs with yours").await;
    tab.until("document.querySelector('pre').innerText === 'theirs again'")
        .await;
    tab.click("Replace theirs with yours").await;
    tab.shows("Saved.").await;
    assert_eq!(entry(&agent, "a").await.1, b"mine");
}

#[tokio::test]
async fn edit_keeps_flags_and_other_bytes() {
    let (world, browser) = (World::new(), Browser::start());
    let agent = world.alone().await;
    let tab = browser.tab().await;
    let largest = "0123456789abcde\n".repeat(32 * 1024);
    let flags = u64::MAX;
    for (key, value) in [
        ("newline", "x\n\n"),
        ("emoji", "x👩‍👩‍👧 é\u{feff}\t\u{202e}\n"),
        ("largest", largest.as_str()),
        ("empty-lines", "\n\nx"),
        ("windows", "x\r\n\r\nb"),
    ] {
        agent
            .put(&format!("{key}?flags={flags}"), value.as_bytes())
            .await;
        tab.open(&agent.page(&format!("dc1/kv/{key}/edit"))).await;
        tab.click("Edit").await;
        tab.until("document.querySelector('textarea')").await;
        tab.run(
            "(() => { const field = document.querySelector('textarea'); const at = field.value.search(/[x0]/);
               field.setRangeText('y', at, at + 1); field.dispatchEvent(new Event('input', { bubbles: true })); })()",
        )
        .await;
        tab.click("Save").await;
        tab.shows("Saved.").await;
        let letter = if key == "largest" { "0" } else { "x" };
        let (now, bytes) = entry(&agent, key).await;
        assert_eq!(now, flags, "{key}");
        assert!(bytes == value.replacen(letter, "y", 1).as_bytes(), "{key}");
    }
    for (key, value) in [
        ("mixed", &b"a\r\nb\nc"[..]),
        ("nul", b"a\0b"),
        ("latin1", b"caf\xe9"),
    ] {
        agent.put(key, value).await;
        tab.open(&agent.page(&format!("dc1/kv/{key}/edit"))).await;
        tab.shows("This value is not plain text").await;
        let buttons = tab
            .run("[...document.querySelectorAll('main button')].map((one) => one.innerText)")
            .await;
        assert!(
            !buttons.as_array().unwrap().contains(&"Edit".into()),
            "{key}: {buttons}"
        );
    }
}

#[tokio::test]
async fn leaving_unsaved_edit_needs_confirmation() {
    let (world, browser) = (World::new(), Browser::start());
    let agent = world.alone().await;
    agent.put("a", b"first").await;
    let tab = browser.tab().await;
    tab.open(&agent.page("dc1/kv/")).await;
    tab.click("a").await;
    tab.click("Edit").await;
    tab.enter("textarea", "typed").await;
    let is_there = "document.querySelector('textarea')?.value === 'typed' && location.pathname.endsWith('/kv/a/edit')";
    tab.click("Nodes").await;
    assert_eq!(tab.seen().dialogs, ["confirm"]);
    assert_eq!(tab.run(is_there).await, true);
    tab.run("history.back()").await;
    tab.until(is_there).await;
    crate::eventually::eventually("a step back asks", || async {
        (tab.seen().dialogs.len() == 2).then_some(())
    })
    .await;
    tab.until(is_there).await;
    // Browsers allow a page to ask before it is closed only after the user has interacted with it.
    tab.press("Tab").await;
    tab.run("setTimeout(() => location.assign('about:blank')); 1")
        .await;
    crate::eventually::eventually("another address asks", || async {
        tab.seen()
            .dialogs
            .contains(&"beforeunload".to_owned())
            .then_some(())
    })
    .await;
    tab.until(is_there).await;
    tab.say_yes(true);
    tab.click("Nodes").await;
    tab.shows("1 node").await;
}

#[tokio::test]
async fn keeping_theirs_shows_what_the_key_holds_now() {
    let (world, browser) = (World::new(), Browser::start());
    let agent = world.alone().await;
    agent.put("a", b"first").await;
    let tab = browser.tab().await;
    stop_clock(&tab).await;
    tab.open(&agent.page("dc1/kv/a/edit")).await;
    for (request, conflict, shown) in [
        ("PUT /v1/kv/a", "somebody else changed", "latest"),
        ("DELETE /v1/kv/a", "somebody else deleted", "no such key"),
    ] {
        tab.click("Edit").await;
        tab.enter("textarea", "mine").await;
        agent.ask(request, b"theirs").await;
        tab.click("Save").await;
        tab.shows(conflict).await;
        agent.ask(request, b"latest").await;
        tab.click("Keep theirs").await;
        tab.until("!document.querySelector('textarea')").await;
        tab.shows(shown).await;
    }
}

#[tokio::test]
async fn lock_stops_an_open_edit_and_is_named_before_a_folder_is_deleted() {
    let (world, browser) = (World::new(), Browser::start());
    let agent = world.alone().await;
    agent.put("app/a", b"first").await;
    agent.put("app/b", b"").await;
    let node = br#"{"Node": "far", "Address": "192.0.2.1"}"#;
    agent.ask("PUT /v1/catalog/register", node).await;
    let session = br#"{"Node": "far", "NodeChecks": []}"#;
    let (_, session) = agent.ask("PUT /v1/session/create", session).await;
    let session: Value = serde_json::from_slice(&session).unwrap();
    let session = session["ID"].as_str().unwrap();
    let tab = browser.tab().await;
    tab.open(&agent.page("dc1/kv/app/a/edit")).await;
    tab.click("Edit").await;
    tab.enter("textarea", "mine").await;
    let acquire = format!("app/a?acquire={session}");
    agent.put(&acquire, b"held").await;
    for button in ["Save", "Try again"] {
        tab.click(button).await;
        tab.shows("Not saved: a session has locked this key").await;
        assert_eq!(entry(&agent, "app/a").await.1, b"held");
    }
    agent.put(&format!("app/a?release={session}"), b"").await;
    tab.click("Try again").await;
    tab.click("Replace theirs with yours").await;
    tab.shows("Saved.").await;

    agent.put(&acquire, b"held").await;
    tab.click("app").await;
    tab.click("Delete folder").await;
    tab.shows("2 keys below app/").await;
    tab.shows("1 key is locked.").await;
}
