//! Checks and carries out a recovery that was ordered while this server was stopped.
//!
//! The server starts with its old cluster, and casts no vote meanwhile. So it has its keys, and other
//! survivors can see it, as if an operator ran the command on it.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::join_all;
use quorate_api::NodeError;
use quorate_backup::recovery::{Facts, Halt, Plan, check_stored};
use quorate_base::log::{error, warn};
use quorate_base::types::{Warning, WarningCode, chain};
use quorate_cluster::End;
use quorate_cluster::membership::conflicts;
use tokio::time::sleep;

use super::challenge::unless_forced;
use super::quorum::{Agreement, Failure};
use super::survey::Survey;
use super::{FACTS_CHANGED, failed, invalid, words};
use crate::disk::{Intent, StoredPlan};
use crate::restore::hold;
use crate::server::ServerRecovery;
use crate::succession::ELECTION;

const RETRY_INTERVAL: Duration = Duration::from_secs(5);
const WARNING_SOURCE: &str = "stored-plan";
const HELD: &str = "another recovery has begun, and may have continued from another survivor";

/// How an attempt has ended.
enum Outcome {
    /// A survivor is restarting as the successor.
    Continued,
    Waits(String),
    Cancelled(String),
}

impl ServerRecovery {
    /// Returns at once if no recovery is stored. Otherwise the agent restarts in the end.
    pub(crate) async fn run_stored_plan(&self) {
        if self.stored_plan().await.is_none() {
            return;
        }
        self.raft.vote_gate().withhold();
        self.show_stored_plan(
            "it is asking the old servers, the bucket and the cloud",
            None,
        );
        // Survivors that are started together have to see each other, and a leader has to reach this one.
        tokio::join!(
            conflicts::sources_tried(self.cluster.evidence.clone()),
            hold::await_own_machine(self),
            sleep(ELECTION)
        );
        while let Some(stored) = self.stored_plan().await {
            match Box::pin(self.attempt(&stored)).await {
                Outcome::Continued => {}
                Outcome::Waits(why) => self.show_stored_plan(&why, Some(BLOCKED)),
                Outcome::Cancelled(why) => {
                    error!(target: "agent", why, "cancelling the stored recovery; restarting as a server of the old cluster");
                    if let Err(error) = self.cancel_stored_plan().await {
                        self.show_stored_plan(&chain(&error), Some(BLOCKED));
                    }
                }
            }
            sleep(RETRY_INTERVAL).await;
        }
    }

    /// Returns whether a recovery was stored. The restart then applies every rule of an ordinary start.
    pub(crate) async fn cancel_stored_plan(&self) -> Result<bool, NodeError> {
        let was_stored = self.dir.work(StoredPlan::cancel).await.map_err(failed)?;
        if was_stored {
            self.cluster.tasks.end_agent(End::Restart);
        }
        Ok(was_stored)
    }

    async fn stored_plan(&self) -> Option<StoredPlan> {
        self.dir.work(StoredPlan::load).await.ok()?
    }

    async fn attempt(&self, stored: &StoredPlan) -> Outcome {
        let survey = Box::pin(self.survey()).await;
        if let Some(intent) = &stored.from_file
            && self.has_formed(intent, &survey.facts).await
        {
            return outcome(self.restart_with(intent).await.map_err(Failure::from));
        }
        let listed = stored.from_file.as_ref().map_or_default(Intent::servers);
        let check = |facts: &Facts| check_stored(facts, stored.is_forced, &listed);
        let plan = match check(&survey.facts) {
            Ok(plan) => plan,
            Err(Halt::Waits(obstacle)) => {
                return Outcome::Waits(words::explain(&obstacle, &survey, self.dir.reset_advice()));
            }
            Err(Halt::LeaderAnswers) => return cancelled("the cluster has a leader"),
            Err(Halt::MajorityAnswers) => return cancelled("most voters of the cluster answer"),
            Err(Halt::Recovered) => return cancelled("the cluster was recovered elsewhere"),
        };
        // A survivor that is restarting as the successor is silent, but has held this server before.
        // So the hold is read after the survey.
        if self.bootstrap.is_held() {
            return Outcome::Waits(HELD.to_owned());
        }
        let Some(intent) = &stored.from_file else {
            let agreed = Agreement {
                plan: &plan,
                survey: &survey,
                is_forced: stored.is_forced,
                plan_again: &|facts| check(facts).ok(),
            };
            return outcome(Box::pin(self.replace_quorum(&agreed)).await);
        };
        outcome(Box::pin(self.apply_file(stored, intent, &survey)).await)
    }

