//! Replaces everything that can be replaced, while clients come, go and have faults. The first
//! client of each datacenter is never touched, and must notice nothing.

use rand::RngExt as _;

use super::{FAMILIES, Wan, add_secured, datacenter};
use crate::checks::Check;
use crate::net::What;
use crate::operator::{self, Run as _, VOTERS_MS};
use crate::workload::{Load, SERVICE};
use crate::world::World;

/// How often a client is replaced in one of the datacenters, in milliseconds.
const CHURN_MS: u64 = 2_000;

/// The computer of a family's first client.
pub(super) fn untouched(world: &World, family: char) -> usize {
    let mut all = world.computers.iter();
    all.position(|it| it.role.family == family && !it.is_server())
        .unwrap()
}

impl Wan {
    /// Rotates the secret file and the gossip keys, replaces every server, and restores a backup in
    /// this family.
    pub(super) fn overhaul(&mut self, family: char) -> Option<()> {
        let sessions =
            |world: &World| FAMILIES.map(|it| world.computers[untouched(world, it)].session());
        let before = sessions(&self.world);
        self.next_churn = Some(self.world.now);
        operator::rotate_secret_file(self, &FAMILIES)?;
        for family in FAMILIES {
            for old in self.world.server_numbers(family) {
                self.world.terminate(old);
                self.launch_server(family);
                self.expect(VOTERS_MS, "a replacement: no new voter", |it| {
                    it.has_all_voters(family)
                })?;
                // A leader lists its new voters before that change is committed.
                self.pass(1_000);
            }
        }
        self.recovering = Some(family);
        operator::restore(self, family)?;
        self.next_churn = None;
        let after = sessions(&self.world);
        Check::BystanderKeepsSession.that(before == after, || {
            format!("the sessions of the untouched clients were {before:?}, and are {after:?}")
        });
        Some(())
    }

    /// During an overhaul, sends one DNS query, and replaces a client if that is due.
    pub(super) fn churn(&mut self) {
        let Some(due) = self.next_churn else {
            return;
        };
        let [from, to] = [(); 2].map(|()| self.world.choose(&FAMILIES).unwrap());
        self.resolve(from, to);
        if self.world.now >= due {
            self.next_churn = Some(self.world.now + CHURN_MS);
            self.replace_client(from);
        }
    }

    /// A query may fail while a datacenter elects a leader, but no answer may lack the instance on
    /// the untouched client.
    fn resolve(&self, from: char, to: char) {
        let [client, target] =
            [from, to].map(|it| &self.world.computers[untouched(&self.world, it)]);
        let (agent, wanted) = (client.agent().unwrap(), target.ip);
        client.spawn(async move {
            let name = format!("{SERVICE}.service.{}.consul.", datacenter(to));
            if let Some(found) = agent.resolve(&name).await {
                Check::RemoteDnsStaysTrue.that(found.contains(&wanted), || {
                    format!("{name} in {} gave {found:?}", datacenter(from))
                });
            }
        });
    }

    /// Ends the older one of a datacenter's two other clients, and launches another. Some are cut off when they have
    /// just enrolled, so they miss a step of a rotation.
    fn replace_client(&mut self, family: char) {
        let (security, world) = (self.security(family).unwrap(), &mut self.world);
        let group: Vec<usize> = (untouched(world, family) + 1..world.computers.len())
            .filter(|at| {
                let computer = &world.computers[*at];
                computer.role.family == family && computer.is_member() && !computer.is_server()
            })
            .collect();
        if let [oldest, newest] = group[..] {
            if world.rng.random() {
                world.terminate(oldest);
            } else {
                world.computers[oldest].leave();
            }
            if world.rng.random_bool(0.25) {
                let ip = world.computers[newest].ip;
                for other in world.computers.iter().filter(|it| it.ip != ip) {
                    world.net.cut(ip, other.ip, What::All);
                    world.net.cut(other.ip, ip, What::All);
                }
            }
        }
        let number = u8::try_from(world.computers.len()).unwrap();
        let at = add_secured(world, (family, number), None, &security);
        world.computers[at].load = Load::None;
        world.computers[at].proof.instance = Some(at);
        world.update_views();
        world.start(at);
    }
}
