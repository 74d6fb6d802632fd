//! The leader removes enrolled clients whose machines are terminated.

use super::lasting::{Hetzner, Site};
use super::*;
use crate::agents::cloud::aws::{IN_AWS, env as on};
use crate::support::ec2::{Fault, Instance, StandIn};
use crate::support::imds::Imds;

/// The environment of a server whose instance has this metadata service.
fn account(ec2: &StandIn, own: &Imds) -> Env {
    let variables = [
        env("AWS_ENDPOINT_URL", &ec2.url()),
        env("AWS_ACCESS_KEY_ID", "a"),
        env("AWS_SECRET_ACCESS_KEY", "b"),
        on(own),
    ];
    variables.concat()
}

/// A secured server on the instance `i-1`, and the EC2 API that it asks.
async fn start() -> (Secured, StandIn) {
    let instances = [
        ("i-1", "running"),
        ("i-2", "terminated"),
        ("i-3", "stopped"),
    ]
    .map(|(id, state)| Instance {
        state: state.to_owned(),
        ..Instance::running(id, [192, 0, 2, 1])
    });
    let ec2 = StandIn::start(instances.into()).await.unwrap();
    let mut cluster = Secured::start(World::new(), 1, "secure_join { allow_tokens = true }").await;
    let own = Imds::start("i-1", "eu-west-1a").await.unwrap();
    let files = ["tls.hcl", "common.hcl"].map(|name| flag(&cluster.world.path(name)));
    cluster.servers[0].kill().await;
    let flags = [
        "-server",
        "-bootstrap-expect=1",
        &files[0],
        &files[1],
        IN_AWS,
    ];
    cluster.servers[0] = cluster.world.agent_in(1, &flags, account(&ec2, &own));
    until_reported(&cluster.servers[0], "ready", "").await;
    (cluster, ec2)
}

#[tokio::test]
#[ignore = "waits for the cloud's second answer"]
async fn terminated_machine_goes_with_its_record_and_a_stopped_one_stays() {
    let (cluster, ec2) = start().await;
    let token = format!(
        "-join-token={}",
        cluster
            .run(&["secure-join", "token", "create", "-uses=3"])
            .await
    );
    let mut clients = Vec::new();
    // The last client claims the terminated instance too, but it runs.
    for (n, id) in [(2, "i-2"), (3, "i-3"), (4, "i-2")] {
        let imds = Imds::start(id, "eu-west-1a").await.unwrap();
        clients.push(cluster.client(n, &[&token, IN_AWS], on(&imds)));
        eventually("the node has its instance", || async {
            (cluster.get(&format!("/v1/catalog/node/n{n}")).await["Node"]["Meta"]["quorate-instance"] == id).then_some(())
        })
        .await;
    }
    ec2.fail(
        1,
        Fault::Error {
            status: 403,
            code: "UnauthorizedOperation",
            retry_after: None,
        },
    );
    for client in &mut clients[..2] {
        client.kill().await;
    }
    let warning = cluster.servers[0].logged("cloud-lookup-failed").await;
    assert!(
        warning.contains("UnauthorizedOperation") && warning.contains("ec2:DescribeInstances"),
        "{warning}"
    );
    cluster.servers[0]
        .logged("member=n2 reason=terminated")
        .await;
    for (path, field) in [
        ("catalog/nodes", "Node"),
        ("agent/members", "Name"),
        ("secure-join/nodes", "Node"),
    ] {
        eventually(&format!("{path} has only n3 and n4"), || async {
            let list = cluster.get(&format!("/v1/{path}")).await;
            let names = list
                .as_array()?
                .iter()
                .map(|entry| &entry[field])
                .filter(|name| *name != "n1");
            names.eq(&["n3", "n4"]).then_some(())
        })
        .await;
    }
}

#[tokio::test]
#[ignore = "waits for several lists"]
async fn machine_in_another_region_is_judged_by_the_list_of_its_group() {
    let mut site = Site::new().await;
    let (list, query) = Hetzner::start().await;
    list.lock().unwrap().set(&site.world, 2, "web", "running");
    let token = site.group("web", &format!("-machines={query}web")).await;
    let ec2 = StandIn::start(vec![Instance::running("i-1", [192, 0, 2, 1])])
        .await
        .unwrap();
    let near = Imds::start("i-1", "eu-west-1a").await.unwrap();
    let far = Imds::start("i-2", "us-east-1a").await.unwrap();
    let clock = site.env.clone();
    site.env.extend(account(&ec2, &near));
    site.start(&[IN_AWS]).await;
    site.env = [clock, on(&far)].concat();
    let mut client = site.client(2, &[&token, IN_AWS]);
    site.places("n2", "i-2", "us-east-1a").await;

    client.kill().await;
    list.lock().unwrap().servers.clear();
    site.removes().await;
    assert!(!site.server().log_text().contains("cloud-lookup-failed"));
}
