//! Holds a quiet cluster to the times that the manual gives for the end of a node, a service and a
//! token.

use quorate_base::types::Health;
use serde_json::json;

use super::{FAMILY, FORGOTTEN_AFTER, FaultRun};
use crate::checks::{Check, agent_nodes};
use crate::operator::Run as _;
use crate::security::APPLICATION;
use crate::world::World;

/// How soon a node is critical after its process was killed, and otherwise, in milliseconds.
const KILLED_MS: u64 = 5_000;
const SILENT_MS: u64 = 10_000;
/// How soon a node that leaves is out of the catalog, in milliseconds.
const LEFT_MS: u64 = 5_000;
/// The least lifetime of a token, and of a critical service, in milliseconds.
const MINUTE_MS: u64 = 60_000;

impl FaultRun {
    /// Ends up to three clients and a follower one after the other, each in another way.
    pub(super) fn lose_nodes(&mut self) -> Option<()> {
        self.next = u64::MAX;
        let servers = self.world.server_numbers(FAMILY).into_iter();
        let follower = servers
            .filter(|at| Some(*at) != self.world.leader(FAMILY))
            .take(1);
        let victims: Vec<usize> = self.clients().into_iter().take(3).chain(follower).collect();
        for (at, way) in victims.into_iter().zip(self.seed..) {
            self.world.stay_quiet(0);
            let (computer, net) = (&mut self.world.computers[at], self.world.net.clone());
            let (check, within_ms) = match (way % 4, computer.is_server()) {
                (0, false) => {
                    computer.leave();
                    (Check::DepartedNodeIsRemoved, LEFT_MS)
                }
                (0 | 1, _) => {
                    computer.kill();
                    (Check::DeadNodeIsFoundInTime, KILLED_MS)
                }
                (2, _) => {
                    computer.cut_power(&net);
                    (Check::DeadNodeIsFoundInTime, SILENT_MS)
                }
                _ => {
                    computer.pause();
                    (Check::DeadNodeIsFoundInTime, SILENT_MS)
                }
            };
            let lack = format!("{check:?}: the end of {}: no change", computer.role.name);
            self.expect(within_ms, &lack, |world| match health(world, at) {
                Some(Health::Critical) => check == Check::DeadNodeIsFoundInTime,
                other => other.is_none(),
            })?;
            check.count();
            let computer = &mut self.world.computers[at];
            computer.kill();
            computer.is_terminated = false;
            self.world.start(at);
            self.calm()?;
        }
        Some(())
    }

    /// Waits for the end of a token, of a critical service, and of a failed node's entry.
    pub(super) fn let_things_expire(&mut self) -> Option<()> {
        self.next = u64::MAX;
        let [host, dead, ..] = self.clients()[..] else {
            return None;
        };
        let began = self.world.now;
        self.world.terminate(dead);
        let token = json!({"Policies": [{"Name": "global-management"}], "ExpirationTTL": "1m"});
        let token = self
            .request(FAMILY, "PUT /v1/acl/token", token.to_string())?
            .json();
        let (token, issued) = (token["SecretID"].as_str()?, self.world.now);
        let check = json!({"TTL": "1s", "DeregisterCriticalServiceAfter": "1m"});
        let service = json!({"Name": "job", "ID": "critical", "Check": check});
        self.act(host, |agent| async move {
            agent
                .put(APPLICATION, "/v1/agent/service/register", service)
                .await
        })?
        .ok()?;
        let (created, list) = (self.world.now, "GET /v1/catalog/service/job");

        self.pass(began + FORGOTTEN_AFTER.as_millis() as u64 - self.world.now);
        Check::DepartedNodeIsRemoved.that(health(&self.world, dead).is_some(), || {
            "too soon".to_owned()
        });
        self.pass(began + MINUTE_MS - 2_000 - self.world.now);
        let listed = self.send(FAMILY, token, list, "")?;
        Check::TokenLastsUntilItExpires.that(listed.status == 200, || listed.to_string());
        Check::CriticalServiceIsRemoved.that(listed.contains("critical"), || "too soon".to_owned());
        Check::DepartedNodeIsRemoved.that(health(&self.world, dead).is_none(), || {
            "too late".to_owned()
        });

        // So soon that the leader has not deleted the token yet.
        self.pass(issued + MINUTE_MS + 100 - self.world.now);
        let ended = (token.to_owned(), self.world.now);
        self.world
            .family(FAMILY)
            .history
            .lock()
            .ended_tokens
            .push(ended);
        let refused = self.send(FAMILY, token, list, "")?;
        Check::EndedTokenIsRefused.that(refused.status == 403, || {
            format!("it has expired: {refused}")
        });
        self.pass(created + MINUTE_MS + 6_000 - self.world.now);
        let listed = self.request(FAMILY, list, "")?;
        Check::CriticalServiceIsRemoved
            .that(!listed.contains("critical"), || "too late".to_owned());
        Some(())
    }
}

/// A computer's `serfHealth`; `None` if it is not in the catalog.
pub(super) fn health(world: &World, at: usize) -> Option<Health> {
    let computer = &world.computers[at];
    let mut nodes = agent_nodes(world.state(computer.role.family)).into_iter();
    let node = nodes.find(|(node, _)| node.info.name.as_str() == computer.role.name);
    node.map(|(_, health)| health)
}
