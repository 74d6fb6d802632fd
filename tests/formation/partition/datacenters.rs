//! One server loses the link to another datacenter, which the rest of its cluster still reaches.

use crate::support::{Agent, Net, World, eventually, quorate};

#[tokio::test]
#[ignore = "needs root and `ip`: just netns"]
async fn server_without_a_link_goes_through_another_and_refuses_to_forget_the_datacenter() {
    let name = "server_without_a_link_goes_through_another_and_refuses_to_forget_the_datacenter";
    let Some(net) = Net::enter(module_path!(), name, 3) else {
        return;
    };
    let world = World::new();
    let server = |n, more: &[&str]| {
        let mut flags = world.flags(n);
        flags.push(format!("-bind={}", Net::addr(n)));
        flags.push(format!("-client={}", Net::api(n)));
        flags.extend(["-server"].iter().chain(more).map(ToString::to_string));
        Agent::start_through(net.through(n), Net::api(n), flags)
    };
    let link = format!("-retry-join-wan={}", Net::addr(3));
    let _first = server(1, &["-bootstrap", "-retry-interval-wan=1s", &link]);
    let second = server(2, &[&format!("-retry-join={}", Net::addr(1))]);
    let _far = server(3, &["-bootstrap", "-datacenter=dc2"]);
    let reads = || async {
        let (status, _) = second.try_get("/v1/catalog/nodes?dc=dc2").await?;
        (status == 200).then_some(())
    };
    eventually("the second server reads in dc2", reads).await;

    net.cut(&[&[2], &[3]]);
    eventually("it has lost the link", || async {
        let (_, why) = second.try_get("/v1/agent/why").await?;
        why.contains("datacenter-unreachable").then_some(())
    })
    .await;
    let output = quorate(&["force-leave", "-wan", "n3.dc2"], Some(second.url(""))).await;
    let words = format!("the server at {}:8300 does", Net::addr(1));
    assert!(output.stderr.contains(&words), "{output:?}");
    assert!(reads().await.is_some());
}
