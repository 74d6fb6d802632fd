//! URLs of Consul's UI open the matching view, even behind a proxy with a path prefix.

use serde_json::Value;

use crate::chromium::Browser;
use crate::made_up::cluster;
use crate::proxy::Proxy;
use crate::tab::Tab;
use crate::world::World;

/// Paths relative to the UI root, with their expected headings.
const LINKS: &[(&str, &str)] = &[
    ("", "This agent"),
    ("settings", "Settings"),
    ("dc1/overview", "Servers"),
    ("dc1/overview/server-status", "Servers"),
    ("dc1/server-status", "Servers"),
    ("dc1", "Services"),
    ("dc1/services", "Services"),
    ("dc1/services/web", "web"),
    ("dc1/services/web/instances", "web"),
    ("dc1/services/web/topology", "web"),
    ("dc1/services/web/instances/n1/web-1/health-checks", "web"),
    ("dc1/nodes", "Nodes"),
    ("dc1/nodes/n1", "n1"),
    ("dc1/nodes/n1/health-checks", "n1"),
    ("dc1/kv", "Keys"),
    ("dc1/kv/", "Keys"),
    ("dc1/kv/a/b/", "a/b/"),
    ("dc1/kv/a/b", "a/b/"),
    ("dc1/kv/a/b/edit", "a/b"),
    ("dc1/kv/create", "New key"),
    ("dc1/kv/a/create", "New key"),
    ("dc1/kv/create/edit", "create"),
    ("dc1/kv/a/edit/edit", "a/edit"),
    ("_default/~default/dc1/services/web", "web"),
    ("_default/dc1/nodes", "Nodes"),
    ("_other/dc1/nodes", "Not here"),
    ("dc1/intentions", "Not here"),
    ("dc2/services", "Services"),
    ("dc1/acls/tokens", "Access"),
    ("dc1/acls/policies/create", "New policy"),
    ("dc1/acls/roles/create", "New role"),
    ("dc1/acls/tokens/create", "New token"),
    ("#/dc1/services", "Services"),
    ("#/dc1/kv/a/b/edit", "a/b"),
];

async fn heading_is(tab: &Tab, heading: &str) {
    let heading = Value::from(heading);
    tab.until(&format!("document.querySelector('h1')?.innerText === {heading} && document.title.startsWith({heading})")).await;
}

#[tokio::test]
async fn consul_links_open_their_object_and_keep_history() {
    let (world, browser) = (World::new(), Browser::start());
    let agent = world.alone().await;
    let tab = browser.tab().await;
    tab.make_up(|asked| cluster(asked, "web")).await;
    for (path, heading) in LINKS {
        // Start from an empty tab: if only the part after `#` changes, the browser does not load
        // the page.
        tab.open("about:blank").await;
        tab.until("location.href === 'about:blank'").await;
        tab.open(&agent.page(path)).await;
        heading_is(&tab, heading).await;
    }
    tab.open(&agent.page("dc1/services?filter=we&status=critical"))
        .await;
    tab.until("document.querySelector('input[type=search]')?.value === 'we' && document.querySelector('select').value === 'critical'").await;
    tab.click("web").await;
    heading_is(&tab, "web").await;
    assert_eq!(
        tab.run("location.search").await,
        "",
        "the filter was of the list"
    );
    assert_eq!(tab.run("document.activeElement.localName").await, "h1");
    tab.run("history.back()").await;
    heading_is(&tab, "Services").await;
    tab.until("document.querySelector('input[type=search]')?.value === 'we'")
        .await;
    tab.run("history.forward()").await;
    heading_is(&tab, "web").await;
    tab.run("location.reload()").await;
    heading_is(&tab, "web").await;
}

#[tokio::test]
async fn requests_stay_below_proxy_prefix() {
    let (world, browser) = (World::new(), Browser::start());
    let agent = world.alone().await;
    agent.put("a%2Fb", b"one").await;
    let proxy = Proxy::start("/a/b", agent.api()).await;
    let tab = browser.tab().await;
    for path in [
        "",
        "ui",
        "ui/",
        "ui/dc1/kv/a/b/edit",
        "ui/dc1/kv/a%2Fb/edit",
    ] {
        tab.open("about:blank").await;
        tab.until("location.href === 'about:blank'").await;
        tab.open(&proxy.url(path)).await;
        tab.shows("ready").await;
    }
    tab.shows("Changed at index").await;
    tab.click("Edit").await;
    tab.enter("textarea", "two").await;
    tab.click("Save").await;
    tab.shows("Saved.").await;
    assert_eq!(agent.ask("GET /v1/kv/a/b?raw", b"").await.1, b"two");
    tab.click("Nodes").await;
    tab.shows("1 node").await;
    let inside = proxy.url("");
    for request in tab.seen().requests {
        let (_, url) = request.split_once(' ').unwrap();
        assert!(
            url.starts_with(&inside) || url == "about:blank" || url.starts_with("data:"),
            "{request}"
        );
    }
}

#[tokio::test]
async fn menu_entry_of_the_current_page_clears_filters_and_their_controls() {
    const CONTROLS: &str = "[...document.querySelectorAll('main input, main select')].map((control) => control.value).join()";
    let (world, browser) = (World::new(), Browser::start());
    let agent = world.alone().await;
    let tab = browser.tab().await;
    tab.open(&agent.page("dc1/nodes?filter=x&status=failed"))
        .await;
    tab.shows("0 of 1 node").await;
    tab.click("Nodes").await;
    assert_eq!(tab.run(CONTROLS).await, ",");
    tab.run("history.back()").await;
    tab.until(&format!("{CONTROLS} === 'x,failed'")).await;
}
