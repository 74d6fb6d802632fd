//! Providers that are programs. A file `quorate-provider-NAME` in a folder makes `provider=NAME`
//! work in this process like a built-in provider, once [`load`] has read its description.
//!
//! `plugins.md` describes the protocol. A program is started only from the folder that the caller
//! names, never from `PATH`, and never in place of a built-in provider.

mod check;
mod description;
mod machines;
mod plugin;
mod secrets;
#[cfg(test)]
mod tests;

use std::path::Path;
use std::sync::{PoisonError, RwLock};

pub use check::check;

use crate::grammar;
use crate::{Provider, ResolveError, built_in_providers, find};
use plugin::Plugin;

const PREFIX: &str = "quorate-provider-";

/// The plug-ins of this process. Error messages and logs hide secrets without any context, so the
/// plug-ins' keys must be as global as those of the built-in providers.
static LOADED: RwLock<Vec<&'static Plugin>> = RwLock::new(Vec::new());

fn all() -> Vec<&'static Plugin> {
    LOADED
        .read()
        .unwrap_or_else(PoisonError::into_inner)
        .clone()
}

pub(crate) fn loaded() -> impl Iterator<Item = &'static dyn Provider> {
    all().into_iter().map(|it| -> &'static dyn Provider { it })
}

/// The names of the plug-ins in a folder, sorted. No program is started.
///
/// # Errors
/// The folder cannot be read.
pub fn names(folder: &Path) -> std::io::Result<Vec<String>> {
    let mut names = suffixes(folder)?;
    names.retain(|name| description::is_word(name));
    Ok(names)
}

/// What follows the prefix in the names of a folder's files, sorted.
fn suffixes(folder: &Path) -> std::io::Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in std::fs::read_dir(folder)? {
        let file = entry?.file_name();
        let name = file.to_str().and_then(|file| file.strip_prefix(PREFIX));
        names.extend(name.map(str::to_owned));
    }
    names.sort();
    Ok(names)
}

/// Loads the plug-in that a `provider=...` string names, if `folder` has it and no provider has
/// that name yet. This blocks for up to five seconds while the program describes itself.
///
/// # Errors
/// The program could not be run, or its description is invalid.
pub fn load(folder: &Path, text: &str) -> Result<(), ResolveError> {
    let Some(name) = unknown_provider(text) else {
        return Ok(());
    };
    let program = folder.join(format!("{PREFIX}{name}"));
    if !description::is_word(&name) || program.symlink_metadata().is_err() {
        return Ok(());
    }
    // The agent may change its working directory later.
    let program = std::path::absolute(&program).unwrap_or(program);
    let plugin = Box::leak(Box::new(Plugin::describe(&name, &program)?));
    let mut loaded = LOADED.write().unwrap_or_else(PoisonError::into_inner);
    loaded.push(plugin);
    Ok(())
}

/// Says which plug-ins `folder` has, if a `provider=...` string names an unknown provider.
pub fn hint(folder: &Path, text: &str) -> Option<String> {
    unknown_provider(text)?;
    let shown = |name: String| {
        if description::is_word(&name) {
            return name;
        }
        format!(
            "not {PREFIX}{} (rename it: NAME is in lower case, without an extension)",
            name.escape_debug()
        )
    };
    let names = match suffixes(folder) {
        Ok(names) => names.into_iter().map(shown).collect::<Vec<_>>().join(", "),
        Err(error) => return Some(format!("{} cannot be read: {error}", folder.display())),
    };
    let names = if names.is_empty() { "none" } else { &names };
    Some(format!(
        "the plug-ins in {}, as files {PREFIX}NAME: {names}",
        folder.display()
    ))
}

/// The provider that `text` names, unless this process has it.
fn unknown_provider(text: &str) -> Option<String> {
    let name = grammar::read(text)
        .pairs
        .into_iter()
        .find(|it| it.key == "provider")?
        .value;
    (find(&name, built_in_providers()).is_none() && loaded().all(|it| it.name() != name))
        .then_some(name)
}
