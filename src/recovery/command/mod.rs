//! `operator raft recover` on a running server (ADR 84): collects the facts, shows the plan, and
//! carries it out.
//!
//! The operator's word stands in for the cloud's proof that the old machines are gone. It never stands
//! in for the old leader's silence: a leader that reaches the store can always object.

#[cfg(test)]
#[path = "cases/tests.rs"]
mod cases;
mod challenge;
pub(crate) mod empty;
mod quorum;
mod sides;
mod store;
mod stored;
mod survey;
mod survivor;
mod words;

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::join_all;
use quorate_api::NodeError;
use quorate_api::backups::RecoveryReport;
use quorate_autojoin::bootstrap::Predecessors;
use quorate_backup::recovery::{Choice, Data, Plan, Succession, has_caught_up, plan};
use quorate_base::log::warn;
use quorate_base::types::{ClusterId, chain};
use quorate_cluster::End;
use quorate_server::protocol::{SurvivorStep, call};
use quorate_state::losses::LossCause;
use tokio::time::{Instant, sleep};

use self::empty::EmptyStart;
use self::quorum::Agreement;
use self::survey::Survey;
use crate::disk::{SUCCESSION, former};
use crate::server::ServerRecovery;
use crate::succession::{SHARE_INTERVAL, TIMEOUT};

/// How often the server that took the command checks whether the others have its record.
const SHARED_POLL_INTERVAL: Duration = Duration::from_millis(250);
const FACTS_CHANGED: &str = "the facts have changed since that plan, so nothing was done; run the \
    command again without --apply";

impl ServerRecovery {
    /// Returns the plan, after carrying it out if `digest` is given.
    pub(crate) async fn recover(
        &self,
        choice: Choice,
        digest: Option<String>,
    ) -> Result<RecoveryReport, NodeError> {
        let survey = Box::pin(self.survey()).await;
        let planned = plan(&survey.facts, choice);
        if let Ok(plan) = &planned {
            Box::pin(self.verify_backup(plan)).await?;
        }
        let mut report = words::report(&survey, planned.as_ref(), self.dir.reset_advice());
        let Some(digest) = digest else {
            return Ok(report);
        };
        let Some(plan) = planned.ok().filter(|plan| plan.digest() == digest) else {
            return invalid(report.obstacle.as_deref().unwrap_or(FACTS_CHANGED));
        };
        warn!(target: "agent", detail = report.lines.join(" "), "an operator has ordered a recovery");
        let start = EmptyStart::of(&plan, &survey.facts, choice);
        let applying = Box::pin(self.apply(&plan, &survey, choice));
        Box::pin(self.with_empty_start(start, applying)).await?;
        report.lines = words::outcome(&plan, &survey);
        Ok(report)
    }

    /// Goes on with the succession that this server has stored, if there is one.
    pub(crate) async fn resume_succession(&self) {
        let mut is_due = self.is_succession_due.lock().await;
        if !*is_due {
            return;
        }
        let is_done = Box::pin(self.resume()).await;
        *is_due = !matches!(is_done, Ok(true));
        drop(is_due);
        if let Err(error) = is_done {
            warn!(target: "agent", error = %chain(&error), "cannot finish the recovery, will retry");
            sleep(SHARE_INTERVAL).await;
        }
    }

    async fn apply(&self, plan: &Plan, survey: &Survey, choice: Choice) -> Result<(), NodeError> {
        match plan {
            Plan::ChangeBackup(name) => self.change_backup(*name).await,
            Plan::Release => self.tell_all(survey, SurvivorStep::Release).await,
            Plan::TakeBack(folder) => self.take_back(folder.clone()).await,
            Plan::GiveUp(other) => Box::pin(self.give_up_side(*other)).await,
            Plan::Rejoin { is_chosen, .. } => self.rejoin(survey, *is_chosen).await,
            Plan::Succeed {
                succession,
                survivors,
                ..
            } if survivors.is_empty() => {
                if succession.data == Data::File {
                    self.remember(succession, true).await?;
                }
                Box::pin(self.carry_out(succession)).await
            }
            Plan::Succeed { .. } => {
                let agreed = Agreement {
                    plan,
                    survey,
                    is_forced: choice.is_forced,
                    plan_again: &|facts| self::plan(facts, choice).ok(),
                };
                Ok(Box::pin(self.replace_quorum(&agreed)).await?)
            }
        }
    }

