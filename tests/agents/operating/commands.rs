//! Commands against a real agent: services, locks and `debug`.

use std::process::Stdio;

use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use tokio::io::AsyncReadExt as _;
use tokio::process::{Child, Command};
use tokio::time::timeout;

use crate::support::{Agent, PATIENCE, World, quorate};

async fn server(world: &World) -> Agent {
    let server = world.agent(1, &["-server", "-bootstrap"]);
    server.write("ready", "").await;
    // Sessions need the node's health check in the catalog.
    crate::support::eventually("the node has its check", || async {
        let (_, checks) = server.get("/v1/health/state/passing").await;
        checks.contains("serfHealth").then_some(())
    })
    .await;
    server
}

/// Runs a command line, and returns its output or its error message.
async fn run(agent: &Agent, line: &str) -> Result<String, String> {
    let words: Vec<&str> = line.split(' ').collect();
    let ran = quorate(&words, Some(agent.url(""))).await;
    if ran.code == Some(0) {
        Ok(ran.stdout)
    } else {
        Err(ran.stderr)
    }
}

/// Runs `lock` on a shell that spawns a child process. Returns once the child is running.
async fn hold(agent: &Agent, limit: &str) -> Child {
    let mut holder = Command::new(crate::support::our_program())
        .args(["lock", limit, "-pass-stdin", "job", "(printf x; cat); true"])
        .env("QUORATE_HTTP_ADDR", agent.url(""))
        .env_remove("SHELL")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .kill_on_drop(true)
        .spawn()
        .unwrap();
    let first = holder.stdout.as_mut().unwrap().read_u8();
    assert_eq!(timeout(PATIENCE, first).await.unwrap().unwrap(), b'x');
    holder
}

/// The lock holder's exit code, once all processes that share its output have exited.
async fn ended(mut holder: Child) -> Option<i32> {
    let _kept_open = holder.stdin.take();
    let output = timeout(PATIENCE, holder.wait_with_output()).await;
    output.unwrap().unwrap().status.code()
}

#[tokio::test]
async fn help_flag_after_an_argument_writes_nothing() {
    let world = World::new();
    let agent = server(&world).await;
    run(&agent, "kv put mode -1").await.unwrap();
    for flag in ["-h", "-help", "--help"] {
        let shown = run(&agent, &format!("kv put mode {flag}")).await;
        assert_eq!(shown, run(&agent, "kv put -h").await);
    }
    assert_eq!(agent.read("mode").await.1, "-1");
    run(&agent, "kv put -- mode -h").await.unwrap();
    assert_eq!(agent.read("mode").await.1, "-h");
    assert_eq!(run(&agent, "lock job echo -h").await.unwrap(), "-h\n");
}

#[tokio::test]
async fn services_are_registered_and_deregistered_by_flags_and_by_files() {
    let world = World::new();
    let agent = server(&world).await;
    let line = "services register -name=web -id=web1 -port=80 -tag=a -meta=k=v=w \
                -tagged-address=wan=[2001:db8::1]:81";
    assert_eq!(
        run(&agent, line).await.unwrap(),
        "Registered service: web\n"
    );
    let web = agent.get_json("/v1/agent/service/web1").await;
    assert_eq!(
        json!([
            web["Port"],
            web["Tags"],
            web["Meta"],
            web["TaggedAddresses"]["wan"]
        ]),
        json!([80, ["a"], {"k": "v=w"}, {"Address": "2001:db8::1", "Port": 81}])
    );
    let file = world.write("db.hcl", "service { name = \"db\" check { ttl = \"1m\" } }");
    let file = file.display();
    run(&agent, &format!("services register {file}"))
        .await
        .unwrap();
    assert_eq!(
        agent.get_json("/v1/agent/checks").await["service:db"]["Type"],
        "ttl"
    );
    run(&agent, "maint -enable -service=db -reason=disk")
        .await
        .unwrap();
    assert!(run(&agent, "maint").await.unwrap().contains("Reason: disk"));
    let gone = run(&agent, &format!("services deregister {file}")).await;
    assert_eq!(gone.unwrap(), "Deregistered service: db\n");
    run(&agent, "services deregister -id=web1").await.unwrap();
    assert_eq!(agent.get_json("/v1/agent/services").await, json!({}));
}

#[tokio::test]
async fn semaphore_admits_its_limit_and_a_stopped_holder_frees_its_place() {
    let world = World::new();
    let agent = server(&world).await;
    let (first, mut second) = (hold(&agent, "-n=2").await, hold(&agent, "-n=2").await);
    for (limit, why) in [
        (2, "timeout"),
        (3, "has a limit of 2"),
        (1, "another kind of key"),
    ] {
        let refused = run(&agent, &format!("lock -n={limit} -try=1ms job true")).await;
        assert!(refused.as_ref().unwrap_err().contains(why), "{refused:?}");
    }
    let pid = Pid::from_raw(first.id().unwrap().cast_signed()).unwrap();
    kill_process(pid, Signal::TERM).unwrap();
    assert_eq!(
        run(&agent, "lock -n=2 -try=25s job echo third")
            .await
            .unwrap(),
        "third\n"
    );
    assert_eq!(ended(first).await, Some(0));
    drop(second.stdin.take());
    assert_eq!(ended(second).await, Some(0));
    assert_eq!(run(&agent, "kv get -keys job/").await.unwrap(), "");
}

