//! `bootstrap_expect` that is set on some servers and missing on the others.

use crate::support::{Agent, World, vote};

#[tokio::test]
async fn one_bootstrap_expect_suffices_for_three_servers() {
    let world = World::new();
    let servers = [1, 2, 3].map(|n| {
        let expect: &[&str] = if n == 2 {
            &["-bootstrap-expect=3"]
        } else {
            &[]
        };
        let list = world.list([2]);
        let flags = ["-server", &list[0]];
        world.agent(n, &[&flags, expect].concat())
    });
    for server in &servers {
        server.write(&format!("by/{}", server.addr()), "1").await;
    }
    vote(&servers.iter().collect::<Vec<&Agent>>()).await;
}

#[tokio::test]
#[ignore = "takes over ten seconds: just long"]
async fn unreachable_advertise_address_is_logged() {
    let world = World::new();
    let server = world.agent(1, &["-server", "-bootstrap"]);
    server.led().await;
    let nobodys = format!("-advertise={}", world.addr(99));
    let client = world.agent(2, &[&world.list([1])[0], &nobodys]);
    let line = client
        .logged("no UDP packets received from other members")
        .await;
    assert!(line.contains(&format!("{}:8301", world.addr(99))), "{line}");
    assert!(line.contains("advertise_addr"), "{line}");
    assert!(
        !server.log_text().contains("no UDP packets received"),
        "{}",
        server.log_text()
    );
}