    /// Records the operator's choice against the `other` side. Its servers and clients then follow by
    /// themselves, and the leader takes the store over.
    async fn give_up_side(&self, other: ClusterId) -> Result<(), NodeError> {
        self.skip_indexes(&Succession::new(other, Data::Disk))
            .await?;
        self.record_predecessors([other].into(), true).await?;
        let recorded = self.record_loss(LossCause::GivenUp { cluster: other });
        recorded.await.map_err(failed)?;
        if let Some(own) = self.cluster.membership.cluster() {
            Box::pin(self.ask_to_yield(other, own)).await;
        }
        Ok(())
    }

    /// If the successor `is_chosen`, this server takes that choice along, for the servers that return later.
    async fn rejoin(&self, survey: &Survey, is_chosen: bool) -> Result<(), NodeError> {
        if let Some(cluster) = self.cluster.membership.cluster().filter(|_| is_chosen) {
            let recorded = self.record_loss(LossCause::GivenUp { cluster });
            recorded.await.map_err(failed)?;
        }
        self.give_up(survey).await
    }

    async fn take_back(&self, folder: String) -> Result<(), NodeError> {
        let stored = self
            .dir
            .work(move |dir| former::take_back_at_start(dir, &folder));
        stored.await.map_err(failed)?;
        self.cluster.tasks.end_agent(End::Restart);
        Ok(())
    }

    /// Lets the cluster go on above the indexes that its future clients have seen. They have seen higher
    /// ones in a later cluster or a fork, and after a snapshot that was restored for them.
    async fn skip_indexes(&self, succession: &Succession) -> Result<(), NodeError> {
        let membership = &self.cluster.membership;
        let (Some(own), Data::Disk) = (membership.cluster(), succession.data) else {
            return Ok(());
        };
        let known = membership.predecessors();
        let is_ahead = |lost: &&ClusterId| match known.clients_follow(**lost) {
            Some(have_followed) => !have_followed,
            None => has_caught_up(**lost, own),
        };
        let lost = succession.others.iter().chain([&succession.old]);
        let Some(number) = lost.filter(is_ahead).map(|lost| lost.number()).max() else {
            return Ok(());
        };
        let (leader, peer) = self.raft.status().leader.ok_or(NodeError::NoLeader)?;
        let step = SurvivorStep::SkipIndexes(number + 1);
        self.tell((leader, Some(peer.rpc_addr)), step).await
    }

    /// Stores the succession. Unless it `is_due_now`, only the next start goes on with it.
    async fn remember(&self, succession: &Succession, is_due_now: bool) -> Result<(), NodeError> {
        let mut is_due = self.is_succession_due.lock().await;
        *is_due = is_due_now;
        let dir = &self.dir;
        let succession = succession.clone();
        let stored = dir.work(move |dir| dir.store(SUCCESSION, &succession));
        stored.await.map_err(failed)
    }

    /// Returns whether nothing is left to do.
    async fn resume(&self) -> Result<bool, NodeError> {
        let dir = &self.dir;
        let stored = dir.work(|dir| dir.load::<Succession>(SUCCESSION)).await;
        let Some(succession) = stored.map_err(failed)? else {
            return Ok(true);
        };
        match Box::pin(self.advance(succession)).await {
            Ok(false) => return Ok(false),
            Ok(true) => {}
            // After an objection the order must not wait for a later outage.
            Err(NodeError::Invalid(why)) => {
                warn!(target: "agent", error = why, "cannot finish the recovery");
            }
            Err(error) => return Err(error),
        }
        let removed = dir.work(|dir| dir.remove(SUCCESSION)).await;
        removed.map(|()| true).map_err(failed)
    }

    /// Does the part of a stored succession that is due, and returns whether that was the last.
    async fn advance(&self, mut succession: Succession) -> Result<bool, NodeError> {
        let membership = &self.cluster.membership;
        let config = &self.config;
        match (succession.data, membership.cluster()) {
            (Data::File, Some(_)) => {
                if membership.predecessors().clients_follow(succession.old) != Some(false) {
                    return Ok(true);
                }
                if self.raft.shared_state().restore_index() == 0 {
                    return Ok(false);
                }
                succession.data = Data::Disk;
            }
            // A forced recovery has not asked the old leader yet.
            (Data::Disk, Some(_)) if config.backup.has_store() => {
                if self.raft.status().leader.is_none() {
                    return Ok(false);
                }
                // The store may belong to a later cluster that was given up too.
                if let Some((_, Some(manifest))) = self.open_store().await.map_err(failed)?
                    && membership.predecessors().names(manifest.cluster)
                {
                    succession.old = manifest.cluster;
                }
            }
            (Data::Disk, _) | (Data::Backup(_) | Data::Empty, Some(_)) => return Ok(true),
            (Data::Backup(_) | Data::File | Data::Empty, None) => {}
        }
        Box::pin(self.carry_out(&succession)).await?;
        Ok(succession.data != Data::File)
    }

