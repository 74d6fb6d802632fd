//! Recovering a cluster that has lost its quorum for good.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use super::backups::explains;
use crate::support::{Agent, Output, World, assert_time, eventually, quorate};

/// The data directory of the n-th agent.
pub(crate) fn data(world: &World, n: u8) -> PathBuf {
    world.path(&format!("data-{n}"))
}

pub(crate) fn copy(from: &Path, to: &Path) {
    std::fs::create_dir_all(to).unwrap();
    for entry in std::fs::read_dir(from).unwrap() {
        let path = entry.unwrap().path();
        let target = to.join(path.file_name().unwrap());
        if path.is_dir() {
            copy(&path, &target);
        } else if path.is_file() {
            std::fs::copy(&path, &target).unwrap();
        }
    }
}

/// Every file below a directory, with its content.
pub(crate) fn files(dir: &Path) -> Vec<(PathBuf, Vec<u8>)> {
    let mut found = Vec::new();
    for entry in std::fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            found.extend(files(&path));
        } else if path.is_file() {
            let bytes = std::fs::read(&path).unwrap();
            found.push((path, bytes));
        }
    }
    found.sort();
    found
}

async fn recover(dir: &Path, how: &str) -> Output {
    let dir = format!("-data-dir={}", dir.display());
    quorate(&["operator", "raft", "recover", &dir, how], None).await
}

async fn recovered(dir: &Path, how: &str) -> String {
    let output = recover(dir, how).await;
    assert_eq!(output.code, Some(0), "{output:?}");
    output.stdout
}

/// Waits until the n-th server's raft log files contain a text. A recovery keeps only what is there,
/// and a server may serve a write that only the other two have on disk.
pub(crate) async fn on_disk(world: &World, n: u8, text: &str) {
    eventually(&format!("n{n} has {text} on disk"), || async {
        let log = files(&data(world, n).join("raft/log"));
        let mut pieces = log.iter().flat_map(|(_, bytes)| bytes.windows(text.len()));
        pieces.any(|piece| piece == text.as_bytes()).then_some(())
    })
    .await;
}

/// Starts a cluster of three servers with some keys.
pub(crate) async fn three_with_data(world: &World) -> Vec<Agent> {
    let servers = world.servers(3, &[]);
    for n in 0..20 {
        let server = &servers[n % 3];
        server.write(&format!("k/{n}"), &n.to_string()).await;
    }
    for (n, server) in (1..).zip(&servers) {
        server.holds("k/19").await;
        on_disk(world, n, "k/19").await;
    }
    servers
}

/// Kills all three servers, so that only the other two have the key `late`.
pub(crate) async fn kill_with_one_behind(world: &World, servers: &mut [Agent], behind: u8) {
    servers[usize::from(behind) - 1].kill().await;
    let others = || (1..=3).filter(|n| *n != behind);
    for n in others() {
        servers[usize::from(n) - 1].write("late", "1").await;
        on_disk(world, n, "late").await;
    }
    for n in others() {
        servers[usize::from(n) - 1].kill().await;
    }
}

pub(crate) async fn has_data(agent: &Agent) {
    for n in 0..20 {
        let read = agent.read(&format!("k/{n}")).await;
        assert_eq!(read, (200, n.to_string()), "k/{n} of {}", agent.addr());
    }
}

async fn voters(agent: &Agent) -> Vec<String> {
    let Some((200, body)) = agent.try_get("/v1/operator/raft/configuration?stale").await else {
        return Vec::new();
    };
    let configuration: serde_json::Value = serde_json::from_str(&body).unwrap();
    let servers = configuration["Servers"].as_array().unwrap();
    let mut names: Vec<String> = servers
        .iter()
        .filter(|server| server["Voter"] == true)
        .map(|server| server["Node"].as_str().unwrap().to_owned())
        .collect();
    names.sort();
    names
}

/// Waits until exactly these servers vote.
pub(crate) async fn voted_by(agent: &Agent, names: &[&str]) {
    eventually(&format!("{names:?} vote"), || async {
        (voters(agent).await == names).then_some(())
    })
    .await;
}

