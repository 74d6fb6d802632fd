//! One server loses the link to another datacenter, or to its own. No other may pay for that.

use std::time::{Duration, Instant};

use crate::support::{Agent, Net, SOON, World, assert_time, eventually, quorate, quorate_with};

fn server(net: &Net, world: &World, n: u8, more: &[&str]) -> Agent {
    let mut flags = world.flags(n);
    flags.push(format!("-bind={}", Net::addr(n)));
    flags.push(format!("-client={}", Net::api(n)));
    flags.extend(["-server"].iter().chain(more).map(ToString::to_string));
    Agent::start_through(net.through(n), Net::api(n), flags)
}

#[tokio::test]
#[ignore = "needs root and `ip`: just root"]
async fn server_without_a_link_goes_through_another_and_refuses_to_forget_the_datacenter() {
    let name = "server_without_a_link_goes_through_another_and_refuses_to_forget_the_datacenter";
    let Some(net) = Net::enter(module_path!(), name, 3) else {
        return;
    };
    let world = World::new();
    let server = |n, more: &[&str]| server(&net, &world, n, more);
    let link = format!("-retry-join-wan={}", Net::addr(3));
    let _first = server(1, &["-bootstrap", "-retry-interval-wan=1s", &link]);
    let hold = r#"-hcl=performance { rpc_hold_timeout = "1s" }"#;
    let second = server(2, &[hold, &format!("-retry-join={}", Net::addr(1))]);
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

    net.cut(&[&[1], &[2], &[3]]);
    let (_, error) = second.try_get("/v1/catalog/nodes?dc=dc2").await.unwrap();
    assert!(error.contains("Remote DC has no server"), "{error}");
}

#[tokio::test]
#[ignore = "needs root and `ip`: just root"]
async fn follower_of_the_primary_that_is_cut_off_holds_no_revocation_back() {
    const ID: &str = "6f1c0b0e-3c56-4b0a-9d53-0f3a4f1d2c77";
    const SECRET: &str = "0b7d3c1a-52e4-4f0d-8a61-7c9e2d4b5a10";
    let name = "follower_of_the_primary_that_is_cut_off_holds_no_revocation_back";
    let Some(net) = Net::enter(module_path!(), name, 4) else {
        return;
    };
    let world = World::new();
    let acl = r#"-hcl=primary_datacenter = "dc1"
        acl { enabled = true default_policy = "deny" tokens { initial_management = "root" } }"#;
    // The secondary reaches only the third server, so its request for changes waits there.
    net.cut(&[&[4], &[1, 2]]);
    let leader = server(&net, &world, 1, &[acl, "-bootstrap", SOON]);
    let join = format!("-retry-join={}", Net::addr(1));
    let _followers = [2, 3].map(|n| server(&net, &world, n, &[acl, &join]));
    let link = format!("-retry-join-wan={}", Net::addr(3));
    let flags = ["-bootstrap", "-datacenter=dc2", "-retry-interval-wan=1s"];
    let far = server(&net, &world, 4, &[&flags[..], &[acl, &link]].concat());
    let run = async |line: String| {
        let env = [("ADDR", leader.url("")), ("TOKEN", "root".to_owned())];
        let env = env.map(|(name, value)| (format!("QUORATE_HTTP_{name}"), value));
        quorate_with(&line.split(' ').collect::<Vec<_>>(), env.into()).await;
    };
    let gives = async |wanted: u16| {
        eventually(&format!("the token gets {wanted} in dc2"), || async {
            let path = format!("/v1/acl/token/self?token={SECRET}");
            (far.try_get(&path).await?.0 == wanted).then_some(())
        })
        .await;
    };
    eventually("all three vote", || async {
        for n in [2, 3] {
            let admits = format!("/v1/agent/join/{}?token=root", Net::addr(n));
            leader.try_put(&admits, "").await?;
        }
        let (_, peers) = leader.try_get("/v1/status/peers").await?;
        (peers.matches(":8300").count() == 3).then_some(())
    })
    .await;
    run(format!(
        "acl token create -node-identity=n9:dc1 -accessor={ID} -secret={SECRET}"
    ))
    .await;
    gives(200).await;

    net.heal();
    net.cut(&[&[3], &[1, 2]]);
    let began = Instant::now();
    run(format!("acl token delete -accessor-id={ID}")).await;
    gives(403).await;
    // The request for changes waits for 30 s.
    assert_time(began.elapsed(), Duration::from_secs(15));
}

#[tokio::test]
#[ignore = "needs root and `ip`: just root"]
async fn rotation_ends_in_spokes_that_cannot_reach_each_other() {
    let name = "rotation_ends_in_spokes_that_cannot_reach_each_other";
    let Some(net) = Net::enter(module_path!(), name, 3) else {
        return;
    };
    let world = World::new();
    let file = world.path("cluster.secret").display().to_string();
    quorate(&["secure-join", "init", &file], None).await;
    let root = quorate(&["secure-join", "show", "management-token", &file], None).await;
    net.cut(&[&[2], &[3]]);
    let (secret, link) = (
        format!("-secret-file={file}"),
        format!("-retry-join-wan={}", Net::addr(1)),
    );
    let [hub, spoke, other] = [1, 2, 3].map(|n| {
        let name = format!("-datacenter=dc{n}");
        server(
            &net,
            &world,
            n,
            &[
                "-bootstrap",
                "-retry-interval-wan=1s",
                &name,
                &secret,
                &link,
            ],
        )
    });
    let run = async |at: &Agent, words: &[&str]| {
        let env = [
            ("ADDR", at.url("")),
            ("TOKEN", root.stdout.trim().to_owned()),
        ];
        let env = env.map(|(name, value)| (format!("QUORATE_HTTP_{name}"), value));
        quorate_with(words, env.into()).await
    };
    eventually("the hub has both spokes", || async {
        let status = run(&hub, &["secure-join", "status"]).await.stdout;
        (status.contains("n2 ") && status.contains("n3 ")).then_some(())
    })
    .await;
    eventually("the spoke has the hub", || async {
        let status = run(&spoke, &["secure-join", "status"]).await.stdout;
        status.contains("n1 ").then_some(())
    })
    .await;
    let partial = run(&spoke, &["secure-join", "status"]).await;
    assert!(
        partial.stderr.contains("dc3 is linked to dc1"),
        "{partial:?}"
    );
    quorate(&["secure-join", "rotate", &file], None).await;
    for server in [hub, spoke, other] {
        server.logged("completed the rotation").await;
    }
}
