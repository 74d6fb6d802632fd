//! The scaling groups of the first family: they launch computers from an image and terminate them.

use std::net::IpAddr;

use rand::RngExt as _;

use super::{FAMILY, FaultRun, Later};
use crate::platform::ACCOUNTS;
use crate::workload::Load;

/// How many servers, and how many clients, run all programs. Every agent has a service and a session.
const BUSY_SERVERS: usize = 3;
const BUSY_CLIENTS: usize = 2;

impl FaultRun {
    /// Makes the image: a disk on which an agent has run without peers. As is usual, `node-id` is
    /// deleted afterwards.
    pub(super) fn make_image(&mut self, expect: Option<u32>) -> usize {
        let (role, ip) = (self.role(FAMILY, expect), self.world.new_ip());
        let at = self.world.add(role, ip);
        self.world.computers[at].is_terminated = true;
        self.world.start(at);
        self.world.run_until(self.world.now + 300);
        self.world.computers[at].kill();
        self.world.computers[at].cut_power(&self.world.net);
        self.world.computers[at].disk.delete("node-id");
        at
    }

    /// Adds a computer without power; a client if `expect` is none.
    pub(super) fn add(&mut self, family: char, expect: Option<u32>, ip: IpAddr) -> usize {
        let role = self.role(family, expect);
        let peers = self
            .world
            .members(family)
            .filter(|it| it.is_server() == expect.is_some());
        let busy = peers.filter(|it| it.load == Load::Everything).count();
        let load = match expect {
            Some(_) if family == FAMILY && busy < BUSY_SERVERS => Load::Everything,
            Some(_) => Load::Keys,
            None if busy < BUSY_CLIENTS => Load::Everything,
            None => Load::None,
        };
        let image = if expect.is_some() {
            self.server_image
        } else {
            self.client_image
        };
        let at = match image.filter(|_| family == FAMILY) {
            Some(image) => self.world.add_from(image, role, ip),
            None => self.world.add(role, ip),
        };
        self.world.computers[at].load = load;
        if self.operation == Some(super::Operation::RunAway) {
            // The quota keeps room only for tokens that have written less than 256 KiB.
            self.world.computers[at].value_bytes_max = 200;
        }
        if self.security.is_some() && expect.is_none() {
            // A rotation or a recovery voids the join tokens that were made before it.
            let has_identity = self.is_operating || self.world.rng.random_bool(0.75);
            let proof = &mut self.world.computers[at].proof;
            proof.instance = has_identity.then_some(at);
            proof.has_own_policy = self.world.rng.random();
        }
        self.world.computers[at]
            .disk
            .set_write_ms(0..=self.slowest_ms);
        at
    }

    /// Adds a computer that starts within a few seconds, at a new address unless one is given.
    pub(super) fn launch(&mut self, expect: Option<u32>, ip: Option<IpAddr>) -> usize {
        self.spare_tokens -= usize::from(expect.is_none());
        let ip = ip.unwrap_or_else(|| self.world.new_ip());
        let at = self.add(FAMILY, expect, ip);
        self.world.update_views();
        let start = self.in_ms(100, 5_000);
        self.later.push((start, Later::Start(at)));
        at
    }

    /// The indexes of the clients.
    pub(super) fn clients(&self) -> Vec<usize> {
        let all = self.world.computers.iter().enumerate();
        let clients = all.filter(|(_, it)| it.is_member() && !it.is_server());
        clients.map(|(at, _)| at).collect()
    }

    /// Terminates a client, half of the time after it has left.
    pub(super) fn remove_client(&mut self, at: usize) {
        if self.world.rng.random_bool(0.5) {
            return self.world.terminate(at);
        }
        self.world.computers[at].leave();
        self.later
            .push((self.world.now + 3_000, Later::Terminate(at)));
    }

    /// Terminates a computer and launches another one, which may get its name and its address.
    pub(super) fn replace(&mut self, old: usize) -> usize {
        self.world.terminate(old);
        let (role, ip) = (
            self.world.computers[old].role.clone(),
            self.world.computers[old].ip,
        );
        let ip = self.world.rng.random_bool(0.5).then_some(ip);
        let new = self.launch(role.expect, ip);
        // A failed node keeps its name against a machine with another identity or kind of proof.
        let account = |at: usize| Some(self.world.computers[at].proof.instance? % ACCOUNTS.len());
        let is_same_group = account(old) == account(new);
        if self.world.rng.random_bool(0.5) && is_same_group {
            self.world.computers[new].role.name = role.name;
            self.world.family(FAMILY).reasons.name_changed_hands(new);
        }
        new
    }
}
