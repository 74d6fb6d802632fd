//! Services in DNS: records of type SRV (RFC 2782) with their ports.
//!
//! The `provider=...` string gives the DNS name either whole, as `name`, or in go-discover's three
//! parts: `service`, `proto` and `domain`. Each record's target host is resolved to IPv4 and IPv6
//! addresses, unless `targets=names` is set. If only some targets can be resolved, the result is
//! marked as incomplete.
//!
//! A single record with the target `.` means that the service does not exist, and gives an empty
//! result. A name without any SRV record is an error, unless `min_records=0` is set. Priority and
//! weight become tags. They do not affect the order, because agents try all addresses.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use futures_util::{StreamExt as _, stream};

use crate::common::{host_port, names};
use crate::{
    ADDRESS_KEYS, About, Address, Cost, Definition, Host, Instance, Key, Kind, Known, Lookup,
    Query, QueryError, Record, RecordData, RecordKind, ResolveError, Seen,
};

const NAME: &str = "srv";

const ABOUT: About = About {
    finds: "the targets of a service in DNS, with their ports",
    credentials: "",
    permissions: "",
    link: "https://www.rfc-editor.org/rfc/rfc2782",
};

const KEYS: &[Key] = &[
    Key::optional("domain", "domain of the service; with `service`").checked(check_name),
    names::MIN_RECORDS,
    Key::optional(
        "name",
        "whole name, such as `_peers._tcp.example.com`, in place of `service`, `proto` and `domain`",
    )
    .checked(check_name),
    Key::optional("proto", "protocol of the service without underscore; default: `tcp`")
        .checked(check_label),
    names::RESOLVER,
    Key::optional("service", "name of the service without underscore; with `domain`")
        .checked(check_label),
    Key::optional(
        "targets",
        "`addresses` (default), or `names` to return the host names unresolved",
    )
    .choices(&["addresses", "names"]),
    names::TYPE,
];

pub(crate) const PROVIDER: Definition = Definition {
    keys: &[KEYS, ADDRESS_KEYS],
    check,
    cost: Cost::Names,
    ..Definition::new(NAME, &ABOUT, |lookup, seen| Box::pin(read(lookup, seen)))
};

fn check(query: &Query) -> Result<(), QueryError> {
    let has = |key: &str| query.value(key).is_some();
    let invalid = |key, why: &str| Err(query.refusal(key, why));
    if has("name") && (has("service") || has("domain") || has("proto")) {
        return invalid(
            "name",
            "cannot be combined with `service`, `proto` and `domain`",
        );
    }
    if !has("name") && !has("service") {
        return Err(query.missing("service"));
    }
    if !has("name") && !has("domain") {
        return Err(query.missing("domain"));
    }
    if is_names(query) && (has("addr") || has("network") || has("type")) {
        return invalid(
            "targets",
            "must be `addresses` if `addr`, `network` or `type` is set",
        );
    }
    Ok(())
}

/// An SRV record whose target is not resolved yet. The addresses of `host` are later added to
/// `instance`.
struct Service {
    host: String,
    instance: Instance,
}

async fn read(lookup: Lookup<'_>, seen: &mut Seen) -> Result<(), ResolveError> {
    let name = service_name(lookup.query);
    let records = match names::ask(lookup, &name, RecordKind::Srv).await {
        Ok(records) => records,
        Err(error) if error.is_absence() && names::min_records(lookup) == Some(0) => {
            return Ok(());
        }
        Err(error) => return Err(names::failed(lookup, &name, error)),
    };
    if let Some(ttl) = names::shortest(&records) {
        seen.fresh_for(ttl);
    }
    let services: Vec<Service> = records.iter().filter_map(service).collect();
    if let Some(error) = names::too_few(lookup, services.len()) {
        seen.gap("records", error);
    }
    if services.is_empty() {
        seen.add(Instance::from_call(CALL).drop_because("says that there is no such service"));
    }
    if is_names(lookup.query) {
        for Service { host, instance } in services {
            match parse_target(lookup, &host) {
                Ok(target) => seen.add(instance.with_address(Address::from_host(target))),
                Err(error) => seen.gap(format!("target {host}"), error),
            }
        }
    } else {
        resolve(lookup, services, seen).await;
    }
    Ok(())
}

