//! All settings of an agent: the frozen [`Config`], and those that were added after version 0.2.

use std::ops::{Deref, DerefMut};
use std::time::Duration;

use clap::ArgMatches;
use quorate_base::tls::{Tls, TlsError};
use serde_json::{Map, Value};

use super::{AclConfig, ApiPort, Config, ConfigErrors, QueryCheck, SETTINGS, Setting};

/// All settings of an agent, including ACLs and secure join. It dereferences to its [`Config`].
///
/// A new setting is a private field here, because a new field of `Config` would break struct
/// literals in other crates.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AgentConfig {
    #[doc(hidden)]
    pub base: Config,
    /// Whether the operator set `retry_interval`, even if to its default.
    #[doc(hidden)]
    pub has_retry_interval: bool,
    #[doc(hidden)]
    pub dns_cache: DnsCache,
    #[doc(hidden)]
    pub gossip_lan: GossipLan,
    #[doc(hidden)]
    pub wan: WanConfig,
    #[doc(hidden)]
    pub enrolment: super::EnrolmentConfig,
    #[doc(hidden)]
    pub acl: AclConfig,
    #[doc(hidden)]
    pub secret: super::secret::SecretConfig,
    #[doc(hidden)]
    pub rates: super::RateConfig,
    #[doc(hidden)]
    pub audit: super::limits::AuditConfig,
    #[doc(hidden)]
    pub cloud: CloudConfig,
    #[doc(hidden)]
    pub backup: super::BackupConfig,
    /// Sentences that name the settings that have no effect, and what they lack.
    #[doc(hidden)]
    pub without_effect: Vec<String>,
    /// Whether a list of addresses leaves out an interface that had no address when it was read.
    #[doc(hidden)]
    pub lacks_interface: bool,
    /// Whether no setting names the advertised address. Until the agent has picked one,
    /// `advertise_addr` is the machine's only private address, or else unspecified.
    #[doc(hidden)]
    pub picks_address: bool,
    #[doc(hidden)]
    pub files: super::LoadedFiles,
}

/// The settings that concern the machine's place and its cloud.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CloudConfig {
    pub enabled: bool,
    pub provider: Option<String>,
    pub azure_scheduled_events: bool,
    /// `locality.region`.
    pub region: Option<String>,
    /// `locality.zone`.
    pub zone: Option<String>,
    /// `advertise_reconnect_timeout`.
    pub reconnect_timeout: Option<Duration>,
    pub provider_dir: Option<std::path::PathBuf>,
    /// `dns_config.prefer_zone`.
    pub prefers_zone: bool,
    /// `dns_config.prefer_zone_min`.
    pub preferred_min: usize,
}

impl Default for CloudConfig {
    fn default() -> Self {
        Self {
            enabled: false,
            provider: None,
            azure_scheduled_events: false,
            region: None,
            zone: None,
            reconnect_timeout: None,
            provider_dir: None,
            prefers_zone: false,
            preferred_min: 2,
        }
    }
}

/// The cache for DNS lookups.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct DnsCache {
    /// `dns_config.use_cache`.
    pub enabled: bool,
    /// `dns_config.cache_max_age`. Zero means no limit.
    pub max_age: Duration,
}

/// The block `gossip_lan`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct GossipLan {
    pub probe_interval: Duration,
    pub probe_timeout: Duration,
    pub suspicion_mult: u32,
    pub gossip_interval: Duration,
    pub gossip_nodes: usize,
    pub retransmit_mult: u32,
}

impl Default for GossipLan {
    fn default() -> Self {
        Self {
            probe_interval: Duration::from_secs(1),
            probe_timeout: Duration::from_millis(500),
            suspicion_mult: 4,
            gossip_interval: Duration::from_millis(200),
            gossip_nodes: 3,
            retransmit_mult: 4,
        }
    }
}

/// The settings for other datacenters.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WanConfig {
    /// `ports.serf_wan`; `None` closes the server to other datacenters.
    pub port: Option<u16>,
    pub retry_join: super::Texts,
    pub start_join: super::Texts,
    pub retry_interval: Duration,
    pub reconnect_timeout: Duration,
    /// `translate_wan_addrs`.
    pub translates: bool,
}

impl Default for WanConfig {
    fn default() -> Self {
        Self {
            port: Some(8302),
            retry_join: super::Texts::default(),
            start_join: super::Texts::default(),
            retry_interval: Duration::from_secs(30),
            reconnect_timeout: Duration::from_hours(72),
            translates: false,
        }
    }
}

