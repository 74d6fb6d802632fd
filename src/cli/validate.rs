//! `validate`: checks configuration files as an agent would, and writes nothing.

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use nix::unistd::{Group, User, geteuid};
use quorate_base::datadir::DataDir;
use quorate_base::host::{Host as _, Real, open_regular};
use quorate_base::tls::{Expiry, Settings};
use quorate_config::{self as config, CommandLine, Config, Mode};
use quorate_enrol::Rules;
use quorate_pki::ClusterSecret;

use super::agent::check_query;
use super::process::command_as;
use super::{Failure, World};

/// Check configuration files or directories without starting an agent
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  quorate validate /etc/quorate.d")]
pub(super) struct Validate {
    /// Files or directories, in the order in which an agent would read them
    #[arg(value_name = "FILE_OR_DIRECTORY")]
    paths: Vec<PathBuf>,

    /// Format of all files, regardless of their extension: hcl, json or toml
    #[arg(long = "config-format", value_name = "FORMAT")]
    format: Option<String>,

    /// Print nothing if everything is valid
    #[arg(long)]
    quiet: bool,
}

impl Validate {
    /// Validates the files. Prints any warnings on success, and returns all errors on failure.
    pub(super) fn run(self, world: &mut World) -> Result<(), Failure> {
        if self.paths.is_empty() {
            return Err(Failure::new(config::ConfigError::NoFiles.to_string()));
        }
        let checked = config::check_files(&self.paths, self.format.as_deref(), check_query);
        let (config, mut warnings) =
            checked.map_err(Failure::context("Config validation failed"))?;
        Rules::validate(&config.enrolment).map_err(Failure::context("Config validation failed"))?;
        let ports = [config.tls_of_rpc(), config.tls_of_https()];
        // Only warnings, because the files may be on another machine, or for another user.
        let unusable: BTreeSet<_> = ports.iter().flat_map(Settings::unusable_files).collect();
        let mut is_blocked = !unusable.is_empty();
        warnings.extend(unusable);
        if let Some(path) = &config.secret.file {
            is_blocked |= open_regular(path).is_err();
            warnings.extend(check_secret_file(path)?);
        }
        let unreadable = unreadable_files(&self.paths, &config);
        is_blocked |= !unreadable.is_empty();
        warnings.extend(unreadable);
        let expiries: BTreeSet<_> = ports.iter().flat_map(Expiry::of_files).collect();
        let now_ms = Real.now_ms();
        warnings.extend(expiries.iter().filter_map(|it| it.warning(now_ms)));
        // Only a warning, because operators validate their files while Consul still runs.
        if let Some(dir) = config
            .data_dir
            .as_ref()
            .filter(|_| config.mode == Mode::Server)
            && let Err(error) = DataDir::check_not_consul(dir.as_path())
        {
            is_blocked = true;
            warnings.push(error.to_string());
        }
        for warning in warnings {
            world.out.problem(warning);
        }
        if !self.quiet {
            world.out.line("Configuration is valid!");
            // Scripts look for the line above, also where the files are not in place yet.
            if is_blocked {
                world.out.flush();
                world.out.problem(
                    "But an agent would not start here, because of the files named above.",
                );
            }
        }
        Ok(())
    }
}

/// Fails if the content would keep a server from starting. Otherwise returns a warning, if any.
fn check_secret_file(path: &Path) -> Result<Option<String>, Failure> {
    let about = |what: &str| format!("the secret file {} {what}", path.display());
    let file = match open_regular(path) {
        Ok(file) => file,
        Err(error) => return Ok(Some(about(&format!("cannot be read: {error}")))),
    };
    let secret = ClusterSecret::read(file).map_err(|why| about(&why));
    secret.map_err(Failure::context("Config validation failed"))?;
    Ok(ClusterSecret::is_exposed(path).then(|| about("is open to all users; run `chmod o-rw`")))
}

/// Warns of the files that the agent could not read. Root can read every file, so for root this asks
/// as the owner of the data directory.
fn unreadable_files(paths: &[PathBuf], config: &Config) -> Vec<String> {
    let enrolment = &config.enrolment;
    let tokens = [
        &enrolment.secure_join.token_file,
        &enrolment.auto_config.intro_token_file,
    ];
    let tokens = tokens.into_iter().flatten();
    let Some(user) = data_owner(config).filter(|user| geteuid().is_root() && !user.uid.is_root())
    else {
        // A client that has enrolled needs no token file.
        let refused = |path: &PathBuf| {
            let error = open_regular(path)
                .err()
                .filter(|error| error.kind() != ErrorKind::NotFound)?;
            Some(format!("{} cannot be read: {error}", path.display()))
        };
        return tokens.filter_map(refused).collect();
    };
    let mut files = BTreeSet::from_iter(
        CommandLine::of_paths(paths.to_vec())
            .files()
            .unwrap_or_default(),
    );
    files.extend(config.watched_paths());
    files.extend(tokens.chain(&config.secret.file).cloned());
    let is_refused = |path: &PathBuf| {
        let mut test = command_as("test", user.uid.as_raw(), user.gid.as_raw());
        let status = test.arg("-r").arg(path).status();
        status.is_ok_and(|status| status.code() == Some(1)) && !is_readable_by_group(path, &user)
    };
    let existing = files.iter().filter_map(|path| path.canonicalize().ok());
    let name = &user.name;
    let warning = |path: PathBuf| {
        format!(
            "{} cannot be read by {name}, who owns the data directory; give the file to that user",
            path.display()
        )
    };
    existing.filter(is_refused).map(warning).collect()
}

/// Whether the file's group may read it, and lists the user as a member.
fn is_readable_by_group(path: &Path, user: &User) -> bool {
    let found = path
        .metadata()
        .ok()
        .filter(|found| found.mode() & 0o040 != 0);
    let group = found.and_then(|found| Group::from_gid(found.gid().into()).ok()?);
    group.is_some_and(|group| group.mem.contains(&user.name))
}

/// The owner of the data directory, or of the folder in which it will be created.
fn data_owner(config: &Config) -> Option<User> {
    let mut folders = config.data_dir.as_ref()?.ancestors();
    let found = folders.find_map(|folder| folder.metadata().ok())?;
    User::from_uid(found.uid().into()).ok()?
}