/// Runs the commands of the recovery on the first server, which is still running, and starts it again.
/// Returns the output of `--apply`.
async fn drilled(world: &World, last: &mut Agent, old_id: &str) -> String {
    let here = data(world, 1);
    let refused = recover(&here, "--plan").await;
    assert_eq!(refused.code, Some(1), "{refused:?}");
    let pid = std::fs::read_to_string(here.join("lock")).unwrap();
    let names_it = format!("(pid {})", pid.trim());
    assert!(refused.stderr.contains(&names_it), "{refused:?}");
    last.kill().await;

    let before = files(&here);
    let plan = recovered(&here, "--plan").await;
    println!("{plan}");
    assert_eq!(files(&here), before, "a plan changes nothing");
    for output in ["term ", "index ", "n2 at", "n3 at", "will be lost", old_id] {
        assert!(plan.contains(output), "{output}:\n{plan}");
    }
    let done = recovered(&here, "--apply").await;
    let told = plan.lines().find(|line| line.contains("back up the"));
    let copy_in = told.unwrap().rsplit_once(" in ").unwrap().1;
    let start = Instant::now();
    last.restart();
    last.led().await;
    assert_time(start.elapsed(), Duration::from_secs(10));
    let kept = Path::new(copy_in).join("founding.record");
    let was = before
        .iter()
        .find(|(path, _)| path.ends_with("founding.record"));
    assert_eq!(std::fs::read(kept).unwrap(), was.unwrap().1);
    done
}

/// Checks that the old voter and the new cluster do not affect each other.
async fn keeps_to_itself(old: &Agent, old_id: &str) {
    assert_eq!(old.cluster_id().await, old_id);
    assert!(old.leader().await.is_empty());
    let kept = old.get("/v1/kv/k/7?stale&raw").await;
    assert_eq!(kept, (200, "7".to_owned()));
}

#[tokio::test]
#[ignore = "takes over ten seconds: just long"]
async fn recovery_keeps_data_and_rejects_old_voter() {
    let world = World::new();
    let mut servers = three_with_data(&world).await;
    let old_id = servers[0].cluster_id().await;
    // The second server's disk has a write that the survivor lacks.
    kill_with_one_behind(&world, &mut servers, 1).await;
    copy(&data(&world, 2), &world.path("old-disk"));
    servers[0].restart();
    servers[0].get("/v1/agent/self").await;
    for n in [2, 3] {
        std::fs::remove_dir_all(data(&world, n)).unwrap();
    }
    let done = drilled(&world, &mut servers[0], &old_id).await;
    has_data(&servers[0]).await;
    servers[0].write("after", "1").await;
    let new_id = servers[0].cluster_id().await;
    assert!(!new_id.is_empty() && new_id != old_id, "{new_id}");
    assert!(done.contains("-cancel"), "{done}");
    voted_by(&servers[0], &["n1"]).await;
    explains(&servers[0], &["writes-lost", &old_id]).await;

    // One of the lost servers comes back with its old disk.
    copy(&world.path("old-disk"), &data(&world, 2));
    let term = servers[0].stat("raft", "term").await;
    servers[1].restart();
    servers[1].logged("cluster-conflict").await;
    servers[0].logged("cluster-conflict").await;
    assert_eq!(servers[0].stat("raft", "term").await, term);
    assert_eq!(servers[0].members(1).await, ["n1"]);
    keeps_to_itself(&servers[1], &old_id).await;

    // Two new servers join while the old one is still running.
    let join = format!("-retry-join={}", world.addr(1));
    let mut fresh: Vec<Agent> = [4, 5]
        .map(|n| world.agent(n, &["-server", &join]))
        .into_iter()
        .collect();
    voted_by(&servers[0], &["n1", "n4", "n5"]).await;
    has_data(&fresh[1]).await;
    keeps_to_itself(&servers[1], &old_id).await;
    servers[1].kill().await;

    // All servers stop and start.
    fresh.push(servers.remove(0));
    for agent in &fresh {
        agent.signal("TERM").await;
    }
    for agent in &mut fresh {
        agent.ended().await;
        agent.restart();
    }
    for agent in &fresh {
        agent.led().await;
        has_data(agent).await;
        assert_eq!(agent.cluster_id().await, new_id);
    }
}

