//! What stands for an enrolled node's token in another datacenter (ADR 50).
//!
//! The node's token is a local one, so only its own servers know its rights. They send those rights
//! along with a read. A pass is no secret: it counts only from a server with a certificate, and it
//! never grants more than reading the catalog.

use aws_lc_rs::digest::{SHA256, digest};
use data_encoding::BASE64;
use serde::{Deserialize, Serialize};

use super::{ApiCaller, Grant, Level, Resource, Rule, Secret};

/// The start of a pass in the place of a token. No stored token starts like that.
const PREFIX: &str = "\0pass:";

/// What tells whether two datacenters belong to one operator.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Realm {
    /// The primary datacenter, which may be the own one.
    primary: String,
    /// The digests of the servers' tokens in the secret file. It has two during a rotation.
    files: Vec<Vec<u8>>,
}

impl Realm {
    pub fn new<'a>(primary: &str, server_tokens: impl IntoIterator<Item = &'a Secret>) -> Self {
        let hash = |it: &Secret| digest(&SHA256, it.expose().as_bytes()).as_ref().to_vec();
        Self {
            primary: primary.to_owned(),
            files: server_tokens.into_iter().map(hash).collect(),
        }
    }
}

/// The rights of an enrolled node, as its own server states them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pass {
    realm: Realm,
    rules: Vec<Rule>,
}

impl Pass {
    pub fn new(realm: Realm, grant: &Grant) -> Self {
        let rules = reads_of(grant.sources.iter().flat_map(|source| &*source.rules));
        Self { realm, rules }
    }

    /// Whether the caller's token has the form of a pass, valid or not.
    pub fn is_shown_by(caller: &ApiCaller) -> bool {
        caller.secret().starts_with(PREFIX)
    }

    /// The pass that a server has sent.
    pub fn of(caller: &ApiCaller) -> Option<Self> {
        let text = caller.secret().strip_prefix(PREFIX);
        let bytes = BASE64.decode(text.filter(|_| caller.is_server)?.as_bytes());
        postcard::from_bytes(&bytes.ok()?).ok()
    }

    pub fn to_secret(&self) -> Secret {
        // Encoding into a `Vec` cannot fail.
        let text = BASE64.encode(&postcard::to_allocvec(self).unwrap_or_default());
        format!("{PREFIX}{text}").as_str().into()
    }

    /// The rules that apply in a datacenter; `None` if it has neither the sender's primary nor its
    /// secret file.
    pub fn rules_in(&self, realm: &Realm) -> Option<Vec<Rule>> {
        let shares_file = self.realm.files.iter().any(|it| realm.files.contains(it));
        (shares_file || self.realm.primary == realm.primary).then(|| reads_of(&self.rules))
    }
}

/// What these rules say about reading nodes, services and prepared queries.
fn reads_of<'a>(rules: impl IntoIterator<Item = &'a Rule>) -> Vec<Rule> {
    use Resource::{Node, Query, Service};
    let read = |rule: &Rule| Rule {
        level: match rule.level {
            Level::Deny => Level::Deny,
            Level::Read | Level::List | Level::Write => Level::Read,
        },
        ..rule.clone()
    };
    let of_catalog = |rule: &&Rule| matches!(rule.resource, Node | Query | Service);
    rules.into_iter().filter(of_catalog).map(read).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn realm(primary: &str, tokens: &[&str]) -> Realm {
        let tokens: Vec<Secret> = tokens.iter().map(|it| (*it).into()).collect();
        Realm::new(primary, &tokens)
    }

    fn pass(rules: Vec<Rule>) -> Pass {
        let realm = realm("dc1", &["old", "new"]);
        Pass { realm, rules }
    }

    #[test]
    fn pass_counts_only_from_a_server() {
        let mut caller = ApiCaller::with_token(pass(Vec::new()).to_secret().expose());
        assert!(Pass::is_shown_by(&caller) && Pass::of(&caller).is_none());
        caller.is_server = true;
        assert_eq!(Pass::of(&caller), Some(pass(Vec::new())));
    }

    #[test]
    fn pass_counts_only_with_the_same_primary_or_secret_file() {
        let counts = |primary, tokens| pass(Vec::new()).rules_in(&realm(primary, tokens)).is_some();
        assert!(counts("dc1", &[]) && counts("dc2", &["new"]));
        assert!(!counts("dc2", &[]) && !counts("dc2", &["other"]));
    }

    #[test]
    fn receiver_takes_only_reads_of_the_catalog_whatever_the_sender_states() {
        let hidden = Rule::new(Resource::Service, "vault", Level::Deny);
        let all = Resource::ALL.map(|it| Rule::new(it, "", Level::Write));
        let sent = pass(all.into_iter().chain([hidden.clone()]).collect());
        let reads = [Resource::Node, Resource::Query, Resource::Service];
        let reads = reads.map(|it| Rule::new(it, "", Level::Read));
        let wanted = reads.into_iter().chain([hidden]).collect();
        assert_eq!(sent.rules_in(&realm("dc1", &[])), Some(wanted));
    }

    #[test]
    fn bytes_of_a_pass_are_pinned() {
        quorate_formats::pin::<Pass>("pass");
    }
}
