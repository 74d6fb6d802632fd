//! Finds servers and machines that the manifest does not list, although they may hold the cluster's data.
//! They block a restore.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};

use quorate_backup::{Manifest, Server};
use quorate_base::types::{Member, MemberStatus, chain, short_list};
use quorate_directory::{Observation, Verdict};
use quorate_discovery::{Host, Instance};

use super::{CloudCheck, CloudError};

/// What may be a server of the manifest's cluster.
pub(super) struct Leftovers {
    /// The names of failed servers that gossip knows.
    members: Vec<String>,
    /// The machines that a join source lists, even stopped ones, and at which no agent answers.
    pub(super) machines: Vec<String>,
}

impl Leftovers {
    /// What a restore waits for, and the remedy.
    pub(super) fn describe(&self) -> Option<(String, String)> {
        if let Some(first) = self.members.first() {
            let all = short_list(&self.members);
            return Some((
                format!("gossip knows failed servers that the store does not list: {all}"),
                format!("{first} is gone for good, run `quorate force-leave {first}`"),
            ));
        }
        let all = short_list(&self.machines);
        (!all.is_empty()).then(|| {
            (
                format!(
                    "retry_join also finds machines that do not answer, running or stopped: {all}"
                ),
                "they are not about to join, terminate them or remove their tag".to_owned(),
            )
        })
    }

    /// The words for a server that waits to restore.
    pub(super) fn obstacle(&self) -> Option<String> {
        let (cause, remedy) = self.describe()?;
        Some(format!("{cause} (if {remedy})"))
    }
}

impl CloudCheck<'_> {
    /// Leaves out the `listed` servers, and the machines with a `known` address. Fails if a join source
    /// cannot list all machines.
    pub(super) async fn leftovers(
        &self,
        manifest: &Manifest,
        listed: &[Server],
        known: BTreeSet<IpAddr>,
    ) -> Result<Leftovers, CloudError> {
        let may_hold_data = |instance: &&Instance| {
            let mut hosts = instance.addresses.iter().map(|address| &address.host);
            !Verdict::of(Observation::Listed(instance)).is_gone()
                && !hosts.any(|host| matches!(host, Host::Ip(ip) if known.contains(ip)))
        };
        let mut machines = Vec::new();
        for query in &self.stores.queries {
            let list = self.recovery.directory.new_list(query).await;
            if let Some(error) = list.error() {
                return Err(CloudError::PartialList(chain(error)));
            }
            let seen = list.answer.iter().flat_map(|answer| &answer.seen);
            let instances = seen.map(|(instance, _)| instance);
            machines.extend(instances.filter(may_hold_data).map(Instance::label));
        }
        let is_unlisted = |member: &&Member| {
            let role = member.info.server();
            // The manifest of a lost cluster lists only its survivors.
            !manifest.is_lost()
                && member.info.cluster == Some(manifest.cluster)
                && member.status == MemberStatus::Failed
                && role.is_some_and(|role| listed.iter().all(|known| known.raft_id != role.raft_id))
        };
        let members = self.recovery.cluster.gossip.servers();
        let unlisted = members.iter().filter(is_unlisted);
        Ok(Leftovers {
            members: unlisted
                .map(|member| member.info.name.to_string())
                .collect(),
            machines,
        })
    }

    /// The addresses at which an agent answers. One that has left or failed was once reached too.
    pub(super) fn answering(&self) -> BTreeSet<IpAddr> {
        let members = self.recovery.cluster.gossip.members();
        let evidence = self.recovery.cluster.evidence.borrow();
        let mut known: BTreeSet<_> = evidence.reached.iter().map(SocketAddr::ip).collect();
        let (alive, gone): (Vec<_>, Vec<_>) = members
            .iter()
            .partition(|member| member.status == MemberStatus::Alive);
        for member in gone {
            known.remove(&member.info.gossip_addr.ip());
        }
        known.extend(alive.iter().map(|member| member.info.gossip_addr.ip()));
        known
    }
}
