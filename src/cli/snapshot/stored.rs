//! Backups in a store, by URL: `snapshot list`, and the part of the other commands that differs from
//! a file. They reach the store with this machine's credentials, so only `save` and `restore` need an
//! agent.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Read as _, Seek as _};
use std::path::{Path, PathBuf};

use quorate_autojoin::backup::{Location, Manifest, Name, Position};
use quorate_base::telemetry::rfc3339;
use quorate_base::tls::ClusterSecret;
use quorate_base::types::{ClusterId, bytes, short_list};
use quorate_config::GossipKey;
use quorate_providers::Io;
use quorate_server::bucket::{Bucket, BucketError, Keys, Label};
use quorate_state::{Answer, Query};
use serde_json::json;
use tokio::time::Instant;

use super::PROGRESS_INTERVAL;
use crate::cli::format::{Format, print_json};
use crate::cli::table::columns;
use crate::cli::{Failure, Out, World};

/// A key in base64 is far shorter.
const KEY_FILE_BYTES_MAX: u64 = 1_024;

/// The backup of a cluster without keys and services is far smaller.
const EMPTY_BYTES_MAX: u64 = 1 << 20;

/// The options that name the key of a backup.
#[derive(Debug, clap::Args)]
pub(super) struct KeyOptions {
    /// With a URL: the servers' secret file, which has the key; - is standard input
    #[arg(long, value_name = "PATH")]
    secret_file: Option<PathBuf>,

    /// With a URL: a file that holds the servers' `backup.key`
    #[arg(long, value_name = "PATH")]
    key_file: Option<PathBuf>,
}

impl KeyOptions {
    pub(super) fn read(&self, world: &mut World) -> Result<Keys, Failure> {
        let wrong =
            |path: &Path, why: String| Failure::new(format!("Error: {} {why}", path.display()));
        let open =
            |path: &Path| File::open(path).map_err(|error| format!("cannot be read: {error}"));
        let secret = self.secret_file.as_deref().map(|path| {
            let read = match path.to_str() {
                Some("-") => ClusterSecret::read(&mut world.stdin),
                _ => open(path).and_then(ClusterSecret::read),
            };
            read.map_err(|why| wrong(path, why))
        });
        let key = self.key_file.as_deref().map(|path| {
            let read = open(path).and_then(|file| {
                let mut bytes = Vec::new();
                let read = file.take(KEY_FILE_BYTES_MAX).read_to_end(&mut bytes);
                read.map_err(|error| format!("cannot be read: {error}"))?;
                let text =
                    quorate_providers::internal::decode_text(&bytes).map_err(|it| it.to_string());
                let key = GossipKey::parse(&text?);
                key.map_err(|_for_gossip| {
                    "holds no `backup.key`; for a secret file, give -secret-file".into()
                })
            });
            read.map_err(|why| wrong(path, why))
        });
        let (secret, key) = (secret.transpose()?, key.transpose()?);
        let keys = Keys::new(key.as_ref().map(GossipKey::as_bytes), secret.as_ref(), []);
        keys.ok_or_else(|| {
            Failure::new("Error: backups are encrypted; give -secret-file or -key-file")
        })
    }
}

/// The location that an argument names; `None` for a file.
pub(super) fn location(argument: &Path) -> Result<Option<Location>, Failure> {
    let url = argument.to_str().filter(|it| it.contains("://"));
    let parsed = url.map(str::parse).transpose();
    parsed.map_err(|why| Failure::new(format!("Error: the URL {why}")))
}

#[expect(clippy::needless_pass_by_value, reason = "it is passed to `map_err`")]
fn failed(error: BucketError) -> Failure {
    if let Some(remedy) = error.remedy() {
        return Failure::new(format!("Error: {error}\n{remedy}"));
    }
    let advice = match error {
        BucketError::OtherKey(_) => {
            ". Give -secret-file the current file of the cluster that took it, or -key-file its `backup.key`"
        }
        _ => "",
    };
    Failure::new(format!("Error: {error}{advice}"))
}

