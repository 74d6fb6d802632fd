//! A group is scaled to zero, and its servers leave one after the other while users write. One of the
//! three lacks the store. Any voter that has all writes may lead.

use super::records::Backup;
use super::stop::{LastBackup, last_backup};
use super::{Property, after, backup, position, search};

const SERVERS: [usize; 3] = [0, 1, 2];
const LACKS_STORE: usize = 0;
const WRITES_MAX: u64 = 3;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Server {
    Voter,
    Left,
    Ended,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct World {
    /// Whether the last voter refuses writes without the store, as `LastVoter` does. Version 0.8 did not.
    refuses_alone: bool,
    servers: [Server; 3],
    logs: [u64; 3],
    acknowledged: u64,
    newest: Backup,
}

impl World {
    fn voters(&self) -> Vec<usize> {
        let is_voter = |at: &usize| self.servers[*at] == Server::Voter;
        SERVERS.into_iter().filter(is_voter).collect()
    }

    /// The worlds in which just a majority of the voters has got all entries.
    fn committed(&self) -> Vec<Self> {
        let voters = self.voters();
        let lagging = match voters.len() {
            3 => SERVERS.map(Some).to_vec(),
            _ => vec![None],
        };
        let replicate = |lagging| {
            after(self, |world| {
                for at in voters.iter().filter(|at| Some(**at) != lagging) {
                    world.logs[*at] = world.acknowledged;
                }
            })
        };
        lagging.into_iter().map(replicate).collect()
    }

    fn end_with_last_backup(&mut self, at: usize) {
        let own = position(1, self.logs[at]);
        if at != LACKS_STORE && last_backup(own, self.newest, false) == LastBackup::Store {
            self.newest = backup(own);
        }
        self.servers[at] = Server::Ended;
    }

    fn steps(&self) -> Vec<Self> {
        let (voters, mut all) = (self.voters(), Vec::new());
        let refuses = voters.is_empty() || self.refuses_alone && voters == [LACKS_STORE];
        if !refuses && self.acknowledged < WRITES_MAX {
            all.extend(after(self, |world| world.acknowledged += 1).committed());
        }
        let may_lead = |at: &usize| *at != LACKS_STORE && self.logs[*at] == self.acknowledged;
        for at in SERVERS {
            match self.servers[at] {
                Server::Voter if voters.len() > 1 => {
                    // A change of the voters needs a majority of the old ones and of the new ones.
                    for mut world in self.committed() {
                        world.servers[at] = Server::Left;
                        all.extend(world.committed());
                    }
                }
                Server::Voter | Server::Left => {
                    all.push(after(self, |world| world.end_with_last_backup(at)));
                }
                Server::Ended => {}
            }
            // It may leave the backup to a leader that reaches the store.
            if self.servers[at] == Server::Left && voters.iter().any(may_lead) {
                all.push(after(self, |world| world.servers[at] = Server::Ended));
            }
        }
        all
    }

    fn violation(&self) -> Option<Property> {
        (self.servers == [Server::Ended; 3] && self.newest.position.index < self.acknowledged)
            .then_some(Property::OrderlyStopLosesNothing)
    }
}

fn scale_to_zero(refuses_alone: bool) -> Option<Property> {
    let first = World {
        refuses_alone,
        servers: [Server::Voter; 3],
        logs: [0; 3],
        acknowledged: 0,
        newest: backup(position(1, 0)),
    };
    search(first, World::steps, World::violation).err()
}

#[test]
fn scaling_to_zero_loses_nothing_only_if_the_last_voter_refuses_writes_without_the_store() {
    assert_eq!(scale_to_zero(true), None);
    let loss = Some(Property::OrderlyStopLosesNothing);
    assert_eq!(scale_to_zero(false), loss);
}
