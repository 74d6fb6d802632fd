//! Counting machines, over every small network.
//!
//! The model of the bootstrap gives each server that is out of reach one address. This search shows
//! that the product's code leaves at least one for such a server, and none for a server that answers.

#[path = "../../src/autojoin/bootstrap/machines.rs"]
mod code;

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use code::{Addresses, Census, Claims, may_claim};

const PORT: u16 = 8301;
const DOCKER: IpAddr = IpAddr::V4(Ipv4Addr::new(172, 17, 0, 1));

/// What the join sources say about a machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Listing {
    Advertised,
    OtherFamily,
    /// Every interface, as in a list that was generated from the machine's facts.
    AllInterfaces,
    /// A cloud describes the machine, and lists its public address, which is on no interface.
    Public,
    /// A hypervisor describes the machine, and lists every interface.
    Described,
}

/// A second server on a machine, which does not let the others join.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Neighbour {
    None,
    OtherPort,
    OtherAddress,
}

#[derive(Debug, Clone, Copy)]
struct Machine {
    number: u8,
    answers: bool,
    has_docker: bool,
    listing: Listing,
    neighbour: Neighbour,
}

impl Machine {
    fn all(number: u8) -> Vec<Self> {
        use Listing::{Advertised, AllInterfaces, Described, OtherFamily, Public};
        let mut all = Vec::new();
        for listing in [Advertised, OtherFamily, AllInterfaces, Public, Described] {
            for neighbour in [
                Neighbour::None,
                Neighbour::OtherPort,
                Neighbour::OtherAddress,
            ] {
                for (answers, has_docker) in
                    [(false, false), (false, true), (true, false), (true, true)]
                {
                    all.push(Self {
                        number,
                        answers,
                        has_docker,
                        listing,
                        neighbour,
                    });
                }
            }
        }
        all
    }

    fn advertised(self) -> SocketAddr {
        ([192, 168, 0, self.number], PORT).into()
    }

    fn ipv6(self) -> SocketAddr {
        ([0xfd00, 0, 0, 0, 0, 0, 0, self.number.into()], PORT).into()
    }

    fn neighbour(self) -> Option<SocketAddr> {
        match self.neighbour {
            Neighbour::None => None,
            Neighbour::OtherPort => Some((self.advertised().ip(), PORT + 1).into()),
            Neighbour::OtherAddress => Some(([192, 168, 1, self.number], PORT).into()),
        }
    }

    fn interfaces(self) -> Addresses {
        let docker = self.has_docker.then(|| (DOCKER, PORT).into());
        [self.advertised(), self.ipv6()]
            .into_iter()
            .chain(docker)
            .collect()
    }

    fn listed(self) -> Addresses {
        match self.listing {
            Listing::Advertised => [self.advertised()].into(),
            Listing::OtherFamily => [self.ipv6()].into(),
            Listing::Public => [([203, 0, 113, self.number], PORT).into()].into(),
            Listing::AllInterfaces | Listing::Described => self.interfaces(),
        }
    }

    fn description(self) -> Option<Addresses> {
        matches!(self.listing, Listing::Public | Listing::Described)
            .then(|| &self.interfaces() | &self.listed())
    }

    /// What its server answers when it is asked about the listed addresses.
    fn claims(self, listed: &Addresses) -> Addresses {
        let addresses = self.interfaces().into_iter().chain(self.neighbour());
        let interfaces: Vec<IpAddr> = addresses.map(|addr| addr.ip()).collect();
        // The neighbour on another port may be stopped, so only the one on this port is noticed.
        let is_taken = |addr: SocketAddr| Some(addr) == self.neighbour() && addr.port() == PORT;
        let is_own = |addr: &SocketAddr| {
            may_claim(*addr, self.advertised(), &interfaces) && !is_taken(*addr)
        };
        listed.iter().copied().filter(is_own).collect()
    }
}

/// Checks what the server on the first machine counts.
fn check(network: [Machine; 3]) {
    let mut listed: Addresses = network.into_iter().flat_map(Machine::listed).collect();
    listed.extend(network.into_iter().filter_map(Machine::neighbour));
    let answering = || network.into_iter().filter(|machine| machine.answers);
    let machines: BTreeSet<Addresses> = network
        .into_iter()
        .filter_map(Machine::description)
        .collect();
    let census = Census {
        listed: &listed,
        known: &answering().map(Machine::advertised).collect(),
        machines: &machines,
        claims: &Claims {
            own: network[0].claims(&listed),
            of_others: answering()
                .skip(1)
                .map(|machine| machine.claims(&listed))
                .collect(),
        },
    };
    let silent = census.silent_machines();
    let unheard = network.len() - answering().count()
        + network.into_iter().filter_map(Machine::neighbour).count();
    assert!(
        silent.len() >= unheard,
        "a server is not counted: {silent:?} in {network:#?}"
    );
    for machine in network {
        let counted = machine
            .listed()
            .into_iter()
            .filter(|addr| silent.contains(addr));
        // A bridge that this machine lacks may be anybody's address.
        let counted = counted
            .filter(|addr| addr.ip() != DOCKER || network[0].has_docker)
            .count();
        if machine.answers || machine.description().is_some() {
            assert!(
                counted <= usize::from(!machine.answers),
                "counted twice: {silent:?} in {network:#?}"
            );
        }
    }
}

#[test]
fn every_silent_server_counts_and_no_answering_one_counts_twice() {
    for first in Machine::all(1)
        .into_iter()
        .filter(|machine| machine.answers)
    {
        // The order of the other two makes no difference.
        for (at, second) in Machine::all(2).into_iter().enumerate() {
            for third in Machine::all(3).into_iter().skip(at) {
                check([first, second, third]);
            }
        }
    }
}

#[test]
fn loopback_is_the_own_machine_unless_agents_run_side_by_side_on_it() {
    for (addr, own, is_own) in [
        ("127.0.0.1:8301", "10.0.0.1:8301", true),
        ("127.0.1.1:8301", "10.0.0.1:8301", true),
        ("[::1]:8301", "127.0.0.1:8301", true),
        ("127.0.0.1:8311", "10.0.0.1:8301", false),
        ("127.0.0.1:8301", "127.0.0.2:8301", false),
    ] {
        let claims = may_claim(
            addr.parse().unwrap(),
            own.parse().unwrap(),
            &[Ipv4Addr::LOCALHOST.into()],
        );
        assert_eq!(claims, is_own, "{addr} at {own}");
    }
}
