//! Tries each kind of request that backups need, on objects that nobody takes for a backup.

use bytes::Bytes;
use futures_util::{StreamExt as _, stream};
use object_store::ObjectStoreExt as _;

use super::error::Action;
use super::transfer::PART_BYTES;
use super::{BULK_TIMEOUT, Bucket, BucketError, RECORD_TIMEOUT};
use crate::Service;

/// The size of the second part. Stores and proxies treat an object of several parts differently.
const LAST_PART_BYTES: usize = 1 << 20;

/// What a store that can take backups has shown.
#[derive(Debug)]
pub enum Trial {
    Passed,
    /// It has created an object that existed.
    IgnoresConditions,
    /// The servers may delete, but not an object that is new, as under a retention rule.
    KeepsObjects(BucketError),
}

impl Bucket {
    /// Lists, creates, reads, aborts, deletes and uploads.
    pub async fn try_requests(&self) -> Result<Trial, BucketError> {
        let name = format!("preflight-{:016x}", rand::random::<u64>());
        let first_page = async { self.store.list(Some(&self.root)).next().await.transpose() };
        self.call((Action::List, "", RECORD_TIMEOUT), first_page)
            .await?;
        // This tests the right to delete before there is anything that could stay behind.
        self.delete_object(&format!("{name}-absent")).await?;
        let folder = self.location.folder();
        let creates_folder = self.location.service == Service::Folder && !folder.exists();
        let tried = self.try_objects(&name).await;
        if creates_folder {
            let _stays_unless_empty = tokio::fs::remove_dir(folder).await;
        }
        tried
    }

    /// Each step has an object of its own, because stores limit or forbid changes of an object.
    async fn try_objects(&self, name: &str) -> Result<Trial, BucketError> {
        let (small, large) = (format!("{name}-small"), format!("{name}-large"));
        let tried = self.try_small_object(&small).await;
        let deleted = self.delete_object(&small).await;
        let trial = tried?;
        let aborted = format!("{name}-aborted");
        let path = self.path(&aborted);
        let begun = self.store.put_multipart(&path);
        let mut upload = self
            .call((Action::Write, &aborted, RECORD_TIMEOUT), begun)
            .await?;
        self.call((Action::Abort, &aborted, RECORD_TIMEOUT), upload.abort())
            .await?;
        // The large object would stay behind too.
        if let Err(error) = deleted {
            return Ok(Trial::KeepsObjects(error));
        }
        let tried = self.try_large_object(&large).await;
        let deleted = self.delete_object(&large).await;
        tried.and(deleted).map(|()| trial)
    }

    async fn try_small_object(&self, name: &str) -> Result<Trial, BucketError> {
        let create = || self.create(name, &"This object may be deleted.");
        create().await?;
        let is_created_again = create().await?;
        // The refusal of a GET has the store's reason, which that of a HEAD lacks.
        self.call(
            (Action::Read, name, RECORD_TIMEOUT),
            self.store.get_range(&self.path(name), 0..1),
        )
        .await?;
        Ok(if is_created_again {
            Trial::IgnoresConditions
        } else {
            Trial::Passed
        })
    }

    async fn try_large_object(&self, name: &str) -> Result<(), BucketError> {
        let first = Bytes::from(vec![1; usize::try_from(PART_BYTES).unwrap_or_default()]);
        let last = Bytes::from(vec![2; LAST_PART_BYTES]);
        let parts = stream::iter([Ok(first.clone()), Ok(last.clone())]).boxed();
        self.upload(name, parts, &mut |_, _| {}).await?;
        let path = self.path(name);
        let reading = async {
            let size = self.store.head(&path).await?.size;
            let border = u64::from(PART_BYTES);
            Ok(size > border
                && self.store.get_range(&path, 0..border).await? == first
                && self.store.get_range(&path, border..size).await? == last)
        };
        if self
            .call((Action::Read, name, BULK_TIMEOUT), reading)
            .await?
        {
            return Ok(());
        }
        Err(BucketError::Damaged(format!(
            "{} differs from what was uploaded",
            self.url(name)
        )))
    }
}