/// The newer settings get their defaults.
impl From<Config> for AgentConfig {
    fn from(base: Config) -> Self {
        Self {
            base,
            has_retry_interval: false,
            dns_cache: DnsCache::default(),
            gossip_lan: GossipLan::default(),
            wan: WanConfig::default(),
            enrolment: super::EnrolmentConfig::default(),
            acl: AclConfig::default(),
            secret: super::secret::SecretConfig::default(),
            rates: super::RateConfig::default(),
            audit: super::limits::AuditConfig::default(),
            cloud: CloudConfig::default(),
            backup: super::BackupConfig::default(),
            without_effect: Vec::new(),
            lacks_interface: false,
            picks_address: false,
            files: super::LoadedFiles::default(),
        }
    }
}

impl Deref for AgentConfig {
    type Target = Config;

    fn deref(&self) -> &Config {
        &self.base
    }
}

impl DerefMut for AgentConfig {
    fn deref_mut(&mut self) -> &mut Config {
        &mut self.base
    }
}

impl AgentConfig {
    /// Loads the settings as `quorate agent` does, and returns them with their warnings. `matches`
    /// is the result of parsing the arguments with [`command()`](super::command()). On a machine
    /// without exactly one private address, a setting has to name the advertised one.
    ///
    /// # Errors
    /// Every error in the configuration.
    pub fn load(
        matches: &ArgMatches,
        check_query: QueryCheck,
    ) -> Result<(Self, Vec<String>), ConfigErrors> {
        super::load_agent(matches, check_query).map(|loaded| (loaded.config, loaded.warnings))
    }

    /// Whether the HTTPS port is served with a certificate that the cluster issues.
    #[doc(hidden)]
    pub fn awaits_https_certificate(&self) -> bool {
        let is_issued = self.enrolment.proof_kind().is_some() || self.secret.is_set();
        is_issued && self.tls_of_https().cert_file.is_none()
    }

    /// Loads the certificates of the HTTPS port.
    #[doc(hidden)]
    pub fn load_https(&self) -> Result<Tls, TlsError> {
        if self.awaits_https_certificate() && self.https_port.is_some() {
            return Tls::load_awaiting(&self.tls.of_https(&self.tls_extras), true);
        }
        Tls::load(&self.tls_of_https())
    }

    /// The listeners of the API, including an HTTPS port that awaits its certificate.
    #[doc(hidden)]
    pub fn api_ports(&self) -> Vec<ApiPort> {
        let has_certificate = self.tls_of_https().cert_file.is_some();
        self.api_ports_with(has_certificate || self.awaits_https_certificate())
    }

    /// Like [`Config::describe`], with the values of the newer settings.
    #[doc(hidden)]
    pub fn describe(&self) -> Value {
        let mut shown = Map::new();
        for setting in SETTINGS {
            if let Some(show) = setting.show {
                put(&mut shown, setting.key, show(self));
            }
        }
        Value::Object(shown)
    }

    /// Like [`Config::differences`], including the newer settings.
    #[doc(hidden)]
    pub fn differences(&self, other: &Self) -> Vec<&'static Setting> {
        let differs = |setting: &&Setting| {
            (setting.differs)(self, other)
                || setting.show.is_some_and(|show| show(self) != show(other))
        };
        SETTINGS.iter().filter(differs).collect()
    }

    /// Drops the newer settings, with a warning for each one that does not have its default.
    pub(super) fn into_base(self, warnings: &mut Vec<String>) -> Config {
        let reduced = Self::from(self.base.clone());
        warnings.extend(self.differences(&reduced).iter().map(|setting| {
            let key = setting.key;
            format!("{key} has no effect: only `quorate agent` and `AgentConfig::load` support it")
        }));
        self.base
    }
}

/// Inserts a value at a dotted path: `ports.http` becomes `{"ports": {"http": value}}`.
fn put(shown: &mut Map<String, Value>, key: &str, value: Value) {
    let Some((block, rest)) = key.split_once('.') else {
        shown.insert(key.to_owned(), value);
        return;
    };
    let block = shown
        .entry(block)
        .or_insert_with(|| Value::Object(Map::new()));
    if let Value::Object(block) = block {
        put(block, rest, value);
    }
}
