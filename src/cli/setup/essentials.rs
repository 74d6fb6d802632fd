//! What a member of a cluster must not lose when a run of `setup` forgets a flag.

use std::collections::BTreeSet;
use std::path::PathBuf;

use quorate_base::acl::DefaultPolicy;
use quorate_base::types::join_with;
use quorate_cluster::membership::cluster_id::is_member;
use quorate_config::{Config, JoinRule, Mode, ProofKind};
use serde::{Deserialize, Serialize};

const DEFAULT_DENY: &str = "default-deny";

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Essentials {
    is_server: bool,
    datacenter: String,
    data_dir: Option<PathBuf>,
    has_credentials: bool,
    /// The protections, stores and rules, under the names that `-drop` takes.
    safeguards: BTreeSet<String>,
}

impl Essentials {
    pub(super) fn of(config: &Config) -> Self {
        Self {
            is_server: config.mode == Mode::Server,
            datacenter: config.datacenter.to_string(),
            data_dir: config.data_dir.clone(),
            has_credentials: config.secret.is_set() || config.enrolment.proof_kind().is_some(),
            safeguards: safeguards(config),
        }
    }

    /// Refuses settings that would take a member out of its cluster, or end a safeguard that is not
    /// among the `dropped`.
    pub(super) fn check_next(&self, next: &Self, dropped: &[String]) -> Result<(), String> {
        let Some(data_dir) = self.data_dir.as_deref().filter(|dir| is_member(dir)) else {
            return Ok(());
        };
        let rules = [
            (self.is_server && !next.is_server, "lacks -server"),
            (self.data_dir != next.data_dir, "has another -data-dir"),
            (
                self.datacenter != next.datacenter,
                "has another -datacenter",
            ),
            (
                self.has_credentials && !next.has_credentials,
                "lacks its -secret-file, -join-token-file or -ca-digest",
            ),
        ];
        if let Some((_, what)) = rules.into_iter().find(|(is_broken, _)| *is_broken) {
            return Err(format!(
                "this machine is a member of a cluster in {} with its data in {}, and the new \
                 configuration {what}. Each run has to state all flags. If you mean the change, \
                 first run `quorate setup -remove`, which deletes that data",
                self.datacenter,
                data_dir.display()
            ));
        }
        let lost = self.safeguards.difference(&next.safeguards);
        let lost: Vec<_> = lost.filter(|name| !dropped.contains(name)).collect();
        if lost.is_empty() {
            return Ok(());
        }
        let flags = lost
            .iter()
            .map(|name| format!("-drop={}", shlex::try_quote(name).unwrap_or_default()));
        Err(format!(
            "the new configuration ends what this member has now: {}. Each run has to state all flags \
             and files. If you mean the change, add {}",
            join_with(lost.iter(), ", "),
            join_with(flags, " ")
        ))
    }

    /// Refuses a new server that a stranger could join or read.
    pub(super) fn check_protected(&self) -> Result<(), String> {
        let needed = ["encrypt", "verify-incoming", DEFAULT_DENY];
        let is_member = self.data_dir.as_deref().is_some_and(is_member);
        if !self.is_server || is_member || needed.iter().all(|name| self.safeguards.contains(*name))
        {
            return Ok(());
        }
        Err("this new server lacks mutual TLS, gossip encryption or default deny, so whoever reaches it \
             could read or change its data. For a new cluster, run `quorate secure-join init \
             cluster.secret` once, and give all servers -secret-file=cluster.secret. For an open \
             cluster, add -insecure"
            .to_owned())
    }

    /// Whether the agent would start with these settings again, after it has run with the `next`. A
    /// server that has denied by default refuses to go back.
    pub(super) fn can_return_from(&self, next: &Self) -> bool {
        let denies = |settings: &Self| settings.safeguards.contains(DEFAULT_DENY);
        !next.is_server || denies(self) || !denies(next)
    }
}

fn safeguards(config: &Config) -> BTreeSet<String> {
    let (is_server, proof) = (config.mode == Mode::Server, config.enrolment.proof_kind());
    // The secret file or the servers supply these, so that no setting shows them.
    let gets_certificate = config.secret.is_set() || proof.is_some();
    let gets_acls = proof.is_some_and(|kind| kind != ProofKind::AclToken);
    let gets_key = config.secret.is_set() || gets_acls;
    let tls = config.tls_of_rpc();
    let all = [
        ("encrypt", gets_key || config.encrypt.is_some()),
        ("verify-outgoing", gets_certificate || tls.verify_outgoing),
        (
            "verify-server-hostname",
            gets_certificate || tls.verify_server_hostname,
        ),
        (
            "verify-incoming",
            is_server && (gets_certificate || tls.verify_incoming),
        ),
        (
            DEFAULT_DENY,
            gets_acls || config.acl.default_policy() == Some(DefaultPolicy::Deny),
        ),
        ("allowed-cidrs", !config.gossip_lan.allowed.is_empty()),
        ("backups", config.backup.locations().next().is_some()),
        (
            "audit",
            config.audit.sink(config.data_dir.as_deref()).is_some(),
        ),
    ];
    let rules = config.enrolment.secure_join.rules.iter();
    let rules = rules.map(|rule| match rule {
        JoinRule::Token(rule) => format!("rule:{}", rule.group),
        JoinRule::Platform(rule) => format!("rule:{}", rule.describe()),
    });
    let names = all.into_iter().filter(|(_, is_on)| *is_on);
    names
        .map(|(name, _)| name.to_owned())
        .chain(rules)
        .collect()
}
