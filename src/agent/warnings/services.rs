//! Notes about this agent's services that pass their checks, but that other machines may not reach.

use std::net::{IpAddr, SocketAddr};

use quorate_api::warnings::PROBE_INTERVAL;
use quorate_base::host::{every, listening_sockets, run_blocking};
use quorate_base::types::{Service, Warning, WarningCode, short_list};

use crate::components::Components;

pub(super) fn on_loopback(components: &Components) -> Option<Warning> {
    let gossip = &components.gossip;
    if gossip.own().gossip_addr.ip().is_loopback() || gossip.roster().alive() < 2 {
        return None;
    }
    let ids = services_with(components, |service| {
        service
            .address
            .parse()
            .is_ok_and(|ip: IpAddr| ip.is_loopback())
    })?;
    Some(Warning::new(
        format!("other machines are given a loopback address for these services: {ids}"),
        "If other machines should use them, let them listen at the node's address, and remove \
         `address` from their definitions.",
    ))
}

pub(super) fn with_dots(components: &Components) -> Option<Warning> {
    components.config.dns.port?;
    let ids = services_with(components, |service| service.name.contains('.'))?;
    Some(Warning::new(
        format!("DNS cannot find these services, because their names have a dot: {ids}"),
        "If they should resolve, replace the dots with hyphens. DNS takes the part before a dot for a tag.",
    ))
}

/// The ids of this agent's services that have a mistake; `None` if there are none.
fn services_with(components: &Components, mistake: fn(&Service) -> bool) -> Option<String> {
    let mut services = components.services.services();
    services.retain(|_, service| mistake(service));
    (!services.is_empty()).then(|| short_list(services.keys()))
}

pub(super) fn removed(components: &Components) -> Option<Warning> {
    let ids = short_list(components.services.removed_since_loaded());
    (!ids.is_empty()).then(|| {
        Warning::new(
            format!("these services of the configuration files were deregistered: {ids}"),
            "A reload registers them again. If deregister_critical_service_after has removed \
             them, take that setting out of their checks.",
        )
    })
}

/// Compares the services that are checked on loopback with the machine's sockets. It does not
/// connect, because some programs lock a host out after connections that send nothing.
#[expect(clippy::infinite_loop, reason = "it ends with the monitor")]
pub(super) async fn watch_ports(components: &Components) {
    let mut tick = every(PROBE_INTERVAL);
    loop {
        tick.tick().await;
        let mut services = components.services.passing_on_loopback();
        if services.is_empty() {
            components.warn(WarningCode::ServiceNotListening, None);
        } else if let Some(Ok(sockets)) = run_blocking(listening_sockets).await {
            let (node, own) = (
                components.config.advertise_addr,
                components.host.addresses(),
            );
            services.retain(|service| !is_served(service, node, &own, &sockets));
            let ids = short_list(
                services
                    .iter()
                    .map(|it| format!("{} (port {})", it.id, it.port)),
            );
            let warning = Warning::new(
                format!(
                    "these services pass a check on loopback, but nothing on this machine listens \
                     at their address and port: {ids}"
                ),
                "Unless NAT leads there, correct their `address` or `port`, or let them listen on \
                 more than loopback.",
            );
            components.warn(
                WarningCode::ServiceNotListening,
                (!ids.is_empty()).then_some(warning),
            );
        }
    }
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
    let mut on_port = sockets.iter().filter(|it| it.port() == service.port);
    on_port.any(|socket| takes(socket.ip().to_canonical()))
}

#[cfg(test)]
mod tests {
    use super::*;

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
