//! Backups in a store, by URL: `snapshot list`, and the part of the other commands that differs from
//! a file. They reach the store with this machine's credentials. Without a URL, a server does that.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Seek as _};
use std::path::{Path, PathBuf};

use quorate_api::backups::StoredBackup;
use quorate_backup::Location;
use quorate_backup::bucket::{Bucket, BucketError, Keys, split};
use quorate_base::telemetry::rfc3339;
use quorate_base::types::{bytes, short_list};
use quorate_config::GossipKey;
use quorate_discovery::Io;
use quorate_http::Client;
use quorate_state::{Answer, Query};

use crate::cli::connect::AgentOptions;
use crate::cli::format::{Format, print_json};
use crate::cli::progress::Progress;
use crate::cli::secret_file::Place;
use crate::cli::table::with_head;
use crate::cli::values::{as_source, read_secret};
use crate::cli::{Failure, Out, World};

/// The endpoint at which a server lends its store.
pub(super) const AT_SERVER: &str = "/v1/operator/backups/stored";

/// The backup of a cluster without keys and services is far smaller.
const EMPTY_BYTES_MAX: u64 = 1 << 20;

/// The options that name the key of a backup.
#[derive(Debug, clap::Args)]
pub(super) struct KeyOptions {
    /// With a URL: the servers' secret file, which has the key; - is standard input
    #[arg(long, value_name = "PATH")]
    secret_file: Option<PathBuf>,

    /// With a URL: a file that holds the servers' `backup.key`; - is standard input
    #[arg(long, value_name = "PATH")]
    key_file: Option<String>,
}

impl KeyOptions {
    pub(super) const fn are_given(&self) -> bool {
        self.secret_file.is_some() || self.key_file.is_some()
    }

    pub(super) fn read(&self, world: &mut World) -> Result<Keys, Failure> {
        let secret = self
            .secret_file
            .clone()
            .map(|file| Place { file }.read(world));
        let key = self.key_file.as_deref().map(|file| read_key(file, world));
        let (secret, key) = (secret.transpose()?, key.transpose()?);
        let keys = Keys::new(key.as_ref().map(GossipKey::as_bytes), secret.as_ref(), []);
        keys.ok_or_else(|| {
            Failure::new("Error: backups are encrypted; give -secret-file or -key-file")
        })
    }
}

fn read_key(file: &str, world: &mut World) -> Result<GossipKey, Failure> {
    GossipKey::parse(&read_secret(&as_source(file), world)?).map_err(|_for_gossip| {
        Failure::new(format!(
            "Error: {file} holds no `backup.key`; for a secret file, give -secret-file"
        ))
    })
}

/// The location that an argument names; `None` for a file.
pub(super) fn location(argument: &Path) -> Result<Option<Location>, Failure> {
    let url = argument.to_str().filter(|it| it.contains("://"));
    let parsed = url.map(str::parse).transpose();
    parsed.map_err(|why| Failure::new(format!("Error: the URL {why}")))
}

impl From<BucketError> for Failure {
    fn from(error: BucketError) -> Self {
        Self::new(match (&error, error.remedy()) {
            (_, Some(remedy)) => format!("Error: {error}\n{remedy}"),
            (BucketError::OtherKey(_), None) => format!(
                "Error: {error}. Give -secret-file the current file of the cluster that took it, or -key-file its `backup.key`"
            ),
            (_, None) => format!("Error: {error}"),
        })
    }
}

/// Reports a long transfer on standard error. A total is known only while reading.
pub(super) fn progress(out: &mut Out) -> impl FnMut(u64, Option<u64>) + Send {
    let mut progress = Progress::new();
    move |done, all| {
        let line = match all {
            Some(all) => format!("Read and verified {} of {} MiB", done >> 20, all >> 20),
            None => format!("Uploaded {} MiB", done >> 20),
        };
        progress.report(out, line);
    }
}

/// Decrypts a backup into a file without a name. If `location` is no backup, takes the newest there,
/// and of several datacenters' folders only that of `datacenter`.
pub(super) async fn download(
    mut location: Location,
    datacenter: Option<&str>,
    keys: &Keys,
    out: &mut Out,
) -> Result<File, Failure> {
    let file = location.path.pop_if(|it| it.ends_with(".backup"));
    let bucket = Bucket::open(&location, &Io::real()).await?;
    if let Some(name) = file {
        return fetch(&bucket, &name, keys, out).await;
    }
    let Newest { latest, replaced } = newest(&bucket, datacenter).await?;
    let file = fetch(&bucket, only(&latest, &location, datacenter)?, keys, out).await?;
    if replaced.is_empty() {
        return Ok(file);
    }
    if is_empty(&file).map_err(Failure::context("Error reading the download"))? {
        out.problem("That backup has no keys and no services, so the replaced cluster's is used");
        return fetch(&bucket, only(&replaced, &location, datacenter)?, keys, out).await;
    }
    out.problem(format!(
        "For the data from before the recovery, give its URL: {}",
        short_list(replaced.iter().map(|name| location.below(name)))
    ));
    Ok(file)
}

