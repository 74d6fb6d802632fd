//! Settings of ACLs.

use quorate_base::acl::DefaultPolicy;

use super::needs::{ACLS, PRIMARY};
use super::reader::Reader;
use crate::{ConfigError, DownPolicy, Mode, ProofKind};

settings! {
    /// Enforce access control lists. Clients follow their servers.
    "acl.enabled" => acl.enabled;

    /// What a token may do where it has no rule: allow or deny. A server with acl.enabled must state
    /// it, unless it has a secret file.
    "acl.default_policy" => acl.default = |it| it.parse(default_policy), default("allow"),
        was(&["acl_default_policy"]), never_empty;

    /// How a client treats a token that it cannot check because no server answers. With
    /// extend-cache, it keeps using the token's cached rights after they expire. With async-cache,
    /// it does the same, and also refreshes expired rights in the background so that requests need
    /// not wait. With deny it refuses the request, and with allow it permits the request. On the
    /// servers of a secondary datacenter, deny refuses global tokens while the primary does not
    /// answer.
    "acl.down_policy" => acl.down_policy = |it| it.parse(down_policy), default("extend-cache"),
        was(&["acl_down_policy"]), never_empty, needs(&[ACLS]);

    /// How long a client caches a token for its own endpoints.
    "acl.token_ttl" => acl.token_ttl, default("30s"), was(&["acl_ttl"]), needs(&[ACLS]);

    /// How long a client caches the policies of a token.
    "acl.policy_ttl" => acl.policy_ttl, default("30s"), needs(&[ACLS]);

    /// How long a client caches a token that has roles.
    "acl.role_ttl" => acl.role_ttl, default("0s"), needs(&[ACLS]);

    /// Let a token list the keys below a prefix only if it has list access there; read access is
    /// not enough.
    "acl.enable_key_list_policy" => acl.guards_key_lists, default("false"),
        was(&["acl_enable_key_list_policy"]), needs(&[ACLS]);

    /// Tokens that are set through the API are stored, and override those in acl.tokens until these
    /// are edited. With true they also outlast such an edit, and with false they are not stored.
    "acl.enable_token_persistence" => acl.persists_tokens;

    /// The datacenter that holds the ACL policies, roles and global tokens for all linked
    /// datacenters. By default each datacenter has its own ACLs.
    "primary_datacenter" => acl.primary = |it| it.text().map(str::to_lowercase),
        was(&["acl_datacenter"]), weaker_if_empty;

    /// In a secondary datacenter, copy all global tokens from the primary, not only those in use in
    /// the secondary. Setting secure_join.secret_file turns this on.
    "acl.enable_token_replication" => acl.replicates_tokens, default("false"),
        was(&["enable_acl_replication"]), needs(&[ACLS, PRIMARY]);

    /// Former name of acl.tokens.initial_management.
    "acl.tokens.master" => acl.initial_management, secret, weaker_if_empty, needs(&[ACLS]);

    /// A management token that the leader creates if it is missing. While it is set, that token
    /// cannot be deleted.
    "acl.tokens.initial_management" => acl.initial_management, secret, was(&["acl_master_token"]),
        weaker_if_empty, needs(&[ACLS]);

    /// The token for requests that have none.
    "acl.tokens.default" => acl.tokens.default, secret, reloaded, was(&["acl_token"]);

    /// The token with which the agent registers its node, and removes services and checks.
    "acl.tokens.agent" => acl.tokens.agent, secret, reloaded, was(&["acl_agent_token"]);

    /// Former name of acl.tokens.agent_recovery.
    "acl.tokens.agent_master" => acl.tokens.agent_recovery, secret, reloaded, needs(&[ACLS]);

    /// A token for this agent's own endpoints that works even when no server answers. Defaults to a
    /// random token, stored in the file agent-recovery-token in the data directory.
    "acl.tokens.agent_recovery" => acl.tokens.agent_recovery, secret, reloaded,
        was(&["acl_agent_master_token"]), needs(&[ACLS]);

    /// The token for services and checks in configuration files that have none.
    "acl.tokens.config_file_service_registration" => acl.tokens.config_file, secret, reloaded;

    /// The token for all DNS queries.
    "acl.tokens.dns" => acl.tokens.dns, secret, reloaded;

    /// The token with which the servers of a secondary datacenter copy all policies and roles. It
    /// needs acl:write in the primary. Defaults to the management token in secure_join.secret_file.
    "acl.tokens.replication" => acl.tokens.replication, secret, reloaded,
        was(&["acl_replication_token"]), needs(&[ACLS, PRIMARY]);
}

