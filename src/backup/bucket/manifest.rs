//! Reads and changes the manifest, and the records from which a missing one is rebuilt.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::join_all;
use quorate_base::log::debug;
use quorate_base::types::ClusterId;
use serde::{Deserialize, Serialize};

use super::{Bucket, BucketError, Object, RECORD_TIMEOUT};
use crate::seals::{Seals, Verdict};
use crate::{History, Manifest, Name, Phase, Server, Signature, SuccessorRecord, UNKNOWN_SOURCE};

const HEAD: &str = "head";
const PROBE: &str = "probe";
/// Takes the place of a record's name in a seal, which passes from one record to the next.
const SEAL: &str = "seal";
const SERVERS: &str = "servers.json";
const SOURCES: &str = "sources.json";
const SUCCESSOR: &str = "successor.json";

/// How many records are kept. A stalled writer may create a deleted one again, which nobody reads.
const KEPT: u64 = 10;
/// How often a change is tried while other writers get ahead of it.
const ATTEMPTS: usize = 5;

/// The stored form of a manifest.
#[derive(Serialize, Deserialize)]
#[serde(tag = "format")]
enum Record {
    #[serde(rename = "1")]
    First {
        #[serde(flatten)]
        manifest: Manifest,
        /// The place for which the record was written. Version 0.7 records none.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        place: Option<String>,
        /// Tells apart two stores that have a bucket of the same name. Version 0.8 records none.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        endpoint: Option<String>,
        /// See [`Bucket::signed_bytes`]. Version 0.8 records none.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        signature: Option<String>,
        /// See [`Seals`]. Version 0.9 records none, and drops those that it reads.
        #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
        seals: BTreeMap<Verdict, String>,
    },
}

/// The stored form of a claim.
#[derive(Serialize, Deserialize)]
struct Claim {
    #[serde(flatten)]
    record: SuccessorRecord,
    /// See [`Bucket::signed_bytes`]. Version 0.8 records none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    signature: Option<String>,
}

fn name(number: u64) -> String {
    format!("{HEAD}/{number:020}.json")
}

fn claim_name(old: ClusterId) -> String {
    format!("{old}/{SUCCESSOR}")
}

impl Bucket {
    /// The manifest of the datacenter at this place, or `None` if that is empty. Once a manifest is stored,
    /// this reads no object of an earlier cluster.
    pub async fn manifest(&self) -> Result<Option<Manifest>, BucketError> {
        let found = match self.stored_manifest().await? {
            Some(manifest) => Some(manifest),
            None => self.import_manifest().await?,
        };
        let Some(mut manifest) = found else {
            return Ok(None);
        };
        // The manifest follows the claim of a successor.
        let mut seen = BTreeSet::new();
        while seen.insert(manifest.cluster)
            && let Some(claim) = self.successor(manifest.cluster).await?
            && manifest.follows(&claim.record, self.signature(manifest.cluster, &claim))
        {
            manifest = manifest.succeeded_by(claim.record);
        }
        // A manifest that was rebuilt, or that no leader has written yet, takes its servers from this list.
        if manifest.leader.is_none() && !manifest.is_lost() {
            match self.read(&format!("{}/{SERVERS}", manifest.cluster)).await {
                Ok(Some(listed)) => {
                    manifest.phase = Phase::Serving;
                    manifest.servers.clear();
                    manifest.add_servers(listed);
                }
                Ok(None) => {}
                // The list may have been archived. New servers
                // then wait for an operator.
                Err(_) if manifest.phase == Phase::Serving => manifest.servers.clear(),
                Err(BucketError::Damaged(_)) => manifest.servers.clear(),
                Err(error) => return Err(error),
            }
        }
        Ok(Some(manifest))
    }

    /// The newest backup of the cluster that the manifest's has replaced.
    pub async fn newest_of_predecessor(
        &self,
        manifest: &Manifest,
    ) -> Result<Option<Name>, BucketError> {
        match manifest.predecessors.first() {
            Some(old) => Ok(self.backups(old.cluster).await?.pop()),
            None => Ok(None),
        }
    }

    async fn stored_manifest(&self) -> Result<Option<Manifest>, BucketError> {
        let objects = self.below(HEAD).objects_within(RECORD_TIMEOUT).await?;
        let number = |object: &Object| object.path.strip_suffix(".json")?.parse::<u64>().ok();
        let Some(number) = objects.iter().filter_map(number).max() else {
            return Ok(None);
        };
        let name = name(number);
        let unlisted = || BucketError::store(format!("{} is listed, but missing", self.url(&name)));
        let read = self.read(&name).await.map_err(|error| match error {
            BucketError::Damaged(text) => {
                let folder = self.url(HEAD);
                let remedy = Some(format!(
                    "Delete {folder}; the servers then rebuild it from the other objects."
                ));
                BucketError::Store { text, remedy }
            }
            error => error,
        });
        let Record::First {
            mut manifest,
            place,
            endpoint,
            signature,
            seals,
        } = read?.ok_or_else(unlisted)?;
        manifest.number = number;
        if let Some((keys, signature)) = self.keys.as_ref().zip(signature) {
            let signed = self.signed_bytes(number, manifest.verdicts());
            manifest.is_signed = keys.verify(&signed, &signature);
        }
        if place.is_some_and(|place| place != self.location.place())
            || endpoint.is_some() && endpoint != self.location.endpoint
        {
            manifest.forget_verdicts();
        } else {
            manifest.seals = self.check_seals(seals);
        }
        Ok(Some(manifest))
    }

