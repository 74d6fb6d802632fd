//! What DNS says after a client has lost its connection during a write to the catalog.

use std::time::{Duration, Instant};

use hickory_proto::op::ResponseCode;
use serde_json::json;

use super::dns;
use crate::support::{
    Agent, Door, Gate, World, assert_time, eventually, leader_and_others, make_leader, ready,
    throughout, vote,
};

/// What a client logs about a write with an unknown outcome.
const UNKNOWN_OUTCOME: &str = "may or may not have been done";

/// Servers behind gates, and a client with the healthy service `web`.
struct Site {
    servers: Vec<Agent>,
    gates: Vec<Gate>,
    client: Agent,
    _world: World,
}

impl Site {
    async fn start(count: u8) -> Self {
        let world = World::new();
        let (join, expect) = (&world.list([1])[0], format!("-bootstrap-expect={count}"));
        let (mut servers, mut gates) = (Vec::new(), Vec::new());
        for n in 1..=count {
            let (server, gate) = world.gated(n, &["-server", &expect, join]).await;
            servers.push(server);
            gates.push(gate);
        }
        let impatient = r#"-hcl=performance { rpc_hold_timeout = "2s" }"#;
        let client = world.agent(9, &[join, impatient]);
        ready(&client).await;
        let site = Self {
            servers,
            gates,
            client,
            _world: world,
        };
        let web = json!({"Name": "web", "Check": {"TTL": "10m", "Status": "passing"}});
        site.put("service/register", &web.to_string()).await;
        site.await_dns(true).await;
        site
    }

    fn set_gates(&self, door: Door) {
        for gate in &self.gates {
            gate.set(door);
        }
    }

    async fn put(&self, action: &str, body: &str) {
        let (status, text) = self.client.put(&format!("/v1/agent/{action}"), body).await;
        assert_eq!(status, 200, "{text}");
    }

    /// `None` without a clear answer.
    async fn is_in_dns(&self) -> Option<bool> {
        let answer = dns::ask(self.servers[0].addr(), "web.service.consul.").await?;
        (answer.metadata.response_code != ResponseCode::ServFail)
            .then_some(!answer.answers.is_empty())
    }

    async fn await_dns(&self, is_listed: bool) {
        eventually("DNS follows the client", || async {
            (self.is_in_dns().await? == is_listed).then_some(())
        })
        .await;
    }

    /// Delivers the delayed writes, and checks that they do not bring the service back.
    async fn assert_stays_out_of_dns(&self) {
        self.set_gates(Door::Open);
        throughout(Duration::from_secs(2), || async {
            assert_ne!(self.is_in_dns().await, Some(true));
        })
        .await;
    }
}

#[tokio::test]
async fn late_write_does_not_undo_a_failed_check() {
    let site = Site::start(1).await;
    site.set_gates(Door::Delaying("delayed"));
    site.put("check/warn/service:web?note=delayed", "").await;
    site.client.logged(UNKNOWN_OUTCOME).await;
    site.put("check/fail/service:web", "").await;
    site.await_dns(false).await;
    site.assert_stays_out_of_dns().await;
}

#[tokio::test]
async fn new_leader_refuses_a_late_write_and_takes_the_next_one() {
    let site = Site::start(3).await;
    vote(&site.servers.iter().collect::<Vec<_>>()).await;
    site.set_gates(Door::Delaying("delayed"));
    site.put("check/warn/service:web?note=delayed", "").await;
    site.client.logged(UNKNOWN_OUTCOME).await;
    site.put("check/fail/service:web", "").await;
    site.await_dns(false).await;
    let (_, followers) = leader_and_others(&site.servers).await;
    make_leader(followers[0]).await;
    site.assert_stays_out_of_dns().await;
    site.put("check/pass/service:web", "").await;
    site.await_dns(true).await;
}

#[tokio::test]
async fn late_write_does_not_undo_a_deregistration() {
    let site = Site::start(1).await;
    site.set_gates(Door::Delaying("delayed"));
    site.put(
        "service/register",
        r#"{"Name": "web", "Tags": ["delayed"]}"#,
    )
    .await;
    site.client.logged(UNKNOWN_OUTCOME).await;
    site.put("service/deregister/web", "").await;
    site.await_dns(false).await;
    site.assert_stays_out_of_dns().await;
}

#[tokio::test]
async fn dns_is_right_within_10_s_of_the_end_of_a_fault_that_has_swallowed_a_write() {
    let site = Site::start(1).await;
    site.set_gates(Door::Delaying("swallowed"));
    site.put("check/fail/service:web?note=swallowed", "").await;
    site.client.logged(UNKNOWN_OUTCOME).await;
    assert_ne!(site.is_in_dns().await, Some(false));
    // The delayed writes are never delivered, so only the client's retry can correct DNS.
    site.set_gates(Door::Delaying("nothing"));
    let ended = Instant::now();
    site.await_dns(false).await;
    assert_time(ended.elapsed(), Duration::from_secs(10));
}
