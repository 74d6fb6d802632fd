//! Describes what keeps other machines and callers out of this agent.

use std::sync::Arc;

use quorate_api::AccessControl as _;
use quorate_base::acl::DefaultPolicy;
use quorate_base::tls::Tls;
use quorate_base::types::join_with;
use quorate_cluster::Cluster;
use quorate_config::{ApiPlace, Config};
use quorate_credentials::access::Access;
use tokio::sync::watch;

#[derive(Debug, Clone)]
pub(crate) struct Protection {
    /// The settings at the start.
    pub(crate) config: Arc<Config>,
    /// A reload may change which networks can join.
    pub(crate) settings: watch::Receiver<Arc<Config>>,
    pub(crate) tls: Tls,
    pub(crate) access: Access,
}

impl Protection {
    /// The addresses beyond loopback at which the API needs neither a token nor a certificate.
    pub(crate) fn open_api(&self) -> Vec<String> {
        if self.access.default_policy() == Some(DefaultPolicy::Deny) {
            return Vec::new();
        }
        let verifies = self.config.tls_of_https().verify_incoming;
        let mut ports = self.config.api_ports();
        ports.retain(|port| !(port.is_tls && verifies));
        let open = ports.into_iter().filter_map(|port| match port.place {
            ApiPlace::Tcp(addr) if !addr.ip().is_loopback() => Some(addr.to_string()),
            ApiPlace::Tcp(_) | ApiPlace::Socket(_) => None,
        });
        open.collect()
    }

    /// Says in one line what keeps other machines out, as far as this agent knows.
    pub(crate) fn describe(&self, cluster: &Cluster) -> String {
        let has_key = cluster.gossip.keys().is_some() && self.config.encrypt_verify_incoming;
        // A client cannot see whether the servers ask for its certificate.
        let (has_tls, tls) = if cluster.is_server() {
            (self.tls.takes_tls_only(), "mutual TLS")
        } else {
            (self.tls.dials_tls(), "TLS")
        };
        let denies = self.access.default_policy() == Some(DefaultPolicy::Deny);
        let all = [
            (has_tls, tls),
            (has_key, "gossip encryption"),
            (denies, "default deny"),
        ];
        let on = all.iter().filter(|(is_on, _)| *is_on);
        let mut credentials = join_with(on.map(|(_, name)| name), ", ");
        if credentials.is_empty() {
            credentials.push_str("no credentials");
        }
        let settings = Arc::clone(&self.settings.borrow());
        let allowed = &settings.gossip_lan.allowed;
        if !allowed.is_empty() {
            format!(
                "{credentials}; only machines in {} can join",
                join_with(allowed.iter(), ", ")
            )
        } else if has_key {
            credentials
        } else {
            format!("{credentials}; any machine on a private network can join")
        }
    }
}
