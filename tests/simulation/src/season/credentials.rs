//! What happens to the credentials of the clients of a secured cluster.

use std::sync::{Arc, Mutex};

use serde_json::{Value, json};

use super::{FAMILY, Later, Season};
use crate::security::MANAGEMENT;
use crate::story;

/// How soon all clients must have a new CA, in milliseconds. It covers the longest backoff.
const LEARN_MS: u64 = 90_000;
/// How long a revoked client is watched, before and after its restart, in milliseconds.
const WATCH_MS: u64 = 4_000;

impl Season {
    /// Restarts a client under another name, or under its first one again.
    pub(super) fn rename(&mut self, at: usize) {
        let computer = &mut self.world.computers[at];
        computer.kill();
        computer.is_renamed = true;
        let name = &mut computer.role.name;
        *name = match name.strip_suffix("-renamed") {
            Some(first) => first.to_owned(),
            None => format!("{name}-renamed"),
        };
        self.world.family(FAMILY).reasons.name_reused();
        let until = self.in_ms(100, 4_000);
        self.later.push((until, Later::Start(at)));
    }

    /// Launches a client from an image of an enrolled client's disk, with its node id and its key.
    pub(super) fn launch_from(&mut self, original: usize) {
        let image = self.client_image.replace(original);
        self.launch(None, None);
        self.client_image = image;
    }

    /// Revokes a client, which must leave the catalog at once and stay out of it.
    pub(super) fn revoke_client(&mut self) -> Option<()> {
        let all = self.world.computers.iter().enumerate();
        let clients = all.filter(|(_, it)| it.is_member() && !it.is_server());
        let clients: Vec<usize> = clients.map(|(at, _)| at).collect();
        let at = self
            .world
            .choose(&clients)
            .filter(|_| self.security.is_some())?;
        self.world.computers[at].is_terminated = true;
        let name = self.world.computers[at].role.name.clone();
        self.request(true, format!("/v1/secure-join/revoke/{name}"))?;
        for _ in 0..3 {
            let node = self.request(false, format!("/v1/catalog/node/{name}"))?;
            if !node.is_null() {
                story::fail(&format!("access: the revoked {name} is in the catalog"));
            }
            self.pass_until(self.world.now + WATCH_MS);
            if self.world.computers[at].is_ready() {
                story::fail(&format!("access: the revoked {name} is ready"));
            }
            self.world.computers[at].kill();
            self.world.start(at);
        }
        self.terminate(at);
        Some(())
    }

    /// Replaces the operator's CA on the servers alone.
    pub(super) fn replace_ca(&mut self, servers: &[usize]) -> Option<()> {
        let security = self.security.clone()?;
        // New machines would need the new CA in their settings or their token.
        self.spare_tokens = 0;
        security.add_ca();
        self.restart(servers)?;
        let until = self.world.now + LEARN_MS;
        loop {
            let records = self.request(false, "/v1/secure-join/nodes".to_owned())?;
            let mut lacking = records
                .as_array()?
                .iter()
                .filter(|it| it["LacksCA"] == true);
            let is_member = |name: &Value| {
                let mut members = self.world.members(FAMILY);
                members.any(|it| name.as_str() == Some(it.role.name.as_str()))
            };
            let Some(record) = lacking.find(|it| is_member(&it["Node"])) else {
                break;
            };
            if self.world.now >= until {
                self.world
                    .explain(FAMILY, &format!("a client has not learnt the CA: {record}"));
            }
            self.pass_until(self.world.now + 1_000);
        }
        // The last client may not have stored it yet.
        self.calm();
        self.world.run_until(self.world.now + 1_000);
        security.switch_ca();
        self.restart(servers)
    }

    /// Makes servers read their files. The simulation has no reload.
    fn restart(&mut self, servers: &[usize]) -> Option<()> {
        self.world.family(FAMILY).reasons.server_terminated();
        for at in servers {
            self.world.computers[*at].kill();
            self.world.start(*at);
        }
        self.expect(30_000, "a restart of all servers: not ready", |it| {
            servers.iter().all(|at| it.world.computers[*at].is_ready())
        })
    }

    /// Sends an operator's request to the leader.
    fn request(&mut self, is_put: bool, path: String) -> Option<Value> {
        let leader = &self.world.computers[self.world.leader(FAMILY)?];
        let (agent, result) = (leader.agent()?, Arc::new(Mutex::new(None)));
        let (slot, lack) = (Arc::clone(&result), format!("{path}: no success"));
        leader.spawn(async move {
            let response = if is_put {
                agent.put(MANAGEMENT, &path, json!({})).await
            } else {
                agent.get(MANAGEMENT, &path).await
            };
            *slot.lock().unwrap() = response.ok();
        });
        self.expect(10_000, &lack, |_| result.lock().unwrap().is_some())?;
        result.lock().unwrap().take()
    }
}