/// Reports a long transfer on standard error. A total is known only while reading.
fn progress(out: &mut Out) -> impl FnMut(u64, Option<u64>) + Send {
    let mut told = Instant::now();
    move |done, all| {
        if told.elapsed() >= PROGRESS_INTERVAL {
            told = Instant::now();
            out.problem(match all {
                Some(all) => format!("Read and verified {} of {} MiB", done >> 20, all >> 20),
                None => format!("Uploaded {} MiB", done >> 20),
            });
        }
    }
}

/// Stores a snapshot as a backup of a cluster, and returns its URL.
pub(super) async fn upload(
    (location, keys): (&Location, &Keys),
    (datacenter, cluster): (&str, ClusterId),
    (mut snapshot, index): (File, u64),
    out: &mut Out,
) -> Result<Location, Failure> {
    let bucket = Bucket::open(location, &Io::real()).await.map_err(failed)?;
    let bucket = bucket.below(datacenter);
    let backups = bucket.backups(cluster).await.map_err(failed)?;
    // The new backup becomes the newest, so the servers have to be able to open it.
    if let Some(newest) = backups.last()
        && let Err(error @ BucketError::OtherKey(_)) =
            bucket.check_start(&newest.to_string(), keys).await
    {
        return Err(Failure::new(format!(
            "Error: {error}. Give the servers' current key, or save to another URL"
        )));
    }
    // New servers must not overlook that the store now has data of two clusters.
    let add_rival = |manifest: &mut Manifest| {
        if manifest.number > 0 && manifest.cluster != cluster {
            manifest.rivals.insert(cluster);
        }
    };
    bucket
        .change_manifest(cluster, add_rival)
        .await
        .map_err(failed)?;
    let name = Name::after(
        bucket.describe_last(&backups).await,
        cluster,
        index,
        rand::random(),
    );
    let label = Label {
        taken_ms: quorate_base::host::Host::now_ms(&quorate_base::host::Real),
        position: Position::at(index),
        ..Label::default()
    };
    let fill = move |to: &mut dyn io::Write| io::copy(&mut snapshot, to).map(drop);
    bucket
        .store(name, label, keys, fill, &mut progress(out))
        .await
        .map_err(failed)?;
    Ok(bucket.location.below(&name.to_string()))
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
    let bucket = Bucket::open(&location, &Io::real()).await.map_err(failed)?;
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
        "For the data from before `replace-cluster`, give its URL: {}",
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
    let (header, ..) = bucket.header(name).await.map_err(failed)?;
    let url = bucket.location.below(name);
    out.problem(format!(
        "Reading {url}, taken at {}",
        rfc3339(header.taken_ms)
    ));
    let unkept = Failure::context("Error creating a temporary file");
    let (file, progress) = (tempfile::tempfile().map_err(unkept)?, &mut progress(out));
    let (mut file, _) = bucket
        .fetch(name, keys, file, progress)
        .await
        .map_err(failed)?;
    file.rewind()
        .map_err(Failure::context("Error reading the download"))?;
    Ok(file)
}

/// Splits the path of a backup into the folder of its datacenter, with its slash, and its name.
fn split(path: &str) -> Option<(&str, Name)> {
    let start = path.rmatch_indices('/').nth(1).map_or(0, |it| it.0 + 1);
    let (folder, name) = path.split_at_checked(start)?;
    Some((folder, name.parse().ok()?))
}

/// The paths of the newest backup of each cluster that comes into question.
#[derive(Default)]
struct Newest {
    /// Of the clusters without a successor.
    latest: Vec<String>,
    /// For a restore: of the clusters that those have replaced by hand, and whose data they may lack.
    replaced: Vec<String>,
}

/// The place of a folder that [`split`] has returned.
fn below(bucket: &Bucket, folder: &str) -> Bucket {
    let name = folder.strip_suffix('/');
    name.map_or_else(|| bucket.clone(), |name| bucket.below(name))
}

/// The manifest as new servers would see it. The commands also work if it cannot be read.
async fn manifest_with_rivals(datacenter: &Bucket) -> Option<Manifest> {
    let mut manifest = datacenter.manifest().await.ok()??;
    let newest = datacenter.newest_of_predecessor(&manifest).await;
    manifest.note_backup_of_predecessor(newest.unwrap_or_default());
    Some(manifest)
}

