//! Pings from an agent that is not in the member list.

use super::*;
use crate::wire::swim;

#[test]
fn ping_of_an_unknown_agent_is_answered_only_if_it_names_this_process() {
    let identity = |number| Identity::of(&announcement_of("s", number), 0);
    let mut world = World::of(1);
    let machine = world.machines.get_mut(&addr(1)).unwrap();
    let mut former = identity(1);
    former.life.generation -= 1;
    for (dst, answers) in [(identity(1), 1), (former, 0), (identity(3), 0)] {
        let ping = swim::Header {
            src: identity(2),
            src_incarnation: 0,
            dst,
            message: swim::Message::Ping(1),
        };
        let datagram = Encryption::new(None).wrap(None, &postcard::to_stdvec(&ping).unwrap());
        machine.receive(world.now, addr(2), &datagram.unwrap());
        assert_eq!(machine.take_effects().datagrams.len(), answers);
    }
    assert_eq!(machine.counters().members, 1);
}
