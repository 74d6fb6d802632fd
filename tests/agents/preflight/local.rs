//! What needs no cloud: this machine, its peers, a folder for backups, and a plug-in.

use std::os::unix::fs::PermissionsExt as _;

use super::*;
use crate::support::eventually;

async fn preflight(world: &World, number: u8, more: &[&str]) -> Report {
    let mut flags = world.flags(number);
    flags.extend(more.iter().map(|flag| (*flag).to_owned()));
    Report::of(&flags, Env::new()).await
}

fn backups_in(world: &World) -> String {
    format!(
        "-hcl=backup {{ url = \"file://{}\" restore_at_bootstrap = true }}",
        world.path("backups").display()
    )
}

#[tokio::test]
async fn first_server_passes_without_its_peers_and_leaves_nothing_behind() {
    let world = World::new();
    let file = secret_file(&world, "secret").await;
    let join = world.list([2]).remove(0);
    let flags = [
        "-server",
        "-bootstrap-expect=3",
        &join,
        &secured_by(&file),
        &backups_in(&world),
    ];
    let folder = world.path("backups");
    preflight(&world, 1, &flags)
        .await
        .blames("store", folder.to_str().unwrap());

    std::fs::create_dir(&folder).unwrap();
    let report = preflight(&world, 1, &flags).await;
    report.passes("address data-dir secret join store backup");
    assert_eq!(report.with("unknown"), ["peer", "clock"]);
    assert!(
        report
            .output
            .stdout
            .contains(&show("ca-digest", &file).await)
    );
    assert!(
        !report
            .output
            .stdout
            .contains(&show("management-token", &file).await)
    );
    assert_eq!(std::fs::read_dir(&folder).unwrap().count(), 0);
    assert!(!world.path("data-1").exists());

    let _other_program = std::net::TcpListener::bind((world.addr(1), 8500)).unwrap();
    preflight(&world, 1, &flags)
        .await
        .blames("address", ":8500");
}

#[tokio::test]
async fn running_cluster_gains_no_member_and_its_join_token_stays_unspent() {
    let world = World::new();
    let file = secret_file(&world, "secret").await;
    let server = server(&world, &file, &[]).await;
    preflight(&world, 1, &["-server", "-bootstrap", &secured_by(&file)])
        .await
        .passes("address data-dir");

    let management = show("management-token", &file).await;
    let token = eventually("a join token is created", || async {
        let words = [
            "secure-join",
            "token",
            "create",
            "-uses=1",
            "-node-prefix=n",
            "-token",
            &management,
        ];
        let created = quorate(&words, Some(format!("{}:8500", server.addr()))).await;
        let mut words = created.stdout.split_whitespace();
        words
            .find(|word| word.starts_with("quorate-join-"))
            .map(str::to_owned)
    })
    .await;
    let join = world.list([1]).remove(0);
    let flags = [join.as_str(), "-join-token", &token];
    let report = preflight(&world, 2, &flags).await;
    report.passes("peer clock enrolment");
    assert!(!report.output.stdout.contains(&token));
    let members = server
        .get_json(&format!("/v1/agent/members?token={management}"))
        .await;
    assert_eq!(members.as_array().unwrap().len(), 1);
    world.agent(3, &flags).led().await;
}

#[tokio::test]
async fn peers_and_backups_of_another_cluster_fail() {
    let world = World::new();
    std::fs::create_dir(world.path("backups")).unwrap();
    let file = secret_file(&world, "secret").await;
    let backups = backups_in(&world);
    let server = server(&world, &file, &[&backups.replace("true", "false")]).await;
    crate::agents::recovery::backups::verified(&server, &show("management-token", &file).await, 1)
        .await;

    let join = world.list([1]).remove(0);
    let with = async |file: &str| {
        preflight(
            &world,
            2,
            &[
                "-server",
                "-bootstrap-expect=3",
                &join,
                &backups,
                &secured_by(file),
            ],
        )
        .await
    };
    with(&file).await.passes("peer backup");
    with(&secret_file(&world, "other").await)
        .await
        .blames("peer backup", "another cluster");
}

#[tokio::test]
async fn plugin_is_tried_like_a_built_in_provider() {
    let world = World::new();
    let folder = format!(
        "-hcl=provider_dir = {:?}",
        world.path("").display().to_string()
    );
    let flags = ["-server", &folder, "-retry-join=provider=racks"];
    for listed in [1, 2] {
        let script = format!(
            "#!/bin/sh\n[ \"$1\" = describe ] && echo '{{\"protocol\": 1, \"finds\": \"racks\", \"keys\": []}}' || echo '{{\"protocol\": 1, \"status\": \"complete\", \"instances\": [\"{}\"]}}'\n",
            world.addr(listed)
        );
        let program = world.write("quorate-provider-racks", &script);
        std::fs::set_permissions(program, std::fs::Permissions::from_mode(0o755)).unwrap();
        let report = preflight(&world, 1, &flags).await;
        if listed == 1 {
            report.passes("join");
        } else {
            report.blames("join", "tag");
        }
    }
}
