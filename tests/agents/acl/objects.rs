//! What the API stores of policies, roles and tokens, and how it lists them.

use serde_json::json;

use super::{ROOT, Token, acl, get, put, send, server};
use crate::support::{STEADY, World, eventually};

#[tokio::test]
async fn policy_with_a_repeated_attribute_is_not_stored() {
    let world = World::new();
    let server = server(&world, "deny").await;
    let policy = json!({"Name": "twice", "Rules": "acl = \"read\"\nacl = \"write\""});
    let reply = send(&server, ROOT, "PUT", "acl/policy", &policy).await;
    assert!(
        reply.status == 500 && reply.text.contains("was already set"),
        "{reply:?}"
    );
    let stored = get(&server, ROOT, "acl/policy/name/twice").await;
    assert_eq!(stored.status, 404);
}

#[tokio::test]
async fn lists_by_policy_have_only_what_links_to_it() {
    let world = World::new();
    let server = server(&world, "deny").await;
    let linked = Token::create(&server, "key a read").await;
    let other = Token::create(&server, "key b read").await;
    for (name, token) in [("linked", &linked), ("other", &other)] {
        let role = json!({"Name": name, "Policies": [{"Name": token.policy["Name"]}]});
        put(&server, "acl/role", role).await;
    }
    let id = linked.policy["ID"].as_str().unwrap();
    for (kind, field, wanted) in [
        ("tokens", "SecretID", linked.secret.as_str()),
        ("roles", "Name", "linked"),
    ] {
        let path = format!("acl/{kind}?policy={id}");
        let listed = get(&server, ROOT, &path).await.json();
        assert_eq!(listed.as_array().unwrap().len(), 1, "{listed}");
        assert_eq!(listed[0][field], wanted);
    }
}

#[tokio::test]
async fn generated_ids_are_the_same_on_every_server() {
    let world = World::new();
    let servers = world.servers(3, &[&acl("deny", ""), STEADY]);
    for server in &servers {
        server.led().await;
    }
    for (kind, id, body) in [
        ("policy", "ID", json!({"Name": "app"})),
        ("role", "ID", json!({"Name": "ops"})),
        ("token", "AccessorID", json!({})),
    ] {
        let made = put(&servers[0], &format!("acl/{kind}"), body).await;
        let path = format!("acl/{kind}/{}?stale", made[id].as_str().unwrap());
        for server in &servers {
            let stored = eventually(&path, || async {
                let reply = get(server, ROOT, &path).await;
                (reply.status == 200).then(|| reply.json())
            })
            .await;
            assert_eq!(stored["SecretID"], made["SecretID"], "{path}");
        }
    }
}

#[tokio::test]
async fn expiration_time_keeps_the_offset_that_was_sent() {
    let world = World::new();
    let server = server(&world, "deny").await;
    for zone in ["+02:00", "-03:30", ".000000001+23:59", "Z"] {
        let time = format!("2100-01-01T00:00:00{zone}");
        let made = put(&server, "acl/token", json!({"ExpirationTime": time})).await;
        let path = format!("acl/token/{}", made["AccessorID"].as_str().unwrap());
        put(&server, &path, json!({"Description": "changed"})).await;
        let read = get(&server, ROOT, &path).await.json();
        assert_eq!(read["ExpirationTime"], time);
        assert!(read["CreateTime"].as_str().unwrap().len() <= 24, "{read}");
    }
}
