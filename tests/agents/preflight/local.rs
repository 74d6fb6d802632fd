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
    report.passes("peer clock");
    assert_eq!(report.with("unknown"), ["peer", "enrolment"]);
    assert!(!report.output.stdout.contains(&token));
    let members = server
        .get_json(&format!("/v1/agent/members?token={management}"))
        .await;
    assert_eq!(members.as_array().unwrap().len(), 1);
    world.agent(3, &flags).led().await;

    let deleted = format!("-join-token-file={}", world.path("deleted").display());
    let data_of_3 = format!("-data-dir={}", world.path("data-3").display());
    let enrolled = preflight(&world, 4, &[&join, &deleted, &data_of_3]).await;
    enrolled.passes("enrolment");
    assert_eq!(enrolled.with("warning"), [""; 0]);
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

#[tokio::test]
async fn name_of_a_running_server_fails() {
    let world = World::new();
    let file = secret_file(&world, "secret").await;
    let _server = server(&world, &file, &[]).await;
    let join = world.list([1]).remove(0);
    preflight(
        &world,
        2,
        &["-server", "-node=n1", &join, &secured_by(&file)],
    )
    .await
    .blames("peer", "`node_name`");
}

#[tokio::test]
async fn file_that_stops_the_start_fails() {
    for setting in [
        r#"log_file = "DIR/missing/log""#,
        r#"log_file = "DIR/missing/""#,
        r#"log_file = "DIR/data-1/log""#,
        r#"pid_file = "DIR/missing/pid""#,
        r#"pid_file = "DIR/""#,
        r#"addresses { http = "unix://DIR/missing/socket" }"#,
        r#"addresses { http = "unix://DIR/socket" } unix_sockets { user = "no-such-user" }"#,
    ] {
        let world = World::new();
        let setting = setting.replace("DIR/", world.path("").to_str().unwrap());
        let mut flags = world.flags(1);
        flags.push(format!("-hcl={setting}"));
        let report = Report::of(&flags, Env::new()).await;
        assert_eq!(report.with("failed"), ["file"], "{setting}");
        let words: Vec<_> = flags.iter().map(String::as_str).collect();
        assert_eq!(quorate(&words, None).await.code, Some(1), "{setting}");
    }
}

#[tokio::test]
async fn files_in_folders_that_the_start_creates_pass_and_are_not_created() {
    let world = World::new();
    let settings = r#"-hcl=log_file = "DIR/" pid_file = "DIR/data-1/pid"
        addresses { http = "unix://DIR/socket" }
        audit { enabled = true sink "file" { path = "DIR/new/audit.json" } }"#;
    let settings = settings.replace("DIR/", world.path("").to_str().unwrap());
    let flags = ["-server", "-bootstrap", &settings];
    preflight(&world, 1, &flags).await.passes("file");
    assert_eq!(std::fs::read_dir(world.path("")).unwrap().count(), 0);

    world.write("new", "");
    preflight(&world, 1, &flags)
        .await
        .blames("file", "audit log");
}

#[tokio::test]
async fn environment_file_is_named_until_its_variables_are_set() {
    let world = World::new();
    world.write("consul.env", "# NAME=value\nAPI_TOKEN=hush\n");
    let mut flags = world.flags(1);
    flags.push(format!("-config-dir={}", world.path("").display()));
    let loaded = vec![("API_TOKEN".to_owned(), "hush".to_owned())];
    for (env, is_named) in [(Env::new(), true), (loaded, false)] {
        let output = Report::of(&flags, env).await.output;
        assert_eq!(output.stdout.contains("consul.env"), is_named, "{output:?}");
    }
}
