//! Warns if the configuration files differ from what the agent has loaded. It also keeps a record
//! of the loaded files in the data directory, from which `preflight` and `setup` learn the same.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use quorate_base::datadir::DataDir;
use quorate_base::log::warn;
use quorate_base::types::{Warning, WarningCode, chain, short_list};
use quorate_config::LoadedFiles;
use tokio::time::timeout;

use super::Settings;

const RECORD: &str = "loaded-files";

/// What the agent on this data directory has loaded last.
pub fn loaded_files(data_dir: &Path) -> Option<LoadedFiles> {
    DataDir::peek(data_dir, RECORD)
}

pub(crate) fn warning(changed: &[PathBuf]) -> Option<Warning> {
    let names: Vec<_> = changed.iter().map(|path| path.display()).collect();
    (!names.is_empty()).then(|| {
        Warning::new(
            format!(
                "the running agent has not loaded the changes to {}",
                short_list(&names)
            ),
            "Reload the agent (`systemctl reload quorate`); it warns if it needs a restart.",
        )
    })
}

/// The agent works without the record, so an error is only logged.
pub(crate) async fn store(dir: &DataDir, files: LoadedFiles) {
    let stored = dir.work(move |dir| match dir.load::<LoadedFiles>(RECORD) {
        Ok(Some(stored)) if stored == files => Ok(()),
        _ => dir.store(RECORD, &files),
    });
    if let Err(error) = stored.await {
        warn!(target: "agent", error = %chain(&error), "cannot record which files are loaded");
    }
}

#[expect(clippy::infinite_loop, reason = "the agent's stop ends its tasks")]
pub(crate) async fn watch(settings: Arc<Settings>, dir: DataDir) {
    let mut reloads = settings.watch();
    reloads.mark_changed();
    // A change has to last from one look to the next, because whoever makes it usually reloads next.
    let pause = WarningCode::FilesChanged.raise_after();
    loop {
        let is_reloaded = timeout(pause, reloads.changed()).await.is_ok();
        let files = settings.now().files.clone();
        if is_reloaded {
            store(&dir, files.clone()).await;
        }
        let changed = dir.work(move |_| files.changed()).await;
        // After a failed reload, `reload-failed` has the better advice.
        let has_failed = settings
            .warnings
            .now()
            .contains_key(&WarningCode::ReloadFailed);
        let warning = warning(&changed).filter(|_| !has_failed);
        settings.warnings.set(WarningCode::FilesChanged, warning);
    }
}
