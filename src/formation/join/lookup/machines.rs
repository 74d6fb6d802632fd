//! Which addresses in the answer of a join source belong to one machine.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

use quorate_autojoin::bootstrap::machines::Addresses;
use quorate_cluster::membership::evidence::{Instance, Instances};
use quorate_directory::{Observation, Verdict};
use quorate_discovery::{Answer, Fate, Host, Notes};

/// A phrase such as `is stopped`, if the machine does not run but can be started again.
fn why_stopped(instance: &quorate_discovery::Instance) -> Option<String> {
    let state = instance.state.as_deref()?;
    (Verdict::of(Observation::Listed(instance)) == Verdict::Stopped).then(|| format!("is {state}"))
}

/// Takes the stopped machines out of the addresses to join, where each would cost a timeout.
pub(super) fn drop_stopped(answer: &mut Answer) {
    let mut stopped = BTreeSet::new();
    for (instance, fate) in &mut answer.seen {
        if let (Fate::Kept(contacts), Some(why)) = (&mut *fate, why_stopped(instance)) {
            stopped.extend(std::mem::take(contacts));
            *fate = Fate::Dropped(why);
        }
    }
    answer.contacts.retain(|contact| !stopped.contains(contact));
}

/// The instances of a provider's answer, each with all its addresses.
pub(super) fn of_instances(answer: &Answer, default_port: u16) -> BTreeSet<Addresses> {
    let mut machines = BTreeSet::new();
    for (instance, fate) in &answer.seen {
        let Fate::Kept(contacts) = fate else { continue };
        // The target of an SRV record is an instance too, and may be a name for several machines.
        let count = |is_family: fn(&IpAddr) -> bool| {
            let hosts = contacts.iter().map(|contact| &contact.host);
            hosts
                .filter(|host| matches!(host, Host::Ip(ip) if is_family(ip)))
                .count()
        };
        if count(IpAddr::is_ipv4) > 1 || count(IpAddr::is_ipv6) > 1 {
            continue;
        }
        for contact in contacts {
            let port = contact.port.unwrap_or(default_port);
            let addresses = instance
                .addresses
                .iter()
                .filter_map(|address| match address.host {
                    Host::Ip(ip) => Some(SocketAddr::new(ip, port)),
                    Host::Name(_) => None,
                });
            machines.insert(addresses.collect());
        }
    }
    machines
}

/// The instances of a provider's answer that run, or may run again. `resolved` has the addresses
/// of the answer's host names.
pub(super) fn by_label(
    answer: &Answer,
    notes: &Notes,
    resolved: &BTreeMap<String, Vec<IpAddr>>,
    default_port: u16,
) -> Instances {
    let starting = answer.starting(notes).into_iter();
    let mut starting: BTreeMap<_, _> = starting.map(|one| (one.instance.label(), one)).collect();
    let mut uses = BTreeMap::<&String, usize>::new();
    for name in answer
        .seen
        .iter()
        .filter_map(|(instance, _)| instance.name.as_ref())
    {
        *uses.entry(name).or_default() += 1;
    }
    let mut instances = Instances::new();
    for (instance, fate) in &answer.seen {
        let label = instance.label();
        let starting = starting.remove(&label);
        let why_stopped = why_stopped(instance);
        let port = match fate {
            Fate::Kept(contacts) => contacts.first().and_then(|contact| contact.port),
            _ if starting.is_some() || why_stopped.is_some() => instance.port,
            _ => continue,
        };
        let ips = instance
            .addresses
            .iter()
            .flat_map(|address| match &address.host {
                Host::Ip(ip) => std::slice::from_ref(ip),
                Host::Name(name) => resolved.get(name).map_or(&[][..], Vec::as_slice),
            });
        let port = port.unwrap_or(default_port);
        let described = Instance {
            name: instance
                .name
                .clone()
                .filter(|name| uses.get(name) == Some(&1)),
            addresses: ips.map(|ip| SocketAddr::new(*ip, port)).collect(),
            why_awaited: starting.as_ref().map(|one| one.why.clone()).or(why_stopped),
            command: starting.and_then(|one| one.command),
        };
        instances.insert(label, described);
    }
    instances
}

/// A name with one address of each family is the name of one machine. Any other name may list several.
pub(super) fn of_name(addresses: &[SocketAddr]) -> Option<Addresses> {
    match *addresses {
        [one, other] if one.is_ipv4() != other.is_ipv4() => Some([one, other].into()),
        _ => None,
    }
}