async fn newest(bucket: &Bucket, wanted: Option<&str>) -> Result<Newest, Failure> {
    let objects = bucket.objects().await.map_err(failed)?;
    let folders = objects.iter().filter_map(|it| Some(split(&it.path)?.0));
    let mut found = Newest::default();
    for folder in folders.collect::<BTreeSet<_>>() {
        if (folder.strip_suffix('/').zip(wanted)).is_some_and(|(name, wanted)| name != wanted) {
            continue;
        }
        let datacenter = below(bucket, folder);
        let manifest = manifest_with_rivals(&datacenter).await;
        if let Some(manifest) = manifest.as_ref().filter(|manifest| manifest.is_disputed()) {
            return Err(Failure::new(format!(
                "Error: cluster {} and a copy of it have both stored backups in {}; give the URL of one",
                manifest.cluster, datacenter.location
            )));
        }
        let history = datacenter.history().await.map_err(failed)?;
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
            let whose = wanted.map_or_default(|it| format!(" of datacenter {it}"));
            Err(Failure::new(format!("Error: {place} has no backup{whose}")))
        }
        _ => Err(Failure::new(format!(
            "Error: {place} has backups of several clusters; give the URL of one. Their newest are: {}",
            short_list(found.iter().map(|it| place.below(it)))
        ))),
    }
}

/// List the backups at a URL, the newest of each cluster last
///
/// Needs neither an agent nor a key. `snapshot inspect` verifies a backup.
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  quorate snapshot list s3://example-backups/quorate")]
pub(in crate::cli) struct List {
    /// The servers' `backup.url`
    #[arg(value_name = "URL")]
    url: PathBuf,

    #[command(flatten)]
    format: Format,
}

impl List {
    pub(super) async fn run(self, world: &mut World) -> Result<(), Failure> {
        let no_url = || Failure::new("Error: give a URL, such as s3://BUCKET or file:///FOLDER");
        let location = location(&self.url)?.ok_or_else(no_url)?;
        let bucket = Bucket::open(&location, &Io::real()).await.map_err(failed)?;
        let mut objects = bucket.objects().await.map_err(failed)?;
        objects.sort_by(|a, b| a.path.cmp(&b.path));
        let paths: BTreeSet<&str> = objects.iter().map(|it| it.path.as_str()).collect();
        let mut rows = vec![
            ["Stored", "Size", "Cluster", "URL"]
                .map(str::to_owned)
                .to_vec(),
        ];
        let folders = paths.iter().filter_map(|path| Some(split(path)?.0));
        let mut rivals = BTreeSet::new();
        for folder in folders.collect::<BTreeSet<_>>() {
            let manifest = manifest_with_rivals(&below(&bucket, folder)).await;
            rivals.extend(manifest.into_iter().flat_map(|manifest| manifest.rivals));
        }
        let mut all = Vec::new();
        for object in &objects {
            let Some((folder, name)) = split(&object.path) else {
                continue;
            };
            let successor = format!("{folder}{}/successor.json", name.cluster);
            let is_replaced = paths.contains(successor.as_str()) && !rivals.contains(&name.cluster);
            let (url, stored) = (
                location.below(&object.path).to_string(),
                rfc3339(object.stored_ms),
            );
            all.push(json!({
                "URL": url, "Cluster": name.cluster.to_string(), "Replaced": is_replaced,
                "Index": name.index, "Bytes": object.bytes, "Stored": stored,
            }));
            let size = bytes::format(object.bytes.try_into().unwrap_or(usize::MAX));
            let state = if is_replaced { "replaced" } else { "latest" };
            rows.push(vec![stored, size, state.to_owned(), url]);
        }
        if self.format.is_json() {
            return print_json(&all, world);
        } else if all.is_empty() {
            world.out.problem(format!("{location} has no backup"));
        } else {
            world.out.lines(columns(&rows));
        }
        Ok(())
    }
}
