//! Remembers the content of the files that a configuration came from, to notice later changes.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Read as _;
use std::path::{Path, PathBuf};

use quorate_base::host::open_regular;
use quorate_base::tls::sha256;
use serde::{Deserialize, Serialize};

use super::files::{ENVIRONMENT_FILE, FILE_BYTES_MAX, format_of};

/// The files of a running agent, as they were at its start or its last reload.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoadedFiles {
    /// The files and folders that the agent reads.
    paths: Vec<PathBuf>,
    digests: BTreeMap<PathBuf, [u8; 32]>,
    /// Whether the last reload found a change that it could not apply.
    pub needs_restart: bool,
}

impl LoadedFiles {
    /// Call this before the files are used. A change in between then counts as not loaded.
    pub(super) fn add(&mut self, paths: &[PathBuf]) {
        for path in paths
            .iter()
            .filter_map(|path| std::path::absolute(path).ok())
        {
            self.digests.extend(digests(&path));
            self.paths.push(path);
        }
    }

    pub const fn is_empty(&self) -> bool {
        self.paths.is_empty()
    }

    /// Reads the files again, and returns those that are new, changed or gone.
    pub fn changed(&self) -> Vec<PathBuf> {
        let now: BTreeMap<_, _> = self.paths.iter().flat_map(|path| digests(path)).collect();
        let all: BTreeSet<_> = now.keys().chain(self.digests.keys()).collect();
        let is_changed = |path: &&PathBuf| now.get(*path) != self.digests.get(*path);
        all.into_iter().filter(is_changed).cloned().collect()
    }

    /// The digest of the unit's environment file, which only a restart applies.
    pub fn environment(&self) -> Option<[u8; 32]> {
        let mut files = self.digests.iter();
        files.find_map(|(path, digest)| path.ends_with(ENVIRONMENT_FILE).then_some(*digest))
    }
}

/// The digest of a file, or those of a folder's configuration files.
fn digests(path: &Path) -> Vec<(PathBuf, [u8; 32])> {
    let is_read = |path: &PathBuf| format_of(path).is_some() || path.ends_with(ENVIRONMENT_FILE);
    let files = match path.read_dir() {
        Ok(entries) => entries
            .flatten()
            .map(|entry| entry.path())
            .filter(is_read)
            .collect(),
        Err(_no_folder) => vec![path.to_owned()],
    };
    let with_digest = |path: PathBuf| {
        let mut bytes = Vec::new();
        let mut file = open_regular(&path).ok()?.take(FILE_BYTES_MAX + 1);
        file.read_to_end(&mut bytes).ok()?;
        Some((path, sha256(&bytes)))
    };
    files.into_iter().filter_map(with_digest).collect()
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn only_other_content_of_a_configuration_file_is_a_change() {
        let folder = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| fs::write(folder.path().join(name), text).unwrap();
        for name in ["edited.hcl", "gone.json", "rewritten.hcl"] {
            write(name, "one");
        }
        let mut loaded = LoadedFiles::default();
        loaded.add(&[folder.path().to_owned()]);
        write("edited.hcl", "two");
        fs::remove_file(folder.path().join("gone.json")).unwrap();
        write("rewritten.hcl", "one");
        write("consul.env", "A=b");
        write("agent.log", "a line");
        let wanted = ["consul.env", "edited.hcl", "gone.json"];
        assert_eq!(
            loaded.changed(),
            wanted.map(|name| folder.path().join(name))
        );
    }

    #[test]
    fn bytes_of_the_loaded_files_are_pinned() {
        quorate_formats::pin::<LoadedFiles>("record-loaded-files");
    }
}
