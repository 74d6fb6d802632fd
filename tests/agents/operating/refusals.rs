//! Invalid input: one line that says what is wrong and where, exit code 1, and no written files.

use quorate_base::datadir::DataDir;
use quorate_base::host::Location;

use crate::support::{Output, World, eventually, quorate};

/// Runs an agent that must refuse to start, and checks that it wrote nothing. Returns its output.
async fn refused(world: &World, n: u8, more: &[&str]) -> String {
    let mut args = world.flags(n);
    args.extend(more.iter().map(|flag| (*flag).to_owned()));
    let args: Vec<&str> = args.iter().map(String::as_str).collect();
    let Output {
        code,
        stdout,
        stderr,
    } = quorate(&args, None).await;
    assert_eq!(code, Some(1), "{stdout}{stderr}");
    assert!(
        !world.path(&format!("data-{n}")).exists(),
        "wrote before validation passed"
    );
    stderr
}

#[tokio::test]
async fn flags_that_contradict_each_other_are_named() {
    let world = World::new();
    let rows: [(&[&str], &str); 5] = [
        (&["-bootstrap-expect=3"], "requires 'server = true'"),
        (
            &["-server", "-bootstrap", "-bootstrap-expect=3"],
            "mutually exclusive",
        ),
        (&["-no-such-flag"], "no-such-flag"),
        (&["-retry-join=provider=nowhere"], "nowhere"),
        (
            &["-retry-join=provider=aws tag_kee=x tag_value=y"],
            "tag_kee",
        ),
    ];
    for (flags, named) in rows {
        let output = refused(&world, 1, flags).await;
        assert!(output.contains(named), "{flags:?}: {output}");
    }
}

#[tokio::test]
async fn broken_config_file_is_named_with_its_line() {
    let world = World::new();
    let rows = [
        (
            "broken.hcl",
            "server = true\nretry_join = [\"a\"\nx = 1\n",
            "broken.hcl",
        ),
        (
            "unknown.hcl",
            "server = true\n\nretri_join = [\"a\"]\n",
            "retri_join",
        ),
        ("broken.json", "{\n  \"server\": tru\n}\n", "broken.json"),
        (
            "type.toml",
            "bootstrap_expect = \"many\"\n",
            "bootstrap_expect",
        ),
    ];
    for (name, content, named) in rows {
        let path = world.write(name, content);
        let flag = format!("-config-file={}", path.display());
        let output = refused(&world, 1, &[&flag]).await;
        assert!(
            output.contains(named) && output.contains(name),
            "{name}: {output}"
        );
        let validated = quorate(&["validate", path.to_str().unwrap()], None).await;
        assert_eq!(validated.code, Some(1), "{name}: {validated:?}");
    }
}

#[tokio::test]
async fn data_directory_that_another_agent_holds_is_refused() {
    let world = World::new();
    let holder = world.agent(1, &["-server"]);
    holder.get("/v1/agent/self").await;
    let mut args = world.flags(2);
    let last = args.len() - 1;
    args[last] = world.flags(1)[last].clone();
    let args: Vec<&str> = args.iter().map(String::as_str).collect();
    let output = quorate(&args, None).await;
    assert_eq!(output.code, Some(1), "{output:?}");
    let data = world.path("data-1").display().to_string();
    assert!(output.stderr.contains(&data), "{output:?}");
}

#[tokio::test]
async fn member_that_stopped_before_raft_wrote_anything_starts_again() {
    let world = World::new();
    let server = world.agent(1, &["-server", "-bootstrap"]);
    server.logged("agent is ready").await;
    // Simulate a new server that stopped after writing its bootstrap record but before raft's first
    // write.
    let data = world.path("data-2");
    let mut blank = world.agent(2, &["-server"]);
    let raft_id = blank.stat("quorate", "raft_id").await;
    blank.kill().await;
    let ledger = "founding.record";
    std::fs::copy(world.path("data-1").join(ledger), data.join(ledger)).unwrap();
    let mut second = world.agent(2, &["-server", &format!("-retry-join={}", world.addr(1))]);
    assert_eq!(second.ended().await, Some(1));
    second.logged("raft log is gone").await;

    let dir = DataDir::open(Location::real(&data)).unwrap();
    dir.store("raft-unspoken", &()).unwrap();
    drop(dir);
    second.restart();
    second.led().await;
    assert_eq!(second.stat("quorate", "raft_id").await, raft_id);
    let note = data.join("raft-unspoken.record");
    eventually("the note is gone", async || (!note.exists()).then_some(())).await;
}

