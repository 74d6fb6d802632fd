//! Uploads and downloads backups, one part at a time, so that memory does not grow with their size.

use std::io::{self, Write};
use std::ops::Range;

use bytes::Bytes;
use futures_util::stream::{self, BoxStream};
use futures_util::{StreamExt as _, TryStreamExt as _};
use object_store::ObjectStoreExt as _;
use quorate_base::host::{chunked, run_blocking};

use super::encryption::{Decrypting, HEADER_BYTES_MAX};
use super::error::Action;
use super::{BULK_TIMEOUT, Bucket, BucketError, Header, Keys, Label, RECORD_TIMEOUT};
use crate::{Backup, Manifest, Name, Position};

/// S3 wants equal parts of at least 5 MiB, and takes 10,000 of them: 80 GiB.
pub(super) const PART_BYTES: u32 = 8 << 20;

type Parts = BoxStream<'static, io::Result<Bytes>>;

/// Told how many bytes a transfer has moved, and how many it has in all, if that is known.
pub(super) type Progress<'a> = &'a mut (dyn FnMut(u64, Option<u64>) + Send);

impl Bucket {
    /// Uploads what `fill` writes as a backup of this datacenter, and reads it back. Returns its
    /// size. An upload that cannot be verified is deleted, so that it does not pass for the newest.
    pub async fn store(
        &self,
        name: Name,
        label: Label,
        keys: &Keys,
        fill: impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static,
        progress: Progress<'_>,
    ) -> Result<u64, BucketError> {
        let (object, own) = (name.to_string(), keys.clone());
        let header = keys.header(self.full_name(&object).unwrap_or_default(), label);
        let size = usize::try_from(PART_BYTES).unwrap_or(usize::MAX);
        let parts = chunked(size, move |to| own.encrypt(&header, to, fill));
        let stored = async {
            self.upload(&object, parts, progress).await?;
            let verified = self.fetch(&object, keys, io::sink(), progress).await?;
            Ok(verified.1)
        };
        let stored = stored.await;
        if stored.is_err() {
            // The first error says more.
            drop(self.delete(name).await);
        }
        stored
    }

    pub(super) async fn upload(
        &self,
        name: &str,
        mut parts: Parts,
        progress: Progress<'_>,
    ) -> Result<(), BucketError> {
        let (path, what) = (self.path(name), (Action::Write, name, BULK_TIMEOUT));
        let unread = |error| BucketError::store(format!("cannot produce the backup: {error}"));
        let first = parts.try_next().await.map_err(unread)?.unwrap_or_default();
        // Only the last part can be short.
        if u32::try_from(first.len()).is_ok_and(|len| len < PART_BYTES) {
            let whole = self.store.put(&path, first.into());
            return self.call(what, whole).await.map(drop);
        }
        let mut parts = stream::iter([Ok(first)]).chain(parts);
        let mut upload = self.call(what, self.store.put_multipart(&path)).await?;
        let sending = async {
            let mut sent = 0;
            while let Some(bytes) = parts.try_next().await.map_err(unread)? {
                sent += u64::try_from(bytes.len()).unwrap_or_default();
                self.call(what, upload.put_part(bytes.into())).await?;
                progress(sent, None);
            }
            self.call(what, upload.complete()).await.map(drop)
        };
        let sent = sending.await;
        if sent.is_err() {
            drop(
                self.call((Action::Abort, name, RECORD_TIMEOUT), upload.abort())
                    .await,
            );
        }
        sent
    }

    /// `DATACENTER/CLUSTER/FILE`; `None` for a copy that someone has put elsewhere.
    fn full_name(&self, name: &str) -> Option<String> {
        let path = self.location.below(name).path;
        let [datacenter, cluster, file] = path.last_chunk()?;
        let name: Name = format!("{cluster}/{file}").parse().ok()?;
        Some(format!("{datacenter}/{name}"))
    }

