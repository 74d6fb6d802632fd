//! Reloads the settings without a restart, as far as possible.
//!
//! An invalid configuration changes nothing. Settings that need a restart raise a warning,
//! whereas Consul ignores them silently.

mod auto_reload;
pub(crate) mod changed_files;
pub(crate) mod moving;
pub(crate) mod outcome;

use std::sync::Arc;

use quorate_api::warnings::Warnings;
use quorate_base::datadir::DataDir;
use quorate_base::log::{error, info, warn};
use quorate_base::telemetry::Level;
use quorate_base::tls::Tls;
use quorate_base::types::{Warning, WarningCode, join_with};
use quorate_cluster::Cluster;
use quorate_cluster::membership::gossip_keys;
use quorate_config::{AclConfig, Config, DnsConfig, HttpConfig, JoinSource, Setting};
use quorate_credentials::secret::history;
use quorate_enrol::{Issuer, Rules};
use quorate_formation::join::Sources;
use quorate_gossip::Gossip;
use quorate_pki::ClusterSecret;
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{mpsc, oneshot, watch};

/// The callbacks that a running agent uses to reload its configuration and change the log level.
pub struct Reloader {
    /// Reads all configuration sources again. The error lists every problem found.
    pub load: Box<dyn Fn() -> Result<Config, String> + Send + Sync>,
    /// Sets the log level.
    pub set_log_level: Box<dyn Fn(Level) + Send + Sync>,
}

/// Maximum number of queued reload requests. It slightly exceeds the number of API connections that
/// one client address may open. A single reload serves all requests that are waiting.
pub(crate) const RELOAD_QUEUE_MAX: usize = 256;

/// A reload request, with the channel for its result.
pub(crate) type ReloadRequest = oneshot::Sender<Result<(), String>>;

/// The current settings, and the queue of reload requests.
#[derive(Debug)]
pub(crate) struct Settings {
    now: watch::Sender<Arc<Config>>,
    reload_requests: mpsc::Sender<ReloadRequest>,
    tls: Tls,
    /// The certificates of the API.
    https: Tls,
    gossip: Gossip,
    warnings: Warnings,
    /// Set on a server.
    issuer: Option<Arc<Issuer>>,
    /// The digest of the environment file with which the process has started.
    environment: Option<[u8; 32]>,
    /// See [`lending_providers`].
    lending_providers: Vec<String>,
}

impl Settings {
    /// Creates the settings and the receiver for reload requests. `tls` holds the certificates of
    /// the server port, and `https` those of the API.
    pub(crate) fn new(
        config: Config,
        tls: Tls,
        https: Tls,
        gossip: Gossip,
        warnings: Warnings,
        issuer: Option<Arc<Issuer>>,
    ) -> (Self, mpsc::Receiver<ReloadRequest>) {
        let (reload_requests, receiver) = mpsc::channel(RELOAD_QUEUE_MAX);
        warn_of_unmet_needs(&warnings, &config);
        let (environment, lending_providers) =
            (config.files.environment(), lending_providers(&config));
        let now = watch::Sender::new(Arc::new(config));
        let settings = Self {
            now,
            reload_requests,
            tls,
            https,
            gossip,
            warnings,
            issuer,
            environment,
            lending_providers,
        };
        (settings, receiver)
    }

    /// The current settings.
    pub(crate) fn now(&self) -> Arc<Config> {
        Arc::clone(&self.now.borrow())
    }

    /// The certificates of the server port.
    pub(crate) const fn tls(&self) -> &Tls {
        &self.tls
    }

    /// The certificates of the API.
    pub(crate) const fn https(&self) -> &Tls {
        &self.https
    }

    /// Subscribes to changes of the settings.
    pub(crate) fn watch(&self) -> watch::Receiver<Arc<Config>> {
        self.now.subscribe()
    }

    /// Requests a reload and waits for its result.
    ///
    /// # Errors
    /// If the settings are invalid, too many requests are queued, or the program that embeds this
    /// agent does not support reloading.
    pub(crate) async fn request_reload(&self) -> Result<(), String> {
        let (done, result) = oneshot::channel();
        let unsupported = || "this agent was started by a program that does not reload".to_owned();
        self.reload_requests
            .try_send(done)
            .map_err(|error| match error {
                TrySendError::Full(_) => "busy: too many pending reloads, try again".to_owned(),
                TrySendError::Closed(_) => unsupported(),
            })?;
        result.await.map_err(|_ended| unsupported())?
    }

