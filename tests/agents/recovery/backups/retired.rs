//! A restore brings no retired credential back.

use super::*;

#[tokio::test]
async fn deleted_token_and_removed_gossip_key_stay_retired() {
    let site = Site::new();
    let secret = site.world.path("cluster.secret").display().to_string();
    site.succeeds(1, &format!("secure-join init {secret}"))
        .await;
    let show = |part| format!("secure-join show {part} {secret}");
    let root = site.succeeds(1, &show("management-token")).await;
    let (root, parts) = (root.trim(), std::fs::read_to_string(&secret).unwrap());
    let parts: Value = serde_json::from_str(&parts).unwrap();
    let old_key = parts["active"]["gossip_key"].as_str().unwrap();
    // No scheduled backup follows the first one.
    let settings = format!(
        r#"-hcl=secure_join {{ secret_file = "{secret}" }} backup {{ url = "{}" interval = "1h" }}"#,
        site.url
    );
    let flags = ["-server", "-bootstrap-expect=1", RESTORES, &settings];
    let mut old = site.world.agent(1, &flags);
    crate::support::ready(&old).await;
    let body = r#"{"AccessorID": "00000000-0000-4000-8000-00000000000a"}"#;
    let created = old.put(&format!("/v1/acl/token?token={root}"), body).await;
    let created: Value = serde_json::from_str(&created.1).unwrap();
    verified(&old, root, created["CreateIndex"].as_u64().unwrap()).await;

    for change in [
        format!("-install={KEY}"),
        format!("-use={KEY}"),
        format!("-remove={old_key}"),
    ] {
        site.succeeds(1, &format!("keyring -token={root} {change}"))
            .await;
    }
    let id = created["AccessorID"].as_str().unwrap();
    site.succeeds(
        1,
        &format!("acl token delete -token={root} -accessor-id={id}"),
    )
    .await;
    let path = format!("/v1/acl/tokens?token={root}");
    let index = old.header(&path, "x-consul-index").await;
    verified(&old, root, index.parse().unwrap()).await;
    let cluster = old.get_json(&format!("/v1/agent/self?token={root}")).await;
    let cluster = cluster["Stats"]["quorate"]["cluster_id"].as_str().unwrap();
    old.kill().await;

    let new = site.world.agent(2, &flags);
    site.replace(2, cluster).await;
    crate::support::ready(&new).await;
    assert!(!new.get_json(&path).await.to_string().contains(id));
    let keys = site
        .succeeds(2, &format!("keyring -token={root} -list"))
        .await;
    assert!(keys.contains(KEY) && !keys.contains(old_key), "{keys}");
}
