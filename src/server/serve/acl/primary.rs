//! Answers the pulls of secondary datacenters, at the primary's leader.
//!
//! A pull needs no permission for the tokens that it names: whoever knows a secret may see its rules.

use std::time::Duration;

use quorate_api::{NodeError, ROW_BYTES};
use quorate_base::acl::{ApiCaller, Kind, Level, Resource, Secret};
use quorate_base::types::ClusterId;
use quorate_raft::Freshness;
use quorate_state::State;
use quorate_state::acl::{ListFilter, Lookup, Offer, Pull, Question, Scope};
use tokio::time::{Instant, sleep, timeout_at};

use super::replica::Replica;
use crate::protocol::Response;
use crate::serve::reads::{Rejection, barrier};

/// How many tokens one pull may name: 4 MB on the wire.
const NAMED_MAX: usize = 100_000;

/// The pause before a waiting pull looks again. It bounds the work while local tokens come and go.
const PAUSE: Duration = Duration::from_millis(100);

impl Replica {
    /// Answers a secondary at once.
    pub(crate) async fn answer(
        &self,
        cluster: Option<ClusterId>,
        question: &Question,
    ) -> Result<Response, Rejection> {
        barrier(&self.raft, Freshness::Lease).await?;
        let cluster = cluster.ok_or(Response::NotLeader)?;
        let state = self.raft.shared_state();
        match question {
            Question::Differences(asked) => {
                self.check(&asked.pull).map_err(NodeError::Failed)?;
                let scope = self.allowed(&asked.pull);
                let asked = asked.clone();
                let bytes = bytes_of(&state, scope, &asked.pull);
                let work = move || Ok(Box::new(state.piece(cluster, scope, &asked)));
                let piece = self.workers.run(bytes, work).await?;
                Ok(Response::AclPiece(piece))
            }
            Question::Inherited(meant, digests) => Ok(Response::AclInherited(
                (state.acls().inherited(digests)).filter(|_| *meant == cluster),
            )),
        }
    }

    /// Waits until the objects differ from those that the secondary knows.
    pub(crate) async fn offer(
        &self,
        cluster: Option<ClusterId>,
        pull: &Pull,
    ) -> Result<Offer, Rejection> {
        barrier(&self.raft, Freshness::Lease).await?;
        let cluster = cluster.ok_or(Response::NotLeader)?;
        self.check(pull).map_err(NodeError::Failed)?;
        let any_object = Lookup::List(Kind::Token, ListFilter::default());
        let watch = self.raft.watch([any_object.into()]);
        let deadline = Instant::now() + pull.wait;
        loop {
            let state = self.raft.shared_state();
            let scope = self.allowed(pull);
            let bytes = bytes_of(&state, scope, pull);
            let asked = pull.clone();
            let work = move || Ok(state.offer(cluster, scope, &asked));
            let offer = self.workers.run(bytes, work).await?;
            if pull.known != Some(offer.fingerprint) {
                return Ok(offer);
            }
            tokio::select! {
                changed = timeout_at(deadline, watch.changed()) => if changed.is_err() {
                    return Ok(offer);
                },
                () = self.raft.lost_quorum() => return Err(Response::NotLeader),
            }
            sleep(PAUSE).await;
        }
    }

    fn check(&self, pull: &Pull) -> Result<(), String> {
        let own = &self.guard.datacenter;
        if let Some(primary) = self.primary() {
            return Err(format!(
                "{own} is no primary: its own primary_datacenter is {primary}"
            ));
        } else if self.guard.enforced(&self.raft.shared_state()).is_none() {
            return Err(format!("{own} enforces no ACLs"));
        } else if pull.secrets.len() > NAMED_MAX {
            return Err(format!(
                "a secondary may hold {NAMED_MAX} global tokens without acl.enable_token_replication"
            ));
        }
        Ok(())
    }

    /// The part of the wanted scope that the pull's token allows.
    fn allowed(&self, pull: &Pull) -> Scope {
        let caller = pull.token.as_ref().map(Secret::expose);
        let rights =
            caller.and_then(|secret| self.guard.authorizer(&ApiCaller::with_token(secret)).ok());
        let allows = |level| {
            let rights = rights.as_deref();
            rights.is_some_and(|authorizer| authorizer.allows(Resource::Acl, level, ""))
        };
        pull.scope.min(if allows(Level::Write) {
            Scope::Tokens
        } else if allows(Level::Read) {
            Scope::Policies
        } else {
            Scope::Named
        })
    }
}

/// Estimates the work of finding a pull's objects, in bytes.
pub(super) fn bytes_of(state: &State, scope: Scope, pull: &Pull) -> usize {
    let listed = (scope > Scope::Named).then(|| state.acls().len());
    ROW_BYTES * (pull.secrets.len() + listed.unwrap_or(0))
}