    /// Reads the settings again and applies those that do not need a restart. Certificates are
    /// always read again, even if their settings have not changed.
    ///
    /// # Errors
    /// If the settings are invalid or a file cannot be used. Nothing is applied then.
    pub(crate) fn reload(&self, reload: &Reloader) -> Result<(), String> {
        let applied = self.apply(reload);
        let warning = applied.as_ref().err().map(|problems| {
            error!(target: "agent", error = problems, "settings not reloaded, keeping the previous settings");
            let problems = problems.split_whitespace().collect::<Vec<_>>().join(" ");
            Warning::new(
                format!("the last reload changed nothing: {problems}"),
                "Correct the settings, and reload the agent (`systemctl reload quorate`). A restart may fail until then.",
            )
        });
        self.warnings.set(WarningCode::ReloadFailed, warning);
        applied
    }

    /// Fails if the last reload has found a change that it could not apply.
    pub(crate) fn all_applied(&self) -> Result<(), String> {
        let mut warnings = self.warnings.now();
        if let Some(unusable) = warnings.remove(&WarningCode::SecretFileUnusable) {
            return Err(format!("{}; any other change is applied", unusable.line));
        }
        let warning = warnings.remove(&WarningCode::RestartNeeded);
        warning.map_or(Ok(()), |Warning { line, .. }| {
            Err(format!(
                "{line}, so restart the agent; any other change is applied"
            ))
        })
    }

    fn apply(&self, reload: &Reloader) -> Result<(), String> {
        let (mut next, before) = ((reload.load)()?, self.now());
        if next.enrolment.secure_join.takes_name && before.enrolment.secure_join.takes_name {
            next.node_name.clone_from(&before.node_name);
        }
        if next.picks_address && before.picks_address {
            next.advertise_addr = before.advertise_addr;
        }
        let keys = gossip_keys::of(&next).map_err(|error| error.to_string())?;
        let https = next.load_https().map_err(|error| error.to_string())?;
        let rpc = Tls::load_signed(&next.tls_of_rpc(), self.tls.signed());
        let rpc = rpc.map_err(|error| error.to_string())?;
        let rules = Rules::new(&next)?;
        Sources::parse(&next).map_err(|error| error.to_string())?;
        let toggles_encryption = gossip_keys::toggles_encryption(&before, &next);
        let is_applied =
            |one: &&'static Setting| one.is_reloaded && !(toggles_encryption && is_key(one));
        let changed = before.differences(&next);
        let (applied, need_restart): (Vec<&Setting>, Vec<_>) =
            changed.into_iter().partition(is_applied);
        let has_new_keys = applied.iter().any(|one| is_key(one));
        if let Some(keys) = keys.filter(|_| has_new_keys) {
            self.gossip.configure_keys(keys)?;
        }
        // Nothing fails from here on, so a reload applies everything or nothing.
        self.tls.take(&rpc);
        self.https.take(&https);
        self.gossip.trust().allow(next.gossip_lan.allowed.clone());
        self.check_secret_file(&next);
        next.files.needs_restart = self.warn_of_restart(&before, &next, &need_restart);
        warn_of_unmet_needs(&self.warnings, &next);
        (reload.set_log_level)(next.log_level);
        let next = Arc::new(reloaded(&before, next, has_new_keys));
        if let Some(issuer) = &self.issuer {
            issuer.reload(quorate_enrol::Policy::new(Arc::clone(&next), rules));
        }
        self.now.send_replace(next);
        let names = join_with(applied.iter().map(|setting| setting.key), ", ");
        info!(target: "agent", settings = names, "settings reloaded");
        Ok(())
    }

    /// Names what only a restart applies, which includes the `changed` settings. Returns whether there is any.
    fn warn_of_restart(&self, before: &Config, next: &Config, changed: &[&Setting]) -> bool {
        let mut names: Vec<&str> = changed.iter().map(|setting| setting.key).collect();
        if before.secret.content.is_some() != next.secret.content.is_some() {
            names.push("secure_join.secret");
        }
        if next.files.environment() != self.environment {
            names.push("the variables of consul.env");
        }
        if names.is_empty() && lending_providers(next) != self.lending_providers {
            names.push("the provider that backups and cloud.enabled take from retry_join");
        }
        let names = names.join(", ");
        let warning = (!names.is_empty()).then(|| {
            warn!(target: "agent", settings = names.as_str(), "changed settings need a restart");
            Warning::new(
                format!("a reload cannot change {names}"),
                "Restart the agent, or undo the change and reload it (`systemctl reload quorate`).",
            )
        });
        self.warnings.set(WarningCode::RestartNeeded, warning);
        !names.is_empty()
    }

    /// The server also checks that by itself, but too late for the result of this reload.
    fn check_secret_file(&self, next: &Config) {
        let Some((path, data_dir)) = next.secret.file.as_ref().zip(next.data_dir.as_ref()) else {
            return;
        };
        let file = history::read_file(path).and_then(|bytes| ClusterSecret::parse(&bytes));
        let warning = match file {
            Ok(file) => history::refusal_of_secret(data_dir, &file)
                .map(|why| history::unusable(next, &why.to_string(), why.remedy())),
            Err(why) => Some(history::unusable(next, &why, None)),
        };
        self.warnings.set(WarningCode::SecretFileUnusable, warning);
    }
}

