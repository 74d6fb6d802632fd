//! Works out what `setup` has to change. It reads the machine's files, and writes none.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs;
use std::io::Read;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use quorate_base::host::open_regular;
use quorate_config::{CommandLine, Config, Mode, Setting, Unchecked};
use quorate_enrol::Rules;
use quorate_pki::ClusterSecret;
use rustix::fs::{Access, access};
use rustix::io::Errno;
use serde::de::DeserializeOwned;
use serde_json::json;

use super::change::{Change, File, Kind};
use super::essentials::Essentials;
use super::resolver::{self, Route};
use super::{CONFIG_DIR, Options, USER, guards};
use crate::cli::agent::check_query;
use crate::cli::lasting_token::{read_token, token_from};

/// The agent reads its folder in alphabetical order. As the last file, this one overrides the others,
/// as flags do.
pub(super) const OWN_FILE: &str = "zz-setup.hcl";
/// Begins the files that the next run may replace.
pub(super) const HEADER: &str =
    "# Written by `quorate setup`, which replaces this file at each run.";
/// Begins the line of that file which lists the copies of the given configuration files.
const COPIED: &str = "# Copied by that command, and removed once it no longer names them: ";
/// Begins the line of that file which stands in for the installed files if one of them is invalid.
const ESSENTIALS: &str = "# The next run checks that it keeps these: ";
/// Keeps the last content of a replaced or removed file, which somebody may have edited.
const BACKUP_DIR: &str = "/var/backups/consul.d";
pub(super) const SECRET_FILE: &str = "cluster.secret";
pub(super) const TOKEN_FILE: &str = "join.token";
const DATA_DIR: &str = "/opt/consul";
const DROP_IN: &str = "/etc/systemd/system/quorate.service.d/setup.conf";
const UNIT: &str = "/etc/systemd/system/quorate.service";
const PACKAGE_PROGRAM: &str = "/usr/bin/quorate";
const PACKAGE_UNIT: &str = include_str!("../../../config/debian/quorate.service");

pub(super) struct Plan {
    /// The settings in the folder now, if they are valid.
    pub(super) current: Option<Config>,
    /// The settings after the changes.
    pub(super) next: Config,
    /// The program that the service runs.
    pub(super) program: PathBuf,
    pub(super) route: Option<Route>,
    /// Those that are needed, in the order in which they have to be made.
    pub(super) changes: Vec<Change>,
}

impl Plan {
    /// `root` is `/`, except in tests.
    pub(super) fn new(
        mut given: CommandLine,
        options: &Options,
        root: &Path,
        stdin: &mut dyn Read,
    ) -> Result<Self, String> {
        if given.dev.is_some() || given.format.is_some() {
            return Err(
                "setup takes neither -dev, which keeps no data, nor -config-format; give \
                        each file the extension .hcl, .json or .toml"
                    .to_owned(),
            );
        }
        let folder = below(root, CONFIG_DIR);
        guards::nothing_left_behind(&given, &folder)?;
        let mut files = credentials(&mut given, &folder, stdin)?;
        let named = by_name(&given)?;
        let installed =
            CommandLine::of_paths(Vec::from_iter(folder.exists().then(|| folder.clone())));
        let mut kept = by_name(&installed)?;
        kept.retain(|(name, _)| !named.iter().any(|(other, _)| other == name));
        let copied_before: Vec<String> = recorded(&folder, COPIED).unwrap_or_default();
        let was_copied =
            |name: &OsString| copied_before.iter().any(|copied| name == copied.as_str());
        let dropped: Vec<Named> = kept.extract_if(.., |(name, _)| was_copied(name)).collect();
        let next = settings(&mut given, &kept, &named)?;

        let current = load(&installed).ok();
        guards::same_secret(&next, &files)?;
        let essentials = Essentials::of(&next);
        let before = current.as_ref().map(Essentials::of);
        if let Some(before) = before.or_else(|| recorded(&folder, ESSENTIALS)) {
            before.check_next(&essentials, &options.drop)?;
        }
        guards::mounted(&next, root)?;
        let mut copied = Vec::new();
        for (name, source) in named {
            let path = folder.join(&name);
            if was_copied(&name) || source.canonicalize().ok() != path.canonicalize().ok() {
                copied.push(name.to_string_lossy().into_owned());
            }
            files.push(copy(&source, path)?);
        }
        let replaced = files
            .iter()
            .filter(|file| file.kind == Kind::Settings && !file.has_content());
        let outdated = replaced
            .map(|file| &file.path)
            .chain(dropped.iter().map(|(_, path)| path));
        let backups: Vec<File> = outdated.filter_map(|path| backup(path, root)).collect();
        files.extend(exposed_variables(&folder));
        let own = format!(
            "{HEADER}\n{COPIED}{}\n{ESSENTIALS}{}\n\n{}",
            json!(copied),
            json!(essentials),
            given.to_hcl()
        );
        files.push(file(folder.join(OWN_FILE), own.into(), Kind::Settings));
        let program = service_files(root, &mut files)?;
        files.extend(
            next.data_dir
                .as_deref()
                .map(|dir| mount_dependency(dir, root)),
        );

        let route = Route::wanted(options.resolver, &next, root)?;
        files.extend(route.as_ref().and_then(|route| route.unit(root)));

        let mut changes = vec![Change::User];
        changes.extend(next.data_dir.clone().map(Change::DataDir));
        changes.extend(backups.into_iter().map(Change::File));
        changes.extend(dropped.into_iter().map(|(_, path)| Change::Removal(path)));
        changes.extend(files.into_iter().map(Change::File));
        changes.extend(former_credentials(&next, &folder).map(Change::Removal));
        changes.retain(Change::is_needed);
        Ok(Self {
            current,
            next,
            program,
            route,
            changes,
        })
    }

