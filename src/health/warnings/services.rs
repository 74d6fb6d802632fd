//! Notes about this agent's services that other machines may not reach, although no check shows it.

use std::net::{IpAddr, SocketAddr};

use quorate_api::warnings::{PROBE_INTERVAL, Warnings};
use quorate_base::host::{Host, every, listening_sockets, run_blocking};
use quorate_base::types::{Service, Warning, WarningCode};
use quorate_cluster::Cluster;
use quorate_config::Config;
use quorate_services::Services;

#[expect(clippy::infinite_loop, reason = "it ends with the monitor")]
pub(super) async fn watch(
    cluster: &Cluster,
    services: &Services,
    config: &Config,
    host: &dyn Host,
    warnings: &Warnings,
) {
    let mut tick = every(PROBE_INTERVAL);
    loop {
        tick.tick().await;
        let findings = [
            on_loopback(cluster, services),
            with_dots(services, config),
            removed(services),
            removed_as_critical(services),
            flapping(services),
            not_listening(services, config, host).await,
        ];
        warnings.set(WarningCode::ServiceUnreachable, Warning::joined(findings));
    }
}

fn on_loopback(cluster: &Cluster, services: &Services) -> Option<Warning> {
    let gossip = &cluster.gossip;
    if gossip.own().gossip_addr.ip().is_loopback() || gossip.roster().alive() < 2 {
        return None;
    }
    let mut services = services.services();
    services.retain(|_, service| {
        service
            .address
            .parse()
            .is_ok_and(|ip: IpAddr| ip.is_loopback())
    });
    Warning::naming(
        "other machines are given a loopback address for these services:",
        services.into_keys(),
        "If other machines should use them, let them listen at the node's address, and remove \
         `address` from their definitions.",
    )
}

fn with_dots(services: &Services, config: &Config) -> Option<Warning> {
    config.dns.port?;
    let mut services = services.services();
    services.retain(|_, service| service.name.contains('.'));
    Warning::naming(
        "DNS cannot find these services, because their names have a dot:",
        services.into_keys(),
        "If they should resolve, replace the dots with hyphens. DNS takes the part before a dot for a tag.",
    )
}

fn removed(services: &Services) -> Option<Warning> {
    Warning::naming(
        "these services of the configuration files were deregistered:",
        services.removed_since_loaded(),
        "A reload registers them again.",
    )
}

fn removed_as_critical(services: &Services) -> Option<Warning> {
    Warning::naming(
        "deregister_critical_service_after has removed these services:",
        services.removed_as_critical(),
        "If they still run, correct their checks, and register them again.",
    )
}

fn flapping(services: &Services) -> Option<Warning> {
    Warning::naming(
        "these checks keep failing and recovering:",
        services.flapping(),
        "Each failure takes a service out of DNS. If the service is healthy, raise the check's \
         `timeout`, or its `ttl` to twice the time between two updates.",
    )
}

/// Compares the services whose checks probe another address with the machine's sockets. It does not
/// connect, because some programs lock a host out after connections that send nothing.
async fn not_listening(services: &Services, config: &Config, host: &dyn Host) -> Option<Warning> {
    let probed = services.passing_by_address();
    probed.first()?;
    let node = config.advertise_addr;
    let own = host.addresses();
    let mut suspects: Vec<_> = probed
        .iter()
        .filter(|(service, checked)| checks_elsewhere(service, *checked, node, &own))
        .collect();
    suspects.first()?;
    let sockets = run_blocking(listening_sockets).await?.ok()?;
    suspects.retain(|(service, _)| !is_served(service, node, &own, &sockets));
    let ids = suspects.iter().map(|(service, checked)| {
        let id = &service.id;
        let port = service.port;
        format!("{id} (port {port}, checked at {checked})")
    });
    Warning::naming(
        "these services pass a check, but nothing on this machine listens at their address and port:",
        ids,
        "Unless NAT leads there, correct their `address`, `port` or check, or let them listen on \
         more than loopback.",
    )
}

/// Whether a check probes loopback, or another machine although its service is on this one.
fn checks_elsewhere(service: &Service, checked: IpAddr, node: IpAddr, own: &[IpAddr]) -> bool {
    let is_here = |ip: IpAddr| ip == node || own.contains(&ip);
    let runs_here = service.address.is_empty() || service.address.parse().is_ok_and(is_here);
    checked.is_loopback() || (runs_here && !is_here(checked))
}

/// Whether one of `sockets` takes what is sent to a service. `own` are the machine's addresses.
fn is_served(service: &Service, node: IpAddr, own: &[IpAddr], sockets: &[SocketAddr]) -> bool {
    let ip = match service.address.parse() {
        _ if service.port == 0 => return true,
        _ if service.address.is_empty() => node,
        Ok(ip) => ip,
        Err(_host_name) => return true,
    };
    let is_here = ip == node || ip.is_loopback() || own.contains(&ip);
    let takes = |bound: IpAddr| bound == ip || (bound.is_unspecified() && is_here);
    let mut on_port = sockets
        .iter()
        .filter(|socket| socket.port() == service.port);
    on_port.any(|socket| takes(socket.ip().to_canonical()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn check_is_suspect_if_it_probes_loopback_or_another_machine_than_its_services() {
        let [node, second] = ["10.0.0.1", "10.1.0.1"].map(|ip| ip.parse().unwrap());
        for (address, checked, expected) in [
            ("", "127.0.0.1", true),
            ("", "10.0.0.7", true),
            ("10.1.0.1", "10.0.0.7", true),
            ("", "10.1.0.1", false),
            ("10.0.0.7", "10.0.0.7", false),
            ("db.example", "10.0.0.7", false),
        ] {
            let service = Service {
                address: address.to_owned(),
                ..Service::default()
            };
            let found = checks_elsewhere(&service, checked.parse().unwrap(), node, &[second]);
            assert_eq!(found, expected, "{address:?} checked at {checked}");
        }
    }

    #[test]
    fn service_is_served_only_by_a_socket_at_its_address_and_port() {
        let [node, second] = ["10.0.0.1", "10.1.0.1"].map(|ip| ip.parse().unwrap());
        for (address, socket, expected) in [
            ("", "0.0.0.0:80", true),
            ("", "[::]:80", true),
            ("", "[::ffff:10.0.0.1]:80", true),
            ("", "127.0.0.1:80", false),
            ("", "0.0.0.0:81", false),
            ("10.1.0.1", "0.0.0.0:80", true),
            ("10.1.0.1", "10.0.0.1:80", false),
            ("10.0.0.99", "0.0.0.0:80", false),
            ("web.example", "127.0.0.1:80", true),
        ] {
            let service = Service {
                address: address.to_owned(),
                port: 80,
                ..Service::default()
            };
            let found = is_served(&service, node, &[second], &[socket.parse().unwrap()]);
            assert_eq!(found, expected, "{address:?} with {socket}");
        }
    }
}
