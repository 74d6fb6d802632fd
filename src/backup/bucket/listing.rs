//! What an operator's commands do in a store: list its backups, and add one.

use std::collections::BTreeSet;
use std::fs::File;
use std::io;

use quorate_base::telemetry::rfc3339;
use quorate_base::types::ClusterId;
use serde::{Deserialize, Serialize};

use super::transfer::Progress;
use super::{Bucket, BucketError, Keys, Label};
use crate::{Location, Manifest, Name};

/// A backup as `snapshot list` shows it.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct StoredBackup {
    #[serde(rename = "URL")]
    pub url: String,
    pub cluster: String,
    /// Whether that cluster has a successor.
    pub replaced: bool,
    pub index: u64,
    pub bytes: u64,
    /// In RFC 3339.
    pub stored: String,
}

/// Splits the path of a backup into the folder of its datacenter, with its slash, and its name.
pub fn split(path: &str) -> Option<(&str, Name)> {
    let start = path.rmatch_indices('/').nth(1).map_or(0, |(at, _)| at + 1);
    let (folder, name) = path.split_at_checked(start)?;
    Some((folder, name.parse().ok()?))
}

impl Bucket {
    /// The manifest as new servers would see it. The commands also work if it cannot be read.
    pub async fn manifest_with_rivals(&self) -> Option<Manifest> {
        let mut manifest = self.manifest().await.ok()??;
        let newest = self.newest_of_predecessor(&manifest).await;
        manifest.note_backup_of_predecessor(newest.unwrap_or_default());
        Some(manifest)
    }

    /// All backups, also those in the folders of datacenters, in the order in which they were stored.
    pub async fn list(&self) -> Result<Vec<StoredBackup>, BucketError> {
        let mut objects = self.objects().await?;
        objects.sort_by(|a, b| (a.stored_ms, &a.path).cmp(&(b.stored_ms, &b.path)));
        let paths: BTreeSet<&str> = objects.iter().map(|object| object.path.as_str()).collect();
        let folders = paths.iter().filter_map(|path| Some(split(path)?.0));
        let mut rivals = BTreeSet::new();
        for folder in folders.collect::<BTreeSet<_>>() {
            let manifest = self.below(folder).manifest_with_rivals().await;
            rivals.extend(manifest.into_iter().flat_map(|manifest| manifest.rivals));
        }
        let mut all = Vec::new();
        for object in &objects {
            let Some((folder, name)) = split(&object.path) else {
                continue;
            };
            let successor = format!("{folder}{}/successor.json", name.cluster);
            all.push(StoredBackup {
                url: self.url(&object.path),
                cluster: name.cluster.to_string(),
                replaced: paths.contains(successor.as_str()) && !rivals.contains(&name.cluster),
                index: name.index,
                bytes: object.bytes,
                stored: rfc3339(object.stored_ms),
            });
        }
        Ok(all)
    }

    /// Stores a snapshot as the newest backup of a cluster, and returns its URL.
    pub async fn add_snapshot(
        &self,
        cluster: ClusterId,
        mut snapshot: File,
        label: Label,
        keys: &Keys,
        progress: Progress<'_>,
    ) -> Result<Location, BucketError> {
        let backups = self.backups(cluster).await?;
        // The servers have to be able to open their newest backup.
        if let Some(newest) = backups.last()
            && let Err(error @ BucketError::OtherKey(_)) =
                self.check_start(&newest.to_string(), keys).await
        {
            return Err(error);
        }
        // New servers must not overlook that the store now has data of two clusters.
        let add_rival = |manifest: &mut Manifest| {
            if manifest.number > 0 && manifest.cluster != cluster {
                manifest.rivals.insert(cluster);
            }
        };
        self.change_manifest(cluster, add_rival).await?;
        let newest = self.describe_last(&backups).await;
        let name = Name::after(newest, cluster, label.position.index, rand::random());
        let fill = move |to: &mut dyn io::Write| io::copy(&mut snapshot, to).map(drop);
        self.store(name, label, keys, fill, progress).await?;
        Ok(self.location.below(&name.to_string()))
    }
}