/// Starts the tasks that watch the files, and that pass reloaded limits on.
pub(crate) fn start(settings: &Arc<Settings>, cluster: &Cluster, dir: &DataDir) {
    let config = settings.now();
    let tasks = &cluster.tasks;
    if config.auto_reload_config {
        tasks.spawn("auto-reload", auto_reload::watch(Arc::clone(settings)));
    }
    if !config.files.is_empty() {
        tasks.spawn(
            "changed-files",
            changed_files::watch(Arc::clone(settings), dir.clone()),
        );
    }
    cluster.router.limiter.configure(config.rates);
    tasks.spawn("limits", follow_limits(cluster.clone(), settings.watch()));
}

async fn follow_limits(cluster: Cluster, mut settings: watch::Receiver<Arc<Config>>) {
    while settings.changed().await.is_ok() {
        let config = Arc::clone(&settings.borrow_and_update());
        cluster.router.limiter.configure(config.rates);
        if let Some(raft) = cluster.raft() {
            raft.compact_after(config.raft_snapshot_threshold, config.raft_trailing_logs);
        }
    }
}

/// The provider strings of the join sources, if the agent has built its access to a cloud from them at its start.
fn lending_providers(config: &Config) -> Vec<String> {
    let is_lent = config.cloud.enabled || config.backup.has_store();
    let entries = config.retry_join.iter().chain(config.start_join.iter());
    let lent = entries.filter(|entry| is_lent && JoinSource::is_query(entry));
    lent.map(str::to_owned).collect()
}

fn warn_of_unmet_needs(warnings: &Warnings, config: &Config) {
    let advice = "Add what is missing, rename or move a skipped file, or remove what has no effect. Then reload the agent (`systemctl reload quorate`); it warns if it needs a restart.";
    let lines = &config.without_effect;
    let warning = (!lines.is_empty()).then(|| Warning::new(lines.join("; "), advice));
    warnings.set(WarningCode::SettingWithoutEffect, warning);
}

/// Takes the settings that are marked `is_reloaded` from `next`. Keep both in sync.
fn reloaded(before: &Config, next: Config, has_new_keys: bool) -> Config {
    let (mut enrolment, admits) = (before.enrolment.clone(), next.enrolment);
    enrolment.secure_join.rules = admits.secure_join.rules;
    enrolment.secure_join.allow_tokens = admits.secure_join.allow_tokens;
    enrolment.secure_join.certificate_ttl = admits.secure_join.certificate_ttl;
    enrolment.auto_encrypt.allow_tls = admits.auto_encrypt.allow_tls;
    enrolment.auto_config.authorization = admits.auto_config.authorization;
    let acl = AclConfig {
        tokens: next.acl.tokens,
        ..before.acl.clone()
    };
    let mut config = Config {
        acl,
        enrolment,
        retry_join: next.retry_join,
        start_join: next.start_join,
        raft_snapshot_threshold: next.raft_snapshot_threshold,
        raft_trailing_logs: next.raft_trailing_logs,
        rates: next.rates,
        without_effect: next.without_effect,
        files: next.files,
        log_level: next.log_level,
        node_meta: next.node_meta,
        definitions: next.definitions,
        tls: next.tls,
        discard_check_output: next.discard_check_output,
        enable_agent_tls_for_checks: next.enable_agent_tls_for_checks,
        dns: DnsConfig {
            addrs: before.dns.addrs.clone(),
            port: before.dns.port,
            domain: before.dns.domain.clone(),
            alt_domain: before.dns.alt_domain.clone(),
            prefer_zone: before.dns.prefer_zone,
            prefer_zone_min: before.dns.prefer_zone_min,
            ..next.dns
        },
        http: HttpConfig {
            max_conns_per_client: next.http.max_conns_per_client,
            allowed_hosts: next.http.allowed_hosts,
            ..before.http.clone()
        },
        ..before.clone()
    };
    config.gossip_lan.allowed = next.gossip_lan.allowed;
    config.telemetry.prefix_filter = next.telemetry.prefix_filter;
    config.telemetry.filter_default = next.telemetry.filter_default;
    if config.secret.content.is_some() && next.secret.content.is_some() {
        config.secret.content = next.secret.content;
    }
    if has_new_keys {
        (config.encrypt, config.encrypt_accept) = (next.encrypt, next.encrypt_accept);
    }
    config
}

/// Whether this setting is a gossip key.
fn is_key(setting: &Setting) -> bool {
    matches!(setting.key, "encrypt" | "encrypt_accept")
}
