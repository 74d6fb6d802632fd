//! Lists in files: Prometheus' `file_sd` format in JSON or YAML, or one host per line.
//!
//! Format:
//! <https://prometheus.io/docs/prometheus/latest/configuration/configuration/#file_sd_config>,
//! accessed in 2026. If one of several files cannot be read or is invalid, the result is marked as
//! incomplete; if it is the only file, the lookup fails. An empty file counts as invalid, because
//! another program may be writing it. To list no hosts, write `[]` or a comment. Every host gets
//! the tags `file` and `file_modified` (seconds since 1970). [`crate::folders`] names the
//! directories to watch for changes.

mod format;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

use crate::{
    ADDRESS_KEYS, About, Cost, Definition, File, Instance, Key, Kind, Lookup, Query, ResolveError,
    Seen, decode_text,
};
use format::Format;

const NAME: &str = "file";

const ABOUT: About = About {
    finds: "the hosts in files, in Prometheus' file_sd format or one per line",
    credentials: "",
    permissions: "reading the files",
    link: "https://prometheus.io/docs/prometheus/latest/configuration/configuration/#file_sd_config",
};

const KEYS: &[Key] = &[
    Key::optional(
        "format",
        "`json`, `yaml` or `lines`; `auto` (default) decides by the file extension; without a known one it means `lines`",
    )
    .choices(&["auto", "json", "yaml", "lines"]),
    Key::optional(
        "labels",
        "only hosts with these labels: `name=value`, separated by commas; needs quotes",
    )
    .checked(check_labels),
    Key::filled(
        "path",
        "files, separated by commas; a file name may contain one `*`, but its directory may not",
    )
    .checked(check_paths),
];

/// The operation name shown in errors and diagnostic output.
const CALL: &str = "read the file";

pub(crate) const PROVIDER: Definition = Definition {
    keys: &[KEYS, ADDRESS_KEYS],
    folders,
    cost: Cost::Nothing,
    ..Definition::new(NAME, &ABOUT, |lookup, seen| Box::pin(read(lookup, seen)))
};

fn folders(query: &Query) -> Vec<PathBuf> {
    let paths = query.items("path");
    let mut folders: Vec<PathBuf> = paths.map(|path| folder(path).to_owned()).collect();
    folders.sort_unstable();
    folders.dedup();
    folders
}

async fn read(lookup: Lookup<'_>, seen: &mut Seen) -> Result<(), ResolveError> {
    for pattern in lookup.query.items("path") {
        read_files(lookup, pattern, seen).await;
    }
    Ok(())
}

/// Reads each file that matches `pattern`. If a file is unreadable, marks the result as incomplete.
async fn read_files(lookup: Lookup<'_>, pattern: &str, seen: &mut Seen) {
    for path in matching(lookup, pattern, seen).await {
        if let Err(error) = read_file(lookup, &path, seen).await {
            seen.gap(format!("file {}", path.display()), error);
        }
    }
}

async fn read_file(lookup: Lookup<'_>, path: &Path, seen: &mut Seen) -> Result<(), ResolveError> {
    lookup.count_instances(seen)?;
    let bytes_max = lookup.limits.body_bytes;
    let file = lookup.io.files().read(path, bytes_max).await;
    let file = file.map_err(|cause| failed(Kind::Unavailable, path).with_source(cause))?;
    lookup.count_bytes(file.bytes.len())?;
    let invalid =
        |why: String| failed(Kind::Answer, path).with("reply", &format!("the list {why}"));
    let text = decode_text(&file.bytes).map_err(|error| invalid(error.to_string()))?;
    let format = Format::choose(lookup.query.value("format"), path);
    let found = format::instances(format, &text, CALL).map_err(invalid)?;
    let labels = labels(lookup.query);
    for instance in found {
        let instance = filter_by_labels(instance, &labels);
        seen.add(with_file_tags(instance, path, &file));
    }
    Ok(())
}