#[tokio::test]
async fn waiter_for_a_lock_outlasts_a_restart_of_its_agent() {
    let world = World::new();
    let mut agent = server(&world).await;
    let mut holder = hold(&agent, "-monitor-retry=40").await;
    // The holder's first three requests may still follow. The waiter's second ends its first attempt.
    let waits_from = agent.requests_to_servers().await + 8;
    let waiting = quorate(&["lock", "job", "echo", "next"], Some(agent.url("")));
    let restarting = async {
        crate::support::eventually("the waiter waits", || async {
            (agent.requests_to_servers().await >= waits_from).then_some(())
        })
        .await;
        agent.kill().await;
        agent.restart();
        agent.write("back", "").await;
        drop(holder.stdin.take());
    };
    let (waiter, ()) = tokio::join!(waiting, restarting);
    assert_eq!(waiter.stdout, "next\n", "{waiter:?}");
}

#[tokio::test]
async fn lost_lock_stops_the_program_and_its_children() {
    let world = World::new();
    let agent = server(&world).await;
    let holder = hold(&agent, "-n=1").await;
    let (_, other) = agent.put("/v1/session/create", "{}").await;
    let other: Value = serde_json::from_str(&other).unwrap();
    let acquire = format!(
        "kv put -acquire -session={} job/.lock",
        other["ID"].as_str().unwrap()
    );
    assert_eq!(
        run(&agent, &acquire).await.unwrap_err(),
        "Error! Did not acquire lock\n"
    );
    let key = agent.get_json("/v1/kv/job/.lock").await;
    let release = format!(
        "kv put -release -session={} job/.lock",
        key[0]["Session"].as_str().unwrap()
    );
    assert_eq!(
        run(&agent, &release).await.unwrap(),
        "Success! Lock released on: job/.lock\n"
    );
    assert_eq!(ended(holder).await, Some(1));
    assert_eq!(
        run(&agent, &acquire).await.unwrap(),
        "Success! Lock acquired on: job/.lock\n"
    );
}

#[tokio::test]
async fn debug_saves_an_archive_without_secrets_and_overwrites_nothing() {
    const KEY: &str = "MDEyMzQ1Njc4OWFiY2RlZg==";
    let world = World::new();
    let agent = world.agent(1, &["-encrypt", KEY]);
    agent.logged("agent running").await;
    let line = format!(
        "debug -duration=10ms -output={}",
        world.path("out").display()
    );
    run(&agent, &line).await.unwrap();
    let file = std::fs::File::open(world.path("out.tar.gz")).unwrap();
    let mut archive = tar::Archive::new(flate2::read::GzDecoder::new(file));
    archive.unpack(world.path("unpacked")).unwrap();
    for (name, part) in [
        ("agent.json", "DebugConfig"),
        ("why.json", "Code"),
        ("host.json", "Memory"),
        ("members.json", "n1"),
        ("metrics.json", "Gauges"),
        ("consul.log", ""),
    ] {
        let text = std::fs::read_to_string(world.path("unpacked/out").join(name)).unwrap();
        assert!(text.contains(part) && !text.contains(KEY), "{name}: {text}");
    }
    assert!(!world.path("out").exists());
    assert!(
        run(&agent, &line)
            .await
            .unwrap_err()
            .contains("already exists")
    );
}

#[tokio::test]
async fn agent_called_as_consul_logs_the_lines_that_harnesses_wait_for() {
    let world = World::new();
    let (program, addr) = (world.path("consul"), world.addr(1));
    std::os::unix::fs::symlink(crate::support::our_program(), &program).unwrap();
    let flags = format!("agent -dev -bind={addr} -client={addr}");
    let flags = flags.split(' ').map(str::to_owned).collect();
    let agent = Agent::start_program(program.to_str().unwrap(), addr, flags);
    agent.logged("Consul agent running!").await;
    agent.logged("Synced node info").await;
}

#[tokio::test]
async fn status_shows_the_leader_and_the_first_failing_checks() {
    let world = World::new();
    let agent = server(&world).await;
    for number in 0..12 {
        let name = format!("disk-{number:02}");
        let check = json!({"Name": name, "Status": "critical", "Output": "full\u{1b}[2J\nmore"});
        let body = json!({"Node": "db", "Address": "192.0.2.1", "Check": check});
        let (status, _) = agent.put("/v1/catalog/register", &body.to_string()).await;
        assert_eq!(status, 200);
    }
    let shown = crate::support::eventually("the leader has judged the servers", || async {
        let shown = run(&agent, "status").await.ok();
        shown.filter(|shown| shown.contains("\nLeader   "))
    })
    .await;
    for part in [
        "Servers  1, of which 1 vote; 0 may fail\n",
        "Checks   12 critical, 0 warning\n         critical on db: disk-00: full",
        "and 2 more",
    ] {
        assert!(shown.contains(part), "{shown}");
    }
    assert!(!shown.contains('\u{1b}'), "{shown}");
}
