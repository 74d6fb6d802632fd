//! The place of this pod, and the states of other pods. Kubernetes announces the end of a pod only
//! by SIGTERM.
//!
//! A pod's scope is `CLUSTER/NAMESPACE/NAME`, because the same manifest gives pods the same names in
//! every Kubernetes cluster. Versions before 0.7 stored only the last two parts.

use std::collections::BTreeMap;
use std::path::Path;

use aws_lc_rs::digest::{SHA256, digest};
use data_encoding::HEXLOWER;
use serde::Deserialize;
use serde_json::Value;

use super::credentials::Login;
use super::login::{self, ACCOUNT};
use crate::common::cloud::{one_by_one, parts_of};
use crate::{
    BoxFuture, Kind, Lookup, MachineAnswer, MachineId, MachineState, Machines, Place, ResolveError,
    Rest, escape,
};

const GET_POD: &str = "get the pod";
const ZONE: &str = "topology.kubernetes.io/zone";
const REGION: &str = "topology.kubernetes.io/region";
/// The length of a cluster's fingerprint in hex digits. Chosen: 64 bits do not collide by accident.
const FINGERPRINT_DIGITS: usize = 16;

/// A pod or a node.
#[derive(Deserialize)]
struct Object {
    metadata: Metadata,
    #[serde(default)]
    spec: Value,
    #[serde(default)]
    status: Value,
}

#[derive(Deserialize)]
struct Metadata {
    uid: String,
    #[serde(default)]
    labels: BTreeMap<String, String>,
}

#[derive(Debug)]
pub(super) struct Pods;

impl Machines for Pods {
    fn permissions(&self) -> &'static str {
        "`get` on `pods`, and before Kubernetes 1.35 on `nodes`, for all agents"
    }

    fn place<'a>(
        &'a self,
        lookup: Lookup<'a>,
        place: &'a mut Place,
    ) -> BoxFuture<'a, Result<(), ResolveError>> {
        Box::pin(async move {
            let mut login = login::find(lookup).await?;
            let cluster = fingerprint(lookup, &login).await;
            let (rest, default) = login::open(lookup, &mut login).await?;
            let variable = |name| lookup.io.environment().value(name);
            let file = Path::new(ACCOUNT).join("namespace");
            let stored = login::read_text(lookup, &file).await.ok();
            let namespace = variable("POD_NAMESPACE").or(stored);
            let namespace = namespace.as_deref().unwrap_or(default);
            let name = variable("POD_NAME").or_else(|| variable("HOSTNAME"));
            let name = name.unwrap_or_default();
            let hint = "set POD_NAME to the pod's `metadata.name` if that is not its host name";
            let pod = rest.get(GET_POD, &path(namespace, &name)).json().await;
            let pod: Object = pod.map_err(|error: ResolveError| match error.kind() {
                Kind::Denied | Kind::Timeout | Kind::Unavailable | Kind::Throttled => {
                    error.with("pod", &name)
                }
                _ => error.with("pod", &name).with("hint", hint),
            })?;
            let prefix = cluster.map_or_default(|cluster| cluster + "/");
            place.machine = MachineId {
                scope: format!("{prefix}{namespace}/{name}"),
                id: pod.metadata.uid,
            };
            let mut labels = pod.metadata.labels;
            let node = pod.spec.get("nodeName").and_then(Value::as_str);
            if let Some(node) = node.filter(|_| !labels.contains_key(ZONE)) {
                let call = rest.get("get the node", &format!("api/v1/nodes/{}", escape(node)));
                labels = call.json::<Object>().await?.metadata.labels;
            }
            place.region = labels.remove(REGION).unwrap_or_default();
            place.zone = labels.remove(ZONE).unwrap_or_default();
            Ok(())
        })
    }

    fn states<'a>(
        &'a self,
        lookup: Lookup<'a>,
        own: &'a MachineId,
        machines: &'a [MachineId],
    ) -> BoxFuture<'a, Result<Vec<MachineAnswer>, ResolveError>> {
        Box::pin(async move {
            let mut login = login::find(lookup).await?;
            let (rest, _) = login::open(lookup, &mut login).await?;
            let requests = machines.iter().map(|pod| state(&rest, own, pod));
            one_by_one(requests.collect()).await
        })
    }
}

fn path(namespace: &str, name: &str) -> String {
    format!(
        "api/v1/namespaces/{}/pods/{}",
        escape(namespace),
        escape(name)
    )
}

/// Identifies the Kubernetes cluster by its CA, which a pod can read without any permission. The
/// service account's file comes first, because it is the same in all pods, however they log in.
async fn fingerprint(lookup: Lookup<'_>, login: &Login) -> Option<String> {
    let mounted = login::read_text(lookup, &Path::new(ACCOUNT).join("ca.crt")).await;
    let mounted = mounted.as_ref().ok().map(String::as_bytes);
    let pem = mounted.or(login.roots_pem.as_deref())?;
    let mut hex = HEXLOWER.encode(digest(&SHA256, pem.trim_ascii()).as_ref());
    hex.truncate(FINGERPRINT_DIGITS);
    Some(hex)
}

fn cluster_of(pod: &MachineId) -> Option<&str> {
    pod.scope.rsplit('/').nth(2)
}

/// Only a pod's own cluster can say that it is gone. Other pods are looked up too, because one that
/// was recorded by an earlier version, or under an earlier CA, may still run here.
async fn state(rest: &Rest<'_>, own: &MachineId, machine: &MachineId) -> MachineAnswer {
    let state = state_in_this_cluster(rest, machine).await?;
    if state == MachineState::Exists || cluster_of(machine) == cluster_of(own) {
        return Ok(state);
    }
    let error = rest.lookup().error(Kind::Absent, GET_POD);
    Err(error
        .with("pod", &machine.scope)
        .with("cause", "it may be in another Kubernetes cluster"))
}

async fn state_in_this_cluster(rest: &Rest<'_>, machine: &MachineId) -> MachineAnswer {
    let mut parts = parts_of(rest.lookup(), machine, |parts| matches!(parts.len(), 2 | 3))?;
    let name = parts.pop().unwrap_or_default();
    let namespace = parts.pop().unwrap_or_default();
    let call = rest.get(GET_POD, &path(namespace, name));
    let reply = call.exchange().await?;
    // A proxy in front of the API may answer 404 too, but not with this reason.
    if reply.status == 404 && reply.field("/reason").as_deref() == Some("NotFound") {
        return Ok(MachineState::by_name(machine, None));
    }
    let pod: Object = call.parse(&call.accept(reply)?)?;
    let phase = pod.status.get("phase").and_then(Value::as_str);
    if pod.metadata.uid == machine.id && matches!(phase, Some("Succeeded" | "Failed")) {
        return Ok(MachineState::Terminated);
    }
    Ok(MachineState::by_name(machine, Some(&pod.metadata.uid)))
}