#[tokio::test]
async fn address_in_use_is_named() {
    let world = World::new();
    let holder = world.agent(1, &["-server"]);
    holder.get("/v1/agent/self").await;
    for (flag, port) in [("-bind", "8301"), ("-client", "8500")] {
        let addr = format!("{flag}={}", world.addr(1));
        let mut args = world.flags(2);
        args.retain(|arg| !arg.starts_with(flag));
        args.push(addr);
        let args: Vec<&str> = args.iter().map(String::as_str).collect();
        let output = quorate(&args, None).await;
        assert_eq!(output.code, Some(1), "{output:?}");
        let named = format!("{}:{port}", world.addr(1));
        assert!(output.stderr.contains(&named), "{output:?}");
        assert!(
            !world.path("data-2").exists(),
            "wrote before the address was known to be free"
        );
    }
}

#[tokio::test]
async fn join_that_reaches_nobody_is_an_error() {
    let world = World::new();
    let agent = world.agent(1, &["-server"]);
    agent.get("/v1/agent/self").await;
    let nobody = world.addr(99).to_string();
    let output = quorate(&["join", &nobody], Some(format!("{}:8500", agent.addr()))).await;
    assert_eq!(output.code, Some(1));
    assert!(output.stderr.contains(&nobody), "{output:?}");
    assert!(
        output.stderr.contains("Failed to join any nodes."),
        "{output:?}"
    );
}

#[tokio::test]
async fn exhausted_retries_exit_and_name_address() {
    let world = World::new();
    let named = world.addr(99).to_string();
    for key in ["-join", "-retry-join"] {
        let source = format!("{key}={named}");
        let flags = ["-server", &source, "-retry-max=1", "-retry-interval=100ms"];
        let mut agent = world.agent(1, &flags);
        assert_eq!(agent.ended().await, Some(1), "{key}");
        eventually("the log names the address", || async {
            agent.log_text().contains(&named).then_some(())
        })
        .await;
    }
}

#[tokio::test]
async fn join_to_server_port_suggests_gossip_port() {
    let world = World::new();
    let server = world.agent(1, &["-server", "-bootstrap"]);
    server.led().await;
    let wrong = format!("-retry-join={}:8300", server.addr());
    let client = world.agent(2, &[&wrong]);
    let right = format!("join at {}:8301", server.addr());
    client.logged(&right).await;
}

#[tokio::test]
async fn unknown_command_exits_127() {
    let output = quorate(&["discombobulate"], None).await;
    assert_eq!(output.code, Some(127), "{output:?}");
}

#[tokio::test]
async fn expect_one_waits_for_silent_listed_servers() {
    let world = World::new();
    let mut flags = vec!["-server".to_owned(), "-bootstrap-expect=1".to_owned()];
    flags.extend((2..=4).map(|n| format!("-retry-join={}", world.addr(n))));
    let flags: Vec<&str> = flags.iter().map(String::as_str).collect();
    let lonely = world.agent(1, &flags);
    let line = lonely.logged("waiting-unknown-peers").await;
    assert!(line.contains(&world.addr(3).to_string()), "{line}");
    let alone = world.agent(9, &["-server", "-bootstrap-expect=1"]);
    alone.led().await;
    assert!(lonely.leader().await.is_empty());
    assert!(
        !lonely.log_text().contains("Attempting bootstrap"),
        "{}",
        lonely.log_text()
    );
}
