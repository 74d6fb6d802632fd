//! A client that loses gossip tells the servers why, through their server port.

use crate::support::{Agent, Net, World, eventually, quorate, ready};

#[tokio::test]
#[ignore = "needs root and `ip`: just root"]
async fn status_quotes_clients_with_blocked_gossip_and_a_lost_address() {
    let name = "status_quotes_clients_with_blocked_gossip_and_a_lost_address";
    let Some(net) = Net::enter(module_path!(), name, 4) else {
        return;
    };
    let world = World::new();
    let start = |n: u8, role: &str| {
        let dir = world.path(&format!("data-{n}"));
        let (bind, api, server) = (Net::addr(n), Net::api(n), Net::addr(1));
        let flags = format!(
            "agent -node=n{n} -bind={bind} -client={api} -retry-join={server} -data-dir={} {role}",
            dir.display()
        );
        let flags = flags.split_whitespace().map(str::to_owned).collect();
        Agent::start_through(net.through(n), api, flags)
    };
    let agents = [start(1, "-server -bootstrap"), start(2, ""), start(3, "")];
    for agent in &agents {
        ready(agent).await;
    }
    for protocol in ["tcp", "udp"] {
        net.drop_port(&[2, 4], &[1, 3], protocol, 8301);
        net.drop_port(&[1, 3], &[2, 4], protocol, 8301);
    }
    net.ip_on(3, &format!("addr replace {}/16 dev eth0", Net::addr(103)));
    net.ip_on(3, &format!("addr del {}/24 dev eth0", Net::addr(3)));
    let _new = start(4, "");

    for (node, reason) in [
        ("-node=n4", "peers-unreachable on n4"),
        ("-node=n3", "address-gone on n3"),
        // Its code depends on whether the server had connected to it before the cut.
        ("-node=n2", "no agent answered at any of the addresses"),
    ] {
        eventually(reason, || async {
            let shown = quorate(&["status", node], Some(agents[0].url(""))).await;
            shown.stdout.contains(reason).then_some(())
        })
        .await;
    }
}
