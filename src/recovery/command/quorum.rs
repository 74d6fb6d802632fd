//! Replaces a quorum: holds the survivors, checks that the old cluster is gone, and lets the best one go on.

use std::collections::BTreeSet;

use quorate_api::NodeError;
use quorate_backup::recovery::{Data, Facts, Member, Plan, Succession};
use quorate_backup::{Order, Server};
use quorate_base::types::{ClusterId, RaftId, chain};
use quorate_server::protocol::{SurvivorStep, call};

use super::challenge::{Challenge, Refusal, unless_forced};
use super::survey::{ANSWER_TIMEOUT, Recipient, Survey};
use super::{FACTS_CHANGED, invalid};
use crate::server::ServerRecovery;

type Planner<'a> = dyn Fn(&Facts) -> Option<Plan> + Sync + 'a;

/// A plan with survivors that is to be carried out.
pub(super) struct Agreement<'a> {
    pub(super) plan: &'a Plan,
    /// What the plan was made from.
    pub(super) survey: &'a Survey,
    pub(super) is_forced: bool,
    /// Makes the plan again from newer facts.
    pub(super) plan_again: &'a Planner<'a>,
}

/// Why a quorum was not replaced.
pub(super) enum Failure {
    Refused(Refusal),
    Other(NodeError),
}

impl From<Refusal> for Failure {
    fn from(refusal: Refusal) -> Self {
        Self::Refused(refusal)
    }
}

impl From<NodeError> for Failure {
    fn from(error: NodeError) -> Self {
        Self::Other(error)
    }
}

impl From<Failure> for NodeError {
    fn from(failure: Failure) -> Self {
        match failure {
            Failure::Refused(refusal) => refusal.into(),
            Failure::Other(error) => error,
        }
    }
}

impl Failure {
    pub(super) const fn is_objection(&self) -> bool {
        matches!(self, Self::Refused(Refusal::Objection { .. }))
    }
}

impl ServerRecovery {
    pub(super) async fn replace_quorum(&self, agreed: &Agreement<'_>) -> Result<(), Failure> {
        let Plan::Succeed {
            succession,
            given_up,
            ..
        } = agreed.plan
        else {
            return Ok(());
        };
        if let Some(other) = *given_up {
            Box::pin(self.ask_to_yield(other, succession.old)).await;
        }
        let held = match Box::pin(self.hold_and_check(agreed, succession)).await {
            Ok(held) => held,
            Err(failure) => {
                // An earlier command may have continued from a survivor that does not answer now.
                let member = agreed.survey.facts.member.as_ref();
                if failure.is_objection() || !member.is_some_and(Member::is_held) {
                    self.tell_all(agreed.survey, SurvivorStep::Release).await?;
                }
                return Err(failure);
            }
        };
        match held.best_first().first() {
            // The others rejoin once they meet its cluster, also if this server fails now.
            Some(best) if succession.data == Data::Disk => {
                // The other side gives way as soon as the successor shows this record.
                if let Some(other) = *given_up {
                    self.tell(*best, SurvivorStep::RecordGivenUp(other)).await?;
                    Box::pin(self.stop_rival(succession.old, other)).await;
                }
                let other = succession.others.first().copied();
                let later = other.filter(|other| !succession.old.succeeds(*other));
                self.tell(*best, SurvivorStep::Continue(later)).await?;
            }
            _ => {
                // Until its restart this server has the old cluster, and would take the record for done.
                self.remember(succession, false).await?;
                self.give_up(&held).await?;
            }
        }
        Ok(())
    }

    /// Takes all survivors out of raft, lets the old leader object, and then looks again. From then on no
    /// server that returns can make a quorum with the survivors, and their logs cannot change.
    async fn hold_and_check(
        &self,
        agreed: &Agreement<'_>,
        succession: &Succession,
    ) -> Result<Survey, Failure> {
        let Agreement {
            survey, is_forced, ..
        } = *agreed;
        let step = match succession.others.first() {
            Some(other) if succession.data == Data::Disk => SurvivorStep::HoldAgainst(*other),
            _ => SurvivorStep::Hold,
        };
        self.tell_all(survey, step).await?;
        let challenge = survey.challenge(&succession.others);
        let mut unanswered = None;
        if let Some((challenge, stores)) = challenge.as_ref().zip(self.stores.as_ref()) {
            unanswered = unless_forced(Box::pin(challenge.make(stores)).await, is_forced)?;
        }
        let held = Box::pin(self.survey()).await;
        if !agreed.still_holds(&held) {
            return Ok(invalid(FACTS_CHANGED)?);
        }
        // For other data, the servers declare the loss once they have restarted without a cluster.
        if let Some(unanswered) = unanswered.filter(|_| succession.data == Data::Disk) {
            unless_forced(Box::pin(unanswered.declare_lost()).await, is_forced)?;
        }
        Ok(held)
    }

    /// Begins with the best survivor, and stops at the first failure. So no other one is released if
    /// a second command has continued from the best.
    pub(super) async fn tell_all(
        &self,
        survey: &Survey,
        step: SurvivorStep,
    ) -> Result<(), NodeError> {
        for server in survey.best_first() {
            self.tell(server, step).await?;
        }
        Ok(())
    }

    /// This server comes last, because it restarts.
    pub(super) async fn give_up(&self, survey: &Survey) -> Result<(), NodeError> {
        let own = self.raft.status().id;
        let mut servers = survey.best_first();
        servers.sort_by_key(|(server, _)| *server == own);
        for server in servers {
            self.tell(server, SurvivorStep::GiveUp).await?;
        }
        Ok(())
    }

    pub(super) async fn tell(
        &self,
        (to, addr): Recipient,
        step: SurvivorStep,
    ) -> Result<(), NodeError> {
        let addr = match addr {
            Some(addr) if to != self.raft.status().id => addr,
            _ => return self.take_survivor_step(to, step).await,
        };
        let pool = self.cluster.router.pool();
        let told = call::survivor_step(to, step).send(pool, addr, ANSWER_TIMEOUT);
        told.await.map_err(|error| {
            NodeError::Failed(format!(
                "the server at {addr} has not confirmed its step: {}. Run the command again without \
                 --apply to see what is left to do",
                chain(&error)
            ))
        })
    }
}

impl Agreement<'_> {
    /// Whether the operator's plan fits the facts that were collected with the survivors `held`.
    fn still_holds(&self, held: &Survey) -> bool {
        let before = self.survey.facts.member.as_ref();
        // The hold has taken this cluster's leader away, so its plan cannot be the same.
        if before.is_some_and(Member::has_quorum) {
            return held.survivors() == self.survey.survivors();
        }
        (self.plan_again)(&held.facts).as_ref() == Some(self.plan)
    }
}

impl Survey {
    fn survivors(&self) -> BTreeSet<RaftId> {
        self.best_first().into_iter().map(|(id, _)| id).collect()
    }

    /// The challenge of the best survivor, whose successor also replaces the `others`. `None` if the store
    /// has no cluster to ask.
    pub(super) fn challenge(&self, others: &BTreeSet<ClusterId>) -> Option<Challenge> {
        let owner = self.facts.challenged(others)?;
        let member = self.facts.member.as_ref()?;
        let best = member.best()?;
        let given_to = if best.raft_id == self.facts.own.raft_id {
            self.facts.own.clone()
        } else {
            Server {
                raft_id: best.raft_id,
                name: best.name.clone(),
                machine: None,
            }
        };
        let order = Order {
            given_to,
            cluster: member.cluster,
            backup: None,
            purpose: None,
        };
        Some(Challenge {
            owner,
            order,
            survivors: self.survivors(),
        })
    }
}
