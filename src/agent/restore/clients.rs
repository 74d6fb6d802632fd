//! Checks the clients whose cluster suggests that a blank server's store is outdated (ADR 83).

use std::collections::BTreeSet;

use quorate_backup::bucket::Bucket;
use quorate_backup::{Backup, Manifest, Name};
use quorate_base::host::propagate_panic;
use quorate_base::types::ClusterId;
use quorate_gossip::members::alive;
use quorate_server::serve::backups::Stores;
use quorate_state::enrolment::Record;
use tokio::task::spawn_blocking;

use crate::components::Components;

pub(super) struct Clients<'a> {
    components: &'a Components,
    stores: &'a Stores,
    /// The revoked nodes of the backup that was read last.
    revoked: Option<(Name, Vec<Record>)>,
}

impl<'a> Clients<'a> {
    pub(super) const fn new(components: &'a Components, stores: &'a Stores) -> Self {
        Self {
            components,
            stores,
            revoked: None,
        }
    }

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
        let members = self.components.gossip.members();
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
        let last = bucket.backups(manifest.cluster).await.ok()?.pop();
        let newest = manifest.source(last.map(Backup::named))?.name;
        if self.revoked.as_ref().map(|(name, _)| *name) != Some(newest) {
            let (name, keys) = (newest.to_string(), self.stores.keys());
            let fetched = bucket.fetch(&name, &keys, Vec::new(), &mut |_, _| {}).await;
            let (packed, _) = fetched.ok()?;
            let decoding = spawn_blocking(move || {
                let state = quorate_http::archive::load(packed.as_slice()).ok()?.state.0;
                let revoked = state.enrolment().records().filter(|node| node.is_revoked);
                Some(revoked.cloned().collect::<Vec<_>>())
            });
            self.revoked = Some((newest, propagate_panic(decoding.await)??));
        }
        self.revoked.as_ref().map(|(_, nodes)| nodes.as_slice())
    }
}
