//! `snapshot save`. An existing file is replaced only by a complete and verified snapshot.

use std::fs::{self, File};
use std::io::{self, Seek as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use quorate_api::archive::Archive;
use quorate_backup::bucket::{Bucket, BucketError, Label};
use quorate_backup::{Location, Position};
use quorate_base::host::{Host as _, Real};
use quorate_discovery::Io;
use quorate_http::{Client, ClientError};
use serde_json::Value;
use tempfile::NamedTempFile;

use super::stored;
use crate::cli::connect::ReadOptions;
use crate::cli::progress::reporting;
use crate::cli::{Failure, World};

/// Save keys, nodes, services, checks and sessions to a file, or as a backup at a URL
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  quorate snapshot save backup.snap")]
pub(in crate::cli) struct Save {
    /// A file, or a `backup.url` at which the snapshot is stored encrypted [default: the server's store]
    #[arg(value_name = "FILE")]
    files: Vec<PathBuf>,

    #[command(flatten)]
    keys: stored::KeyOptions,

    /// Comma-separated values to append to the file name: version, dc, node, status
    #[arg(long, value_name = "LIST", value_delimiter = ',')]
    append_filename: Vec<String>,

    #[command(flatten)]
    read: ReadOptions,
}

impl Save {
    pub(super) async fn run(self, world: &mut World) -> Result<(), Failure> {
        if self.files.is_empty() && self.read.params().is_empty() && !self.keys.are_given() {
            return self.save_at_server(world).await;
        }
        let given = super::only(&self.files)?;
        let is_known = |fact: &String| ["version", "dc", "node", "status"].contains(&fact.as_str());
        if !self.append_filename.iter().all(is_known) {
            return Err(Failure::new(
                "-append-filename accepts only version, dc, node and status",
            ));
        }
        let client = self.read.agent.client(&world.env)?;
        if let Some(location) = stored::location(given)? {
            return Box::pin(self.store(&client, &location, world)).await;
        }
        let path = self.path(&client, given).await;
        let path = path.map_err(Failure::context("Error saving snapshot"))?;
        let saved = tokio::select! {
            saved = self.download(&client, &path) => saved,
            Ok(()) = tokio::signal::ctrl_c() => Err(io::ErrorKind::Interrupted.into()),
        };
        let failed = format!("Error saving snapshot: {}", path.display());
        let index = saved.map_err(Failure::context(&failed))?;
        let line = format!("Saved and verified snapshot to index {index}");
        world.out.line(line);
        Ok(())
    }

    async fn save_at_server(&self, world: &mut World) -> Result<(), Failure> {
        let client = self.read.agent.client(&world.env)?;
        // Unlike an ordinary request, an upload has no time limit.
        let saving = async {
            let nothing = Some(io::BufReader::new(File::open("/dev/null")?));
            let answer = client.stream(stored::AT_SERVER, &[], nothing).await;
            let mut body = Vec::new();
            answer.map_err(io::Error::other)?.copy_to(&mut body).await?;
            io::Result::Ok(serde_json::from_slice::<Value>(&body)?)
        };
        let progress = |time: Duration| format!("Saving for {} s", time.as_secs());
        let saved = reporting(&mut world.out, saving, progress).await;
        let saved = saved.map_err(Failure::context("Error saving snapshot"))?;
        let url = saved.get("URL").and_then(Value::as_str).unwrap_or_default();
        world
            .out
            .line(format!("Saved and verified snapshot as {url}"));
        Ok(())
    }

    /// Adds a backup to those of the agent's cluster.
    async fn store(
        &self,
        client: &Client,
        to: &Location,
        world: &mut World,
    ) -> Result<(), Failure> {
        let (keys, failed) = (self.keys.read(world)?, "Error saving snapshot");
        let own = client.get_json("/v1/agent/self", &[]).await;
        let own: Value = own.map_err(Failure::context(failed))?;
        let text = |at| own.pointer(at).and_then(Value::as_str).unwrap_or_default();
        let datacenter = text("/Config/Datacenter");
        let is_elsewhere =
            |it: &(&str, &str)| it.0 == "dc" && it.1 != datacenter || it.0 == "stale";
        if self.read.params().iter().any(is_elsewhere) {
            return Err(Failure::new(
                "Error: a backup at a URL counts as the newest of the agent's own cluster, so it \
                 takes neither -stale nor another datacenter",
            ));
        }
        let cluster = text("/Stats/quorate/cluster_id").parse();
        let cluster = cluster.map_err(|_none| Failure::new("Error: the agent is in no cluster"))?;
        let snapshot = async {
            let mut file = tempfile::tempfile()?;
            let index = self.receive(client, &mut file).await?;
            file.rewind().map(|()| (file, index))
        };
        let (file, index) = snapshot.await.map_err(Failure::context(failed))?;
        let label = Label {
            taken_ms: Real.now_ms(),
            position: Position::at(index),
            ..Label::default()
        };
        let bucket = Bucket::open(to, &Io::real()).await?;
        let bucket = bucket.below(datacenter).signing_with(keys.clone());
        let out = &mut world.out;
        let added = bucket
            .add_snapshot(cluster, file, label, &keys, &mut stored::progress(out))
            .await;
        if let Err(error @ BucketError::OtherKey(_)) = &added {
            return Err(Failure::new(format!(
                "Error: {error}. Give the servers' current key, or save to another URL"
            )));
        }
        let url = added?;
        out.line(format!(
            "Saved and verified snapshot to index {index} as {url}"
        ));
        Ok(())
    }

    /// Downloads a snapshot into `file`, verifies it, and returns its raft index.
    async fn receive(&self, client: &Client, file: &mut File) -> io::Result<u64> {
        let body = client
            .stream("/v1/snapshot", &self.read.params(), None)
            .await;
        body.map_err(io::Error::other)?.copy_to(&mut *file).await?;
        file.sync_all()?;
        file.rewind()?;
        Ok(Archive::unpack(file, |_state| Ok(()))?.meta.index)
    }

    /// Downloads a snapshot to a temporary file, verifies that, and renames it to `path`.
    /// Returns the snapshot's raft index.
    async fn download(&self, client: &Client, path: &Path) -> io::Result<u64> {
        // Refuse a `path` that is not a regular file. Otherwise, the rename below could replace a
        // device such as `/dev/stdout`.
        if fs::metadata(path).is_ok_and(|found| !found.is_file()) {
            return Err(io::Error::other("not a regular file"));
        }
        // Only its owner may read such a file, and a snapshot may contain secrets.
        let folder = path.with_file_name(".");
        let mut file = NamedTempFile::with_suffix_in(".unverified", &folder)?;
        let index = self.receive(client, file.as_file_mut()).await?;
        file.persist(path)?;
        File::open(folder)?.sync_all()?;
        Ok(index)
    }

    /// The path to save to. Values selected by `-append-filename` go before the extension, as in
    /// `backup-dc1.snap`.
    async fn path(&self, client: &Client, given: &Path) -> Result<PathBuf, ClientError> {
        if self.append_filename.is_empty() {
            return Ok(given.to_owned());
        }
        let own: Value = client.get_json("/v1/agent/self", &[]).await?;
        let text = |at| own.pointer(at).and_then(Value::as_str).unwrap_or_default();
        let is_leader = text("/Stats/consul/leader") == "true";
        let mut name = given.file_stem().unwrap_or_default().to_owned();
        for (fact, value) in [
            ("version", text("/Config/Version")),
            ("dc", text("/Config/Datacenter")),
            ("node", text("/Config/NodeName")),
            ("status", if is_leader { "leader" } else { "follower" }),
        ] {
            if self.append_filename.iter().any(|wanted| wanted == fact) {
                name.push(format!("-{}", value.replace('/', "_")));
            }
        }
        let extension = given.extension().unwrap_or_default();
        Ok(given.with_file_name(name).with_added_extension(extension))
    }
}