    /// Each server that `peers.json` lists goes on with its own log, so none of them holds another.
    async fn apply_file(
        &self,
        stored: &StoredPlan,
        intent: &Intent,
        survey: &Survey,
    ) -> Result<(), Failure> {
        let challenge = survey.challenge(&BTreeSet::new());
        if let Some((mut challenge, stores)) = challenge.zip(self.stores.as_ref()) {
            challenge.order.given_to = self.as_server();
            challenge.survivors = intent.servers();
            let made = Box::pin(challenge.make(stores)).await;
            let unanswered = unless_forced(made, stored.is_forced)?;
            let facts = Box::pin(self.survey()).await.facts;
            let again = check_stored(&facts, stored.is_forced, &challenge.survivors);
            if !matches!(again, Ok(Plan::Succeed { .. })) {
                return Ok(invalid(FACTS_CHANGED)?);
            }
            if let Some(unanswered) = unanswered {
                unless_forced(Box::pin(unanswered.declare_lost()).await, stored.is_forced)?;
            }
        }
        Ok(self.restart_with(intent).await?)
    }

    /// Whether another server with the same `peers.json` has passed the check already.
    async fn has_formed(&self, intent: &Intent, facts: &Facts) -> bool {
        let asked = intent.addresses().map(|addr| self.contact(addr));
        let contacts = join_all(asked.collect::<Vec<_>>()).await;
        let mut answering = contacts.iter().flatten();
        let owner = facts.manifest.as_ref().map(|manifest| manifest.cluster);
        owner == Some(intent.to) || answering.any(|other| other.offer.cluster == Some(intent.to))
    }

    async fn restart_with(&self, intent: &Intent) -> Result<(), NodeError> {
        let intent = intent.clone();
        let stored = self.dir.work(move |dir| intent.store(dir)).await;
        stored.map_err(failed)?;
        warn!(target: "agent", "restarting to apply peers.json");
        self.cluster.tasks.end_agent(End::Restart);
        Ok(())
    }

    fn show_stored_plan(&self, why: &str, advice: Option<&str>) {
        let warning = Warning::new(
            format!(
                "this server has a stored recovery, which goes on only if the old cluster is gone: {why}"
            ),
            advice.unwrap_or(
                "Nothing is needed. With a bucket, the check takes about half a minute.",
            ),
        );
        let code = WarningCode::RestoreWaiting;
        if advice.is_some() && self.warnings.now().get(&code) != Some(&warning) {
            warn!(target: "agent", detail = warning.line, advice = warning.advice, "the stored recovery waits");
        }
        self.warnings.set_from(WARNING_SOURCE, code, Some(warning));
    }
}

const BLOCKED: &str = "The server keeps trying. To go on anyway, run `quorate operator raft recover -force` \
    here. To drop the recovery, run `quorate operator raft recover -cancel` here.";

fn cancelled(why: &str) -> Outcome {
    Outcome::Cancelled(why.to_owned())
}

fn outcome(applied: Result<(), Failure>) -> Outcome {
    match applied {
        Ok(()) => Outcome::Continued,
        Err(failure) if failure.is_objection() => {
            cancelled("the leader of the cluster has objected through the bucket")
        }
        Err(failure) => Outcome::Waits(NodeError::from(failure).to_string()),
    }
}
