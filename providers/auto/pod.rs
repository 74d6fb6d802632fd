//! What a pod of Kubernetes knows about itself without a request.

use std::net::IpAddr;

use super::NAME;
use super::own::{Group, Own, file};
use crate::{Kind, Lookup, ResolveError};

/// A pod of a `StatefulSet` finds the others by the name of its Service, which needs no permission.
/// Any other pod asks the API.
pub(super) async fn read(lookup: Lookup<'_>, is_tagged: bool) -> Result<Own, ResolveError> {
    let hosts = file(lookup, "/etc/hosts").await.unwrap_or_default();
    let variables = lookup.io.environment();
    let host = variables.value("HOSTNAME");
    if !is_tagged && let Some((ip, name)) = host.as_deref().and_then(|host| service(&hosts, host)) {
        // The final dot keeps the name out of the search list, which has the node's domains.
        let pairs = vec![("provider", "dns".to_owned()), ("name", format!("{name}."))];
        return Ok(Own {
            ip: Some(ip),
            group: Group::Of(pairs),
            ..Own::default()
        });
    }
    // With `hostNetwork` the host name is that of the node.
    let name = variables.value("POD_NAME").or(host);
    if !is_tagged && name.is_none() {
        let error = ResolveError::new(Kind::Query, NAME, "find the group of this machine");
        return Err(error.with("cause", "set POD_NAME to the pod's `metadata.name`"));
    }
    // Pods are not ready before their cluster is.
    let place = [("namespace", "own"), ("include_not_ready", "true")];
    Ok(Own {
        name,
        place: place.map(|(key, value)| (key, value.to_owned())).into(),
        ..Own::default()
    })
}

/// The pod's address and the name of its Service, from the line that the kubelet writes: `10.1.2.3
/// web-0.web.default.svc.cluster.local web-0`.
pub(super) fn service(hosts: &str, host: &str) -> Option<(IpAddr, String)> {
    hosts.lines().find_map(|line| {
        let mut words = line.split_whitespace();
        let ip = words.next()?.parse().ok()?;
        let (first, service) = words.next()?.split_once('.')?;
        let is_own = first == host && service.contains(".svc.");
        is_own.then(|| (ip, service.to_owned()))
    })
}
