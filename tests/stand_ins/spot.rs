//! A spot instance, against AWS's own mock of the metadata service.

use tokio::time::Instant;

use super::*;
use crate::agents::cloud::aws::IN_AWS;
use crate::agents::cloud::{web_at, web_is};
use crate::support::imds::time_after;

/// From the notice to the end. It allows for the mock's start and two readings.
const LEAD: Duration = Duration::from_secs(20);

#[tokio::test]
#[ignore = "needs ec2-metadata-mock"]
async fn caller_never_gets_the_address_of_a_spot_instance_that_has_ended() {
    let (world, web) = (World::new(), r#"-hcl=service { name = "web" }"#);
    let (server, ip) = (&world.servers(1, &[web])[0], world.addr(50));
    let metadata = env(
        "AWS_EC2_METADATA_SERVICE_ENDPOINT",
        &format!("http://{ip}:1338"),
    );
    let join = format!("-retry-join={}", server.addr());
    let mut client = world.agent_in(2, &[&join, IN_AWS, web], metadata);
    web_is(server, &[server, &client]).await;

    let words = format!(
        "spot --imdsv2 --hostname {ip} --port 1338 --time {}",
        time_after(LEAD).replace(".000", "")
    );
    let (_mock, end) = (
        spawn("ec2-metadata-mock", &words, Env::new()),
        Instant::now() + LEAD,
    );
    let (mut tick, dead) = (
        tokio::time::interval(Duration::from_millis(100)),
        client.addr().to_string(),
    );
    let mut has_ended = false;
    // Without the notice, gossip would need longer than this to take the address away.
    while tick.tick().await < end + Duration::from_secs(2) {
        if !has_ended && Instant::now() >= end {
            client.kill().await;
            has_ended = true;
        }
        let found = web_at(server).await.unwrap_or_default();
        assert!(
            !(has_ended && found.contains(&dead)),
            "{}",
            client.log_text()
        );
    }
    assert_eq!(server.members(3).await, ["n2"]);
}