    /// Puts the operator's word into the store, and records whose clients follow.
    async fn carry_out(&self, succession: &Succession) -> Result<(), NodeError> {
        let membership = &self.cluster.membership;
        let backups = &self.backups;
        self.skip_indexes(succession).await?;
        // The store's driver records `old` once it has taken over, or has restored the backup.
        let awaits_store = matches!(succession.data, Data::Backup(_))
            || backups.may_be_replaced()
            || membership.cluster() == Some(succession.old);
        match Box::pin(self.settle_store(succession)).await {
            Err(NodeError::Failed(_)) if !awaits_store => {}
            settled => settled?,
        }
        let mut lost = succession.others.clone();
        lost.extend((!awaits_store).then_some(succession.old));
        Box::pin(self.record_predecessors(lost, succession.data != Data::File)).await
    }

    async fn record_predecessors(
        &self,
        lost: BTreeSet<ClusterId>,
        clients_follow: bool,
    ) -> Result<(), NodeError> {
        let membership = &self.cluster.membership;
        let record = Predecessors::of_all(lost.iter().copied(), clients_follow);
        let merged = membership.predecessors().merged(&record);
        if !lost.iter().all(|old: &ClusterId| merged.names(*old)) {
            return invalid("this cluster has reached its limit of predecessors");
        }
        let recorded = self.successions.record(record.clone()).await;
        recorded.map_err(failed)?;
        Box::pin(self.until_shared(record)).await
    }

    /// Waits until a majority of the voters has copied `record`, so that it outlasts this server.
    /// A server without a cluster has no voters, and restarts now.
    async fn until_shared(&self, record: Predecessors) -> Result<(), NodeError> {
        if self.cluster.membership.cluster().is_none() || record.len() == 0 {
            return Ok(());
        }
        let deadline = Instant::now() + SHARE_INTERVAL * 3;
        loop {
            let status = self.raft.status();
            let asked = status.voters().map(async |voter| {
                let pool = self.cluster.router.pool();
                let addr = voter.peer.rpc_addr;
                voter.id == status.id
                    || (call::predecessors().send(pool, addr, TIMEOUT).await)
                        .is_ok_and(|offer| offer.predecessors.merged(&record) == offer.predecessors)
            });
            let answers = join_all(asked).await;
            let have = answers.iter().filter(|has| **has).count();
            let all = answers.len();
            if have * 2 > all || all == 0 {
                return Ok(());
            }
            if Instant::now() >= deadline {
                return Err(NodeError::Failed(format!(
                    "only {have} of {all} voters have recorded this, so it would be lost with this \
                     server; the others copy it once they reach it"
                )));
            }
            sleep(SHARED_POLL_INTERVAL).await;
        }
    }
}

fn failed(error: impl std::error::Error + 'static) -> NodeError {
    NodeError::Failed(chain(&error))
}

fn invalid<T>(text: &str) -> Result<T, NodeError> {
    Err(NodeError::Invalid(text.to_owned()))
}

#[cfg(test)]
mod tests {
    use std::fmt::Write as _;

    use quorate_backup::Name;

    use super::*;

    #[test]
    fn bytes_of_the_record_of_a_succession_are_pinned() {
        let old = ClusterId::new(1);
        let backup = Data::Backup(Some(Name::after(None, old, 2, 3)));
        let mut lines = String::new();
        for data in [Data::Disk, backup, Data::File, Data::Empty] {
            let others = [ClusterId::new(2)].into();
            let bytes = postcard::to_allocvec(&Succession {
                others,
                ..Succession::new(old, data)
            })
            .unwrap();
            writeln!(lines, "{bytes:?}").unwrap();
        }
        quorate_formats::pin_lines("record-succession", &lines);
    }
}
