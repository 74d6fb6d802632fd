//! Creates, lists and deletes one-time join tokens.

use std::sync::Arc;
use std::time::Duration;

use data_encoding::HEXLOWER;
use quorate_api::NodeError;
use quorate_base::acl::NodeRights;
use quorate_base::host::Clock;
use quorate_base::telemetry::rfc3339;
use quorate_base::tls::{Tls, sha256};
use quorate_base::types::JoinTokenText;
use quorate_base::types::duration::millis;
use quorate_raft::Raft;
use quorate_state::State;
use quorate_state::enrolment::{Change, Digest, JoinToken};

use super::invalid;
use crate::answer::ListedToken;
use crate::policy::Policies;
use crate::trust::{pin, token_keys};
use crate::{Nodes, Server};

/// The longest life of a join token, as in kubeadm by default.
const TOKEN_TTL_MAX: Duration = Duration::from_hours(24);

/// The join tokens in the state.
#[derive(Debug)]
pub(crate) struct JoinTokens {
    policy: Arc<Policies>,
    raft: Raft,
    clock: Arc<Clock>,
    tls: Tls,
    nodes: Arc<Nodes>,
}

impl JoinTokens {
    pub(crate) fn new(
        policy: Arc<Policies>,
        raft: Raft,
        clock: Arc<Clock>,
        tls: Tls,
        nodes: Arc<Nodes>,
    ) -> Self {
        Self {
            policy,
            raft,
            clock,
            tls,
            nodes,
        }
    }

    /// The join tokens that can still be used.
    fn tokens<'s>(&self, state: &'s State) -> impl Iterator<Item = (&'s Digest, &'s JoinToken)> {
        let tokens = state.enrolment().tokens(self.clock.now_ms());
        tokens.filter(|(key, _)| token_keys(&self.tls, **key).contains(key))
    }

    pub(crate) fn list(&self) -> Vec<ListedToken> {
        let state = self.raft.shared_state();
        let show = |(digest, token)| {
            show_token(
                digest,
                token,
                state.granted_by(digest).cloned().unwrap_or_default(),
            )
        };
        self.tokens(&state).map(show).collect()
    }

    pub(crate) async fn delete(&self, server: &impl Server, id: &str) -> Result<(), NodeError> {
        let state = self.raft.shared_state();
        let found = self.tokens(&state).find(|(digest, _)| id_of(digest) == id);
        let (digest, _) = found.ok_or_else(|| invalid("no join token has this id"))?;
        self.nodes.write(server, Change::DeleteToken(*digest)).await
    }

    pub(crate) async fn create(
        &self,
        server: &impl Server,
        ttl: Duration,
        uses: u32,
        name: &str,
        is_prefix: bool,
        rights: NodeRights,
    ) -> Result<ListedToken, NodeError> {
        let token = join_token(self.clock.now_ms(), ttl, uses, name, is_prefix)?;
        rights.check().map_err(NodeError::Invalid)?;
        if !self.policy.current().settings.secure_join.allow_tokens {
            return Err(invalid("set secure_join.allow_tokens on the servers first"));
        }
        let text = JoinTokenText {
            secret: JoinTokenText::mark(rand::random()),
            pin: pin(&self.tls)?,
        };
        let keys = token_keys(&self.tls, sha256(&text.secret));
        let digest = keys.first().copied().unwrap_or_default();
        let mut shown = show_token(&digest, &token, rights.clone());
        let change = Change::AddGrantingToken(digest, token, rights);
        self.nodes.write(server, change).await?;
        shown.token = Some(text.reveal());
        Ok(shown)
    }
}

pub(super) fn id_of(digest: &Digest) -> String {
    HEXLOWER.encode(digest.get(..8).unwrap_or_default())
}

fn join_token(
    now_ms: u64,
    ttl: Duration,
    uses: u32,
    name: &str,
    is_prefix: bool,
) -> Result<JoinToken, NodeError> {
    if ttl.is_zero() || ttl > TOKEN_TTL_MAX || uses == 0 || name.len() > 128 {
        return Err(invalid(
            "a join token needs a TTL of at most 24h, at least one use, and a name of at most 128 \
             bytes",
        ));
    }
    Ok(JoinToken {
        expires_ms: now_ms + millis(ttl),
        uses,
        name: name.to_lowercase(),
        is_prefix,
    })
}

fn show_token(digest: &Digest, token: &JoinToken, rights: NodeRights) -> ListedToken {
    let name = token.name.clone();
    let (node, node_prefix) = if token.is_prefix {
        (String::new(), name)
    } else {
        (name, String::new())
    };
    ListedToken {
        id: id_of(digest),
        expiration_time: rfc3339(token.expires_ms),
        uses: token.uses,
        node,
        node_prefix,
        grants: rights.into(),
        token: None,
    }
}