    /// Reads the header of a backup, without verifying it. Also returns its bytes, and the size.
    pub async fn header(&self, name: &str) -> Result<(Header, Bytes, u64), BucketError> {
        let (path, what) = (self.path(name), (Action::Read, name, RECORD_TIMEOUT));
        let damaged = |why| BucketError::Damaged(format!("{} {why}", self.url(name)));
        let size = self.size(name).await?;
        let size = size.ok_or_else(|| damaged("does not exist"))?;
        if size == 0 {
            return Err(damaged("is empty"));
        }
        let start = self.store.get_range(&path, 0..size.min(HEADER_BYTES_MAX));
        let start = self.call(what, start).await?;
        let parsed = Header::parse(&start);
        let (header, len) =
            parsed.ok_or_else(|| damaged("is damaged, or no backup that this version can read"))?;
        if self.full_name(name).is_some_and(|full| full != header.name) {
            return Err(damaged("is damaged, or was stored under another name"));
        }
        Ok((header, start.slice(..len), size))
    }

    /// Fails if the header is damaged, or is for another key.
    pub async fn check_start(&self, name: &str, keys: &Keys) -> Result<(), BucketError> {
        self.begin(name, keys).await.map(drop)
    }

    /// A backup with its position. If the header is damaged or has none, the name has to do.
    pub async fn describe(&self, name: Name) -> Result<Backup, BucketError> {
        let (header, ..) = match self.header(&name.to_string()).await {
            Err(BucketError::Damaged(_)) => return Ok(Backup::named(name)),
            read => read?,
        };
        Ok(Backup {
            name,
            position: header.position.unwrap_or_else(|| Position::at(name.index)),
            committed: header.committed,
        })
    }

    /// The last of `backups`, for a writer. An archived backup must not keep it from storing the next.
    pub async fn describe_last(&self, backups: &[Name]) -> Option<Backup> {
        let name = *backups.last()?;
        let described = self.describe(name).await;
        Some(described.unwrap_or_else(|_| Backup::named(name)))
    }

    /// The backup that new servers would restore.
    pub async fn newest(&self, manifest: &Manifest) -> Result<Option<Backup>, BucketError> {
        let backups = self.backups(manifest.cluster).await?;
        Ok(manifest.source(self.describe_last(&backups).await))
    }

    /// Returns the means to decrypt a backup, and the range of its segments.
    async fn begin(
        &self,
        name: &str,
        keys: &Keys,
    ) -> Result<(Decrypting, Range<u64>), BucketError> {
        let (header, start, size) = self.header(name).await?;
        let decrypting = keys.decrypt(&header, &start);
        let decrypting = decrypting.ok_or_else(|| BucketError::OtherKey(self.url(name)))?;
        Ok((decrypting, u64::try_from(start.len()).unwrap_or(size)..size))
    }

    /// Decrypts a backup into `to`, and returns that with the size. What it got counts only on success.
    pub async fn fetch<W: Write + Send + 'static>(
        &self,
        name: &str,
        keys: &Keys,
        mut to: W,
        progress: Progress<'_>,
    ) -> Result<(W, u64), BucketError> {
        let (mut decrypting, segments) = self.begin(name, keys).await?;
        let (mut at, size, path) = (segments.start, segments.end, self.path(name));
        let damaged =
            || BucketError::Damaged(format!("{} is changed or cut short", self.url(name)));
        if at >= size {
            return Err(damaged());
        }
        while at < size {
            let range = at..size.min(at + u64::from(PART_BYTES));
            at = range.end;
            let part = self.store.get_range(&path, range);
            let part = self.call((Action::Read, name, BULK_TIMEOUT), part).await?;
            let opening = run_blocking(move || {
                let written = decrypting
                    .next(&part, at == size)
                    .map(|plain| to.write_all(&plain));
                (decrypting, to, written)
            });
            let stopped = || BucketError::store("the agent is stopping");
            let written;
            (decrypting, to, written) = opening.await.ok_or_else(stopped)?;
            let written = written.ok_or_else(damaged)?;
            written.map_err(|error| {
                BucketError::store(format!("cannot keep the download: {error}"))
            })?;
            progress(at, Some(size));
        }
        Ok((to, size))
    }

    /// Reads a whole backup, and returns its size if it is genuine.
    pub async fn verify(&self, name: Name, keys: &Keys) -> Result<u64, BucketError> {
        let name = name.to_string();
        let fetched = self.fetch(&name, keys, io::sink(), &mut |_, _| {}).await;
        fetched.map(|(_, size)| size)
    }
}