#[tokio::test]
#[ignore = "takes over ten seconds: just long"]
async fn client_and_the_other_survivor_follow_the_recovery_of_a_stopped_server() {
    let world = World::new();
    let mut servers = three_with_data(&world).await;
    let join = format!("-retry-join={}", world.addr(1));
    let client = world.agent(9, &[&join]);
    client.write("by/client", "1").await;
    on_disk(&world, 1, "by/client").await;
    kill_with_one_behind(&world, &mut servers, 2).await;
    recovered(&data(&world, 1), "--apply").await;
    servers[0].restart();
    servers[0].led().await;
    let second = recover(&data(&world, 2), "--apply").await;
    assert!(second.stderr.contains("port: n1."), "{second:?}");
    // Start the other survivor with its data, beside the client that ran all the time.
    servers[1].restart();
    servers[1].logged("setting this server's data aside").await;
    client.logged("following the successor").await;
    client.led().await;
    has_data(&client).await;
    assert_eq!(client.read("by/client").await.0, 200);
    servers[1].holds("late").await;
    voted_by(&servers[0], &["n1", "n2"]).await;
}

#[tokio::test]
async fn recovery_waits_for_the_end_of_the_majority_and_goes_on_above_its_indexes() {
    let world = World::new();
    let mut servers = three_with_data(&world).await;
    servers[0].kill().await;
    let index = async |server: &Agent| {
        let index = server.header("/v1/kv/k/0", "x-consul-index").await;
        index.parse::<u64>().unwrap()
    };
    for count in 0..50 {
        servers[1].write("k/0", &count.to_string()).await;
    }
    let issued = index(&servers[1]).await;
    let refused = recover(&data(&world, 1), "--apply").await;
    assert!(refused.stderr.contains("port: n2, n3."), "{refused:?}");

    servers[1].kill().await;
    servers[2].kill().await;
    recovered(&data(&world, 1), "--apply").await;
    servers[0].restart();
    servers[0].led().await;
    has_data(&servers[0]).await;
    let read = index(&servers[0]).await;
    servers[0].write("k/0", "next").await;
    assert!(issued < read && read < index(&servers[0]).await);
}

#[tokio::test]
async fn recovery_reports_missing_prerequisites() {
    let world = World::new();
    let output = quorate(&["operator", "raft", "recover", "--apply"], None).await;
    assert_eq!(output.code, Some(1));
    assert!(output.stderr.contains("needs the digest"), "{output:?}");
    let nowhere = world.path("nowhere");
    let dir = format!("-data-dir={}", nowhere.display());
    for flags in [&[][..], &["-plan", "-apply"]] {
        let args: Vec<&str> = ["operator", "raft", "recover", &dir]
            .into_iter()
            .chain(flags.iter().copied())
            .collect();
        let output = quorate(&args, None).await;
        assert_eq!(output.code, Some(1));
        let names_both = output.stderr.contains("--plan") && output.stderr.contains("--apply");
        assert!(names_both, "{output:?}");
    }
    for how in ["--plan", "-apply"] {
        let output = recover(&nowhere, how).await;
        assert_eq!(output.code, Some(1));
        assert!(output.stderr.contains("nowhere"), "{output:?}");
        assert!(!nowhere.exists(), "made by {how}");
    }

    let mut lonely = world.agent(1, &["-server", "-bootstrap"]);
    lonely.led().await;
    lonely.kill().await;
    let output = recover(&data(&world, 1), "--apply").await;
    assert_eq!(output.code, Some(1));
    assert!(output.stderr.contains("only voter already"), "{output:?}");

    let mut blank = world.agent(2, &["-server", "-bootstrap-expect=3"]);
    blank.logged("waiting-for-servers").await;
    blank.kill().await;
    let output = recover(&data(&world, 2), "--plan").await;
    assert_eq!(output.code, Some(1));
    assert!(output.stderr.contains("in no cluster"), "{output:?}");
}

#[tokio::test]
async fn only_server_that_lost_its_log_is_recovered_from_its_snapshot() {
    let world = World::new();
    let small = world.write("small.hcl", "raft_snapshot_threshold = 30\n");
    let small = format!("-config-file={}", small.display());
    let mut server = world.agent(1, &["-server", "-bootstrap", &small]);
    for n in 0..70 {
        server.write(&format!("k/{n}"), &n.to_string()).await;
    }
    server.signal("TERM").await;
    server.ended().await;
    let dir = data(&world, 1);
    std::fs::remove_dir_all(dir.join("raft/log")).unwrap();
    server.restart();
    server.logged("quorate operator raft recover").await;
    assert_eq!(server.ended().await, Some(1));

    let plan = recovered(&dir, "--plan").await;
    assert!(plan.contains("raft/log is gone"), "{plan}");
    assert!(plan.contains("will be lost"), "{plan}");
    recovered(&dir, "--apply").await;
    server.restart();
    server.write("after", "v").await;
    has_data(&server).await;
}
