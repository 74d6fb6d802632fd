//! A rotation of the secret file (ADR 78), in every order of events.
//!
//! The operator gives each server the new file, or takes it back while the server still allows that.
//! A server may stop at any time. It asks the others one after another, so it acts on old answers.

use std::collections::BTreeSet;

use quorate_pki::{Stage, Step};

const SERVERS: usize = 3;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Server {
    /// `None` with the old file.
    step: Option<Step>,
    /// The servers whose answers have let it go on.
    heard: [bool; SERVERS],
}

type World = [Server; SERVERS];

/// Whether a server at the first stage waits for one at the second.
type Rule = fn(&Stage, &Stage) -> bool;

impl Server {
    fn at(step: Option<Step>) -> Self {
        Self {
            step,
            ..Self::default()
        }
    }

    fn stage(self) -> Stage {
        let ca = if self.step.is_some() { "new" } else { "old" };
        Stage {
            step: self.step.unwrap_or(Step::Done),
            cas: vec![ca.to_owned()],
            checksum: ca.to_owned(),
        }
    }

    /// A test of `ClusterSecret` shows that servers accept each other if these differ by at most one.
    fn position(self) -> usize {
        let order = [
            None,
            Some(Step::Received),
            Some(Step::Switched),
            Some(Step::Done),
        ];
        order.iter().position(|step| *step == self.step).unwrap()
    }
}

fn successors(world: World, rule: Rule, may_undo: bool) -> Vec<World> {
    let mut all = Vec::new();
    for (at, server) in world.into_iter().enumerate() {
        let mut becomes = |server| {
            let mut next = world;
            next[at] = server;
            all.push(next);
        };
        // A restart forgets the answers, but not the step.
        becomes(Server::at(server.step));
        match server.step {
            None => becomes(Server::at(Some(Step::Received))),
            Some(Step::Received) if may_undo => becomes(Server::at(None)),
            Some(_) => {}
        }
        for (asked, other) in world.into_iter().enumerate() {
            let mut server = server;
            server.heard[asked] |= !rule(&server.stage(), &other.stage());
            becomes(server);
        }
        if let Some(next) = server.step.and_then(Step::next)
            && server.heard == [true; SERVERS]
        {
            becomes(Server::at(Some(next)));
        }
    }
    all
}

fn reachable(from: World, rule: Rule, may_undo: bool) -> BTreeSet<World> {
    let (mut seen, mut open) = (BTreeSet::from([from]), vec![from]);
    while let Some(world) = open.pop() {
        open.extend(
            successors(world, rule, may_undo)
                .into_iter()
                .filter(|next| seen.insert(*next)),
        );
    }
    seen
}

fn has_refusal(world: &World) -> bool {
    let positions = world.map(Server::position);
    positions.iter().max().unwrap() - positions.iter().min().unwrap() > 1
}

fn is_done(server: Server) -> bool {
    server.step == Some(Step::Done)
}

#[test]
fn servers_accept_each_other_throughout() {
    let worlds = reachable(World::default(), Stage::waits_for, false);
    assert_eq!(worlds.iter().find(|world| has_refusal(world)), None);
    assert!(
        worlds
            .iter()
            .any(|world| world.iter().copied().all(is_done))
    );
}

/// An undo that comes at the last moment can cost a server its token for a while, but never its vote.
#[test]
fn no_server_drops_the_old_ca_while_another_signs_with_it_and_every_rotation_can_end() {
    for world in reachable(World::default(), Stage::waits_for, true) {
        assert!(
            !world.iter().copied().any(is_done) || world.iter().all(|server| server.step.is_some()),
            "{world:?}"
        );
        if world.iter().all(|server| server.heard == [false; SERVERS]) {
            let later = reachable(world, Stage::waits_for, false);
            assert!(
                later.iter().any(|world| world.iter().copied().all(is_done)),
                "{world:?}"
            );
        }
    }
}

#[test]
fn waiting_only_for_the_file_lets_a_server_refuse_another() {
    let worlds = reachable(
        World::default(),
        |own, other| !own.has_same_file(other),
        false,
    );
    assert!(worlds.iter().any(has_refusal));
}
