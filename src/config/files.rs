//! Finds and reads the configuration files.

use std::fs;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

use quorate_base::acl::DefaultPolicy;
use quorate_base::host::open_regular;
use quorate_base::types::short_list;
use quorate_discovery::decode_text;

use super::error::ConfigError;
use super::layer::Layers;
use super::merged::Merged;
use super::place::Place;
use super::report::Report;
use super::settings;
use super::syntax::Format;
use super::{Config, Mode};

/// Maximum size of a configuration file, in bytes. This is a hundred times the size of the longest
/// example in Consul's documentation.
pub(super) const FILE_BYTES_MAX: u64 = 1024 * 1024;
/// Consul's packages install this file, which holds environment variables for the systemd unit.
pub(super) const ENVIRONMENT_FILE: &str = "consul.env";

/// A file and its format.
pub(super) struct Found {
    pub(super) path: PathBuf,
    format: Format,
}

/// Expands `paths` into a list of configuration files. From a directory, takes the files that have
/// a known extension, sorted by name. If a format is given, every file is read in that format.
pub(super) fn find(paths: &[PathBuf], format: Option<Format>, report: &mut Report) -> Vec<Found> {
    let mut found = Vec::new();
    for path in paths {
        let result = match fs::metadata(path) {
            Ok(kind) if kind.is_dir() => find_in_dir(path, format, report, &mut found),
            Ok(_) => find_one(path, format).map(|file| found.push(file)),
            Err(error) => Err(open_error(path, &error)),
        };
        if let Err(error) = result {
            report.error(error);
        }
    }
    warn_of_subfolders(paths, &found, report);
    found
}

/// Refuses a server that would start open beside a secret file, which was surely meant to secure it.
pub(super) fn refuse_unused_secret(paths: &[PathBuf], config: &Config, report: &mut Report) {
    let denies = config.acl.default_policy() == Some(DefaultPolicy::Deny);
    if config.mode != Mode::Server || config.dev || config.secret.is_set() || denies {
        return;
    }
    let folders = paths.iter().filter_map(|path| {
        if path.is_dir() {
            Some(path.as_path())
        } else {
            path.parent()
        }
    });
    if let Some(file) = folders
        .map(|folder| folder.join("cluster.secret"))
        .find(|file| file.is_file())
    {
        let file = file.display();
        report.error(ConfigError::Conflict {
            text: format!(
                "this server would start without protection, because no setting names {file}"
            ),
            from: "name it with -secret-file or secure_join.secret_file, or move it elsewhere"
                .to_owned(),
        });
    }
}

/// Warns of services in subfolders. Kubernetes keeps the real files in hidden ones.
fn warn_of_subfolders(paths: &[PathBuf], found: &[Found], report: &mut Report) {
    let entries = |dir: &PathBuf| fs::read_dir(dir).into_iter().flatten().flatten();
    let folders = paths.iter().flat_map(entries);
    let folders = folders.filter(|entry| !entry.file_name().to_string_lossy().starts_with('.'));
    let files = folders.flat_map(|folder| entries(&folder.path()));
    let mut unread: Vec<PathBuf> = files
        .map(|file| file.path())
        .filter(|path| defines_service(path))
        .collect();
    for file in found {
        unread.retain(|path| path.canonicalize().ok() != file.path.canonicalize().ok());
    }
    unread.sort();
    if !unread.is_empty() {
        let names = short_list(unread.iter().map(|path| path.display()));
        report.warn_without_effect(format!(
            "skipping the services in {names}: subfolders are not read"
        ));
    }
}

/// The rules of ACLs have `service` blocks too, each with a `policy`.
fn defines_service(path: &Path) -> bool {
    let entries = format_of(path).and_then(|format| {
        let text = read(path).ok().filter(|text| !text.contains("policy"))?;
        format.parse(&text).ok()
    });
    let mut keys = entries.into_iter().flatten().map(|entry| entry.key);
    keys.any(|key| key == "service" || key == "services")
}

