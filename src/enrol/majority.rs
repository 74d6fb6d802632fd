//! Checks that a majority of the voters has this server's rules for enrolment (ADR 53).
//!
//! Only the leader applies the rules. Without this check, one server with a misspelt rule would take
//! the grants from every node of that rule whenever it leads, and would admit no new machine.

use std::time::Duration;

use data_encoding::HEXLOWER;
use serde_json::json;
use tokio::time::Instant;
use tracing::{debug, warn};

use super::{Issuer, Server};
use crate::host::lock;
use crate::tls::sha256;
use crate::why::Warning;

/// How long the rules may differ before a server warns or hands over. Chosen: longer than a reload
/// of all servers takes.
const GRACE: Duration = Duration::from_secs(10);

/// What this server has found out about its rules.
#[derive(Debug, Default)]
pub(super) struct Comparison {
    /// The rules that a majority was seen to share, and whether this server led at that time.
    shared: Option<(String, bool)>,
    differs_since: Option<Instant>,
}

impl Issuer {
    /// A digest of the settings that decide who is admitted, and with which rights.
    pub(super) fn rules_digest(&self) -> String {
        let settings = &self.policy.load().settings.secure_join;
        let rules = settings.rules.iter().map(|it| json!([it.id(), it.rights]));
        let all = json!([settings.allow_tokens, rules.collect::<Vec<_>>()]);
        HEXLOWER.encode(&sha256(all.to_string().as_bytes()))
    }

    /// Whether this server may apply its rules to the nodes that have enrolled. It asks the voters
    /// after a start, a change of the rules or a change of its role, until a majority has agreed.
    pub(super) async fn compare_rules(&self, server: &impl Server, is_leader: bool) -> bool {
        let own = Some((self.rules_digest(), is_leader));
        if lock(&self.comparison).shared == own || !server.can_compare_rules() {
            return true;
        } else if self.raft.contact().leader.is_none() {
            return false;
        }
        let majority = server.rules_of_majority(self.rules_digest()).await;
        let is_shared = majority.as_ref().map(|it| &it.0) == own.as_ref().map(|it| &it.0);
        // A follower that finds no majority may only be cut off.
        let differs = !is_shared && (is_leader || majority.is_some());
        let since = lock(&self.comparison).differs_since;
        *lock(&self.comparison) = Comparison {
            shared: own.filter(|_| is_shared),
            differs_since: differs.then(|| since.unwrap_or_else(Instant::now)),
        };
        if let Some((_, voter)) = majority.filter(|_| is_leader && self.has_other_rules()) {
            warn!(target: "agent.server", to = %voter,
                "handing leadership over: most servers have other rules for enrolment");
            if let Err(error) = self.raft.transfer_leader(Some(voter)).await {
                debug!(target: "agent.server", %error, "cannot hand leadership over, will retry");
            }
        }
        is_shared
    }

    fn has_other_rules(&self) -> bool {
        let since = lock(&self.comparison).differs_since;
        since.is_some_and(|it| it.elapsed() >= GRACE)
    }

    /// The warning that no majority has this server's rules.
    pub(crate) fn rules_warning(&self) -> Option<Warning> {
        self.has_other_rules().then(|| {
            Warning::new(
                "no majority of the voters has this server's `secure_join.rules` and \
                 `secure_join.allow_tokens`, so it changes no grants of enrolled nodes",
                "Give all servers the same values, and run `quorate reload` on each.",
            )
        })
    }
}
