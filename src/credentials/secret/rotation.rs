//! Carries a rotation of the secret file through, once this server has read the new file (ADR 78).

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use quorate_api::enrolment::Operation;
use quorate_api::warnings::Warnings;
use quorate_api::{AccessControl as _, ApiCaller, NodeError};
use quorate_base::types::{Warning, WarningCode, chain, short_list};
use quorate_cluster::Cluster;
use quorate_cluster::membership::gossip_keys::changes_to_only;
use quorate_config::Config;
use quorate_enrol::{PendingStep, Status};
use quorate_gossip::Key;
use quorate_pki::{ClusterSecret, HasSecret as _, Stage};
use quorate_raft::Freshness;
use quorate_server::protocol::call;
use quorate_server::serve::local::Local;
use tokio::sync::watch;

use super::SecretInUse;
use super::source::Source;
use crate::access::Access;
use crate::keyring::Keyring;

/// How often a server looks at its file and at the other servers during a rotation.
const INTERVAL: Duration = Duration::from_secs(1);
/// How often it looks at its file otherwise. Each look wakes two threads of an idle server.
const IDLE_INTERVAL: Duration = Duration::from_secs(10);

/// A server's part in a rotation.
pub(crate) struct Rotation {
    pub(crate) cluster: Cluster,
    pub(crate) local: Local,
    pub(crate) secret: SecretInUse,
    pub(crate) access: Access,
    pub(crate) keyring: Keyring,
    pub(crate) warnings: Warnings,
}

impl Rotation {
    /// Runs until the agent stops. One task does all of it, so no step overwrites a newer file.
    pub(crate) async fn run(self, settings: watch::Receiver<Arc<Config>>) {
        let mut source = Source::new(settings);
        let mut pause = INTERVAL;
        loop {
            let questions = tokio::select! {
                questions = self.local.issuer().rotation.rereads.questions(pause) => questions,
                () = source.reloaded() => Vec::new(),
            };
            Box::pin(source.reread(&self, !questions.is_empty())).await;
            for question in questions {
                let _has_given_up = question.send(source.outcome.clone());
            }
            let Some(file) = self.secret.tls.secret() else {
                continue;
            };
            let is_idle = file.step().next().is_none()
                && self.local.issuer().rotation.pending_step().is_none();
            pause = if is_idle { IDLE_INTERVAL } else { INTERVAL };
            let advanced = Box::pin(self.advance(&file)).await;
            self.warnings
                .set(WarningCode::RotationWaiting, advanced.err());
            self.secret.refresh_certificate(self.local.raft());
        }
    }

    /// Takes the step that is due. The error says what it waits for.
    async fn advance(&self, file: &ClusterSecret) -> Result<(), Warning> {
        let Some(next) = file.step().next() else {
            return match self.due_step().await {
                Some(step) => self.take_step(file, step).await,
                None => Ok(()),
            };
        };
        let awaited = self.awaited_servers(&file.stage()).await;
        if !awaited.is_empty() {
            return Err(waiting(
                &short_list(&awaited),
                "Give every server the new secret file, also in linked datacenters. Start or upgrade \
             those that do not answer, or remove them with `quorate force-leave`.",
            ));
        }
        self.secret
            .switch_to(file.at(next))
            .await
            .map_err(|why| failed(&why.to_string()))?;
        if self.local.is_leader() {
            // The new management token has to exist before any server drops the old one.
            self.local.acls.maintain(false).await;
        }
        Ok(())
    }

    /// `None` unless this server leads, and its state is the one that the cluster will go on with.
    async fn due_step(&self) -> Option<PendingStep> {
        let raft = self.local.raft();
        if !self.local.is_leader() || self.local.backups.awaits_restore(raft) {
            return None;
        }
        self.local.issuer().rotation.pending_step()?;
        // A new leader may not have applied the last note yet.
        raft.read_barrier(Freshness::Lease).await.ok()?;
        self.local.issuer().rotation.pending_step()
    }

