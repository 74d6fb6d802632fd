//! Reads and changes the head record, and the two records that servers before 0.7 rely on.

use std::collections::BTreeSet;

use futures_util::future::join_all;
use object_store::PutMode;
use serde::{Deserialize, Serialize};

use super::{Bucket, BucketError, Object, RECORD_TIMEOUT};
use crate::backup::{Head, History, Name, Phase, Server, SuccessorRecord};
use crate::types::ClusterId;

const HEAD: &str = "head";
const PROBE: &str = "probe";
const SERVERS: &str = "servers.json";
const SOURCES: &str = "sources.json";
const SUCCESSOR: &str = "successor.json";

/// How many records are kept. A stalled writer may create a deleted one again, which nobody reads.
const KEPT: u64 = 10;
/// How often a change is tried while other writers get ahead of it.
const ATTEMPTS: usize = 5;

/// The stored form of a head.
#[derive(Serialize, Deserialize)]
#[serde(tag = "format")]
enum Record {
    #[serde(rename = "1")]
    First(Head),
}

fn name(number: u64) -> String {
    format!("{HEAD}/{number:020}.json")
}

impl Bucket {
    /// The head of the datacenter at this place, or `None` if that is empty. Once a head is stored,
    /// this reads no object of an earlier cluster.
    pub(crate) async fn head(&self) -> Result<Option<Head>, BucketError> {
        let found = match self.stored_head().await? {
            Some(head) => Some(head),
            None => self.import_head().await?,
        };
        let Some(mut head) = found else {
            return Ok(None);
        };
        // Servers of all versions claim a succession in the same way, and the head follows the claim.
        let mut seen = BTreeSet::new();
        while seen.insert(head.cluster)
            && let Some(claim) = self.successor(head.cluster).await?
        {
            head = head.succeeded_by(claim);
        }
        if !head.is_lost() {
            match self.read(&format!("{}/{SERVERS}", head.cluster)).await {
                Ok(Some(listed)) => {
                    head.phase = Phase::Serving;
                    if head.leader.is_none() {
                        head.servers.clear();
                    }
                    head.add_servers(listed);
                }
                Ok(None) => {}
                // The leader then writes the list again, and new servers wait for an operator.
                Err(BucketError::Damaged(_)) => head.servers.clear(),
                // Earlier versions do not renew the list, so it may have been archived.
                Err(_) if head.leader.is_none() && head.phase == Phase::Serving => {
                    head.servers.clear();
                }
                Err(error) => return Err(error),
            }
        }
        Ok(Some(head))
    }

    async fn stored_head(&self) -> Result<Option<Head>, BucketError> {
        let objects = self.below(HEAD).objects_within(RECORD_TIMEOUT).await?;
        let number = |object: &Object| object.path.strip_suffix(".json")?.parse::<u64>().ok();
        let Some(number) = objects.iter().filter_map(number).max() else {
            return Ok(None);
        };
        let name = name(number);
        let unlisted = || BucketError::store(format!("{} is listed, but missing", self.url(&name)));
        let read = self.read(&name).await.map_err(|error| match error {
            BucketError::Damaged(why) => {
                let folder = self.url(HEAD);
                BucketError::curable(
                    why,
                    format!("Delete {folder}; the servers then rebuild it from the other objects."),
                )
            }
            error => error,
        });
        let Record::First(head) = read?.ok_or_else(unlisted)?;
        Ok(Some(Head { number, ..head }))
    }

    async fn import_head(&self) -> Result<Option<Head>, BucketError> {
        let Some(mut head) = self.history().await?.head() else {
            return Ok(None);
        };
        // Sources that cannot be read must match those of no new server. A leader replaces them.
        let sources = self.read(&format!("{}/{SOURCES}", head.cluster)).await;
        head.sources =
            sources.map_or_else(|_| vec!["unknown".to_owned()], Option::unwrap_or_default);
        Ok(Some(head))
    }

