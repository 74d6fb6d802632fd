//! Holds the replication while a new primary would take objects away or bring deleted ones back, and
//! tells the operator why (ADR 46).

use std::collections::BTreeSet;

use quorate_api::NodeError;
use quorate_base::acl::ApiCaller;
use quorate_base::host::lock;
use quorate_base::types::{ClusterId, Warning, short_list};
use quorate_state::acl::{Dispute, Key, Plan};

use super::replica::{Hold, Replica};
use crate::protocol::call;

/// How many digests one question names: 160 kB on the wire.
const DIGESTS_MAX: usize = 16_384;

impl Replica {
    /// Judges the plan of a cluster that is not the source yet. Returns whether replication is held;
    /// otherwise that cluster becomes the source.
    pub(super) async fn hold_back(
        &self,
        cluster: ClusterId,
        plan: Plan,
    ) -> Result<bool, NodeError> {
        let inherited = self.inherited(cluster, &plan.digests()).await?;
        let source = self.raft.shared_state().acls().source();
        let mut dispute = plan.dispute(&inherited);
        // If an object was once equal on both sides, the primary has changed it on purpose, so it
        // is not disputed. This does not apply to an independent datacenter, which may have changed
        // the object itself.
        if let (Some(_), Some(before)) = (source, &lock(&self.progress).hold)
            && before.cluster == cluster
        {
            dispute
                .lost
                .retain(|object| before.dispute.lost.contains(object));
        }
        if dispute.count() == 0 {
            let index = self.status().index;
            self.follow(cluster, index, plan.into_adoption()).await?;
            return Ok(false);
        }
        let revocations = plan.into_revocations(source, &dispute);
        lock(&self.progress).hold = Some(Hold { cluster, dispute });
        self.store(revocations).await?;
        Ok(true)
    }

    /// Returns the digests of those objects that the primary had copied while it was still a
    /// secondary.
    async fn inherited(
        &self,
        cluster: ClusterId,
        digests: &[u64],
    ) -> Result<BTreeSet<u64>, NodeError> {
        let mut all = BTreeSet::new();
        for part in digests.chunks(DIGESTS_MAX) {
            let call = call::inherited(cluster, part.to_vec());
            let Some(found) = self.ask(ApiCaller::default(), call).await? else {
                break;
            };
            all.extend(found);
        }
        Ok(all)
    }

    /// The explanation for a caller, while replication is held.
    pub(super) fn hold(&self) -> Option<String> {
        let (cluster, count) = self.status().held?;
        Some(format!(
            "replication is held, because the primary is the new cluster {cluster} and differs in \
             {count} of the objects; `quorate info -why` at the leader names them and the remedy"
        ))
    }

    /// The warning of a leader that is held.
    pub(super) fn hold_warning(&self, primary: &str) -> Option<Warning> {
        let progress = lock(&self.progress);
        let Hold { cluster, dispute } = progress.hold.as_ref()?;
        let Dispute { lost, revived, .. } = dispute;
        let effects = [
            ("delete or overwrite", lost),
            (
                "bring back what this datacenter has deleted or never had:",
                revived,
            ),
        ];
        let name = |(kind, id): &Key| format!("{} {id}", kind.as_str());
        let effects = effects.iter().filter(|(_, keys)| !keys.is_empty());
        let effects: Vec<String> = effects
            .map(|(effect, keys)| format!("{effect} {}", short_list(keys.iter().map(name))))
            .collect();
        let remedy = if dispute.is_promoted {
            format!(
                "Repeat in {primary} the changes that it has missed, or delete those objects here."
            )
        } else {
            format!(
                "This is expected if this datacenter had ACLs of its own until now. If instead \
                 {primary} has lost its data, restore its snapshot."
            )
        };
        Some(Warning::new(
            format!(
                "{primary} is cluster {cluster}, from which the ACLs here do not come; copying would {}",
                effects.join(", and ")
            ),
            format!(
                "{remedy} To take its objects as they are, run `quorate acl replication accept`."
            ),
        ))
    }
}
