//! Identifies this Kubernetes pod from `/etc/hosts` and the environment, without an API request.

use std::net::IpAddr;

use super::NAME;
use super::identity::{Group, ThisMachine, file};
use crate::{Kind, Lookup, ResolveError};

/// Identifies this pod and decides how to find its peers. A `StatefulSet` pod resolves its
/// Service's DNS name, because a DNS lookup needs no permission. Any other pod queries the API.
pub(super) async fn read(lookup: Lookup<'_>, is_tagged: bool) -> Result<ThisMachine, ResolveError> {
    let hosts = file(lookup, "/etc/hosts").await.unwrap_or_default();
    let variables = lookup.io.environment();
    let host = variables.value("HOSTNAME");
    if !is_tagged
        && let Some(host) = host.as_deref()
        && let Some((_, name)) = service(&hosts, host)
    {
        // A pod with two address families has a line for each. Its Service may have only one.
        let own = hosts.lines().filter_map(|line| service(line, host));
        // Append a dot to make the name fully qualified. Otherwise the resolver could try the
        // search domains that the pod inherits from its Kubernetes node.
        let pairs = vec![("provider", "dns".to_owned()), ("name", format!("{name}."))];
        return Ok(ThisMachine {
            ips: own.map(|(ip, _)| ip).collect(),
            group: Group::Of(pairs),
            ..ThisMachine::default()
        });
    }
    // Prefer `POD_NAME`: with `hostNetwork`, the host name is the node's and not the pod's.
    let short = host
        .as_deref()
        .filter(|host| service(&hosts, host).is_some())
        .map(first_label);
    let name = variables
        .value("POD_NAME")
        .or_else(|| short.map(str::to_owned))
        .or_else(|| host.clone());
    if !is_tagged && name.is_none() {
        let error = ResolveError::new(Kind::Query, NAME, "find the group of this machine");
        return Err(error.with("cause", "set POD_NAME to the pod's `metadata.name`"));
    }
    // Include unready pods, because agents become ready only after they have formed a cluster.
    let location = [("namespace", "own"), ("include_not_ready", "true")];
    Ok(ThisMachine {
        name,
        location: location.map(|(key, value)| (key, value.to_owned())).into(),
        ..ThisMachine::default()
    })
}

/// Finds the pod's address and its Service's DNS name in `/etc/hosts`. The kubelet writes a line
/// like `10.1.2.3 web-0.web.default.svc.cluster.local web-0`. With `setHostnameAsFQDN`, `host`
/// is the long name.
pub(super) fn service(hosts: &str, host: &str) -> Option<(IpAddr, String)> {
    hosts.lines().find_map(|line| {
        let mut words = line.split_whitespace();
        let ip = words.next()?.parse().ok()?;
        let name = words.next()?;
        let (first, service) = name.split_once('.')?;
        let is_local = (first == host || name == host) && service.contains(".svc.");
        is_local.then(|| (ip, service.to_owned()))
    })
}

fn first_label(host: &str) -> &str {
    host.split('.').next().unwrap_or(host)
}