fn find_one(path: &Path, format: Option<Format>) -> Result<Found, ConfigError> {
    let format = format.or_else(|| format_of(path));
    let format = format.ok_or_else(|| ConfigError::Extension { path: shown(path) })?;
    Ok(Found {
        path: path.to_owned(),
        format,
    })
}

fn find_in_dir(
    dir: &Path,
    format: Option<Format>,
    report: &mut Report,
    found: &mut Vec<Found>,
) -> Result<(), ConfigError> {
    let entries = fs::read_dir(dir).and_then(Iterator::collect::<io::Result<Vec<_>>>);
    let entries = entries.map_err(|error| open_error(dir, &error))?;
    let mut paths: Vec<PathBuf> = entries.iter().map(fs::DirEntry::path).collect();
    paths.sort();
    for path in paths.into_iter().filter(|path| !path.is_dir()) {
        match format.or_else(|| format_of(&path)) {
            Some(format) => found.push(Found { path, format }),
            None if path.ends_with(ENVIRONMENT_FILE) => {}
            None => report.skipped.push(path),
        }
    }
    Ok(())
}

/// Warns of the skipped files, except those that a setting names, such as the secret file.
pub(super) fn warn_of_skipped(merged: &Merged, report: &mut Report) {
    for path in std::mem::take(&mut report.skipped) {
        let real = path.canonicalize().ok();
        let files = settings::all().filter(|it| it.key.ends_with("_file"));
        let mut named = files.filter_map(|it| fs::canonicalize(merged.text(it.key)?).ok());
        if named.any(|file| Some(file) == real) {
            continue;
        }
        let warning = format!(
            "skipping file {}, extension must be .hcl, .json or .toml, or config format must be set",
            path.display()
        );
        if looks_like_settings(&path) {
            report.warn_without_effect(warning);
        } else {
            report.warn(warning);
        }
    }
}

/// Certificates, scripts and the copies that editors leave are skipped rightly.
fn looks_like_settings(path: &Path) -> bool {
    let extension = path.extension().and_then(std::ffi::OsStr::to_str);
    matches!(
        extension,
        Some("conf" | "config" | "cfg" | "ini" | "yaml" | "yml")
    )
}

pub(super) fn format_of(path: &Path) -> Option<Format> {
    Format::from_name(path.extension()?.to_str()?)
}

/// Reads a file and adds its settings.
pub(super) fn add(file: &Found, layers: &mut Layers<'_>) {
    let place = Place::start_of(shown(&file.path));
    match read(&file.path) {
        Ok(text) => add_text(&text, file.format, &place, layers),
        Err(error) => layers.report().error(error),
    }
}

/// Adds the settings in a document.
pub(super) fn add_text(text: &str, format: Format, place: &Place, layers: &mut Layers<'_>) {
    match format.parse(text) {
        Ok(entries) => layers.add_entries(entries, place),
        Err(error) => layers.report().error(ConfigError::Syntax {
            place: place.at(error.pos).to_string(),
            why: error.why,
        }),
    }
}

fn read(path: &Path) -> Result<String, ConfigError> {
    let mut bytes = Vec::new();
    open_regular(path)
        .and_then(|file| file.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes))
        .map_err(|error| open_error(path, &error))?;
    if u64::try_from(bytes.len()).is_ok_and(|len| len > FILE_BYTES_MAX) {
        return Err(ConfigError::Size {
            path: shown(path),
            max_bytes: FILE_BYTES_MAX,
        });
    }
    decode_text(&bytes).map_err(|error| ConfigError::Syntax {
        place: shown(path),
        why: format!("the file {error}"),
    })
}

fn open_error(path: &Path, error: &io::Error) -> ConfigError {
    ConfigError::Open {
        path: shown(path),
        why: error.to_string(),
    }
}

fn shown(path: &Path) -> String {
    path.display().to_string()
}
