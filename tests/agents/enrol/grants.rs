//! A grant only adds rights, and a changed one reaches a running client.

use super::lasting::Site;
use super::*;
use crate::agents::serving::dns::ask;

const SERVICES: &str = r#"-hcl=services = [{ name = "web" }, { name = "cache" }]"#;

async fn is_registered(site: &Site, service: &str) {
    eventually(&format!("{service} is registered"), || async {
        site.get(&format!("catalog/service/{service}"))
            .await
            .get(0)
            .map(drop)
    })
    .await;
}

#[tokio::test]
async fn service_that_is_not_granted_uses_the_default_token() {
    let mut site = Site::new().await;
    let token = site.group("web", &site.network()).await;
    site.start(&[]).await;
    let secret = "11111111-2222-4333-8444-555555555555";
    site.run(&[
        "acl",
        "token",
        "create",
        "-service-identity=cache",
        "-secret",
        secret,
    ])
    .await;
    let default = format!("-hcl=acl {{ tokens {{ default = \"{secret}\" }} }}");
    let mut client = site.client(2, &[&token, SERVICES, &default]);
    for service in ["web", "cache"] {
        is_registered(&site, service).await;
    }

    // After a restart, each service has its token from the first write on.
    client.kill().await;
    client = site.client(
        2,
        &[&token, &SERVICES.replace(" }", ", port = 80 }"), &default],
    );
    eventually("both services have their port", || async {
        let node = site.get("catalog/node/n2").await;
        node["Services"]
            .as_object()?
            .values()
            .all(|service| service["Port"] == 80)
            .then_some(())
    })
    .await;
    assert!(
        !client.log_text().contains("Permission denied"),
        "{}",
        client.log_text()
    );
}

#[tokio::test]
#[ignore = "waits for two changes of a rule"]
async fn advice_names_the_group_and_a_changed_grant_applies_in_both_directions() {
    let mut site = Site::new().await;
    let token = site.group("web", &site.network()).await;
    site.start(&[]).await;
    let client = site.client(2, &[&token, SERVICES]);
    let why = format!("/v1/agent/why?token={}", site.root);
    let advice = eventually("the client misses a grant", || async {
        client
            .try_get(&why)
            .await
            .map(|(_, text)| text)
            .filter(|text| text.contains("acl-sync-denied"))
    })
    .await;
    assert!(
        advice.contains("the rule of the group web") && !advice.contains("forget"),
        "{advice}"
    );

    let rule = std::fs::read_to_string(site.world.path("rules/web.hcl")).unwrap();
    for has_dns in [true, false] {
        let grants = format!("[\"web\", \"cache\"]\ndns = {has_dns}");
        site.world
            .write("rules/web.hcl", &rule.replace("[\"web\"]", &grants));
        site.run(&["reload"]).await;
        is_registered(&site, "cache").await;
        eventually(
            &format!("the client answers lookups: {has_dns}"),
            || async {
                let answer = ask(client.addr(), "web.service.consul.").await?;
                (answer.answers.is_empty() != has_dns).then_some(())
            },
        )
        .await;
    }
}

#[tokio::test]
async fn service_that_loses_its_grant_is_reported_before_it_changes() {
    let mut site = Site::new().await;
    let token = site.group("web", &site.network()).await;
    site.start(&[]).await;
    let client = site.client(2, &[&token, r#"-hcl=services = [{ name = "web" }]"#]);
    is_registered(&site, "web").await;
    let rule = std::fs::read_to_string(site.world.path("rules/web.hcl")).unwrap();
    site.world
        .write("rules/web.hcl", &rule.replace("[\"web\"]", "[]"));
    site.run(&["reload"]).await;
    client.logged("this node's enrolment does not grant").await;
}
