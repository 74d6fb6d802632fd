//! The socket in the data directory stands in for a token, and its rights go nowhere else.

use std::os::unix::fs::PermissionsExt as _;

use super::secret::Deployment;
use super::*;
use crate::support::our_program;

impl Deployment {
    /// Runs a command through the socket of agent `n`.
    async fn as_root(&mut self, n: u8, command: &str) -> Result<String, String> {
        let socket = self.world.path(&format!("data-{n}/admin.sock"));
        let address = format!("QUORATE_HTTP_ADDR=unix://{}", socket.display());
        self.shell
            .run(&format!(
                "unset QUORATE_HTTP_TOKEN; {address} quorate {command}"
            ))
            .await
    }

    async fn await_maintenance_checks(&self, count: usize) {
        let path = format!("/v1/health/state/critical?token={}", self.token());
        eventually(
            &format!("the catalog has {count} critical checks"),
            || async {
                let checks = self.servers[0].get_json(&path).await;
                (checks.as_array()?.len() == count).then_some(())
            },
        )
        .await;
    }
}

#[tokio::test]
async fn server_gives_all_rights_and_stores_none() {
    let mut deployment = Deployment::start().await;
    let socket = deployment.world.path("data-2/admin.sock");
    assert_eq!(
        socket.metadata().unwrap().permissions().mode() & 0o777,
        0o600
    );
    deployment.as_root(2, "kv put a 1").await.unwrap();
    assert!(
        deployment
            .as_root(2, "kv export")
            .await
            .unwrap()
            .contains("\"a\"")
    );
    let refused = deployment
        .as_root(2, "kv put -token=anonymous a 2")
        .await
        .unwrap_err();
    assert!(refused.contains("Permission denied"), "{refused}");

    deployment
        .as_root(2, "services register -name=db")
        .await
        .unwrap();
    deployment.resolves(4, "db.service.consul", 2).await;
    let search = format!("! /bin/grep -r {} data-2/services", deployment.token());
    deployment.run(&search).await;
    deployment.servers[1].kill().await;
    deployment.servers[1].restart();
    deployment.are_ready().await;
    deployment
        .as_root(2, "maint -enable -service=db")
        .await
        .unwrap();
    deployment.await_maintenance_checks(1).await;

    let printed = deployment.as_root(2, "ui -ttl=1h").await.unwrap();
    let token = printed
        .split("#token=")
        .nth(1)
        .unwrap()
        .lines()
        .next()
        .unwrap();
    assert_eq!(
        deployment
            .run(&format!("quorate kv get -token={token} a"))
            .await,
        "1"
    );
    deployment
        .shell
        .run(&format!("quorate kv put -token={token} a 2"))
        .await
        .unwrap_err();
    let own = deployment.servers[0]
        .get_json(&format!("/v1/acl/token/self?token={token}"))
        .await;
    assert!(own["ExpirationTime"].is_string(), "{own}");
}

#[tokio::test]
async fn client_gives_only_the_rights_for_its_own_node() {
    let mut deployment = Deployment::start().await;
    assert!(
        deployment
            .as_root(4, "members")
            .await
            .unwrap()
            .contains("n1")
    );
    deployment.as_root(4, "maint -enable").await.unwrap();
    deployment
        .as_root(4, "maint -enable -service=web")
        .await
        .unwrap();
    deployment.await_maintenance_checks(2).await;
    deployment.as_root(4, "reload").await.unwrap();
    for command in [
        "kv put a 1",
        "services register -name=db",
        "force-leave n1",
        "keyring -list",
        "snapshot save s",
    ] {
        let refused = deployment.as_root(4, command).await.unwrap_err();
        assert!(refused.contains("Permission denied"), "{refused}");
    }
    deployment.as_root(4, "leave").await.unwrap();
    assert_eq!(deployment.clients[0].ended().await, Some(0));
}

#[tokio::test]
async fn agents_own_check_gains_nothing_and_the_audit_log_names_the_user() {
    let world = World::new();
    let (file, _) = secret::init(&world, "cluster.secret").await;
    let address = format!("unix://{}", world.path("data-1/admin.sock").display());
    let program = json!([
        our_program(),
        "kv",
        "put",
        format!("-http-addr={address}"),
        "by",
        "check"
    ]);
    let check = format!(
        "-hcl=audit {{ enabled = true }} check {{ name = \"c\", interval = \"1s\", args = {program} }}"
    );
    let secret = format!("-secret-file={file}");
    let server = world.agent(
        1,
        &[
            "-server",
            "-bootstrap",
            "-enable-local-script-checks",
            &secret,
            &check,
        ],
    );
    until_reported(&server, "ready", "").await;
    eventually("the check is refused", || async {
        let status = quorate(&["status"], Some(address.clone())).await;
        status.stdout.contains("Permission denied").then_some(())
    })
    .await;

    assert_eq!(
        quorate(&["kv", "put", "by", "root"], Some(address))
            .await
            .code,
        Some(0)
    );
    eventually("the audit log has the write", || async {
        let log = std::fs::read_to_string(world.path("data-1/audit/audit.json")).ok()?;
        let mut lines = log
            .lines()
            .filter_map(|line| serde_json::from_str::<Value>(line).ok());
        lines.find(|line| {
            line["user"].is_string() && line["result"] == "ok" && line["objects"] == json!(["by"])
        })
    })
    .await;
}
