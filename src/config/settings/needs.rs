//! What a setting may need in order to have an effect. Rows of the table name these with `needs`.
//!
//! Settings that only tune a server, such as `performance.raft_multiplier`, do not need [`SERVER`],
//! because servers and clients commonly share a file.

use quorate_autojoin::cloud::{META_REGION, META_ZONE};

use crate::{ApiPlace, Config, Mode, ProofKind, RateMode};

/// A condition on the rest of the configuration.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Need {
    /// Completes the sentence "KEY has no effect ...".
    pub(crate) when: &'static str,
    pub(super) is_met: fn(&Config) -> bool,
    /// A setting with which the operator can say that the feature is off on purpose. Templates for
    /// Consul write all settings of a feature beside such a switch, and that is no mistake.
    pub(super) switch: Option<&'static str>,
    /// Replaces "has no effect" for a setting that keeps a part of its effect.
    pub(crate) consequence: Option<&'static str>,
}

impl Need {
    const fn new(when: &'static str, is_met: fn(&Config) -> bool) -> Self {
        Self {
            when,
            is_met,
            switch: None,
            consequence: None,
        }
    }

    const fn unless_stated(mut self, switch: &'static str) -> Self {
        self.switch = Some(switch);
        self
    }
}

pub(super) const SERVER: Need = Need::new("on a client", |config| config.mode == Mode::Server);

pub(super) const CLIENT: Need = Need::new("on a server", |config| config.mode == Mode::Client);

pub(super) const CLOUD: Need = Need::new("without cloud.enabled", |config| config.cloud.enabled);

/// Only a cloud can confirm that the old servers are gone. Elsewhere an operator has to.
pub(super) const CLOUD_FOR_RESTORE: Need = Need {
    consequence: Some("waits for an operator"),
    ..Need::new(
        "without cloud.enabled (set that to false if this is intended)",
        CLOUD.is_met,
    )
    .unless_stated("cloud.enabled")
};

pub(super) const ZONE: Need = Need::new("without cloud.enabled or locality.zone", |config| {
    config.cloud.enabled || config.cloud.zone.is_some()
});

pub(super) const ZONE_TAG: Need = Need::new(
    "without a node_meta entry of that name (cloud.enabled adds quorate-zone)",
    |config| {
        let tag = config.autopilot.redundancy_zone_tag.as_str();
        let is_added = config.cloud.enabled && [META_ZONE, META_REGION].contains(&tag);
        is_added || config.node_meta.contains_key(tag) || config.mode == Mode::Client
    },
);

pub(super) const JOIN_ENTRY: Need = Need::new("without retry_join", |config| {
    let enrolment_servers = &config.enrolment.auto_config.server_addresses;
    !(config.retry_join.is_empty() && config.start_join.is_empty() && enrolment_servers.is_empty())
});

pub(super) const WAN_PORT: Need = Need::new("while ports.serf_wan is -1", |config| {
    config.wan.port.is_some()
});

/// An enrolled client takes the ACL settings of its servers.
pub(super) const ACLS: Need = Need::new("without acl.enabled", |config| {
    config.acl.enabled || config.enrolment.proof_kind().is_some()
})
.unless_stated("acl.enabled");

pub(super) const PRIMARY: Need = Need::new("without primary_datacenter", |config| {
    config.acl.primary.is_some()
});

pub(super) const CLOUD_IDENTITY: Need = Need::new("without secure_join.enabled", |config| {
    config.enrolment.secure_join.enabled
        || config.enrolment.proof_kind() == Some(ProofKind::Platform)
});

pub(super) const ADMISSION: Need = Need::new(
    "without secure_join.rules or secure_join.allow_tokens",
    |config| config.enrolment.admits_nodes() || config.secret.is_set(),
);

/// The additional names go into the certificate whichever way the client enrols.
pub(super) const ENROLMENT: Need = Need::new(
    "without secure_join, auto_encrypt.tls or auto_config",
    |config| config.enrolment.proof_kind().is_some() || config.mode == Mode::Server,
);

pub(super) const AUTO_CONFIG: Need = Need::new("without auto_config.enabled", |config| {
    config.enrolment.auto_config.enabled
})
.unless_stated("auto_config.enabled");

pub(super) const SERVERS_CA: Need = Need::new("without ca_file", |config| {
    config.tls_of_rpc().ca_file.is_some() || !config.enrolment.secure_join.ca_digests.0.is_empty()
});

pub(super) const SERVER_CERTIFICATE: Need = Need::new(
    "without a secret file, or ca_file and cert_file",
    |config| {
        let tls = config.tls_of_rpc();
        config.secret.is_set() || (tls.ca_file.is_some() && tls.cert_file.is_some())
    },
);

pub(super) const TLS_FILES: Need = Need::new("without ca_file or cert_file", |config| {
    let tls = config.tls_of_rpc();
    tls.ca_file.is_some() || tls.cert_file.is_some()
});

pub(super) const HTTPS_PORT: Need =
    Need::new("without ports.https", |config| config.https_port.is_some())
        .unless_stated("ports.https");

pub(super) const HTTPS_CERTIFICATE: Need =
    Need::new("without cert_file and key_file in tls.https", |config| {
        config.https_port.is_none()
            || config.tls_of_https().cert_file.is_some()
            || config.awaits_https_certificate()
    });

pub(super) const UNIX_SOCKET: Need =
    Need::new("without a unix socket in addresses.http", |config| {
        let ports = config.api_ports();
        ports
            .iter()
            .any(|port| matches!(port.place, ApiPlace::Socket(_)))
    });

pub(super) const WEB_PAGE: Need =
    Need::new("without ui_config.enabled", |config| config.ui.enabled)
        .unless_stated("ui_config.enabled");

/// A recursor whose name does not resolve has a warning of its own.
pub(super) const RECURSORS: Need = Need::new("without recursors", |config| {
    !config.dns.recursors.is_empty()
})
.unless_stated("recursors");

pub(super) const DNS_CACHE: Need = Need::new("without dns_config.use_cache", |config| {
    config.dns.use_cache
})
.unless_stated("dns_config.use_cache");

pub(super) const PREFER_ZONE: Need = Need::new("without dns_config.prefer_zone", |config| {
    config.dns.prefer_zone
});

pub(super) const BACKUPS: Need = Need::new("without backup.url", |config| {
    config.backup.locations().next().is_some() || config.mode == Mode::Client
});

pub(super) const LOG_FILE: Need = Need::new("without log_file", |config| config.log_file.is_some());

pub(super) const SYSLOG: Need = Need::new("without enable_syslog", |config| config.enable_syslog)
    .unless_stated("enable_syslog");

pub(super) const RPC_RATE: Need = Need::new("without limits.rpc_rate", |config| {
    config.rates.rpc_rate.is_some()
});

pub(super) const RATE_MODE: Need = Need::new(
    "without limits.request_limits.mode = \"enforcing\"",
    |config| {
        let rates = &config.rates;
        // A rate of zero asks for no limit.
        rates.mode != RateMode::Disabled
            || (rates.read_rate.is_none() && rates.write_rate.is_none())
    },
);

pub(super) const REQUEST_RATE: Need = Need::new("without read_rate or write_rate", |config| {
    config.rates.read_rate.is_some() || config.rates.write_rate.is_some()
});

pub(super) const AUDIT: Need = Need::new("without audit.enabled", |config| config.audit.enabled);

pub(super) const DOGSTATSD: Need = Need::new("without telemetry.dogstatsd_addr", |config| {
    config.telemetry.dogstatsd.is_some()
});
