//! Finds the settings with which an agent goes on after its machine has lost its address (ADR 69).

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use quorate_api::warnings::{TICK, Warnings};
use quorate_base::host::{Host as _, Real, interface_of, run_blocking, sleep_to_tick};
use quorate_base::log::{info, warn};
use quorate_base::types::WarningCode;
use quorate_config::{ApiPlace, Config};
use quorate_formation::address::local_addresses;
use tokio::time::Instant;

use crate::settings::Reloader;

/// How often the machine's other addresses are noted.
const SURVEY_INTERVAL: Duration = Duration::from_secs(10);
/// How long the agent waits for its own address before it takes one that may be floating.
const FLOATING_WAIT: Duration = Duration::from_mins(1);

/// The addresses that the machine has had beside the agent's own.
struct Surveys {
    at: Instant,
    /// This one may have been taken just after the loss.
    last: Vec<IpAddr>,
    earlier: Vec<IpAddr>,
}

impl Surveys {
    fn new() -> Self {
        Self {
            at: Instant::now(),
            last: Vec::new(),
            earlier: Vec::new(),
        }
    }

    fn update(&mut self, addresses: impl FnOnce() -> Vec<IpAddr>) {
        if self.at.elapsed() >= SURVEY_INTERVAL {
            self.at = Instant::now();
            self.earlier = std::mem::replace(&mut self.last, addresses());
        }
    }

    fn may_be_floating(&self, ip: IpAddr) -> bool {
        self.earlier.contains(&ip) && self.at.elapsed() < FLOATING_WAIT
    }
}

#[derive(Debug)]
struct OwnAddress {
    ip: IpAddr,
    /// `None` for a wildcard, an address behind NAT, and one that is gone.
    interface: Option<String>,
}

impl OwnAddress {
    fn all(config: &Config) -> [Self; 3] {
        [
            config.advertise_addr,
            config.bind_addr,
            config.gossip_bind().ip(),
        ]
        .map(|ip| Self {
            ip,
            interface: interface_of(ip),
        })
    }

    /// Between two leases, the settings may select Docker's bridge, loopback, or a link-local or
    /// IPv6 address. Those never go away, so an agent that moved there would stay out for good.
    fn may_become(&self, next: &Self) -> bool {
        let is_link_local = |ip: IpAddr| match ip {
            IpAddr::V4(ip) => ip.is_link_local(),
            IpAddr::V6(ip) => ip.is_unicast_link_local(),
        };
        self.interface == next.interface
            && self.ip.is_ipv4() == next.ip.is_ipv4()
            && is_link_local(self.ip) == is_link_local(next.ip)
    }
}

/// Returns once an address of `running` is gone, and the settings give a replacement for it.
pub(crate) async fn settings_after_move(
    running: Arc<Config>,
    warnings: Warnings,
    reload: &Arc<Reloader>,
) -> Box<Config> {
    let before = OwnAddress::all(&running);
    let mut all = local_addresses().into_iter();
    let advertised = all.find(|own| own.ip == running.advertise_addr);
    let mut reported = String::new();
    let mut surveys = Surveys::new();
    loop {
        sleep_to_tick(TICK).await;
        if !warnings.now().contains_key(&WarningCode::AddressGone) {
            surveys.update(|| Real.addresses());
            continue;
        }
        let reload = Arc::clone(reload);
        let mut loaded = run_blocking(move || (reload.load)().map(Box::new)).await;
        if let Some(Ok(next)) = &mut loaded
            && next.picks_address
        {
            let all = local_addresses();
            match advertised.as_ref().and_then(|gone| gone.find_in(&all)) {
                Some(replacement) => next.advertise_addr = replacement.ip,
                None => continue,
            }
        }
        match loaded {
            Some(Ok(next)) if surveys.may_be_floating(next.advertise_addr) => {}
            Some(Ok(next)) if is_move(&before, &OwnAddress::all(&next)) && can_listen(&next) => {
                info!(target: "agent", addr = %next.advertise_addr, "the machine's address has changed");
                return next;
            }
            Some(Err(error)) if error != reported => {
                warn!(target: "agent", error, "cannot choose a new address, will retry");
                reported = error;
            }
            _ => {}
        }
    }
}

fn is_move(before: &[OwnAddress], after: &[OwnAddress]) -> bool {
    let pairs = || before.iter().zip(after);
    pairs().any(|(old, new)| old.ip != new.ip) && pairs().all(|(old, new)| old.may_become(new))
}

/// A restart that cannot bind would end the process. A setting may still name the old address, and
/// the kernel withholds a new IPv6 address while it checks for duplicates.
pub(crate) fn can_listen(config: &Config) -> bool {
    unbindable(config).next().is_none()
}

/// The addresses in the settings on which the agent cannot listen now.
pub(crate) fn unbindable(config: &Config) -> impl Iterator<Item = IpAddr> {
    let mut ips = vec![config.bind_addr, config.gossip_bind().ip()];
    if config.dns.port.is_some() {
        ips.extend(&config.dns.addrs);
    }
    for port in config.api_ports() {
        if let ApiPlace::Tcp(addr) = port.place {
            ips.push(addr.ip());
        }
    }
    ips.into_iter()
        .filter(|ip| Real.datagrams(SocketAddr::new(*ip, 0)).is_err())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_an_address_from_before_the_loss_has_to_wait() {
        let floating = IpAddr::from([10, 0, 0, 200]);
        let new = IpAddr::from([10, 0, 0, 19]);
        let mut surveys = Surveys::new();
        for addresses in [vec![floating], vec![floating, new]] {
            tokio::time::advance(SURVEY_INTERVAL).await;
            surveys.update(|| addresses);
        }
        assert!(surveys.may_be_floating(floating) && !surveys.may_be_floating(new));
        tokio::time::advance(FLOATING_WAIT).await;
        assert!(!surveys.may_be_floating(floating));
    }

    #[test]
    fn agent_moves_only_to_a_similar_address_of_the_same_interface() {
        let own = |ip: &str, interface: &str| {
            [OwnAddress {
                ip: ip.parse().unwrap(),
                interface: Some(interface.to_owned()),
            }]
        };
        for (ip, interface, wanted) in [
            ("10.1.0.19", "eth0", true),
            ("10.0.0.9", "eth0", false),
            ("169.254.0.9", "eth0", false),
            ("fd00::9", "eth0", false),
            ("172.17.0.1", "docker0", false),
        ] {
            assert_eq!(
                is_move(&own("10.0.0.9", "eth0"), &own(ip, interface)),
                wanted,
                "{ip}"
            );
        }
    }
}
