//! Stores services and checks in the data directory.

use std::sync::Arc;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use quorate_base::datadir::{DataDir, DataDirError};
use quorate_base::host::Host;
use quorate_base::types::chain;
use quorate_config::{Config, ScriptChecks};
use quorate_services::{FileChange, FileStore, Rules};

/// Persists the services and checks that were registered through the API.
#[derive(Debug)]
pub(crate) struct DataDirFiles {
    pub(crate) dir: DataDir,
    pub(crate) host: Arc<dyn Host>,
}

impl FileStore for DataDirFiles {
    fn keep(&self, changes: Vec<FileChange>) -> BoxFuture<'_, Result<(), String>> {
        if self.dir.location().is_none() {
            return std::future::ready(Ok(())).boxed();
        }
        let work = move |dir: &DataDir| {
            changes.into_iter().try_for_each(|change| {
                let FileChange { folder, name, .. } = &change;
                match &change.content {
                    Some(bytes) => dir.put_file(folder, name, bytes, change.is_synced),
                    None => dir.remove_file(folder, name),
                }
            })
        };
        async {
            let done: Result<(), DataDirError> = self.dir.work(work).await;
            done.map_err(|error| chain(&error))
        }
        .boxed()
    }

    fn kept(&self, folder: &'static str) -> BoxFuture<'_, Result<Vec<(String, Vec<u8>)>, String>> {
        async move {
            let files = self.dir.work(move |dir| dir.files(folder)).await;
            files.map_err(|error| chain(&error))
        }
        .boxed()
    }

    fn now_ms(&self) -> u64 {
        self.host.now_ms()
    }
}

/// The settings that apply to checks.
pub(crate) fn rules(config: &Config) -> Rules {
    Rules {
        output_defer: config.check_update_interval,
        output_max: config.check_output_max_size,
        keeps_output: !config.discard_check_output,
        files_run_scripts: config.script_checks != ScriptChecks::Off,
        api_runs_scripts: config.script_checks == ScriptChecks::All,
    }
}
