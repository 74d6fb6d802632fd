//! The page before a real agent with default deny: without a token, with a weak one, and with a
//! management token.

use serde_json::{Value, json};

use crate::chromium::Browser;
use crate::tab::Tab;
use crate::world::{Agent, World};

pub(crate) const ROOT: &str = "11111111-1111-4111-8111-111111111111";
pub(crate) const WEAK: &str = "22222222-2222-4222-8222-222222222222";

/// What the page may say only to a reader who sees everything.
const CLAIMS: [&str; 8] = [
    "no warning",
    "Every check passes",
    "No service is registered",
    "No instance of",
    "No keys here",
    "Neither gossip",
    "none failing",
    "unknown voter",
];

pub(crate) async fn put(agent: &Agent, path: &str, body: &Value) -> Value {
    let separator = if path.contains('?') { '&' } else { '?' };
    let request = format!("PUT /v1/{path}{separator}token={ROOT}");
    let (status, body) = agent.ask(&request, body.to_string().as_bytes()).await;
    assert_eq!(status, 200, "{path}: {}", String::from_utf8_lossy(&body));
    serde_json::from_slice(&body).unwrap()
}

/// A server with a critical service, a locked key, and a token that may read only raft's peers.
pub(crate) async fn secured(world: &World) -> Agent {
    let acl = format!(
        r#"-hcl=acl {{ enabled = true default_policy = "deny" tokens {{ initial_management = "{ROOT}" agent = "{ROOT}" }} }}"#
    );
    let agent = world.agent(1, &["-server", "-bootstrap-expect=1", &acl]);
    agent.ready().await;
    let node = json!({
        "Node": "db1", "Address": "10.0.0.9", "Service": {"Service": "db"},
        "Check": {"Name": "disk", "Status": "critical"},
    });
    put(&agent, "catalog/register", &node).await;
    let session = json!({"Name": "nightly-job", "Node": "db1", "NodeChecks": []});
    let session = put(&agent, "session/create", &session).await;
    let lock = format!("kv/job?acquire={}", session["ID"].as_str().unwrap());
    assert_eq!(put(&agent, &lock, &json!(1)).await, true);
    let policy = json!({"Name": "peers", "Rules": "operator = \"read\""});
    put(&agent, "acl/policy", &policy).await;
    let token = json!({"SecretID": WEAK, "Description": "pager", "Policies": [{"Name": "peers"}]});
    put(&agent, "acl/token", &token).await;
    agent
}

pub(crate) async fn use_token(tab: &Tab, agent: &Agent, secret: &str, result: &str) {
    tab.open(&agent.page("settings")).await;
    tab.enter("input[type=password]", secret).await;
    tab.click("Use token").await;
    tab.shows(result).await;
}

async fn claims_nothing(tab: &Tab, agent: &Agent, notice: &str, reader: &str) {
    for (path, name) in [
        ("", "home"),
        ("dc1/server-status", "servers"),
        ("dc1/checks", "checks"),
        ("dc1/services", "services"),
        ("dc1/services/db", "service"),
        ("dc1/nodes", "nodes"),
        ("dc1/nodes/db1", "node"),
        ("dc1/kv/", "keys"),
    ] {
        tab.open("about:blank").await;
        tab.until("location.href === 'about:blank'").await;
        tab.open(&agent.page(path)).await;
        let text = tab.until("document.querySelector('.verdict.good, .now .good') && !document.body.innerText.includes('Waiting for') && document.body.innerText").await;
        let text = text.as_str().unwrap();
        tab.keep_screenshot(&format!("{reader}-{name}")).await;
        assert!(text.contains(notice), "{path}: {text}");
        let claim = CLAIMS.iter().find(|claim| text.contains(**claim));
        assert_eq!(claim, None, "{path}: {text}");
    }
}

