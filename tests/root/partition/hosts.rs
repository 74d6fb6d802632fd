//! What needs a machine of its own: multicast, an MTU, and the socket of syslog.

use std::process::Command;

use tokio::net::UnixDatagram;

use crate::support::{Agent, Net, World, eventually};

#[tokio::test]
#[ignore = "needs root and `ip`: just root"]
async fn servers_and_a_client_form_a_cluster_over_mdns() {
    let name = "servers_and_a_client_form_a_cluster_over_mdns";
    let Some(net) = Net::enter(module_path!(), name, 4) else {
        return;
    };
    let world = World::new();
    let agents = [1, 2, 3, 4].map(|n| {
        // Multicast follows the default route, which the other tests do without.
        let through = net.through(n);
        let mut route = Command::new(&through[0]);
        route.args(&through[1..]).arg(&through[0]);
        let added = route.args(["route", "add", "default", "dev", "eth0"]);
        assert!(added.status().unwrap().success());
        let mut flags = world.flags(n);
        flags.extend([
            format!("-bind={}", Net::addr(n)),
            format!("-client={}", Net::api(n)),
            "-retry-join=provider=mdns service=_quorate._tcp".to_owned(),
        ]);
        if n < 4 {
            flags.extend(["-server", "-bootstrap-expect=3"].map(str::to_owned));
        }
        Agent::start_through(through, Net::api(n), flags)
    });
    agents[3].write("a", "1").await;
    for agent in &agents {
        agent.sees(4).await;
        agent.holds("a").await;
    }
}

#[tokio::test]
#[ignore = "needs root and `ip`: just root"]
async fn client_whose_large_writes_keep_failing_is_not_ready() {
    let name = "client_whose_large_writes_keep_failing_is_not_ready";
    let Some(net) = Net::enter(module_path!(), name, 2) else {
        return;
    };
    let world = World::new();
    let [_server, client] = [1, 2].map(|n| {
        // Otherwise the kernel passes large segments through the switch unsplit.
        net.ip_on(n, "link set eth0 gso_max_segs 1");
        let mut flags = world.flags(n);
        flags.extend([
            format!("-bind={}", Net::addr(n)),
            format!("-client={}", Net::api(n)),
            format!("-retry-join={}", Net::addr(1)),
            format!("-hcl=server = {0}\nbootstrap = {0}", n == 1),
        ]);
        Agent::start_through(net.through(n), Net::api(n), flags)
    });
    let until_reported = |text: &'static str| {
        let client = &client;
        eventually(text, move || async move {
            let (_, report) = client.try_get("/v1/agent/why").await?;
            report.contains(text).then_some(report)
        })
    };
    until_reported("\"Ready\":true").await;
    net.drop_large(2);
    // Large enough for a connection of its own, so that the client's probes still pass.
    let value = "x".repeat(200_000);
    for _ in 0..2 {
        assert_eq!(client.try_put("/v1/kv/large", &value).await, Some(500));
    }
    let report = until_reported("writes keep timing out").await;
    assert!(report.contains("MTU of n2 and n1"), "{report}");
    assert_eq!(client.get("/v1/status/ready").await.0, 503);
    net.reset(2);
    until_reported("\"Ready\":true").await;
}

#[tokio::test]
#[ignore = "needs root and `ip`: just root"]
async fn server_closes_the_connections_of_a_client_that_has_vanished() {
    let name = "server_closes_the_connections_of_a_client_that_has_vanished";
    let Some(net) = Net::enter(module_path!(), name, 2) else {
        return;
    };
    let world = World::new();
    let [server, mut client] = [1, 2].map(|n| {
        let mut flags = world.flags(n);
        flags.extend([
            format!("-bind={}", Net::addr(n)),
            format!("-client={}", Net::api(n)),
            format!("-retry-join={}", Net::addr(1)),
            format!("-hcl=server = {0}\nbootstrap = {0}", n == 1),
        ]);
        Agent::start_through(net.through(n), Net::api(n), flags)
    });
    let is_connected = || {
        let table = std::fs::read_to_string(format!("/proc/{}/net/tcp", server.pid())).unwrap();
        // The server port, and then the client's address, as the kernel prints them.
        let peer = u32::from_ne_bytes(Net::addr(2).octets());
        table.contains(&format!(":{:04X} {peer:08X}:", 8300))
    };
    client.write("a", "1").await;
    assert!(is_connected());
    net.ip_on(2, "link set eth0 down");
    client.kill().await;
    // The manual allows 60 s, because a response to the dead client restarts the system's timer.
    let limit = std::time::Duration::from_secs(65);
    crate::support::within(limit, "the connection is closed", || async {
        (!is_connected()).then_some(())
    })
    .await;
}

#[tokio::test]
#[ignore = "needs root and `unshare`: just root"]
async fn syslog_gets_the_log_with_the_configured_facility() {
    let world = World::new();
    let folder = world.path("dev");
    std::fs::create_dir(&folder).unwrap();
    let daemon = UnixDatagram::bind(folder.join("log")).unwrap();
    // Only the agent sees the folder in place of `/dev`.
    let script = r#"mount --bind "$0" /dev && exec "$@""#;
    let path = "PATH=/usr/bin:/bin";
    let through = [
        "/usr/bin/env",
        path,
        "unshare",
        "--mount",
        "sh",
        "-c",
        script,
        folder.to_str().unwrap(),
    ];
    let mut flags = world.flags(1);
    flags.extend(["-syslog", r#"-hcl=syslog_facility = "LOCAL3""#].map(str::to_owned));
    let _agent = Agent::start_through(through.map(str::to_owned).to_vec(), world.addr(1), flags);
    let line = eventually("syslog gets the line", || async {
        let mut buffer = [0; 2_000];
        let len = daemon.try_recv(&mut buffer).ok()?;
        let line = String::from_utf8_lossy(&buffer[..len]).into_owned();
        line.contains("agent running").then_some(line)
    })
    .await;
    // Facility 19 and severity 5.
    assert!(line.starts_with("<157>"), "{line}");
}
