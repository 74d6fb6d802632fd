//! Tries each kind of request that backups need, on an object that nobody takes for a backup.

use bytes::Bytes;
use futures_util::{StreamExt as _, stream};
use object_store::{ObjectStoreExt as _, PutMode};

use super::error::Action;
use super::transfer::PART_BYTES;
use super::{BULK_TIMEOUT, Bucket, BucketError, RECORD_TIMEOUT};
use crate::backup::Service;

/// The size of the second part. Stores and proxies treat an object of several parts differently.
const LAST_PART_BYTES: usize = 1 << 20;

impl Bucket {
    /// Lists, creates, uploads, reads, aborts and deletes. Returns whether the store refuses to
    /// create an object that exists.
    pub(crate) async fn try_requests(&self) -> Result<bool, BucketError> {
        let name = format!("preflight-{:016x}", rand::random::<u64>());
        let first_page = async { self.store.list(Some(&self.root)).next().await.transpose() };
        self.call((Action::List, "", RECORD_TIMEOUT), first_page)
            .await?;
        // This tests the right to delete before there is anything that could stay behind.
        self.delete_object(&name).await?;
        let folder = self.location.folder();
        let creates_folder = self.location.service == Service::Folder && !folder.exists();
        let tried = self.try_writes(&name).await;
        let deleted = self.delete_object(&name).await;
        if creates_folder {
            let _stays_unless_empty = tokio::fs::remove_dir(folder).await;
        }
        tried.and_then(|refuses| deleted.map(|()| refuses))
    }

    async fn try_writes(&self, name: &str) -> Result<bool, BucketError> {
        let create = || self.write(name, &"This object may be deleted.", PutMode::Create);
        create().await?;
        let refuses = !create().await?;
        let path = self.path(name);
        // The refusal of a GET has the store's reason, which that of a HEAD lacks.
        self.call(
            (Action::Read, name, RECORD_TIMEOUT),
            self.store.get_range(&path, 0..1),
        )
        .await?;
        let begun = self.store.put_multipart(&path);
        let mut upload = self
            .call((Action::Write, name, RECORD_TIMEOUT), begun)
            .await?;
        self.call((Action::Abort, name, RECORD_TIMEOUT), upload.abort())
            .await?;
        self.try_large_object(name).await?;
        Ok(refuses)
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
