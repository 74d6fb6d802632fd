//! Agents on simulated EC2 instances.

use std::time::Duration;

use super::{WEB, warns, web_is};
use crate::support::imds::Imds;
use crate::support::{Agent, World, eventually, quorate, throughout};

pub(crate) const IN_AWS: &str = r#"-hcl=cloud { enabled = true provider = "aws" }"#;

pub(crate) fn env(imds: &Imds) -> Vec<(String, String)> {
    let (name, value) = imds.variable();
    vec![(name.to_owned(), value.to_owned())]
}

async fn checks(agent: &Agent) -> Vec<String> {
    agent
        .get_json("/v1/agent/checks")
        .await
        .as_object()
        .unwrap()
        .keys()
        .cloned()
        .collect()
}

#[tokio::test]
async fn place_comes_from_the_machine_unless_it_is_set_and_a_silent_cloud_delays_nothing() {
    let (world, imds) = (
        World::new(),
        Imds::start("i-2", "eu-west-1b").await.unwrap(),
    );
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let nowhere = vec![(
        imds.variable().0.to_owned(),
        format!("http://{}", silent.local_addr().unwrap()),
    )];
    let server = world.agent_in(1, &["-server", "-bootstrap", IN_AWS], nowhere);
    let join = format!("-retry-join={}", world.addr(1));
    let _learns = world.agent_in(2, &[&join, IN_AWS], env(&imds));
    let _is_told = world.agent_in(
        3,
        &[&join, IN_AWS, r#"-hcl=locality { zone = "rack" }"#],
        env(&imds),
    );
    server.led().await;
    for (name, zone) in [("n2", "eu-west-1b"), ("n3", "rack")] {
        let node = eventually("the node has its instance", || async {
            let node = server.get_json(&format!("/v1/catalog/node/{name}")).await["Node"].clone();
            (node["Meta"]["quorate-instance"] == "i-2").then_some(node)
        })
        .await;
        assert_eq!(
            node["Locality"],
            serde_json::json!({"Region": "eu-west-1", "Zone": zone})
        );
        assert_eq!(node["Meta"]["quorate-zone"], zone);
    }
    warns(&server, "cloud-metadata-unread", true).await;
}

#[tokio::test]
#[ignore = "waits for three readings of the notices"]
async fn notice_drains_and_is_undone_beside_maintenance_and_a_final_one_ends_in_a_leave() {
    let (world, imds) = (
        World::new(),
        Imds::start("i-2", "eu-west-1b").await.unwrap(),
    );
    let (server, join) = (
        &world.servers(1, &[WEB])[0],
        format!("-retry-join={}", world.addr(1)),
    );
    let mut client = world.agent_in(2, &[&join, IN_AWS, WEB], env(&imds));
    web_is(server, &[server, &client]).await;

    let backup = world.path("backup.snap").display().to_string();
    let snapshot = async |verb| {
        let at = Some(format!("{}:8500", server.addr()));
        assert_eq!(
            quorate(&["snapshot", verb, &backup], at).await.code,
            Some(0)
        );
    };
    snapshot("save").await;
    imds.set_spot_notice(Some(Duration::from_mins(2)));
    web_is(server, &[server]).await;
    // The backup has no drain, and the next usual sync is a minute away.
    snapshot("restore").await;
    web_is(server, &[server]).await;
    let why = quorate(&["info", "-why"], Some(format!("{}:8500", client.addr()))).await;
    assert!(
        why.stdout.contains("spot interruption (terminate)"),
        "{why:?}"
    );
    assert_eq!(
        client.put("/v1/agent/maintenance?enable=true", "").await.0,
        200
    );
    imds.set_spot_notice(None);
    eventually("only the operator's check is left", || async {
        (checks(&client).await == ["_node_maintenance"]).then_some(())
    })
    .await;
    assert_eq!(
        client.put("/v1/agent/maintenance?enable=false", "").await.0,
        200
    );
    web_is(server, &[server, &client]).await;

    imds.set_spot_notice(Some(Duration::from_secs(16)));
    assert_eq!(client.ended().await, Some(0));
    eventually("n2 has left", || async {
        (server.members(3).await == ["n2"]).then_some(())
    })
    .await;
}

#[tokio::test]
#[ignore = "waits for several readings of the notices, and for the time of a leave"]
async fn last_instance_stays_in_dns_until_sigterm_unless_it_is_on_standby() {
    let world = World::new();
    let imds = Imds::start("i-2", "eu-west-1b").await.unwrap();
    let server = &world.servers(1, &[])[0];
    let join = format!("-retry-join={}", server.addr());
    let mut client = world.agent_in(2, &[&join, IN_AWS, WEB], env(&imds));
    web_is(server, &[&client]).await;
    imds.set_target_state("Standby");
    web_is(server, &[]).await;
    let dismissed = client
        .put("/v1/agent/check/deregister/_cloud_notice", "")
        .await;
    assert_eq!(dismissed.0, 200);
    warns(&client, "cloud-notice", false).await;

    imds.set_target_state("Terminated");
    eventually("the catalog has the drain", || async {
        let (_, critical) = server.get("/v1/health/state/critical").await;
        critical.contains("goes down soon").then_some(())
    })
    .await;
    throughout(Duration::from_secs(20), || async {
        web_is(&client, &[&client]).await;
    })
    .await;
    client.signal("TERM").await;
    assert_eq!(client.ended().await, Some(0));
}

#[tokio::test]
#[ignore = "waits for a reading of the notices, and for a renewal of the session"]
async fn lock_passes_on_without_its_delay_once_the_program_on_an_ending_machine_has_stopped() {
    let world = World::new();
    let imds = Imds::start("i-1", "eu-west-1b").await.unwrap();
    // The only server does not leave, so nothing but the holder can free the lock.
    let ending = world.agent_in(1, &["-server", "-bootstrap", IN_AWS, WEB], env(&imds));
    let staying = world.agent(2, &[&format!("-retry-join={}", ending.addr()), WEB]);
    web_is(&ending, &[&ending, &staying]).await;
    let lock = async |agent: &Agent, timeout: &str, program: &str| {
        let address = format!("{}:8500", agent.addr());
        quorate(&["lock", timeout, "job", program], Some(address)).await
    };
    let running = world.path("running");
    let file = running.display();
    let program = format!("trap 'sleep 1; rm {file}; exit' TERM; : >{file}; sleep 100 & wait");
    let notice = async {
        eventually("the program runs", || async {
            running.exists().then_some(())
        })
        .await;
        imds.set_spot_notice(Some(Duration::from_secs(30)));
        eventually("the lock is free", || async {
            let (_, entry) = staying.try_get("/v1/kv/job/.lock").await?;
            (!entry.contains("\"Session\"")).then_some(())
        })
        .await;
        assert!(!running.exists());
    };
    let (holder, ()) = tokio::join!(lock(&ending, "-timeout=0s", &program), notice);
    assert_eq!(holder.code, Some(1), "{holder:?}");

    let restarted = lock(&ending, "-timeout=1ms", "true").await;
    assert_eq!(restarted.code, Some(1), "{restarted:?}");
    // This single attempt would fail during a lock delay.
    let standby = lock(&staying, "-timeout=1ms", "true").await;
    assert_eq!(standby.code, Some(0), "{standby:?}");
}

#[tokio::test]
#[ignore = "waits until a client counts as failed"]
async fn leader_without_a_cloud_warns_while_a_client_in_one_has_failed() {
    let world = World::new();
    let imds = Imds::start("i-2", "eu-west-1b").await.unwrap();
    let server = &world.servers(1, &[])[0];
    let join = format!("-retry-join={}", server.addr());
    let mut client = world.agent_in(2, &[&join, IN_AWS], env(&imds));
    eventually("the node has its instance", || async {
        let (_, node) = server.try_get("/v1/catalog/node/n2").await?;
        node.contains("quorate-instance").then_some(())
    })
    .await;
    client.kill().await;
    warns(server, "cloud-lookup-failed", true).await;
    client.restart();
    warns(server, "cloud-lookup-failed", false).await;
}

#[tokio::test]
#[ignore = "waits for two counts of the clients"]
async fn leader_names_the_clients_that_lack_the_setting() {
    let world = World::new();
    let imds = Imds::start("i-1", "eu-west-1b").await.unwrap();
    let server = world.agent_in(1, &["-server", "-bootstrap", IN_AWS], env(&imds));
    let join = format!("-retry-join={}", server.addr());
    let _in_the_cloud = world.agent_in(2, &[&join, IN_AWS], env(&imds));
    let _elsewhere = world.agent(3, &[&join, r#"-hcl=advertise_reconnect_timeout = "1h""#]);
    let _lacking = world.agent(4, &[&join]);
    warns(&server, "clients-without-cloud", true).await;
    let why = server.get_json("/v1/agent/why").await;
    let mut warnings = why["Warnings"]
        .as_array()
        .unwrap()
        .iter()
        .map(ToString::to_string);
    let warning = warnings
        .find(|warning| warning.contains("clients-without-cloud"))
        .unwrap();
    let named = ["n1", "n2", "n3", "n4"].map(|name| warning.contains(name));
    assert_eq!(named, [false, false, false, true], "{warning}");
}
