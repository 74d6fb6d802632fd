//! The choice of datacenter, with two real ones.

use crate::chromium::Browser;
use crate::eventually::eventually;
use crate::world::World;

#[tokio::test]
async fn chosen_datacenter_is_read_and_written() {
    let (world, browser) = (World::new(), Browser::start());
    let local = world.alone().await;
    let join = format!("-retry-join-wan={}", world.addr(1));
    let flags = ["-server", "-bootstrap-expect=1", "-datacenter=dc2", &join];
    let remote = world.agent(2, &flags);
    remote.ready().await;
    local.put("place", b"first").await;
    remote.put("place", b"second").await;
    eventually("the datacenters are linked", || async {
        (local.ask("GET /v1/kv/place?dc=dc2", b"").await.0 == 200).then_some(())
    })
    .await;

    let tab = browser.tab().await;
    tab.open(&local.page("dc1/kv/place/edit")).await;
    tab.shows("first").await;
    let choose =
        "(() => { const menu = document.querySelector('.identity select'); if (!menu) return false;
        menu.value = 'dc2'; return menu.dispatchEvent(new Event('change')); })()";
    tab.until(choose).await;
    tab.shows("through n1 in dc1").await;
    for page in ["Servers", "Nodes"] {
        tab.click(page).await;
        let names = "[...document.querySelector('tbody')?.querySelectorAll('th') ?? []]
            .map((one) => one.innerText).join()";
        tab.until(&format!("{names} === 'n2'")).await;
    }
    tab.keep_screenshot("remote-nodes").await;
    for name in ["Keys", "place", "Edit"] {
        tab.click(name).await;
    }
    tab.enter("textarea", "changed").await;
    tab.click("Save").await;
    tab.shows("Saved.").await;
    for (agent, value) in [(&local, "first"), (&remote, "changed")] {
        let (_, stored) = agent.ask("GET /v1/kv/place?raw", b"").await;
        assert_eq!(stored, value.as_bytes());
    }
}
