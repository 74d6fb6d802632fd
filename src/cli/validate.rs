//! `validate`: checks configuration files as an agent would, and writes nothing.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use quorate_base::datadir::DataDir;
use quorate_base::host::{Host as _, Real, open_regular};
use quorate_base::tls::{ClusterSecret, Expiry, Settings};
use quorate_config::{self as config, Mode};
use quorate_server::enrol::Rules;

use super::agent::check_query;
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
                world.out.problem("But an agent would not start here as this user, because of the files named above.");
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