/// Adds the tags `file` and `file_modified`.
fn with_file_tags(mut instance: Instance, path: &Path, file: &File) -> Instance {
    let age = file.modified.duration_since(UNIX_EPOCH).unwrap_or_default();
    let tags = [
        ("file", path.display().to_string()),
        ("file_modified", age.as_secs().to_string()),
    ];
    let tags = tags.map(|(name, value)| (name.to_owned(), value));
    instance.tags.extend(tags);
    instance
}

/// Marks an instance as excluded if it lacks one of the labels.
fn filter_by_labels(instance: Instance, labels: &BTreeMap<&str, &str>) -> Instance {
    let mut wanted = labels.iter();
    let lacking =
        wanted.find(|(name, value)| instance.tags.get(**name).is_none_or(|is| is != **value));
    match lacking {
        Some((name, value)) => instance.drop_because(format!("lacks the label {name}={value}")),
        None => instance,
    }
}

/// Expands the `*` in a path. Marks the result as incomplete if the directory cannot be listed, or
/// if no files or too many files match.
async fn matching(lookup: Lookup<'_>, path: &str, seen: &mut Seen) -> Vec<PathBuf> {
    let Some((before, after)) = file_name(path).split_once('*') else {
        return vec![PathBuf::from(path)];
    };
    let is_match = |found: &PathBuf| {
        let name = found.file_name().and_then(|name| name.to_str());
        name.is_some_and(|name| {
            let is_long = name.len() >= before.len().saturating_add(after.len());
            let is_hidden = name.starts_with('.') && before.is_empty();
            is_long && !is_hidden && name.starts_with(before) && name.ends_with(after)
        })
    };
    let mut found = match lookup.io.files().list(folder(path)).await {
        Ok(found) => found,
        Err(cause) => {
            let error = failed(Kind::Unavailable, Path::new(path)).with_source(cause);
            seen.gap(format!("files {path}"), error);
            return Vec::new();
        }
    };
    found.retain(is_match);
    let files_max = lookup.limits.pages;
    let problem = match found.len() {
        0 => "no file matches the pattern".to_owned(),
        many if many > files_max => format!("{many} files, more than the limit of {files_max}"),
        _ => return found,
    };
    let error = failed(Kind::Answer, Path::new(path)).with("cause", &problem);
    seen.gap(format!("files {path}"), error);
    found.truncate(files_max);
    found
}

fn failed(kind: Kind, path: &Path) -> ResolveError {
    let error = ResolveError::new(kind, NAME, CALL);
    error.with("file", &path.display().to_string())
}

fn file_name(path: &str) -> &str {
    path.rsplit_once('/').map_or(path, |(_folder, name)| name)
}

fn folder(path: &str) -> &Path {
    match path.rsplit_once('/') {
        Some(("", _name)) => Path::new("/"),
        Some((folder, _name)) => Path::new(folder),
        None => Path::new("."),
    }
}

fn labels(query: &Query) -> BTreeMap<&str, &str> {
    query.items("labels").filter_map(label).collect()
}

fn label(pair: &str) -> Option<(&str, &str)> {
    let (name, value) = pair.split_once('=')?;
    Some((name.trim(), value.trim())).filter(|(name, _)| !name.is_empty())
}

fn check_labels(list: &str) -> Result<(), String> {
    match list.split(',').find(|pair| label(pair).is_none()) {
        Some(wrong) => Err(format!(
            "must be `name=value`, separated by commas, not `{wrong}`"
        )),
        None => Ok(()),
    }
}

fn check_paths(list: &str) -> Result<(), String> {
    for path in list.split(',').map(str::trim) {
        let name = file_name(path);
        if name.is_empty() {
            return Err(format!("has `{path}`, which names no file"));
        }
        let stars = path.matches('*').count();
        if stars > 1 || stars > name.matches('*').count() {
            return Err(format!(
                "has `{path}`; one `*` is allowed in the name of the file"
            ));
        }
    }
    Ok(())
}
