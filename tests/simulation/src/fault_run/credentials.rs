//! What happens to the credentials of the clients of a secured cluster.

use rand::RngExt as _;

use super::endings::health;
use super::{FAMILY, FaultRun, Later};
use crate::checks::Check;
use crate::operator::Run as _;
use crate::oracle::alive;
use crate::platform::{ACCOUNTS, STRANGERS};
use crate::security::GRANTED_SERVICE;
use crate::workload::Load;

/// How long a revoked client is watched, before and after its restart, in milliseconds.
const WATCH_MS: u64 = 4_000;
/// How soon a changed rule reaches the enrolled nodes, in milliseconds.
const RULE_MS: u64 = 3_000;

impl FaultRun {
    /// Restarts a client under another name, or under its first one again.
    pub(super) fn rename(&mut self, at: usize) {
        let computer = &mut self.world.computers[at];
        computer.kill();
        let name = &mut computer.role.name;
        *name = match name.strip_suffix("-renamed") {
            Some(first) => first.to_owned(),
            None => format!("{name}-renamed"),
        };
        self.world.family(FAMILY).reasons.name_changed_hands(at);
        let until = self.in_ms(100, 4_000);
        self.later.push((until, Later::Start(at)));
    }

    /// Launches a client from an image of an enrolled client's disk, with its node id and its key.
    pub(super) fn launch_from(&mut self, original: usize) {
        let image = self.client_image.replace(original);
        self.launch(None, None);
        self.client_image = image;
    }

    /// Starts a machine that must not get in: with a join token that a client has spent, or with an
    /// identity that no rule admits.
    pub(super) fn start_stranger(&mut self) {
        let (role, ip) = (self.role(FAMILY, None), self.world.new_ip());
        let at = self.world.add(role, ip);
        let clients = self
            .clients()
            .into_iter()
            .map(|at| &self.world.computers[at]);
        let mut spent = clients.filter(|it| it.is_ready() && it.proof.instance.is_none());
        let spent = spent
            .next()
            .map(|it| it.proof.clone())
            .filter(|_| self.world.rng.random());
        let stranger = &mut self.world.computers[at];
        stranger.proof.instance = Some(STRANGERS + at);
        stranger.proof = spent.unwrap_or_else(|| stranger.proof.clone());
        (stranger.is_terminated, stranger.has_service, stranger.load) = (true, false, Load::None);
        self.world.see_all(ip, FAMILY);
        self.world.start(at);
        let until = self.in_ms(3_000, 10_000);
        self.later.push((until, Later::EndStranger(at)));
    }

    /// Checks that a stranger has met no member, and terminates it.
    pub(super) fn end_stranger(&mut self, at: usize) {
        let stranger = &self.world.computers[at];
        let is_out = alive(stranger) <= 1 && health(&self.world, at).is_none();
        Check::StrangerStaysOut.that(is_out, || format!("{:?}", stranger.proof));
        self.world.terminate(at);
    }

    /// Revokes a client, which must leave the catalog at once and stay out of it.
    pub(super) fn revoke_client(&mut self) -> Option<()> {
        let at = self.world.choose(&self.clients())?;
        self.world.computers[at].is_terminated = true;
        let name = self.world.computers[at].role.name.clone();
        let token = self.token_of(at)?;
        self.request(FAMILY, &format!("PUT /v1/secure-join/revoke/{name}"), "")?;
        for _ in 0..3 {
            let node = self.request(FAMILY, &format!("GET /v1/catalog/node/{name}"), "")?;
            let own = self.send(FAMILY, &token, "GET /v1/acl/token/self", "")?;
            self.pass(WATCH_MS);
            let is_ready = self.world.computers[at].is_ready();
            Check::RevokedNodeStaysOut.that(
                node.json().is_null() && own.status == 403 && !is_ready,
                || format!("{name} is ready: {is_ready}; its node: {node}; its token: {own}"),
            );
            self.world.computers[at].kill();
            self.world.start(at);
        }
        self.world.terminate(at);
        Some(())
    }

    /// Lets the first rule grant a service and takes that back, with reloads of the servers. The
    /// nodes of that rule must follow, and no others.
    pub(super) fn change_rule(&mut self) -> Option<()> {
        let security = self.security.clone()?;
        for is_granted in [true, false] {
            security.set_grant(is_granted);
            self.reload_servers(FAMILY);
            self.pass(RULE_MS);
            self.calm()?;
            self.next = self.world.now + RULE_MS;
            for at in self.clients().into_iter().take(4) {
                let instance = self.world.computers[at].proof.instance;
                let has_rule = instance.is_some_and(|it| it.is_multiple_of(ACCOUNTS.len()));
                self.check_rights(at, is_granted && has_rule)?;
            }
        }
        Some(())
    }

    /// Checks that a node's token may write its node, the service if that is granted, and no more.
    fn check_rights(&mut self, at: usize, is_granted: bool) -> Option<()> {
        let name = self.world.computers[at].role.name.clone();
        let token = self.token_of(at)?;
        for (resource, name, is_allowed) in [
            ("node", name.as_str(), true),
            ("node", "another", false),
            ("service", GRANTED_SERVICE, is_granted),
            ("key", "app/", false),
        ] {
            let request =
                format!("GET /v1/acl/explain?resource={resource}&access=write&name={name}");
            let response = self.send(FAMILY, &token, &request, "")?;
            Check::NodeHasItsRulesRights.that(response.json()["Allowed"] == is_allowed, || {
                format!("{request} for client {at} gave {response}")
            });
        }
        Some(())
    }

    /// The token that the servers have issued to a client.
    fn token_of(&mut self, at: usize) -> Option<String> {
        let tokens = self.request(FAMILY, "GET /v1/acl/tokens", "")?.json();
        let name = &self.world.computers[at].role.name;
        let description = format!("Agent token of the enrolled node {name}");
        let token = tokens
            .as_array()?
            .iter()
            .find(|it| it["Description"] == description)?;
        Some(token["SecretID"].as_str()?.to_owned())
    }
}