/// The operation name shown in errors and diagnostic output.
const CALL: &str = "look up";

/// Resolves the distinct targets concurrently.
async fn resolve(lookup: Lookup<'_>, services: Vec<Service>, seen: &mut Seen) {
    let mut by_host: BTreeMap<String, Vec<Instance>> = BTreeMap::new();
    for Service { host, instance } in services {
        by_host.entry(host).or_default().push(instance);
    }
    let asked = by_host.into_iter().map(|(host, instances)| async move {
        let known = known(lookup, &host).await;
        (host, instances, known)
    });
    let mut asked = stream::iter(asked).buffer_unordered(names::CONCURRENT_LOOKUPS);
    while let Some((host, instances, known)) = asked.next().await {
        match known {
            Err(error) => seen.gap(format!("target {host}"), error),
            Ok(Known { ips, ttl, error }) => {
                if let Some(ttl) = ttl {
                    seen.fresh_for(ttl);
                }
                if let Some(error) = error {
                    let error = names::failed(lookup, &host, error);
                    seen.gap(format!("target {host}"), error);
                }
                for mut instance in instances.into_iter().filter(|_| !ips.is_empty()) {
                    instance.addresses = ips.iter().copied().map(Address::of).collect();
                    seen.add(instance);
                }
            }
        }
    }
}

async fn known(lookup: Lookup<'_>, host: &str) -> Result<Known, ResolveError> {
    Ok(match parse_target(lookup, host)? {
        Host::Ip(ip) => Known {
            ips: vec![ip],
            ..Known::default()
        },
        Host::Name(name) => names::addresses(lookup, &name).await,
    })
}

/// Parses the target host of an SRV record. Targets are fully qualified, so this appends a dot to
/// skip the DNS search domains. Also accepts an IP address as the target, although RFC 2782
/// requires a name.
fn parse_target(lookup: Lookup<'_>, host: &str) -> Result<Host, ResolveError> {
    match host_port::parse(host) {
        Ok((Host::Ip(ip), None)) => Ok(Host::Ip(ip)),
        Ok((Host::Name(name), None)) => Ok(Host::Name(format!("{name}."))),
        _ => {
            let error = lookup.error(Kind::Answer, CALL);
            let error = error.with("target", host);
            Err(error.with("reply", "the target is not a host name"))
        }
    }
}

/// Converts an SRV record to a `Service`; `None` for the target `.`, which means "no such service".
fn service(record: &Record) -> Option<Service> {
    let RecordData::Srv {
        priority,
        weight,
        port,
        target,
    } = &record.data
    else {
        return None;
    };
    let host = target.trim_end_matches('.');
    if host.is_empty() {
        return None;
    }
    let mut instance = Instance::from_call(CALL);
    instance.name = Some(host.to_owned());
    instance.port = Some(*port).filter(|port| *port > 0);
    instance.tags = BTreeMap::from([
        ("priority".to_owned(), priority.to_string()),
        ("weight".to_owned(), weight.to_string()),
    ]);
    Some(Service {
        host: host.to_owned(),
        instance,
    })
}

fn service_name(query: &Query) -> String {
    if let Some(name) = query.value("name") {
        return name.to_owned();
    }
    let bare = |key, default| {
        let label = query.value(key).unwrap_or(default);
        label.strip_prefix('_').unwrap_or(label)
    };
    let domain = query.value("domain").unwrap_or_default();
    let (service, proto) = (bare("service", ""), bare("proto", "tcp"));
    format!("_{service}._{proto}.{domain}")
}

fn is_names(query: &Query) -> bool {
    query.value("targets") == Some("names")
}

fn check_name(text: &str) -> Result<(), String> {
    let is_name = host_port::is_name(text.strip_suffix('.').unwrap_or(text));
    is_name.ok_or_else(|| format!("must be a host name, not `{text}`"))
}

fn check_label(text: &str) -> Result<(), String> {
    let is_label = host_port::is_name(text) && !text.contains('.');
    is_label.ok_or_else(|| format!("must be a single DNS label, not `{text}`"))
}