fn default_policy(word: &str) -> Result<DefaultPolicy, &'static str> {
    let mut all = [DefaultPolicy::Allow, DefaultPolicy::Deny].into_iter();
    let found = all.find(|it| it.as_str() == word);
    found.ok_or("is not a default policy; use allow or deny")
}

fn down_policy(word: &str) -> Result<DownPolicy, &'static str> {
    let found = DownPolicy::from_word(word).filter(|policy| policy.as_str() == word);
    found.ok_or("is not a down policy; use extend-cache, async-cache, deny or allow")
}

/// Makes sure that a configuration that asks for access control gets it, or says what is missing.
pub(super) fn check(it: &mut Reader<'_>) {
    let is_unset = !it.config.acl.enabled && it.merged.find("acl.enabled").is_none();
    if it.config.acl.default == DefaultPolicy::Deny && is_unset {
        it.config.acl.enabled = true;
        it.report
            .warn("acl.default_policy = \"deny\" switches ACLs on; set acl.enabled to say so");
    }
    it.config.acl.is_stated = if it.config.acl.enabled {
        it.merged.is_stated("acl.default_policy") && it.merged.text("acl.default_policy").is_some()
    } else {
        it.merged.is_stated("acl.enabled") || it.merged.is_stated("acl.default_policy")
    };
    let config = &it.config;
    let is_server = config.mode == Mode::Server && !config.dev;
    if is_server && config.acl.enabled && !config.acl.is_stated && !config.secret.is_set() {
        it.report.error(ConfigError::Conflict {
            text: "a server with acl.enabled must state acl.default_policy".to_owned(),
            from: "write \"deny\" to protect the cluster, or \
                   \"allow\" to let callers without a token read and write everything; the older \
                   acl_datacenter also turns ACLs on"
                .to_owned(),
        });
    }
}

/// Refuses an empty gossip key or management token in a configuration that asks for protection,
/// unless something else supplies it. Others keep Consul's meaning.
pub(super) fn check_empty_secrets(it: &mut Reader<'_>) {
    let (config, merged) = (&it.config, it.merged);
    let is_asked = |key| merged.is_on(key) && merged.places(key) != ["default"];
    let tls = config.tls_of_rpc();
    let gets_key = config
        .enrolment
        .proof_kind()
        .is_some_and(|it| it != ProofKind::AclToken);
    let needs_key = !gets_key
        && (config.acl.enabled
            || tls.verify_incoming
            || tls.verify_outgoing
            || is_asked("encrypt_verify_incoming")
            || is_asked("encrypt_verify_outgoing"));
    let needs_token = config.acl.enabled
        && config.mode == Mode::Server
        && config.acl.initial_management.is_none();
    let first_caller = "the first caller of `acl bootstrap` would get all rights";
    for (key, is_needed, result) in [
        ("encrypt", needs_key, "anyone could join the gossip"),
        ("acl.tokens.master", needs_token, first_caller),
        ("acl.tokens.initial_management", needs_token, first_caller),
    ] {
        let is_empty = merged.find(key).is_some() && merged.text(key).is_none();
        if is_empty && is_needed && !config.secret.is_set() {
            let hint = format!("{result}; give it a value, or remove it");
            it.report.error(ConfigError::Missing { key, hint });
        }
    }
}
