//! Keys whose names browsers, proxies and servers often misinterpret, and deleting folders.

use serde_json::Value;

use crate::chromium::Browser;
use crate::world::World;

/// Escapes a key as one segment of a path.
pub(crate) fn part(key: &str) -> String {
    let escapes: Vec<_> = key.bytes().map(|byte| format!("%{byte:02X}")).collect();
    escapes.concat()
}

#[tokio::test]
async fn every_name_is_created_opened_saved_and_deleted_and_no_other_key_changes() {
    let (world, browser) = (World::new(), Browser::start());
    let agent = world.alone().await;
    agent.put("b", b"other").await;
    agent.put("a%2Fb", b"other").await;
    let tab = browser.tab().await;
    for key in [
        "create", "edit", "a/edit", "a//b", "a/../b", "100%", "a b", "a?b#c", "a+b", "é", "a/",
    ] {
        tab.open(&agent.page("dc1/kv/create")).await;
        tab.enter("input[type=text]", &format!("/{key}")).await;
        tab.shows("cannot begin with a slash").await;
        tab.enter("input[type=text]", key).await;
        tab.enter("textarea", "one").await;
        tab.click("Create").await;
        tab.shows("Saved.").await;
        let heading = format!(
            "document.querySelector('h1').textContent === {}",
            Value::from(key)
        );
        tab.until(&heading).await;
        assert_eq!(agent.keys().await.len(), 3, "{key}");
        // Load the page again from its address.
        let link = tab.run("location.href").await;
        tab.open("about:blank").await;
        tab.until("location.href === 'about:blank'").await;
        tab.open(link.as_str().unwrap()).await;
        tab.until(&heading).await;
        tab.click("Edit").await;
        tab.enter("textarea", "two").await;
        tab.click("Save").await;
        tab.shows("Saved.").await;
        let (_, value) = agent
            .ask(&format!("GET /v1/kv/{}?raw", part(key)), b"")
            .await;
        assert_eq!(value, b"two", "{key}");
        tab.click("Delete").await;
        tab.until("document.querySelector('dialog[open]')").await;
        tab.click("Delete").await;
        tab.shows("Deleted ").await;
        assert_eq!(agent.keys().await, ["a/b", "b"], "{key}");
    }
    for key in ["b", "a%2Fb"] {
        assert_eq!(
            agent.ask(&format!("GET /v1/kv/{key}?raw"), b"").await.1,
            b"other"
        );
    }
}

#[tokio::test]
async fn key_is_reachable_through_folders_of_any_name() {
    let (world, browser) = (World::new(), Browser::start());
    let agent = world.alone().await;
    let tab = browser.tab().await;
    for (key, steps) in [
        ("a/b/c", &["a/", "b/", "c"][..]),
        ("/x", &["/", "x"]),
        ("d//e", &["d/", "/", "e"]),
        ("f/../g", &["f/", "../", "g"]),
        ("create/edit", &["create/", "edit"]),
    ] {
        agent.put(&part(key), b"found").await;
        tab.open(&agent.page("dc1/kv/")).await;
        for step in steps {
            let link = format!(
                "(() => {{ const all = [...document.querySelectorAll('tbody a')]; const found = all.find((one) => one.textContent === {}); found?.click(); return Boolean(found); }})()",
                Value::from(*step)
            );
            tab.until(&link).await;
        }
        tab.until(&format!("document.querySelector('h1').textContent === {} && document.querySelector('pre')?.textContent === 'found'", Value::from(key))).await;
    }
}

#[tokio::test]
async fn folder_delete_needs_name_and_spares_other_keys() {
    let (world, browser) = (World::new(), Browser::start());
    let agent = world.alone().await;
    for key in ["a/1", "a/../2", "a/b/3", "ab", "b"] {
        agent.put(&part(key), b"").await;
    }
    let tab = browser.tab().await;
    tab.open(&agent.page("dc1/kv/a/")).await;
    tab.click("Delete folder").await;
    tab.shows("3 keys below a/").await;
    tab.enter("dialog input", "a").await;
    tab.run("document.querySelector('dialog .danger').click()")
        .await;
    tab.press("Enter").await;
    assert_eq!(agent.keys().await.len(), 5);
    let is_sent = |line: &String| line.starts_with("DELETE");
    assert!(!tab.seen().requests.iter().any(is_sent));
    tab.enter("dialog input", "a/").await;
    tab.shows("Delete 3 keys").await;
    tab.press("Enter").await;
    tab.shows("Deleted a/").await;
    assert_eq!(agent.keys().await, ["ab", "b"]);
}

#[tokio::test]
async fn key_is_found_by_any_part_in_any_case() {
    let (world, browser) = (World::new(), Browser::start());
    let agent = world.alone().await;
    for key in ["app/tenant-4711/Database-URL", "app/other", "database"] {
        agent.put(key, b"").await;
    }
    let tab = browser.tab().await;
    tab.open(&agent.page("dc1/kv/app/?filter=dataBase")).await;
    tab.shows("tenant-4711/Database-URL").await;
    tab.shows("1 name").await;
}

#[tokio::test]
async fn address_without_edit_opens_the_key_unless_it_is_a_folder() {
    let (world, browser) = (World::new(), Browser::start());
    let agent = world.alone().await;
    agent.put("app", b"").await;
    agent.put("app/port", b"8080").await;
    let tab = browser.tab().await;
    tab.open(&agent.page("dc1/kv/app")).await;
    tab.shows("1 name").await;
    tab.open(&agent.page("dc1/kv/app/port")).await;
    tab.shows("8080").await;
}