#[tokio::test]
async fn hidden_entries_are_never_called_absent() {
    let (world, browser) = (World::new(), Browser::start());
    let agent = secured(&world).await;
    let tab = browser.tab().await;
    claims_nothing(&tab, &agent, "A token is needed", "anonymous").await;
    use_token(&tab, &agent, "mistyped", "Unknown token").await;
    use_token(&tab, &agent, WEAK, "pager").await;
    claims_nothing(&tab, &agent, "hidden", "weak").await;
    tab.click("Agent").await;
    tab.until("[...document.querySelectorAll('.panel')].some((one) => /hidden by ACLs[^]*No agent is visible/.test(one.innerText))").await;
    tab.click("Access").await;
    tab.shows("Not allowed").await;
}

#[tokio::test]
async fn management_token_sees_lock_holder_tokens_and_policies() {
    let (world, browser) = (World::new(), Browser::start());
    let agent = secured(&world).await;
    let tab = browser.tab().await;
    use_token(&tab, &agent, ROOT, "In use").await;
    tab.click("Agent").await;
    // Only a check of its node fails.
    tab.shows("1 unhealthy service").await;
    tab.shows(": 1 agent").await;
    tab.keep_screenshot("management-home").await;

    tab.click("Access").await;
    for text in ["0 entries", "pager", "builtin/global-read-only"] {
        tab.shows(text).await;
    }
    tab.keep_screenshot("management-access").await;
    let html = tab.run("document.documentElement.outerHTML").await;
    assert!(!html.to_string().contains(WEAK));
    tab.click("peers").await;
    tab.shows("operator = \"read\"").await;

    tab.open(&agent.page("dc1/kv/")).await;
    tab.shows("locked key").await;
    tab.click("job").await;
    tab.shows("nightly-job").await;
    tab.keep_screenshot("management-lock").await;
    tab.click("Release the lock").await;
    tab.click("End the session").await;
    tab.click("Edit").await;
    let request = format!("GET /v1/session/list?token={ROOT}");
    assert_eq!(agent.ask(&request, b"").await, (200, b"[]".to_vec()));
}

#[tokio::test]
async fn management_token_creates_a_token_ends_a_session_and_saves_a_value() {
    let (world, browser) = (World::new(), Browser::start());
    let agent = secured(&world).await;
    let tab = browser.tab().await;
    use_token(&tab, &agent, ROOT, "In use").await;
    tab.click("Access").await;
    tab.enter("form input[type=text]", "web").await;
    tab.click("Create token").await;
    let secret = "document.querySelector('[role=status] code')?.textContent";
    let secret = tab.until(secret).await;
    let request = format!("GET /v1/acl/token/self?token={}", secret.as_str().unwrap());
    let made: Value = serde_json::from_slice(&agent.ask(&request, b"").await.1).unwrap();
    assert_eq!(made["ServiceIdentities"][0]["ServiceName"], "web");
    tab.shows("Service web").await;
    assert_eq!(
        tab.run("document.querySelector('.panel').contains(document.querySelector('form'))")
            .await,
        true
    );
    tab.keep_screenshot("management-token").await;
    tab.click("Servers").await;
    tab.shows("Initial Management Token").await;

    tab.open(&agent.page("dc1/kv/job/edit")).await;
    tab.shows("nightly-job").await;
    let folder = tempfile::tempdir().unwrap();
    let saving = json!({"behavior": "allow", "downloadPath": folder.path()});
    tab.call("Page.setDownloadBehavior", saving).await;
    tab.click("Save as a file").await;
    crate::eventually::eventually("the value is saved", || async {
        let saved = std::fs::read(folder.path().join("job")).ok();
        saved.filter(|bytes| bytes == b"1")
    })
    .await;

    tab.click("Sessions").await;
    tab.shows("1 session").await;
    tab.until("document.querySelector('[data-label=\"Locked keys\"]')?.innerText.trim() === 'job'")
        .await;
    tab.keep_screenshot("management-sessions").await;
    tab.click("End").await;
    tab.click("End the session").await;
    tab.shows("0 sessions").await;
}
