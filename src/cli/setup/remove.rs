//! `setup -remove`: takes the machine out of its cluster, and deletes its settings, credentials and data.

use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use quorate_config::{CommandLine, Config, Mode};

use super::change::Owner;
use super::plan::{self, OWN_FILE};
use super::service::{self, Unit, systemctl};
use super::{CONFIG_DIR, Options, USER, local_api, refused, resolver};
use crate::cli::{DONE, Failure, Out};

/// The step of a leave which shows that other servers have taken over.
const REMOVED: &str = "removed as voter";
const ONLY_COPY: &str =
    "Its data and its secret file may be the last copies. To delete them anyway, add -drop=data";

pub(super) async fn run(options: &Options, out: &mut Out) -> Result<u8, Failure> {
    let folder = Path::new(CONFIG_DIR);
    if !folder.join(OWN_FILE).exists() {
        out.line("setup has installed no agent here. Nothing changed.");
        return Ok(DONE);
    }
    let config = plan::load(&CommandLine::of_paths(vec![folder.to_owned()])).map_err(refused)?;
    let is_running = Unit::named(service::NAME)
        .await
        .map_err(refused)?
        .is_running();
    let guards_data =
        config.mode == Mode::Server && !options.drop.iter().any(|name| name == "data");
    if guards_data {
        check_other_servers(&config, is_running)
            .await
            .map_err(refused)?;
    }
    if options.dry_run {
        out.line(format!(
            "would    leave the cluster, and disable {}",
            service::NAME
        ));
        for path in doomed(&config)? {
            out.line(format!("would    remove {}", path.display()));
        }
        return Ok(DONE);
    }
    if is_running {
        leave(&config, guards_data, out).await?;
    }
    let has_route = plan::is_own(Path::new(resolver::PATH));
    for unit in [service::NAME]
        .into_iter()
        .chain(has_route.then_some(resolver::NAME))
    {
        let disabled = systemctl(&["disable", "--now", unit]).await;
        disabled.map_err(Failure::context("Error"))?;
        out.line(format!("changed  stop and disable {unit}"));
    }
    for path in doomed(&config)? {
        let failed = |why| Failure::new(format!("Error: cannot remove {}: {why}", path.display()));
        remove(&path).map_err(failed)?;
        out.line(format!("changed  remove {}", path.display()));
    }
    systemctl(&["daemon-reload"])
        .await
        .map_err(Failure::context("Error"))?;
    out.line(format!(
        "The agent is removed. The program stays, and so do your own files in {CONFIG_DIR}, such as consul.env."
    ));
    Ok(DONE)
}

async fn check_other_servers(config: &Config, is_running: bool) -> Result<(), String> {
    let client = local_api::client(config).filter(|_| is_running);
    let client = client
        .ok_or_else(|| format!("this server does not answer, so it cannot leave. {ONLY_COPY}"))?;
    let voters: Result<Vec<String>, _> = client.get_json("/v1/status/peers", &[]).await;
    match voters {
        Ok(voters) if voters.len() > 1 => Ok(()),
        Ok(_) => Err(format!("no other server votes. {ONLY_COPY}")),
        Err(error) => Err(format!(
            "this server does not know the others: {error}. {ONLY_COPY}"
        )),
    }
}

/// The server itself refuses to leave if the others would have no quorum.
async fn leave(config: &Config, guards_data: bool, out: &mut Out) -> Result<(), Failure> {
    let steps = match local_api::client(config) {
        Some(client) => {
            let left = client
                .put("/v1/agent/leave", "", &[("stages", "")], Bytes::new())
                .await;
            left.map(|got| got.text())
                .map_err(|error| error.to_string())
        }
        None => Err("it does not answer on its socket".to_owned()),
    };
    match steps {
        Err(why) if config.mode == Mode::Server => Err(Failure::new(format!(
            "Error: this server cannot leave: {why}\nNothing was deleted. To remove it anyway, run \
             `systemctl stop quorate`, and add -drop=data."
        ))),
        // A client also leaves when it is stopped.
        Err(_) => Ok(()),
        // All servers may have been told to go at once.
        Ok(steps) if guards_data && !steps.lines().any(|step| step == REMOVED) => {
            Err(Failure::new(format!(
                "Error: this server has left, but no other has taken over. {ONLY_COPY}; to serve them \
             again, run `systemctl start quorate`."
            )))
        }
        Ok(_) => {
            out.line("changed  leave the cluster");
            Ok(())
        }
    }
}

/// All that goes. The file of `setup` is last, so that an interrupted removal can be repeated.
fn doomed(config: &Config) -> Result<Vec<PathBuf>, Failure> {
    let agent = Owner::named(USER).map_err(Failure::context("Error"))?;
    let mut paths = match &config.data_dir {
        Some(dir) => entries_of(agent.uid, dir).map_err(Failure::context("Error"))?,
        None => Vec::new(),
    };
    paths.extend(plan::installed_files(Path::new("/")));
    Ok(paths)
}

/// The folder itself stays, because it may be a mount point. So does what other users own, because
/// the setting may name a shared folder.
pub(super) fn entries_of(uid: u32, folder: &Path) -> io::Result<Vec<PathBuf>> {
    let mut paths = Vec::new();
    if folder.exists() {
        for entry in folder.read_dir()? {
            let entry = entry?;
            paths.extend((entry.metadata()?.uid() == uid).then(|| entry.path()));
        }
    }
    paths.sort();
    Ok(paths)
}

fn remove(path: &Path) -> io::Result<()> {
    if path.symlink_metadata()?.is_dir() {
        fs::remove_dir_all(path)
    } else {
        fs::remove_file(path)
    }
}