    /// The files that get other content.
    pub(super) fn new_files(&self) -> impl Iterator<Item = &File> {
        self.files().filter(|file| !file.has_content())
    }

    /// The files that get other content, or another owner or mode.
    pub(super) fn files(&self) -> impl Iterator<Item = &File> {
        self.changes.iter().filter_map(|change| match change {
            Change::File(file) => Some(file),
            Change::User | Change::DataDir(_) | Change::Removal(_) => None,
        })
    }

    /// Whether the file at `path` is written or removed.
    pub(super) fn touches(&self, path: &Path) -> bool {
        self.changes
            .iter()
            .any(|change| change.file() == Some(path))
    }

    pub(super) fn differences(&self) -> Vec<&'static Setting> {
        self.current
            .as_ref()
            .map_or_default(|current| current.differences(&self.next))
    }

    /// A line for each setting that gets another value. Secrets are hidden.
    pub(super) fn changed_settings(&self) -> Vec<String> {
        /// Longer values, such as lists of services, are easier to read in their files.
        const SHOWN_MAX: usize = 160;
        // At the first run, the differences to the package's defaults would only repeat the flags.
        let is_first = self
            .files()
            .any(|file| file.path.ends_with(OWN_FILE) && !file.path.exists());
        let Some(current) = self.current.as_ref().filter(|_| !is_first) else {
            return Vec::new();
        };
        let [before, after] = [current, &self.next].map(Config::describe);
        let line = |setting: &Setting| {
            let pointer = format!("/{}", setting.key.replace('.', "/"));
            let values = before.pointer(&pointer).zip(after.pointer(&pointer));
            let values = values
                .filter(|(old, new)| old != new)
                .map(|(old, new)| format!(": {old} -> {new}"));
            let values = values.filter(|text| text.len() <= SHOWN_MAX);
            format!("setting  {}{}", setting.key, values.unwrap_or_default())
        };
        self.differences().into_iter().map(line).collect()
    }
}

pub(super) fn below(root: &Path, path: &str) -> PathBuf {
    root.join(path.trim_start_matches('/'))
}

pub(super) const fn file(path: PathBuf, content: Vec<u8>, kind: Kind) -> File {
    File {
        path,
        content,
        kind,
    }
}

/// What the last run has written after `prefix` in its own file.
fn recorded<T: DeserializeOwned>(folder: &Path, prefix: &str) -> Option<T> {
    let own = fs::read_to_string(folder.join(OWN_FILE)).ok()?;
    serde_json::from_str(own.lines().find_map(|line| line.strip_prefix(prefix))?).ok()
}

fn copy(source: &Path, path: PathBuf) -> Result<File, String> {
    let content = fs::read(source).map_err(|error| format!("{}: {error}", source.display()))?;
    // A shell leaves an empty file if the command that should fill it fails.
    if content.is_empty() && path.metadata().is_ok_and(|found| found.len() > 0) {
        return Err(format!(
            "{} is empty, and would replace {}",
            source.display(),
            path.display()
        ));
    }
    Ok(file(path, content, Kind::Settings))
}

fn backup(path: &Path, root: &Path) -> Option<File> {
    let copy = below(root, BACKUP_DIR).join(path.file_name()?);
    Some(file(copy, fs::read(path).ok()?, Kind::Settings))
}

