//! The default settings among strangers, and behind a firewall that lets gossip pass.

use std::net::Ipv4Addr;
use std::time::Duration;

use hickory_proto::op::ResponseCode;

use crate::agents::recovery::backups::explains;
use crate::agents::serving::dns;
use crate::support::{Agent, Net, World, eventually, quorate, ready, within};

fn start(net: &Net, world: &World, n: u8, more: &[&str]) -> Agent {
    let mut flags = world.flags(n);
    flags.extend([
        format!("-bind={}", Net::addr(n)),
        format!("-client={}", Net::api(n)),
    ]);
    flags.extend(more.iter().map(|flag| (*flag).to_owned()));
    Agent::start_through(net.through(n), Net::api(n), flags)
}

/// Waits until the n-th host resolves `web` to the addresses of exactly these hosts.
async fn resolves(n: u8, hosts: &[u8]) {
    let wanted: Vec<_> = hosts.iter().map(|n| Net::addr(*n).to_string()).collect();
    let what = format!("host {n} resolves web to {hosts:?}");
    // The leader waits for a minute.
    within(Duration::from_secs(100), &what, || async {
        let answers = dns::ask(Net::api(n), "web.service.consul.").await?.answers;
        let mut found: Vec<_> = answers
            .iter()
            .map(|answer| answer.data.to_string())
            .collect();
        found.sort();
        (found == wanted).then_some(())
    })
    .await;
}

#[tokio::test]
#[ignore = "needs root and `ip`: just root"]
async fn machine_with_a_public_address_joins_only_once_it_is_named() {
    let name = "machine_with_a_public_address_joins_only_once_it_is_named";
    let Some(net) = Net::enter(module_path!(), name, 4) else {
        return;
    };
    let public = Ipv4Addr::new(203, 0, 113, 4);
    net.ip_on(4, "addr flush dev eth0");
    net.ip_on(4, &format!("addr add {public}/24 dev eth0"));
    net.ip_on(4, "route add 10.77.0.0/24 dev eth0");
    let (world, join) = (World::new(), format!("-retry-join={}", Net::addr(1)));
    let mut servers = [1, 2, 3].map(|n| {
        net.ip_on(n, "route add 203.0.113.0/24 dev eth0");
        start(&net, &world, n, &[&join, "-server", "-bootstrap-expect=3"])
    });
    let server = &servers[0];
    server.write("key", "value").await;
    let bind = format!("-bind={public}");
    let client = start(&net, &world, 4, &[&bind, &join]);
    explains(&client, &["address-not-allowed", "serf_lan_allowed_cidrs"]).await;
    explains(
        server,
        &["machines-cannot-join", "any machine on a private network"],
    )
    .await;
    assert_eq!(client.read("key").await.0, 500);
    let joined = quorate(&["join", &public.to_string()], Some(server.url(""))).await;
    assert_eq!(joined.code, Some(0), "{joined:?}");
    client.holds("key").await;

    // A restart of all servers empties their member lists.
    ready(&client).await;
    for server in &mut servers {
        server.kill().await;
    }
    servers.iter_mut().for_each(Agent::restart);
    client.write("key", "newer").await;
    servers[0].sees(4).await;
}

#[tokio::test]
#[ignore = "needs root and `ip`: just root"]
async fn servers_own_token_answers_another_machine_only_if_that_is_trusted() {
    let name = "servers_own_token_answers_another_machine_only_if_that_is_trusted";
    let Some(net) = Net::enter(module_path!(), name, 1) else {
        return;
    };
    let world = World::new();
    let secret = world.path("cluster.secret").display().to_string();
    quorate(&["secure-join", "init", &secret], None).await;
    let settings = format!(r#"-hcl=secure_join {{ secret_file = "{secret}" }}"#);
    let file = format!("-config-file={}", world.write("dns.hcl", "").display());
    let server = start(
        &net,
        &world,
        1,
        &["-server", "-bootstrap", &settings, &file],
    );
    ready(&server).await;
    let ask = async |name| Some(dns::ask(Net::api(1), name).await?.metadata.response_code);
    for name in ["n1.node.consul.", "absent.node.consul."] {
        let code = eventually("the server answers", || ask(name)).await;
        assert_eq!(code, ResponseCode::Refused, "{name}");
    }
    world.write(
        "dns.hcl",
        r#"dns_config { trusted_cidrs = ["192.168.77.0/24"] }"#,
    );
    server.signal("HUP").await;
    eventually("the name resolves", || async {
        (ask("n1.node.consul.").await? == ResponseCode::NoError).then_some(())
    })
    .await;
}

#[tokio::test]
#[ignore = "needs root and `ip`: just root"]
async fn dns_offers_nothing_whose_health_is_unknown() {
    let name = "dns_offers_nothing_whose_health_is_unknown";
    let Some(net) = Net::enter(module_path!(), name, 5) else {
        return;
    };
    let (world, join) = (World::new(), format!("-retry-join={}", Net::addr(1)));
    let servers =
        [1, 2, 3].map(|n| start(&net, &world, n, &[&join, "-server", "-bootstrap-expect=3"]));
    let web = r#"-hcl=services { name = "web" }"#;
    let only = r#"-hcl=services { name = "only" }"#;
    let silent = start(&net, &world, 4, &[&join, web, only]);
    let _healthy = start(&net, &world, 5, &[&join, web]);
    resolves(1, &[4, 5]).await;
    assert_eq!(silent.put("/v1/session/create", "{}").await.0, 200);
    let leader = servers[0].led().await;
    let follows = |n: &u8| leader != format!("{}:8300", Net::addr(*n));
    let behind = [1, 2, 3].into_iter().find(follows).unwrap();

    net.drop_rpc(4);
    let others = super::without(behind, 3);
    net.drop_port(&others, &[behind], "tcp", 8300);
    resolves(5, &[5]).await;
    // This server's own copy still has both instances.
    resolves(behind, &[5]).await;
    let current = &servers[usize::from(others[0]) - 1];
    for path in ["/v1/health/service/only?passing", "/v1/session/node/n4"] {
        let found = current.get_json(path).await;
        assert_eq!(found.as_array().unwrap().len(), 1, "{path}");
    }
    net.heal();
    resolves(5, &[4, 5]).await;
}