    /// The servers of this datacenter, and of the linked ones that share the file, that are behind.
    async fn awaited_servers(&self, own: &Stage) -> Vec<String> {
        let ask = async |name: String, is_linked: bool| {
            let caller = ApiCaller {
                datacenter: is_linked.then(|| name.as_str().into()),
                ..ApiCaller::default()
            };
            let asked = self.cluster.router.ask_for(
                self.access.identify(&caller),
                call::enrolment(Operation::Stages),
            );
            let answer = asked.await.and_then(|json| {
                serde_json::from_str::<Status>(json.expose()).map_err(|_quotes_it| {
                    NodeError::Failed("a server sent invalid JSON".to_owned())
                })
            });
            match answer {
                Ok(status) if is_linked && status.has_other_file(own) => Vec::new(),
                Ok(status) => status.awaited(own),
                Err(error) => vec![format!(
                    "the leader of {name} does not answer ({})",
                    chain(&error)
                )],
            }
        };
        let mut asked = vec![ask(self.cluster.gossip.own().datacenter.to_string(), false)];
        for name in self.local.replica().linked() {
            asked.push(ask(name, true));
        }
        join_all(asked).await.concat()
    }

    async fn take_step(&self, file: &ClusterSecret, step: PendingStep) -> Result<(), Warning> {
        let issuer = self.local.issuer();
        let result = match step {
            PendingStep::AwaitReview => return Err(review(file, &issuer.nodes.unenrolled())),
            PendingStep::AwaitNodes => {
                let names = short_list(issuer.rotation.nodes_lacking());
                return Err(waiting(
                    &format!("these nodes do not trust the new CA yet: {names}"),
                    "Running nodes follow by themselves. Revoke those that do not.",
                ));
            }
            PendingStep::ReplaceTokens => issuer.rotation.replace_group_tokens(&self.local).await,
            PendingStep::ReplaceKeys => {
                self.replace_gossip_key(file)
                    .await
                    .map_err(|why| failed(&why))?;
                issuer.rotation.complete_rotation(&self.local).await
            }
        };
        result.map_err(|error| failed(&chain(&error)))
    }

    /// Makes the file's gossip key the only one of all members.
    async fn replace_gossip_key(&self, file: &ClusterSecret) -> Result<(), String> {
        let key = Key::new(&file.active.gossip_key_bytes()).map_err(|error| error.to_string())?;
        let changes = changes_to_only(&key, self.cluster.gossip.keys().as_ref());
        let caller = ApiCaller {
            token: self.local.guard().management_token(),
            ..ApiCaller::default()
        };
        for change in changes {
            for member in self.keyring.change(&caller, Some(change)).await.members {
                let name = &member.member.name;
                member
                    .keys
                    .map_err(|why| format!("{name} has not changed its gossip key: {why}"))?;
            }
        }
        Ok(())
    }
}

fn review(file: &ClusterSecret, unenrolled: &[String]) -> Warning {
    let names = short_list(unenrolled);
    if file.previous_was_stolen || unenrolled.is_empty() {
        return waiting(
            "the stolen file no longer works, and the new gossip key would go to all members",
            "Remove the thief's ACL tokens, groups and nodes, and block the members that `quorate \
             secure-join status` shows without a record. Then run `quorate secure-join confirm-review`.",
        );
    }
    waiting(
        &format!(
            "the new gossip key would go to members that are revoked or not enrolled: {names}"
        ),
        "Stop or block those that must not get it. If the rest may, run `quorate secure-join confirm-review`.",
    )
}

fn waiting(why: &str, advice: &str) -> Warning {
    Warning::new(
        format!("the rotation of the secret file waits: {why}"),
        advice,
    )
}

fn failed(why: &str) -> Warning {
    waiting(why, "Remove that cause; the servers keep trying.")
}