/// The environment file holds credentials, so it gets the mode of the settings if all may read it.
fn exposed_variables(folder: &Path) -> Option<File> {
    let path = folder.join("consul.env");
    let found = path.symlink_metadata().ok()?;
    let is_exposed = found.is_file() && found.mode() & 0o004 != 0;
    let content = fs::read(&path).ok().filter(|_| is_exposed)?;
    Some(file(path, content, Kind::Settings))
}

/// Quotes a text, so that systemd takes it as one word.
pub(super) fn unit_word(text: &str) -> String {
    json!(text).to_string().replace('%', "%%")
}

/// Whether `setup` has written the file.
pub(super) fn is_own(path: &Path) -> bool {
    fs::read_to_string(path).is_ok_and(|text| text.starts_with(HEADER))
}

/// What the runs so far have installed, apart from the program. The file of `setup` itself is last.
pub(super) fn installed_files(root: &Path) -> Vec<PathBuf> {
    let folder = below(root, CONFIG_DIR);
    let units = [resolver::PATH, DROP_IN, UNIT].map(|path| below(root, path));
    let mut paths: Vec<_> = units.into_iter().filter(|path| is_own(path)).collect();
    paths.push(below(root, BACKUP_DIR));
    let mut names: Vec<String> = recorded(&folder, COPIED).unwrap_or_default();
    names.extend([SECRET_FILE, TOKEN_FILE, OWN_FILE].map(str::to_owned));
    paths.extend(names.iter().map(|name| folder.join(name)));
    paths.retain(|path| path.exists());
    paths
}

/// After a boot without its disk, the agent would otherwise start with an empty directory.
fn mount_dependency(data_dir: &Path, root: &Path) -> File {
    let quoted = unit_word(&data_dir.to_string_lossy());
    let path = below(root, DROP_IN);
    file(
        path,
        format!("{HEADER}\n[Unit]\nRequiresMountsFor={quoted}\n").into(),
        Kind::Unit,
    )
}

/// Loads settings with this machine's name and addresses. If an interface is missing, a made-up one
/// stands for it, and `preflight` reports that.
pub(super) fn load(given: &CommandLine) -> Result<Config, String> {
    let anywhere = given.clone().check_anywhere(check_query);
    let (config, _warnings) = anywhere.map_err(|errors| errors.to_string())?;
    let here = Unchecked::read(given.clone()).and_then(|read| read.check(check_query));
    Ok(here.map_or(config, |loaded| loaded.config))
}

/// Reads the secret file and the token, and points their flags to the installed copies. The file `-` is
/// standard input.
fn credentials(
    given: &mut CommandLine,
    folder: &Path,
    stdin: &mut dyn Read,
) -> Result<Vec<File>, String> {
    let mut files = Vec::new();
    for (key, name, kind) in [
        ("secure_join.secret_file", SECRET_FILE, Kind::Secret),
        ("secure_join.token_file", TOKEN_FILE, Kind::Token),
    ] {
        let Some(source) = given
            .flag(key)
            .filter(|path| !path.is_empty())
            .map(Path::new)
        else {
            continue;
        };
        let is_stdin = source == Path::new("-");
        let content = match (kind, is_stdin) {
            (Kind::Secret, true) => ClusterSecret::read(&mut *stdin).map(|secret| secret.reveal()),
            (Kind::Secret, false) => read_secret(source).map(|secret| secret.reveal()),
            (_, true) => token_from(&mut *stdin).map(|token| token.reveal() + "\n"),
            (_, false) => read_token(source).map(|token| token.reveal() + "\n"),
        };
        let source = if is_stdin {
            Path::new("standard input")
        } else {
            source
        };
        let content = content.map_err(|why| format!("{} {why}", source.display()))?;
        let path = folder.join(name);
        given.set_flag(key, path.display().to_string());
        files.push(file(path, content.into(), kind));
    }
    Ok(files)
}

/// The installed credentials of the other role. On a client, the secret file would give the cluster to
/// whoever takes that machine. It gets no backup for the same reason.
fn former_credentials(next: &Config, folder: &Path) -> Option<PathBuf> {
    // A run that has merely lost its flags has no credentials of the new role, and removes nothing.
    let name = match next.mode {
        Mode::Server => next.secret.is_set().then_some(TOKEN_FILE)?,
        Mode::Client => next.enrolment.proof_kind().and(Some(SECRET_FILE))?,
    };
    Some(folder.join(name)).filter(|path| path.exists())
}

/// The error continues a sentence that names the file.
pub(super) fn read_secret(path: &Path) -> Result<ClusterSecret, String> {
    let file = open_regular(path).map_err(|error| {
        format!("cannot be read: {error}; copy the cluster's secret file here, or for a new cluster, create one with `quorate secure-join init`")
    })?;
    ClusterSecret::read(file)
}