    fn check_seals(&self, stored: BTreeMap<Verdict, String>) -> Seals {
        let is_valid = |(verdict, seal): &(&Verdict, &String)| {
            let sealed = self.signed_bytes(SEAL, verdict);
            let keys = self.keys.as_ref();
            keys.is_some_and(|keys| keys.verify(&sealed, seal))
        };
        let valid = stored.iter().filter(is_valid);
        Seals {
            valid: valid.map(|(verdict, _)| verdict.clone()).collect(),
            stored,
        }
    }

    /// The seals to store with `next`. Only a writer that vouches for the record makes new ones.
    fn seal(&self, next: &Manifest) -> BTreeMap<Verdict, String> {
        let keys = self.keys.as_ref().filter(|_| next.is_signed);
        let with_seal = |verdict| {
            let earlier = next.seals.stored.get(&verdict).cloned();
            let seal = earlier.or_else(|| Some(keys?.sign(&self.signed_bytes(SEAL, &verdict))))?;
            Some((verdict, seal))
        };
        let verdicts = next.lasting_verdicts().into_iter();
        verdicts.filter_map(with_seal).collect()
    }

    /// What a signature covers, so that it counts neither in another store nor under another name.
    fn signed_bytes(&self, name: impl Serialize, content: impl Serialize) -> Vec<u8> {
        let (place, endpoint) = (self.location.place(), &self.location.endpoint);
        serde_json::to_vec(&(place, endpoint, name, content)).unwrap_or_default()
    }

    fn signature(&self, old: ClusterId, claim: &Claim) -> Signature {
        let signed = self.signed_bytes(claim_name(old), &claim.record);
        match (&claim.signature, &self.keys) {
            (None, _) => Signature::Missing,
            (Some(signature), Some(keys)) if keys.verify(&signed, signature) => Signature::Valid,
            (Some(_), _) => Signature::Foreign,
        }
    }

    async fn import_manifest(&self) -> Result<Option<Manifest>, BucketError> {
        let history = self.history().await?;
        let Some(mut manifest) = history.manifest() else {
            return Ok(None);
        };
        // Since 0.7, whose backups have a term, only the lost manifest had the sources.
        let source = history.source(manifest.cluster);
        let newest = self.describe_last(source.as_slice()).await;
        let had_manifest = newest.is_some_and(|newest| newest.position.term.is_some());
        let sources = self.read(&format!("{}/{SOURCES}", manifest.cluster)).await;
        manifest.sources = match sources {
            Ok(Some(sources)) => sources,
            Ok(None) if !had_manifest => Vec::new(),
            Ok(None) | Err(_) => vec![UNKNOWN_SOURCE.to_owned()],
        };
        Ok(Some(manifest))
    }

    /// Lists all folders of the datacenter at this place, and reads the latest claims.
    pub async fn history(&self) -> Result<History, BucketError> {
        let mut objects = self.objects().await?;
        objects.sort_by_key(|object| object.stored_ms);
        let mut history = History::default();
        for Object {
            path, stored_ms, ..
        } in objects
        {
            let (folder, file) = path.split_once('/').unwrap_or_default();
            let Ok(cluster) = folder.parse() else {
                continue;
            };
            if let Ok(name) = path.parse::<Name>() {
                let newest = &mut history.0.entry(cluster).or_default().newest;
                if newest.is_none_or(|(known, _)| known.index <= name.index) {
                    *newest = Some((name, stored_ms));
                }
            } else if file == SUCCESSOR {
                history.0.entry(cluster).or_default().replaced_ms = Some(stored_ms);
            } else if file == SERVERS {
                history.0.entry(cluster).or_default();
            }
        }
        let replaced = history.recently_replaced();
        let claims = join_all(replaced.iter().map(|old| self.successor(*old))).await;
        for (old, claim) in replaced.into_iter().zip(claims) {
            // An archived or damaged claim of an earlier cluster must not block a later one.
            history.0.entry(old).or_default().claim =
                claim.ok().flatten().map(|claim| claim.record);
        }
        Ok(history)
    }

    /// Whether the manifest with this number has been followed by another. This is cheaper than a list.
    pub async fn has_manifest_after(&self, number: u64) -> Result<bool, BucketError> {
        Ok(self.read::<Record>(&name(number + 1)).await?.is_some())
    }

