//! Creating, editing and deleting policies, roles and tokens, before a real agent.

use serde_json::{Value, json};

use crate::chromium::Browser;
use crate::hidden::{ROOT, WEAK, put, secured, use_token};
use crate::tab::Tab;
use crate::world::{Agent, World};

/// Reads an object without the fields that every write changes. Null if it does not exist.
async fn read(agent: &Agent, path: &str) -> Value {
    let request = format!("GET /v1/acl/{path}?token={ROOT}");
    let (_, body) = agent.ask(&request, b"").await;
    let mut object: Value = serde_json::from_slice(&body).unwrap_or_default();
    if let Some(fields) = object.as_object_mut() {
        fields.retain(|name, _| name != "Hash" && name != "ModifyIndex");
    }
    object
}

async fn submit(tab: &Tab, button: &str) {
    tab.click(button).await;
    tab.shows("Saved.").await;
}

#[tokio::test]
async fn policy_role_and_token_are_created_and_deleted() {
    let world = World::new();
    let browser = Browser::start();
    let agent = secured(&world).await;
    let tab = browser.tab().await;
    use_token(&tab, &agent, ROOT, "In use").await;
    tab.open(&agent.page("dc1/acls/policies/create")).await;
    tab.enter("[name=Name]", "jobs").await;
    for (rules, error, line) in [
        ("\n\nkey \"a\" { policy = read }", "needs quotes", "3"),
        ("key \"in line 1\" {\npolicy = \"reed\"\n}", "reed", "2"),
    ] {
        tab.enter("textarea", rules).await;
        tab.click("Create").await;
        tab.shows(error).await;
        let marked = "document.querySelector('.faulty')?.innerText";
        assert_eq!(tab.run(marked).await, line);
    }
    tab.keep_screenshot("policy-error").await;
    // The first letter is Cyrillic.
    tab.enter("textarea", "\u{43a}ey \"job\" { policy = \"read\" }")
        .await;
    tab.click("Create").await;
    let warning = "line 1: \"?ey\" is no kind of rule, and has no effect";
    tab.shows(&format!("Saved with a warning: {warning}")).await;
    assert_eq!(
        tab.run("document.querySelector('.result')").await,
        Value::Null
    );
    tab.keep_screenshot("policy-warning").await;
    tab.open(tab.run("location.href").await.as_str().unwrap())
        .await;
    tab.shows(&format!("Warning: {warning}")).await;
    tab.click("Edit").await;
    tab.enter("textarea", "key \"job\" { policy = \"read\" }")
        .await;
    submit(&tab, "Save").await;
    assert_eq!(
        tab.run("document.querySelector('[role=alert]')").await,
        Value::Null
    );

    tab.click("Access").await;
    tab.click("New role").await;
    tab.enter("[name=Name]", "workers").await;
    tab.enter("#grant", "jobs").await;
    submit(&tab, "Create").await;
    tab.click("New token with this role").await;
    tab.enter("[name=Description]", "worker").await;
    submit(&tab, "Create").await;
    let secret = "document.querySelector('[role=status] code').textContent";
    let secret = tab.run(secret).await;
    let request = format!("GET /v1/kv/job?token={}", secret.as_str().unwrap());
    assert_eq!(agent.ask(&request, b"").await.0, 200);

    let token_page = tab.run("location.href").await;
    tab.click("Access").await;
    for (kind, name, list) in [
        ("token", "worker", "tokens"),
        ("role", "workers", "roles"),
        ("policy", "jobs", "policies"),
    ] {
        tab.click(name).await;
        tab.click("Delete").await;
        tab.click(&format!("Delete the {kind}")).await;
        tab.shows(&format!("Deleted the {kind} {name}")).await;
        let left = read(&agent, list).await.to_string();
        assert!(!left.contains(&format!("\"{name}\"")), "{left}");
    }
    tab.open(token_page.as_str().unwrap()).await;
    tab.shows("There is no such token").await;
    let blames_reader = "document.body.innerText.includes('Unknown token')";
    assert_eq!(tab.run(blames_reader).await, false);
}