/// A configuration file's name in the agent's folder, and the path at which it is now.
type Named = (OsString, PathBuf);

/// The configuration files of a command line, apart from the file of `setup` itself.
fn by_name(given: &CommandLine) -> Result<Vec<Named>, String> {
    let mut named: Vec<Named> = Vec::new();
    for path in given.files().map_err(|errors| errors.to_string())? {
        let name = path.file_name().unwrap_or_default().to_owned();
        if let Some((_, other)) = named.iter().find(|(known, _)| *known == name) {
            let (other, path) = (other.display(), path.display());
            return Err(format!(
                "{other} and {path} would be the same file in {CONFIG_DIR}; rename one"
            ));
        }
        if name != OWN_FILE {
            named.push((name, path));
        }
    }
    Ok(named)
}

/// Completes the flags, and returns the settings that the agent will have with the files that are
/// `kept` in its folder and those that are `named` on the command line.
fn settings(given: &mut CommandLine, kept: &[Named], named: &[Named]) -> Result<Config, String> {
    // The service does not run in the caller's folder.
    for key in ["data_dir", "log_file", "pid_file"] {
        if let Some(path) = given
            .flag(key)
            .and_then(|path| std::path::absolute(path).ok())
        {
            given.set_flag(key, path.display().to_string());
        }
    }
    let in_given_order = || kept.iter().chain(named).cloned();
    given.paths = in_given_order().map(|(_, path)| path).collect();
    if !given.states("data_dir") {
        given.set_flag("data_dir", DATA_DIR.to_owned());
    }
    let meant = load(given)?;
    given.paths = in_given_order()
        .collect::<BTreeMap<_, _>>()
        .into_values()
        .collect();
    let next = load(given)?;
    let mut overridden = meant.differences(&next).into_iter();
    if let Some(setting) = overridden.find(|setting| setting.kind != quorate_config::Kind::List) {
        return Err(format!(
            "another file would override {}, because the agent reads {CONFIG_DIR} in alphabetical \
             order; set it in only one file, or with its flag",
            setting.key
        ));
    }
    guards::absolute_paths(&next)?;
    Rules::validate(&next.enrolment)?;
    Ok(next)
}

/// Systems with a read-only `/usr`, such as Flatcar, keep their own programs in `/opt/bin`.
fn place_for_program(root: &Path) -> PathBuf {
    let usual = below(root, "/usr/local/bin/quorate");
    let folder = usual.ancestors().find(|folder| folder.is_dir());
    if folder.is_some_and(|folder| access(folder, Access::WRITE_OK) == Err(Errno::ROFS)) {
        return below(root, "/opt/bin/quorate");
    }
    usual
}

/// Adds the program and the unit unless a package has them, and returns the program's path.
fn service_files(root: &Path, files: &mut Vec<File>) -> Result<PathBuf, String> {
    let mut folders = ["/usr/lib/systemd/system", "/lib/systemd/system"].into_iter();
    let has_package = folders.any(|folder| below(root, folder).join(super::service::NAME).exists());
    let program = if has_package {
        below(root, PACKAGE_PROGRAM)
    } else {
        place_for_program(root)
    };
    if !has_package {
        let content = std::env::current_exe().and_then(fs::read);
        let content = content.map_err(|error| format!("cannot read this program: {error}"))?;
        files.push(file(program.clone(), content, Kind::Program));
    }
    let path = below(root, UNIT);
    match fs::read_to_string(&path) {
        Ok(unit) if !unit.starts_with(HEADER) => {
            let has = |word: &str| {
                unit.split_whitespace()
                    .any(|found| found.trim_end_matches('/') == word)
            };
            if !has(&format!("-config-dir={CONFIG_DIR}"))
                || !has(&format!("User={USER}"))
                || !has("Type=notify")
            {
                return Err(format!(
                    "{} lacks Type=notify, User={USER} or -config-dir={CONFIG_DIR}, which setup \
                     relies on; remove that unit, or go on without setup",
                    path.display()
                ));
            }
        }
        Err(_) if has_package => {}
        // A unit from before the package's installation hides that of the package, so it is kept current.
        _ => {
            let (_comment, unit) = PACKAGE_UNIT.split_once('\n').unwrap_or_default();
            let unit = unit.replace(PACKAGE_PROGRAM, &program.display().to_string());
            files.push(file(path, format!("{HEADER}\n{unit}").into(), Kind::Unit));
        }
    }
    Ok(program)
}