/// Whether a snapshot has neither keys nor services, apart from the servers' own.
fn is_empty(mut snapshot: &File) -> io::Result<bool> {
    if snapshot.metadata()?.len() > EMPTY_BYTES_MAX {
        return Ok(false);
    }
    let (state, _) = quorate_http::archive::load(snapshot)?.state;
    snapshot.rewind()?;
    let has_services = matches!(state.answer(&Query::ServiceNames),
        Answer::Services(services) if services.iter().any(|service| service.name != "consul"));
    Ok(state.key_count() == 0 && !has_services)
}

async fn fetch(bucket: &Bucket, name: &str, keys: &Keys, out: &mut Out) -> Result<File, Failure> {
    let (header, ..) = bucket.header(name).await?;
    let url = bucket.location.below(name);
    out.problem(format!(
        "Reading {url}, taken at {}",
        rfc3339(header.taken_ms)
    ));
    let unkept = Failure::context("Error creating a temporary file");
    let (file, progress) = (tempfile::tempfile().map_err(unkept)?, &mut progress(out));
    let (mut file, _) = bucket.fetch(name, keys, file, progress).await?;
    file.rewind()
        .map_err(Failure::context("Error reading the download"))?;
    Ok(file)
}

/// The paths of the newest backup of each cluster that comes into question.
#[derive(Default)]
struct Newest {
    /// Of the clusters without a successor.
    latest: Vec<String>,
    /// For a restore: of the clusters that those have replaced by hand, and whose data they may lack.
    replaced: Vec<String>,
}

async fn newest(bucket: &Bucket, wanted: Option<&str>) -> Result<Newest, Failure> {
    let objects = bucket.objects().await?;
    let folders = objects.iter().filter_map(|it| Some(split(&it.path)?.0));
    let mut found = Newest::default();
    for folder in folders.collect::<BTreeSet<_>>() {
        if (folder.strip_suffix('/').zip(wanted)).is_some_and(|(name, wanted)| name != wanted) {
            continue;
        }
        let datacenter = bucket.below(folder);
        let manifest = datacenter.manifest_with_rivals().await;
        if let Some(manifest) = manifest.as_ref().filter(|manifest| manifest.is_disputed()) {
            return Err(Failure::new(format!(
                "Error: cluster {} and a copy of it have both stored backups in {}; give the URL of one",
                manifest.cluster, datacenter.location
            )));
        }
        let history = datacenter.history().await?;
        let path_of = |cluster| Some(format!("{folder}{}", history.source(cluster)?));
        let rivals = manifest.map_or_default(|manifest| manifest.rivals);
        for latest in &history.latest() | &rivals {
            found.latest.extend(path_of(latest));
            for (old, claim) in history.claims_of(latest) {
                if wanted.is_some() && claim.restores.is_none() {
                    found.replaced.extend(path_of(old));
                }
            }
        }
    }
    Ok(found)
}

fn only<'a>(
    found: &'a [String],
    place: &Location,
    wanted: Option<&str>,
) -> Result<&'a str, Failure> {
    match found {
        [only] => Ok(only),
        [] => {
            let whose = wanted.map_or_default(|name| format!(" of datacenter {name}"));
            Err(Failure::new(format!("Error: {place} has no backup{whose}")))
        }
        _ => Err(Failure::new(format!(
            "Error: {place} has backups of several datacenters or clusters; give the URL of one. Their newest are: {}",
            short_list(found.iter().map(|it| place.below(it)))
        ))),
    }
}

pub(super) async fn list_at_server(client: &Client) -> Result<Vec<StoredBackup>, Failure> {
    let listed = client.get_json(AT_SERVER, &[]).await;
    listed.map_err(Failure::context("Error listing the backups"))
}

/// List the backups, the newest last
///
/// With a URL, it needs neither an agent nor a key. `snapshot drill` verifies a backup.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  quorate snapshot list\n  quorate snapshot list s3://example-backups/quorate"
)]
pub(in crate::cli) struct List {
    /// A `backup.url` [default: that of the server]
    #[arg(value_name = "URL")]
    url: Option<PathBuf>,

    #[command(flatten)]
    format: Format,

    #[command(flatten)]
    agent: AgentOptions,
}

impl List {
    pub(super) async fn run(self, world: &mut World) -> Result<(), Failure> {
        let all = if let Some(url) = &self.url {
            let no_url =
                || Failure::new("Error: give a URL, such as s3://BUCKET or file:///FOLDER");
            let location = location(url)?.ok_or_else(no_url)?;
            let bucket = Bucket::open(&location, &Io::real()).await?;
            bucket.list().await?
        } else {
            list_at_server(&self.agent.client(&world.env)?).await?
        };
        if self.format.is_json() {
            return print_json(&all, world);
        } else if all.is_empty() {
            world.out.problem("The store has no backup");
            return Ok(());
        }
        let mut rows = Vec::new();
        for backup in all {
            let size = bytes::format(backup.bytes.try_into().unwrap_or(usize::MAX));
            let state = if backup.replaced {
                "replaced"
            } else {
                "current"
            };
            rows.push([backup.stored, size, state.to_owned(), backup.url]);
        }
        let head = ["Stored", "Size", "Cluster", "URL"];
        world.out.lines(with_head(head, rows));
        Ok(())
    }
}
