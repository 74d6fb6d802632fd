//! What a large state costs the leader: a dead follower, and snapshots that are written and sent.

use std::time::{Duration, Instant};

use rand::distr::{Alphanumeric, SampleString as _};
use tokio::time::sleep;

use super::{Cluster, mib};
use crate::client::{Client as _, Http, drive};
use crate::rows::{Figures, Program, cpu_time, until_every};
use crate::support::Agent;

/// Frequent snapshots and a short log, so that the dead follower soon needs a snapshot. It stays a
/// member. Only Consul uses the interval.
const FLAGS: [&str; 4] = [
    "-hcl=raft_snapshot_threshold = 500",
    "-hcl=raft_trailing_logs = 50",
    "-hcl=raft_snapshot_interval = \"5s\"",
    "-hcl=autopilot { cleanup_dead_servers = false }",
];
/// Enough writes for one snapshot.
const SMALL_WRITES: u32 = 700;
/// How long the idle leader is measured: 15 ms/s are then 45 of the kernel's steps of 10 ms.
const IDLE: Duration = Duration::from_secs(30);
/// The pause in which earlier work ends, before memory is measured.
const SETTLE: Duration = Duration::from_secs(2);

pub(crate) async fn measure(program: &Program, state_mib: u32, figures: &mut Figures) {
    let mut cluster = Cluster::start(program, 0, &FLAGS).await;
    let mut follower = cluster.servers.remove(2);
    let leader = cluster.leader();
    let put = async |prefix: &str, count: u32, bytes: usize| {
        // Random letters, so that compression does not hide the size.
        let value = || Alphanumeric.sample_string(&mut rand::rng(), bytes);
        let request = |n| Http::request("PUT", &format!("/v1/kv/{prefix}/{n}"), &value());
        drive::<Http>(leader.addr(), 1, |n, _| (n < count).then(|| request(n))).await;
    };
    put("large", state_mib * 2, 512 << 10).await;
    follower.kill().await;
    let index = async |name| leader.stat("raft", name).await.parse::<u64>().unwrap();
    let needed = index("last_log_index").await + 100;

    let written = extra_mib(leader, async {
        put("small", SMALL_WRITES, 1).await;
        let is_written = || async { index("last_snapshot_index").await > needed };
        until_every(SETTLE / 10, "a snapshot", Instant::now(), is_written).await;
    });
    figures.push((
        "extra memory while a snapshot is written, MiB".into(),
        written.await,
    ));

    let before = cpu_time(leader);
    sleep(IDLE).await;
    let share = cpu_time(leader)
        .saturating_sub(before)
        .div_duration_f64(IDLE);
    figures.push((
        "CPU of the leader with a dead follower, ms/s".into(),
        share * 1e3,
    ));

    let sent = extra_mib(leader, async {
        follower.restart();
        follower.holds(&format!("small/{}", SMALL_WRITES - 1)).await;
    });
    figures.push((
        "extra memory while it is sent to the follower, MiB".into(),
        sent.await,
    ));
    figures.push((
        "peak memory of that follower, MiB".into(),
        mib(&follower, "VmHWM:"),
    ));

    let saved = extra_mib(leader, async {
        let mut http = Http::connect(leader.addr()).await;
        http.call(&Http::request("GET", "/v1/snapshot", "")).await;
    });
    figures.push((
        "extra memory while a backup is saved, MiB".into(),
        saved.await,
    ));
    figures.push((
        "memory of the leader at the end, MiB".into(),
        mib(leader, "VmRSS:"),
    ));
}

/// By how much the peak of an agent's resident memory during `work` exceeds its size before.
async fn extra_mib(agent: &Agent, work: impl Future<Output = ()>) -> f64 {
    sleep(SETTLE).await;
    // Resets the peak to the current size.
    std::fs::write(format!("/proc/{}/clear_refs", agent.pid()), "5").unwrap();
    let before = mib(agent, "VmHWM:");
    work.await;
    sleep(SETTLE).await;
    mib(agent, "VmHWM:") - before
}