#[tokio::test]
async fn edit_changes_only_the_edited_field() {
    let world = World::new();
    let browser = Browser::start();
    let agent = secured(&world).await;
    let tab = browser.tab().await;
    use_token(&tab, &agent, ROOT, "In use").await;
    let policy = json!({"Name": "p", "Rules": "acl = \"read\"\r\n", "Datacenters": ["dc1", "dc2"]});
    let role = json!({
        "Name": "r", "Policies": [{"Name": "p"}],
        "ServiceIdentities": [{"ServiceName": "web", "Datacenters": ["dc2"]}],
        "TemplatedPolicies": [{"TemplateName": "builtin/node", "TemplateVariables": {"Name": "a"}, "Datacenters": ["dc2"]}],
    });
    let token = json!({
        "Local": true, "ExpirationTTL": "24h", "Roles": [{"Name": "r"}],
        "NodeIdentities": [{"NodeName": "a", "Datacenter": "dc2"}],
    });
    for (kind, list, id, object) in [
        ("policy", "policies", "ID", policy),
        ("role", "roles", "ID", role),
        ("token", "tokens", "AccessorID", token),
    ] {
        let created = put(&agent, &format!("acl/{kind}"), &object).await;
        let id = created[id].as_str().unwrap();
        let path = format!("{kind}/{id}");
        let mut expected = read(&agent, &path).await;
        expected["Description"] = "edited".into();
        tab.open(&agent.page(&format!("dc1/acls/{list}/{id}")))
            .await;
        tab.shows(id).await;
        tab.click("Edit").await;
        tab.enter("[name=Description]", "edited").await;
        tab.keep_screenshot(&format!("{kind}-edit")).await;
        submit(&tab, "Save").await;
        assert_eq!(read(&agent, &path).await, expected);
    }
}

#[tokio::test]
async fn edit_does_not_undo_a_concurrent_change() {
    let world = World::new();
    let browser = Browser::start();
    let agent = secured(&world).await;
    let tab = browser.tab().await;
    use_token(&tab, &agent, ROOT, "In use").await;
    tab.click("Access").await;
    tab.click("pager").await;
    tab.click("Edit").await;
    tab.enter("[name=Description]", "mine").await;
    let id = tab.run("location.pathname.split('/').pop()").await;
    let path = format!("token/{}", id.as_str().unwrap());
    let without_policy = json!({"Description": "revoked by a colleague"});
    put(&agent, &format!("acl/{path}"), &without_policy).await;
    let mut expected = read(&agent, &path).await;
    tab.click("Save").await;
    tab.shows("somebody else changed").await;
    tab.shows("revoked by a colleague").await;
    assert_eq!(read(&agent, &path).await, expected);
    submit(&tab, "Replace theirs with yours").await;
    expected["Description"] = "mine".into();
    assert_eq!(read(&agent, &path).await, expected);
    let html = tab.run("document.documentElement.outerHTML").await;
    assert!(!html.to_string().contains(WEAK));
}

#[tokio::test]
async fn lifetime_of_a_token_may_be_given_in_days() {
    let (world, browser) = (World::new(), Browser::start());
    let agent = secured(&world).await;
    let tab = browser.tab().await;
    use_token(&tab, &agent, ROOT, "In use").await;
    tab.open(&agent.page("dc1/acls/tokens/create")).await;
    tab.enter("[name=ExpirationTTL]", "a month").await;
    let is_valid = "document.querySelector('form').checkValidity()";
    assert_eq!(tab.run(is_valid).await, false);
    tab.enter("[name=ExpirationTTL]", "30d").await;
    submit(&tab, "Create").await;
    let days = "Math.round((Date.parse(document.querySelector('dd:last-of-type').innerText) - Date.now()) / 86400000)";
    assert_eq!(tab.run(days).await, 30);
}