    /// Lists all folders of the datacenter at this place, and reads the latest claims.
    pub(crate) async fn history(&self) -> Result<History, BucketError> {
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
            history.0.entry(old).or_default().claim = claim.ok().flatten();
        }
        Ok(history)
    }

    /// Whether the head with this number has been followed by another. This is cheaper than a list.
    pub(crate) async fn has_head_after(&self, number: u64) -> Result<bool, BucketError> {
        Ok(self.read::<Record>(&name(number + 1)).await?.is_some())
    }

    /// Tries to make `next` the head in place of `old`. Only the next read tells whether that worked:
    /// a create that was retried can meet its own object.
    pub(crate) async fn propose_head(
        &self,
        old: Option<&Head>,
        next: Head,
    ) -> Result<(), BucketError> {
        // An operator has chosen a cluster that may have been replaced before.
        if old.is_some_and(|old| old.cluster != next.cluster) {
            self.delete_claim(next.cluster).await?;
        }
        let is_listed = old.is_some_and(|old| {
            old.servers == next.servers && old.day == next.day && !old.is_lost()
        });
        if next.leader.is_some() && next.phase == Phase::Serving && !is_listed {
            self.set_servers(next.cluster, &next.servers).await?;
        }
        let number = next.number + 1;
        let is_created = self
            .write(&name(number), &Record::First(next), PutMode::Create)
            .await?;
        if is_created && number > KEPT {
            // The servers need not have the right to delete.
            drop(self.delete_object(&name(number - KEPT)).await);
        }
        Ok(())
    }

    /// Applies `change` until the head shows it. An empty store begins with a head of `cluster`.
    pub(crate) async fn change_head(
        &self,
        cluster: ClusterId,
        change: impl Fn(&mut Head),
    ) -> Result<(), BucketError> {
        for _ in 0..ATTEMPTS {
            let head = self.head().await?.unwrap_or_else(|| Head::new(cluster));
            let mut next = head.clone();
            change(&mut next);
            if next == head {
                return Ok(());
            }
            self.propose_head(Some(&head), next).await?;
        }
        Err(self.contended())
    }

    pub(crate) fn contended(&self) -> BucketError {
        BucketError::store(format!(
            "{} does not show what this server has written",
            self.url(HEAD)
        ))
    }

    async fn set_servers(&self, cluster: ClusterId, all: &[Server]) -> Result<(), BucketError> {
        let name = format!("{cluster}/{SERVERS}");
        self.write(&name, &all, PutMode::Overwrite).await.map(drop)
    }

    async fn successor(&self, cluster: ClusterId) -> Result<Option<SuccessorRecord>, BucketError> {
        self.read(&format!("{cluster}/{SUCCESSOR}")).await
    }

    /// Stores the claim unless `old` has a successor already. Only the head tells who has won.
    pub(crate) async fn claim(
        &self,
        old: ClusterId,
        claim: &SuccessorRecord,
    ) -> Result<(), BucketError> {
        // A store that ignores the condition should at least not overwrite an earlier claim.
        if self.successor(old).await?.is_none() {
            self.write(&format!("{old}/{SUCCESSOR}"), claim, PutMode::Create)
                .await?;
        }
        Ok(())
    }

    /// Like [`Self::claim`], for a successor that may have outdated records of its own.
    pub(crate) async fn claim_by_hand(
        &self,
        old: ClusterId,
        claim: &SuccessorRecord,
    ) -> Result<(), BucketError> {
        self.set_servers(claim.successor, &claim.servers).await?;
        self.delete_claim(claim.successor).await?;
        self.claim(old, claim).await
    }

    /// Lets a replaced cluster become the head's again.
    async fn delete_claim(&self, cluster: ClusterId) -> Result<(), BucketError> {
        if self.successor(cluster).await == Ok(None) {
            return Ok(());
        }
        self.delete_object(&format!("{cluster}/{SUCCESSOR}")).await
    }

    /// Whether the store refuses to create an object that exists. Fails unless the store then lists
    /// that object, because some other server may answer every request with success.
    pub(crate) async fn refuses_second_create(&self) -> Result<bool, BucketError> {
        let folder = self.below(HEAD);
        let create = || folder.write(PROBE, &"This object may be deleted.", PutMode::Create);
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
