//! This agent against the `foca` crate, which runs SWIM in the versions up to 0.3.

use std::cell::Cell;

use foca::{AccumulatingRuntime, Config, Foca, Member, NoCustomBroadcast, PostcardCodec, State};

use super::*;
use crate::testing::record;
use crate::wire::swim;

thread_local! {
    /// How often foca has looked at a member's node id.
    static LOOKS: Cell<usize> = const { Cell::new(0) };
}

impl foca::Identity for Identity {
    type Addr = NodeId;

    fn renew(&self) -> Option<Self> {
        self.renewed()
    }

    fn addr(&self) -> NodeId {
        LOOKS.set(LOOKS.get() + 1);
        self.node_id
    }

    fn win_addr_conflict(&self, adversary: &Self) -> bool {
        self.life > adversary.life
    }
}

/// Agent 2, which runs foca.
struct Old {
    foca: Foca<Identity, PostcardCodec, StdRng, NoCustomBroadcast>,
    output: AccumulatingRuntime<Identity>,
}

fn identity(n: u16) -> Identity {
    Identity::of(&says("s", n), 0)
}

/// Reads the bytes of a value as another type.
fn recode<T: serde::de::DeserializeOwned>(value: &impl serde::Serialize) -> T {
    let bytes = postcard::to_stdvec(value).unwrap();
    let (read, rest) = postcard::take_from_bytes(&bytes).unwrap();
    assert!(rest.is_empty());
    read
}

impl Old {
    fn new() -> Self {
        let config = Config {
            notify_down_members: true,
            ..Config::simple()
        };
        Self {
            foca: Foca::new(identity(2), config, StdRng::seed_from_u64(1), PostcardCodec),
            output: AccumulatingRuntime::new(),
        }
    }

    fn apply(&mut self, update: Member<Identity>) {
        let update = std::iter::once(update);
        self.foca
            .apply_many(update, true, &mut self.output)
            .unwrap();
    }

    /// Passes datagrams to and from agent 1 until there are none left.
    fn talk(&mut self, now: Instant, new: &mut Machine) {
        let plain = Encryption::new(None);
        for _ in 0..10 {
            while let Some((_, payload)) = self.output.to_send() {
                new.receive(now, addr(2), &plain.wrap(None, &payload).unwrap());
            }
            for (_, datagram) in new.take_effects().datagrams {
                let payload = plain.open(None, &datagram).unwrap().text;
                self.foca.handle_data(&payload, &mut self.output).unwrap();
            }
        }
    }
}

#[test]
fn agent_and_foca_refute_each_others_accusations() {
    let (mut world, mut old) = (World::of(1), Old::new());
    let (mut now, new) = (world.now, world.machines.get_mut(&addr(1)).unwrap());
    new.with_table(now, |it| it.apply_record(record("s2", 2)))
        .unwrap();
    let seen = |new: &Machine| {
        let ours = new.table.list.get(NodeId::new(2)).unwrap().swim_state();
        recode::<Member<Identity>>(&ours)
    };
    let refuted = |n| Member::new(identity(n), 1, State::Alive);
    old.apply(Member::new(identity(1), 0, State::Suspect));
    old.foca.gossip(&mut old.output).unwrap();
    new.with_table(now, |it| it.suspect(&identity(2)));
    old.talk(now, new);
    assert!(old.foca.iter_members().eq([&refuted(1)]));
    assert_eq!(seen(new), refuted(2));
    for _ in 0..30 {
        now = new.next_wake();
        new.wake(now);
        old.talk(now, new);
        assert!(!new.detector.has_suspicions(), "its probes are answered");
    }
    old.apply(Member::down(identity(1)));
    new.with_table(now, |it| it.mark_down(&identity(2)));
    old.foca.announce(identity(1), &mut old.output).unwrap();
    old.talk(now, new);
    let rejoined = |n| Member::alive(identity(n).renewed().unwrap());
    assert!(old.foca.iter_members().eq([&rejoined(1)]));
    assert_eq!(seen(new), rejoined(2));
}

#[test]
fn every_message_and_state_means_the_same_as_in_foca() {
    use foca::Message as Theirs;
    let (target, origin, probe_number) = (identity(3), identity(4), 200);
    for message in [
        Theirs::Ping(probe_number),
        Theirs::Ack(probe_number),
        Theirs::PingReq {
            target,
            probe_number,
        },
        Theirs::IndirectPing {
            origin,
            probe_number,
        },
        Theirs::IndirectAck {
            target,
            probe_number,
        },
        Theirs::ForwardedAck {
            origin,
            probe_number,
        },
        Theirs::Announce,
        Theirs::Feed,
        Theirs::Gossip,
        Theirs::Broadcast,
        Theirs::TurnUndead,
    ] {
        let theirs = foca::Header {
            src: identity(1),
            src_incarnation: 300,
            dst: identity(2),
            message,
        };
        let ours: swim::Header = recode(&theirs);
        assert_eq!(format!("{ours:?}"), format!("{theirs:?}"));
    }
    for state in [State::Alive, State::Suspect, State::Down] {
        let theirs = Member::new(identity(1), 300, state);
        let ours: swim::Member = recode(&theirs);
        assert_eq!(format!("{ours:?}"), format!("{theirs:?}"));
    }
}

/// The reason for ADR 44.
#[test]
fn foca_searches_all_members_for_one_join() {
    for count in [100, 1_000] {
        let mut old = Old::new();
        for n in 3..count + 3 {
            old.apply(Member::alive(identity(n)));
        }
        LOOKS.set(0);
        old.apply(Member::alive(identity(1)));
        println!("{} looks among {count}", LOOKS.get());
        assert!(LOOKS.get() >= usize::from(count));
    }
}

#[test]
fn ping_of_an_unknown_agent_is_answered_only_if_it_names_this_process() {
    let mut world = World::of(1);
    let new = world.machines.get_mut(&addr(1)).unwrap();
    let mut former = identity(1);
    former.life.generation -= 1;
    for (dst, answers) in [(identity(1), 1), (former, 0), (identity(3), 0)] {
        let (src, message) = (identity(2), foca::Message::Ping(1));
        let ping = foca::Header {
            src,
            src_incarnation: 0,
            dst,
            message,
        };
        let datagram = Encryption::new(None).wrap(None, &postcard::to_stdvec(&ping).unwrap());
        new.receive(world.now, addr(2), &datagram.unwrap());
        assert_eq!(new.take_effects().datagrams.len(), answers);
    }
    assert_eq!(new.counters().members, 1);
}
