//! Kubernetes: pods, the endpoints of a Service, or DNS names within the cluster.
//!
//! Uses the REST APIs `v1` and `discovery.k8s.io/v1`,
//! <https://kubernetes.io/docs/reference/kubernetes-api/> (accessed in 2026). Credentials: a
//! kubeconfig, or the pod's service account. Permission: `list` on `pods` or `endpointslices` in
//! the namespace. Rate limits: status 429 with `Retry-After`. Addresses: those of the pods, or
//! those of their nodes if `host_network` is set. A dual-stack pod has one address of each IP
//! family; the address listed first is used unless `addr` says otherwise. The sources `ordinal` and
//! `service_dns` do not use the API.

mod credentials;
mod keys;
mod kubeconfig;
mod list;
mod login;
mod names;
mod own;
mod plugin;
mod pods;
mod slices;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use list::List;

use crate::common::answer::NOT_READY;
use crate::common::host_port;
use crate::common::machine::group;
use crate::{
    ADDRESS_KEYS, About, Address, Definition, HTTP_KEYS, Instance, Kind, Lookup, Pace, Query,
    ResolveError, Seen, Starting, escape, judge_status,
};

const NAME: &str = "k8s";

const ABOUT: About = About {
    finds: "running Kubernetes pods by label, endpoints of a Service, or pods of a StatefulSet",
    credentials: "`token`, `token_file`; else from `kubeconfig`, `KUBECONFIG`, `~/.kube/config`: token, client certificate, password or credential plugin; else the pod's service account",
    permissions: "`list` on `pods`; for `source=endpointslice` on `endpointslices` of `discovery.k8s.io`; for `source=service_dns` and `source=ordinal` none",
    link: "https://kubernetes.io/docs/reference/kubernetes-api/",
};

pub(crate) const PROVIDER: Definition = Definition {
    keys: &[keys::KEYS, ADDRESS_KEYS, HTTP_KEYS],
    check: keys::check,
    pace,
    machines: || Some(Arc::new(own::Pods)),
    ..Definition::new(NAME, &ABOUT, |lookup, seen| Box::pin(read(lookup, seen)))
};

fn pace(query: &Query) -> Pace {
    match query.value("source") {
        Some("ordinal" | "service_dns") => Pace::default(),
        // There is no quota, but a list may read all pods of the namespace from etcd.
        _ => Pace::every(1),
    }
}

async fn read(lookup: Lookup<'_>, seen: &mut Seen) -> Result<(), ResolveError> {
    match lookup.query.value("source") {
        Some("ordinal") => names::ordinals(lookup, seen).await,
        Some("service_dns") => names::service(lookup, seen).await,
        Some("endpointslice") => endpoints(lookup, seen).await,
        _ => pods(lookup, seen).await,
    }
}

async fn pods(lookup: Lookup<'_>, seen: &mut Seen) -> Result<(), ResolveError> {
    let mut login = login::find(lookup).await?;
    let (rest, own) = login::open(lookup, &mut login).await?;
    let wanted = keys::Wanted::from_query(lookup.query);
    let list = List {
        operation: pods::OPERATION,
        path: path("api/v1", lookup.query, own, "pods"),
        label_selector: lookup.query.value("label_selector").map(str::to_owned),
        field_selector: lookup.query.value("field_selector").map(str::to_owned),
    };
    let mut controller = None;
    if let Some(name) = lookup.query.value(group::KEY) {
        let path = format!("{}/{}", list.path, escape(name));
        let pod: pods::Pod = {
            let rest = rest.clone().with_judge(|reply| match reply.status {
                404 => Some(Kind::Absent),
                _ => judge_status(reply),
            });
            let pod = rest.get("get the pod", &path).json().await;
            pod.map_err(|error| error.with("pod", name))?
        };
        let alone = || group::absent(&rest, name, "Deployment or other set of pods");
        controller = Some(pod.controller().ok_or_else(alone)?);
    }
    let add = |pod: pods::Pod, seen: &mut Vec<Instance>| {
        let (why, command) = (pod.why_starting(), pod.command_to_leave_out());
        let stranger = controller
            .as_ref()
            .filter(|_| pod.controller() != controller);
        let instance = pod.instance(&wanted);
        if let Some(name) = stranger {
            seen.push(instance.drop_because(format!("does not belong to the {name}")));
            return;
        }
        if let Some(why) = why {
            let starting = Starting::new(&instance, why, Some(command));
            lookup.io.notes().add_starting(starting);
        }
        seen.push(instance);
    };
    list.read(&rest, &mut seen.instances, add).await?;
    note_unready(lookup, seen);
    Ok(())
}

async fn endpoints(lookup: Lookup<'_>, seen: &mut Seen) -> Result<(), ResolveError> {
    let mut login = login::find(lookup).await?;
    let (rest, own) = login::open(lookup, &mut login).await?;
    let wanted = keys::Wanted::from_query(lookup.query);
    let service = lookup.query.value("service").unwrap_or_default();
    let of_service = format!("{}={service}", slices::SERVICE);
    let list = List {
        operation: slices::OPERATION,
        path: path(
            "apis/discovery.k8s.io/v1",
            lookup.query,
            own,
            "endpointslices",
        ),
        label_selector: Some(match lookup.query.value("label_selector") {
            Some(more) => format!("{of_service},{more}"),
            None => of_service,
        }),
        field_selector: None,
    };
    let mut merged = slices::Merged::default();
    let add = |slice: slices::Slice, seen: &mut Vec<Instance>| {
        merged.add(&slice, service, &wanted, seen);
    };
    list.read(&rest, &mut seen.instances, add).await?;
    let is_terminating = |pod: &&Instance| pod.state.as_deref() == Some(slices::TERMINATING);
    for instance in seen.instances.iter().filter(is_terminating) {
        let starting = Starting::new(instance, keys::STILL_RUNS, None);
        lookup.io.notes().add_starting(starting);
    }
    note_unready(lookup, seen);
    Ok(())
}

/// Servers become ready only after they have found each other.
fn note_unready(lookup: Lookup<'_>, seen: &Seen) {
    let is_unready = |pod: &Instance| pod.dropped.as_deref() == Some(NOT_READY);
    if seen.instances.iter().any(is_unready) {
        lookup.io.notes().set_remedy("Add `include_not_ready=true` to the join string, which also finds pods that are not ready yet.");
    }
}

/// The API path that lists resources of `kind`, such as `pods`, in the query's namespace.
fn path(group: &str, query: &Query, own: &str, kind: &str) -> String {
    match query.value("namespace").unwrap_or("default") {
        "*" => format!("{group}/{kind}"),
        "own" => format!("{group}/namespaces/{}/{kind}", escape(own)),
        name => format!("{group}/namespaces/{}/{kind}", escape(name)),
    }
}

/// Converts an in-cluster DNS name to an address, or returns `None` if the name is invalid. Appends
/// a dot so that the resolver skips the pod's search domains, which include the node's domains.
fn name(text: &str) -> Option<Address> {
    let bare = text.strip_suffix('.').unwrap_or(text);
    host_port::is_name(bare).then(|| Address::name(&format!("{bare}.")))
}
