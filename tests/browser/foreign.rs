//! Cross-origin requests, browsers without JavaScript, and agents with the UI disabled.

use serde_json::json;

use crate::chromium::Browser;
use crate::eventually::eventually;
use crate::proxy::Proxy;
use crate::world::World;

#[tokio::test]
async fn foreign_page_cannot_transfer_leadership() {
    let (world, browser) = (World::new(), Browser::start());
    let agent = world.alone().await;
    // Any page of another origin, even an empty one.
    let foreign = Proxy::start("/nothing", agent.api()).await;
    let tab = browser.tab().await;
    tab.open(&foreign.url("").replace("/nothing", "/else"))
        .await;
    let target = format!("http://{}/v1/operator/raft/transfer-leader", agent.api());
    tab.until("location.href.endsWith('/else/')").await;
    for script in [
        format!("fetch('{target}', {{ method: 'POST', mode: 'no-cors' }}).then(() => 1)"),
        format!(
            "(() => {{ const form = document.createElement('form'); form.method = 'POST'; form.action = '{target}'; document.documentElement.append(form); form.submit(); return 1; }})()"
        ),
    ] {
        tab.forget();
        tab.run(&script).await;
        eventually("the agent refuses", || async {
            tab.seen()
                .statuses
                .contains(&(403, target.clone()))
                .then_some(())
        })
        .await;
    }
    // Non-browser clients may send this request. It only fails because there is no server to
    // transfer to.
    let (status, _) = agent
        .ask("POST /v1/operator/raft/transfer-leader", b"")
        .await;
    assert_ne!(status, 403);
}

#[tokio::test]
async fn noscript_and_disabled_page_give_hints() {
    let (world, browser) = (World::new(), Browser::start());
    let agent = world.alone().await;
    let tab = browser.tab().await;
    tab.call(
        "Emulation.setScriptExecutionDisabled",
        json!({"value": true}),
    )
    .await;
    tab.open(&agent.page("dc1/nodes")).await;
    eventually("the page shows the command", || async {
        let tree = tab
            .call("Accessibility.getFullAXTree", json!({}))
            .await
            .to_string();
        tree.contains("quorate info -why").then_some(())
    })
    .await;
    drop(agent);

    let world = World::new();
    let agent = world.agent_without_page(1, &["-server", "-bootstrap-expect=1"]);
    agent.ready().await;
    for path in ["/ui", "/ui/", "/ui/dc1/nodes"] {
        let (status, body) = agent.ask(&format!("GET {path}"), b"").await;
        assert_eq!(status, 404, "{path}");
        assert!(String::from_utf8(body).unwrap().contains("`-ui`"), "{path}");
    }
    assert_eq!(agent.ask("GET /", b"").await.0, 200);
}