    /// Tries to make `next` the manifest in place of `old`. Only the next read tells whether that worked:
    /// a create that was retried can meet its own object.
    pub async fn propose_manifest(
        &self,
        old: Option<&Manifest>,
        next: Manifest,
    ) -> Result<(), BucketError> {
        // An operator has chosen a cluster that may have been replaced before.
        if old.is_some_and(|old| old.cluster != next.cluster) {
            self.delete_claim(next.cluster).await?;
        }
        let is_listed = old.is_some_and(|old| {
            old.servers == next.servers && old.day == next.day && !old.is_lost()
        });
        let list = (next.leader.is_some() && next.phase == Phase::Serving && !is_listed)
            .then(|| (next.cluster, next.servers.clone()));
        let number = next.number + 1;
        let keys = self.keys.as_ref().filter(|_| next.is_signed);
        let record = Record::First {
            signature: keys.map(|keys| keys.sign(&self.signed_bytes(number, next.verdicts()))),
            endpoint: self.location.endpoint.clone(),
            seals: self.seal(&next),
            manifest: next,
            place: Some(self.location.place()),
        };
        if !self.create(&name(number), &record).await? {
            return Ok(());
        }
        if let Some((cluster, servers)) = list {
            self.list_servers(cluster, &servers).await;
        }
        if number > KEPT {
            // The servers need not have the right to delete.
            drop(self.delete_object(&name(number - KEPT)).await);
        }
        Ok(())
    }

    /// Applies `change` until the manifest shows it. An empty store begins with a manifest of `cluster`.
    pub async fn change_manifest(
        &self,
        cluster: ClusterId,
        change: impl Fn(&mut Manifest),
    ) -> Result<(), BucketError> {
        for _ in 0..ATTEMPTS {
            let manifest = self
                .manifest()
                .await?
                .unwrap_or_else(|| Manifest::new(cluster));
            let mut next = manifest.clone();
            change(&mut next);
            if next == manifest {
                return Ok(());
            }
            self.propose_manifest(Some(&manifest), next).await?;
        }
        Err(self.contended())
    }

    pub fn contended(&self) -> BucketError {
        BucketError::store(format!(
            "{} does not show what this server has written",
            self.url(HEAD)
        ))
    }

    /// Keeps the list current from which a deleted manifest is rebuilt, unless the store forbids overwrites.
    async fn list_servers(&self, cluster: ClusterId, all: &[Server]) {
        if let Err(error) = self.overwrite(&format!("{cluster}/{SERVERS}"), &all).await {
            debug!(target: "agent.backup", %error, "cannot update the list of servers");
        }
    }

    async fn successor(&self, cluster: ClusterId) -> Result<Option<Claim>, BucketError> {
        self.read(&claim_name(cluster)).await
    }

    /// Stores the claim unless `old` has a successor already. Only the manifest tells who has won.
    pub async fn claim(&self, old: ClusterId, claim: &SuccessorRecord) -> Result<(), BucketError> {
        // A store that ignores the condition should at least not overwrite an earlier claim.
        if self.successor(old).await?.is_none() {
            let signed = self.signed_bytes(claim_name(old), claim);
            let stored = Claim {
                record: claim.clone(),
                signature: self.keys.as_ref().map(|keys| keys.sign(&signed)),
            };
            return self.create(&claim_name(old), &stored).await.map(drop);
        }
        // If the claim that has the name does not count, the manifest itself names the successor.
        let succeed = |manifest: &mut Manifest| {
            if manifest.cluster == old && manifest.is_lost() {
                *manifest = manifest.clone().succeeded_by(claim.clone());
            }
        };
        self.change_manifest(old, succeed).await
    }

    /// Like [`Self::claim`], for a successor that may have outdated records of its own.
    pub async fn claim_by_hand(
        &self,
        old: ClusterId,
        claim: &SuccessorRecord,
    ) -> Result<(), BucketError> {
        self.list_servers(claim.successor, &claim.servers).await;
        self.delete_claim(claim.successor).await?;
        self.claim(old, claim).await
    }

    /// Lets a replaced cluster become the manifest's again.
    async fn delete_claim(&self, cluster: ClusterId) -> Result<(), BucketError> {
        if matches!(self.successor(cluster).await, Ok(None)) {
            return Ok(());
        }
        self.delete_object(&claim_name(cluster)).await
    }

    /// Whether the store refuses to create an object that exists. Fails unless the store then lists
    /// that object, because some other server may answer every request with success.
    pub async fn refuses_second_create(&self) -> Result<bool, BucketError> {
        let folder = self.below(HEAD);
        let create = || folder.create(PROBE, &"This object may be deleted.");
        let refuses = !create().await? || !create().await?;
        let listed = folder.objects_within(RECORD_TIMEOUT).await?;
        if listed.iter().any(|object| object.path == PROBE) {
            return Ok(refuses);
        }
        let url = folder.url(PROBE);
        Err(BucketError::store(format!(
            "{url} was stored, but is not listed"
        )))
    }
}
