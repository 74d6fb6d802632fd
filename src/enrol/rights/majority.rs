//! Checks that a majority of the voters has this server's settings for secure join (ADR 53).
//!
//! Only the leader applies the rules, and it judges the other servers' own token. Without this check,
//! one server with a misspelt rule would take the grants from every node of that rule whenever it
//! leads, and would admit no new machine.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use data_encoding::HEXLOWER;
use quorate_base::host::lock;
use quorate_base::log::{debug, warn};
use quorate_base::tls::{Tls, sha256};
use quorate_base::types::{RaftId, Warning};
use quorate_gossip::Gossip;
use quorate_pki::HasSecret as _;
use quorate_raft::Raft;
use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::time::Instant;

use crate::Server;
use crate::policy::Policies;

/// How long the settings may differ before a server warns or hands over. Chosen: longer than a reload
/// of all servers takes.
const GRACE: Duration = Duration::from_secs(10);

/// Digests of what all servers must have alike.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Digests {
    /// Of the settings that decide who is admitted, and with which rights.
    rules: String,
    /// Of the credentials in the secret file, by their CA.
    secrets: BTreeMap<String, String>,
}

impl Digests {
    /// During a rotation the files differ in their CAs, but not in what belongs to one CA.
    fn difference(&self, other: &Self) -> Option<&'static str> {
        let is_edited = |(ca, own)| other.secrets.get(ca).is_some_and(|it| it != own);
        if self.secrets.iter().any(is_edited) {
            return Some("secret file");
        }
        (self.rules != other.rules).then_some("`secure_join.rules` or `allow_tokens`")
    }
}

impl PartialEq for Digests {
    fn eq(&self, other: &Self) -> bool {
        self.difference(other).is_none()
    }
}

/// What the result of a comparison depends on.
#[derive(Debug, PartialEq)]
struct Situation {
    own: Digests,
    is_leader: bool,
    voters: Vec<RaftId>,
    /// The generation and version of each server's announcement, which it renews for new rules.
    announcements: Vec<(u64, u64)>,
}

/// What this server has found out about its settings.
#[derive(Debug, Default)]
struct Comparison {
    /// The situation in which a majority was seen to share them.
    shared: Option<Situation>,
    /// What differs, and since when.
    difference: Option<(&'static str, Instant)>,
}

/// Compares this server's settings with those of the voters.
#[derive(Debug)]
pub struct Majority {
    policy: Arc<Policies>,
    raft: Raft,
    gossip: Gossip,
    tls: Tls,
    comparison: Mutex<Comparison>,
}

impl Majority {
    pub(crate) fn new(policy: Arc<Policies>, raft: Raft, gossip: Gossip, tls: Tls) -> Self {
        Self {
            policy,
            raft,
            gossip,
            tls,
            comparison: Mutex::default(),
        }
    }

    pub(crate) fn digests(&self) -> Digests {
        let settings = &self.policy.of_files().settings.secure_join;
        let rules = settings
            .rules
            .iter()
            .map(|it| json!([it.conditions(), it.rights()]));
        let all = json!([settings.allow_tokens, rules.collect::<Vec<_>>()]);
        Digests {
            rules: HEXLOWER.encode(&sha256(all.to_string().as_bytes())),
            secrets: self
                .tls
                .secret()
                .map_or_default(|secret| secret.checksums()),
        }
    }

    /// Whether this server may apply its rules to the nodes that have enrolled. It asks the voters
    /// in each new [`Situation`], until a majority has agreed.
    pub(crate) async fn compare_settings(&self, server: &impl Server, is_leader: bool) -> bool {
        let status = self.raft.status();
        let servers = self.gossip.servers();
        let now = Situation {
            own: self.digests(),
            is_leader,
            voters: status.voters().map(|voter| voter.id).collect(),
            announcements: servers
                .iter()
                .map(|server| (server.info.generation, server.info.version))
                .collect(),
        };
        if lock(&self.comparison).shared.as_ref() == Some(&now) {
            return true;
        } else if self.raft.contact().leader.is_none() {
            // The last comparison may have failed only because the others were gone.
            lock(&self.comparison).difference = None;
            return false;
        }
        let majority = server.digests_of_majority(now.own.clone()).await;
        let what = match &majority {
            Some((theirs, _)) => now.own.difference(theirs),
            // A follower that finds no majority may only be cut off.
            None => is_leader.then_some("`secure_join.rules`, `allow_tokens` or secret file"),
        };
        let is_shared = majority.is_some() && what.is_none();
        let since = lock(&self.comparison)
            .difference
            .map_or_else(Instant::now, |it| it.1);
        *lock(&self.comparison) = Comparison {
            shared: is_shared.then_some(now),
            difference: what.map(|what| (what, since)),
        };
        if let Some((_, voter)) = majority
            && is_leader
            && self.difference().is_some()
        {
            warn!(target: "agent.server", to = %voter,
                "handing leadership over: most servers have other settings for secure join");
            if let Err(error) = self.raft.transfer_leader(Some(voter)).await {
                debug!(target: "agent.server", %error, "cannot hand leadership over, will retry");
            }
        }
        is_shared
    }

    /// Whether a majority was seen to share this server's present settings.
    pub(crate) fn has_shared_settings(&self) -> bool {
        let own = self.digests();
        lock(&self.comparison)
            .shared
            .as_ref()
            .is_some_and(|shared| shared.own == own)
    }

    fn difference(&self) -> Option<&'static str> {
        let (what, since) = lock(&self.comparison).difference?;
        (since.elapsed() >= GRACE).then_some(what)
    }

    /// The warning that no majority has this server's settings.
    pub fn difference_warning(&self) -> Option<Warning> {
        // Without its plug-in, a rule has another digest, because its secret keys are unknown.
        if self.policy.current().plugin_warning().is_some() {
            return None;
        }
        Some(Warning::new(
            format!(
                "this server's {} differs from that of most voters, so it changes no grants of enrolled nodes",
                self.difference()?
            ),
            "Give all servers the same. Then run `quorate reload` on each.",
        ))
    }
}

#[cfg(test)]
mod tests {
    use quorate_pki::{ClusterSecret, Step};

    use super::*;

    #[test]
    fn steps_of_a_rotation_agree_but_an_edited_token_differs() {
        let of = |file: &ClusterSecret| Digests {
            rules: String::new(),
            secrets: file.checksums(),
        };
        let first = ClusterSecret::new().unwrap();
        let mut file = first.clone();
        file.rotate(false).unwrap();
        for step in [Step::Received, Step::Switched, Step::Done] {
            assert_eq!(of(&file.at(step)), of(&first));
        }
        let mut edited = file.clone();
        edited.active.management_token = "another".into();
        assert_eq!(of(&edited).difference(&of(&file)), Some("secret file"));
    }
}
