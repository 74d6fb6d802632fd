//! Reads a running server's secret again from where its settings name it.
//!
//! Servers never send the file to each other: a thief who poses as a server would get the new one.

use std::sync::Arc;
use std::time::Duration;

use quorate_base::log::info;
use quorate_base::tls::Tls;
use quorate_base::types::WarningCode;
use quorate_cluster::{Cluster, End};
use quorate_config::Config;
use quorate_enrol::rereads::PATIENCE;
use quorate_pki::{ClusterSecret, HasSecret as _};
use tokio::sync::watch;
use tokio::time::Instant;

use super::rotation::Rotation;
use super::{SecretInUse, SwitchError, history};

/// The pauses between two runs of `secret_command`, each of which may call a cloud.
const USUAL_PAUSE: Duration = Duration::from_mins(15);
/// A failed handshake may come from a new server that already has the next file.
const PAUSE_AFTER_TLS_FAILURE: Duration = Duration::from_mins(1);
/// Another server has the next file.
const PAUSE_AFTER_QUESTION: Duration = Duration::from_secs(10);
/// An operator's question does not wait for a slow command, so its result serves the next one.
const PAUSE_OF_SLOW_COMMAND: Duration = Duration::from_secs(30);

pub(super) struct Source {
    settings: watch::Receiver<Arc<Config>>,
    ran_at: Instant,
    is_asked: bool,
    was_slow: bool,
    /// Why the last read has failed, if it has.
    pub(super) outcome: Result<(), String>,
    /// The file's bytes when it was last accepted. Checking them takes a millisecond.
    accepted: Option<Vec<u8>>,
}

impl Source {
    pub(super) fn new(settings: watch::Receiver<Arc<Config>>) -> Self {
        Self {
            settings,
            ran_at: Instant::now(),
            is_asked: false,
            was_slow: false,
            outcome: Ok(()),
            accepted: None,
        }
    }

    /// Returns once the settings were reloaded, and leaves that for [`Self::reread`] to notice.
    pub(super) async fn reloaded(&self) {
        if self.settings.clone().changed().await.is_err() {
            std::future::pending::<()>().await;
        }
    }

    /// Switches to the source's content if that has changed. An unusable one only raises a warning.
    pub(super) async fn reread(&mut self, rotation: &Rotation, operator_waits: bool) {
        self.is_asked |= rotation.local.issuer().rotation.was_asked_for_stage();
        let is_reloaded = self.settings.has_changed().unwrap_or_default();
        let config = Arc::clone(&self.settings.borrow_and_update());
        let taken = if let Some(path) = config.secret.file.clone() {
            let bytes = rotation
                .secret
                .dir
                .work(move |_| history::read_file(&path))
                .await;
            if !is_reloaded
                && self.accepted.is_some()
                && bytes.as_ref().ok() == self.accepted.as_ref()
            {
                return;
            }
            let file = bytes.clone().and_then(|bytes| ClusterSecret::parse(&bytes));
            let file = file.map_err(SwitchError::File);
            let taken = take(&rotation.cluster, &rotation.secret, file).await;
            self.accepted = if taken.is_ok() { bytes.ok() } else { None };
            taken
        } else if is_reloaded && let Some(content) = config.secret.content.clone() {
            take(&rotation.cluster, &rotation.secret, Ok(content)).await
        } else if !config.secret.command.0.is_empty()
            && (is_reloaded || self.is_due(&rotation.secret.tls, operator_waits))
        {
            let began = Instant::now();
            let output = super::run_command(&config).await;
            self.was_slow = began.elapsed() > PATIENCE / 2;
            self.ran_at = Instant::now();
            self.is_asked = false;
            let file = output.map_err(SwitchError::Command);
            take(&rotation.cluster, &rotation.secret, file).await
        } else {
            return;
        };
        let warning = taken
            .err()
            .map(|why| history::unusable(&config, &why.to_string(), why.remedy()));
        self.outcome = warning
            .as_ref()
            .map_or(Ok(()), |warning| Err(warning.line.clone()));
        rotation
            .warnings
            .set(WarningCode::SecretFileUnusable, warning);
    }

    fn is_due(&self, tls: &Tls, operator_waits: bool) -> bool {
        let has_failed = self.outcome.is_err();
        let pause = if operator_waits && !self.was_slow {
            Duration::ZERO
        } else if operator_waits {
            PAUSE_OF_SLOW_COMMAND
        } else if self.is_asked {
            PAUSE_AFTER_QUESTION
        } else if has_failed || !tls.troubles(PAUSE_AFTER_TLS_FAILURE).is_empty() {
            PAUSE_AFTER_TLS_FAILURE
        } else {
            USUAL_PAUSE
        };
        self.ran_at.elapsed() >= pause
    }
}

async fn take(
    cluster: &Cluster,
    secret: &SecretInUse,
    file: Result<ClusterSecret, SwitchError>,
) -> Result<(), SwitchError> {
    let file = file?;
    if secret
        .tls
        .secret()
        .is_some_and(|used| used.reveal() == file.reveal())
    {
        return Ok(());
    }
    info!(target: "agent", ca = file.ca_digest(), "found a new secret file");
    if cluster.membership.cluster().is_none() {
        // A new server takes its gossip key from the file, which only a start does.
        cluster.tasks.end_agent(End::Restart);
        return Ok(());
    }
    let resumed = secret
        .dir
        .work(move |dir| history::resume(dir, &file))
        .await;
    secret.switch_to(resumed?).await
}
