//! A first start on a bad day. The servers have an address in each family, and listen on one.
//!
//! 1. Every lookup fails or hangs. The servers must keep trying, ever more slowly.
//! 2. Lookups work, but the network is cut into two halves that each have `bootstrap_expect` servers.
//!    Neither half may form a cluster, because the other may have one.
//! 3. The cut ends, and all must form one cluster.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv6Addr};
use std::time::Duration;

use rand::RngExt as _;

use crate::computer::Role;
use crate::net::{Net, What};
use crate::world::World;
use crate::{cloud, story};

const FAMILY: char = 'x';
/// How long lookups fail, in milliseconds.
const OUTAGE_MS: u64 = 90_000;
/// The most lookups of one server in that time. Without a growing backoff there would be hundreds.
const LOOKUPS_MAX: u64 = 150;
/// How long the halves stay apart, in milliseconds. It exceeds a hung lookup and the longest backoff.
const CUT_MS: u64 = 80_000;

/// How DNS and the cloud's API behave.
#[derive(Debug, Default)]
pub struct Lookups {
    /// `None` while lookups work.
    pub outage: Option<Outage>,
    /// Whether names also resolve to each machine's [`second_address`].
    pub is_dual_stack: bool,
    /// The clients that the API lists for a label.
    pub group: crate::churn::Group,
    /// The failed lookups of each computer.
    failed: BTreeMap<IpAddr, u64>,
}

/// What happens to every lookup.
#[derive(Debug, Clone, Copy)]
pub enum Outage {
    /// It gets an error at once.
    Fails,
    /// It gets no answer.
    Hangs,
}

/// Returns whether a lookup from this address fails. Never returns if it hangs.
pub async fn lookup_fails(net: &Net, from: IpAddr) -> bool {
    let Some(outage) = net.lookups(|lookups| lookups.outage) else {
        return false;
    };
    net.lookups(|lookups| *lookups.failed.entry(from).or_default() += 1);
    match outage {
        Outage::Fails => true,
        Outage::Hangs => std::future::pending().await,
    }
}

/// The IPv6 address of a machine. A firewall drops all that is sent to it.
pub fn second_address(first: IpAddr) -> IpAddr {
    let IpAddr::V4(first) = first else {
        panic!("the first address of a simulated machine is IPv4");
    };
    Ipv6Addr::from_bits((0xfd << 120) | u128::from(first.to_bits())).into()
}

/// Runs the scenario of a seed.
pub fn run(seed: u64) {
    let mut world = World::new();
    let join = ["servers.example", cloud::JOIN][seed as usize % 2];
    let outage = [Outage::Fails, Outage::Hangs][seed as usize / 2 % 2];
    let half: usize = world.rng.random_range(2..=3);
    world.tell(&format!(
        "seed {seed}: twice {half} servers; {join}; {outage:?}"
    ));
    for n in 1..=2 * half {
        let role = Role {
            name: format!("{FAMILY}-s{n}"),
            family: FAMILY,
            expect: Some(half as u32),
            reconnect: Duration::from_hours(72),
            words: vec![format!("--retry-join={join}")],
            security: None,
        };
        let ip = world.new_ip();
        world.add(role, ip);
    }
    let ips: Vec<IpAddr> = world.computers.iter().map(|computer| computer.ip).collect();
    for one in &ips[..half] {
        for other in &ips[half..] {
            world.net.cut(*one, *other, What::All);
            world.net.cut(*other, *one, What::All);
        }
    }
    world.update_views();
    world.net.lookups(|lookups| {
        lookups.outage = Some(outage);
        lookups.is_dual_stack = true;
    });
    for at in 0..ips.len() {
        world.start(at);
    }
    world.run_until(OUTAGE_MS);
    for ip in &ips {
        let count = world
            .net
            .lookups(|lookups| lookups.failed.get(ip).copied().unwrap_or(0));
        if !(2..=LOOKUPS_MAX).contains(&count) {
            story::fail(&format!(
                "{ip} made {count} lookups in {OUTAGE_MS} ms of failures"
            ));
        }
    }

    world.tell("lookups work");
    world.net.lookups(|lookups| lookups.outage = None);
    world.run_until(OUTAGE_MS + CUT_MS);
    if world
        .computers
        .iter()
        .any(|computer| computer.cluster().is_some())
    {
        world.explain("half of the listed machines formed a cluster");
    }

    if !story::has_failed() {
        world.tell("the cut ends");
        world.net.heal();
        world.settle();
        world.ask_all();
    }
}
