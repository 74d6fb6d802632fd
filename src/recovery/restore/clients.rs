//! Checks the clients whose cluster suggests that a blank server's store is outdated (ADR 83).

use std::collections::BTreeSet;

use quorate_backup::Manifest;
use quorate_backup::bucket::Bucket;
use quorate_base::types::ClusterId;
use quorate_gossip::members::alive;
use quorate_state::enrolment::Record;

use super::at_bootstrap::load_backup;
use super::observe::Observer;

impl Observer<'_> {
    /// See [`Observed::proven`](quorate_backup::observed::Observed::proven).
    pub(super) async fn proven(
        &mut self,
        bucket: &Bucket,
        manifest: &Manifest,
        heard: &BTreeSet<ClusterId>,
    ) -> BTreeSet<ClusterId> {
        let keys = self.stores.keys();
        let mut proven = heard.clone();
        proven.retain(|cluster| manifest.is_outdated_by(*cluster) && keys.has_signed(*cluster));
        if proven.is_empty() {
            return proven;
        }
        let members = self.recovery.cluster.gossip.members();
        // If the backup cannot be read, every client counts, so the servers wait.
        let revoked = self.revoked(bucket, manifest).await.unwrap_or_default();
        proven.retain(|cluster| {
            let mut clients = alive(&members)
                .map(|member| &member.info)
                .filter(|client| client.cluster == Some(*cluster))
                .peekable();
            clients.peek().is_none()
                || clients.any(|client| !revoked.iter().any(|node| node.name.is_same(&client.name)))
        });
        proven
    }

    /// The nodes that the newest backup has revoked.
    async fn revoked(&mut self, bucket: &Bucket, manifest: &Manifest) -> Option<&[Record]> {
        let newest = bucket.newest(manifest).await.ok()??.name;
        if self.revoked.as_ref().map(|(name, _)| *name) != Some(newest) {
            let nodes = load_backup(bucket, newest, self.stores, |state| {
                let revoked = state.enrolment().records().filter(|node| node.is_revoked);
                revoked.cloned().collect::<Vec<_>>()
            });
            self.revoked = Some((newest, nodes.await.ok()?));
        }
        self.revoked.as_ref().map(|(_, nodes)| nodes.as_slice())
    }
}
