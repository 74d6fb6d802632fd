//! Settings with which servers take their credentials from one secret.

use quorate_base::acl::DefaultPolicy;
use quorate_pki::ClusterSecret;
use serde_json::Value;

use super::Kind;
use super::field::{Field, Plain as _};
use super::reader::Reader;
use crate::secret::SecretCommand;
use crate::{Mode, mask};

settings! {
    /// On servers: the file from `quorate secure-join init`. It turns on mutual TLS, gossip
    /// encryption, default deny and join tokens. A running server notices a rotated file.
    "secure_join.secret_file" => secret.file, flag("secret-file"), never_empty;

    /// Instead of secret_file: a program, with its arguments, that prints the secret file. A running
    /// server runs it again at a reload, every 15 minutes, and when another server has a newer file.
    "secure_join.secret_command" => secret.command = |it| Vec::read(it).map(SecretCommand),
        never_empty;

    /// Instead of secret_file: the text of that file.
    "secure_join.secret" => secret.content = |it| it.parse(|text| ClusterSecret::parse(text.as_bytes())),
        secret, never_empty, reloaded;
}

impl Field for SecretCommand {
    const KIND: Kind = Kind::List;

    fn show(&self) -> Value {
        let arguments = self.0.iter().skip(1).map(|_| mask::HIDDEN);
        let words = std::iter::once(self.shown()).chain(arguments);
        (!self.0.is_empty())
            .then(|| words.collect::<Value>())
            .into()
    }
}

/// Turns on what the secret implies. An ACL setting that the operator has stated stays.
pub(super) fn check(it: &mut Reader<'_>) {
    let (config, merged) = (&mut it.config, it.merged);
    if !config.secret.is_set() {
        return;
    }
    let rpc = &mut config.tls.internal_rpc;
    let switches = [
        &mut rpc.verify_incoming,
        &mut rpc.verify_outgoing,
        &mut rpc.verify_server_hostname,
    ];
    let was = switches.map(|switch| switch.replace(true));
    if !merged.is_stated("acl.enabled") {
        config.acl.enabled = true;
    }
    if !merged.is_stated("acl.default_policy") {
        config.acl.default = DefaultPolicy::Deny;
    }
    if !merged.is_stated("acl.enable_token_replication") {
        config.acl.replicates_tokens = true;
    }
    if !merged.is_stated("secure_join.allow_tokens") {
        config.enrolment.secure_join.allow_tokens = config.mode == Mode::Server;
    }
    let conflicts = [
        (
            config.mode != Mode::Server,
            "the secret file is only for servers",
            "if this is a server, set server = true; give a client a join token or secure_join.ca_digest",
        ),
        (
            config.secret.sources() > 1,
            "secure_join.secret_file, secret_command and secret exclude each other",
            "set one of them",
        ),
        (
            was.contains(&Some(false)),
            "the secret file turns on mutual TLS, which tls.internal_rpc turns off",
            "remove its verify settings",
        ),
    ];
    it.report.conflicts(conflicts);
    warn_of_overrides(it);
}

/// Warns of settings that keep a part of the secret file from taking effect.
fn warn_of_overrides(it: &mut Reader<'_>) {
    if it.config.acl.default_policy() != Some(DefaultPolicy::Deny) {
        it.report.warn(
            "the secret file does not turn on default deny, because acl.enabled or \
             acl.default_policy says otherwise",
        );
    }
    if it.config.tls_of_rpc().cert_file.is_some() {
        it.report.warn(
            "the server port shows cert_file, and no certificate from the secret file; a \
             certificate that is meant for the API belongs into tls.https",
        );
    }
}
