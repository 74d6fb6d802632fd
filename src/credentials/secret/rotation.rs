//! Carries a rotation of the secret file through, once this server has read the new file (ADR 78).

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use quorate_api::enrolment::Operation;
use quorate_api::{ApiCaller, NodeError};
use quorate_base::tls::{ClusterSecret, Stage};
use quorate_base::types::{Warning, WarningCode, chain, short_list};
use quorate_enrol::{Chore, Status};
use quorate_gossip::Key;
use quorate_http::Node as _;
use quorate_raft::Freshness;
use quorate_server::serve::local::Local;

use super::source::Source;
use crate::components::Components;
use crate::membership::gossip_keys::changes_to_only;
use crate::node::AgentNode;

/// How often a server looks at its file and at the other servers during a rotation.
const INTERVAL: Duration = Duration::from_secs(1);
/// How often it looks at its file otherwise. Each look wakes two threads of an idle server.
const IDLE_INTERVAL: Duration = Duration::from_secs(10);

/// Runs until the agent stops. One task does all of it, so no step overwrites a newer file.
pub(crate) async fn run(components: Arc<Components>, local: Local) {
    let mut source = Source::new(&components);
    let mut pause = INTERVAL;
    loop {
        let questions = tokio::select! {
            questions = local.issuer().rereads.questions(pause) => questions,
            () = source.reloaded() => Vec::new(),
        };
        Box::pin(source.reread(&components, &local, !questions.is_empty())).await;
        for question in questions {
            let _has_given_up = question.send(source.outcome.clone());
        }
        let Some(file) = components.tls.secret() else {
            continue;
        };
        let is_idle = file.step().next().is_none() && local.issuer().next_chore().is_none();
        pause = if is_idle { IDLE_INTERVAL } else { INTERVAL };
        let advanced = Box::pin(advance(&components, &local, &file)).await;
        components.warn(WarningCode::RotationWaiting, advanced.err());
        super::refresh_certificate(&components);
    }
}

/// Takes the step that is due. The error says what it waits for.
async fn advance(
    components: &Arc<Components>,
    local: &Local,
    file: &ClusterSecret,
) -> Result<(), Warning> {
    let Some(next) = file.step().next() else {
        return match due_chore(components, local).await {
            Some(chore) => do_chore(components, local, file, chore).await,
            None => Ok(()),
        };
    };
    let awaited = awaited_servers(components, local, &file.stage()).await;
    if !awaited.is_empty() {
        return Err(waiting(
            &short_list(&awaited),
            "Give every server the new secret file, also in linked datacenters. Start or upgrade \
             those that do not answer, or remove them with `quorate force-leave`.",
        ));
    }
    super::switch_to(components, file.at(next))
        .await
        .map_err(|why| failed(&why))?;
    if local.is_leader() {
        // The new management token has to exist before any server drops the old one.
        local.acls.maintain(false).await;
    }
    Ok(())
}

/// `None` unless this server leads, and its state is the one that the cluster will go on with.
async fn due_chore(components: &Components, local: &Local) -> Option<Chore> {
    let raft = components.raft().filter(|_| local.is_leader())?;
    local
        .issuer()
        .next_chore()
        .filter(|_| !components.backups.awaits_restore(raft))?;
    // A new leader may not have applied the last note yet.
    raft.read_barrier(Freshness::Lease).await.ok()?;
    local.issuer().next_chore()
}

/// The servers of this datacenter, and of the linked ones that share the file, that are behind.
async fn awaited_servers(components: &Arc<Components>, local: &Local, own: &Stage) -> Vec<String> {
    let ask = async |name: String, is_linked: bool| {
        let caller = ApiCaller {
            datacenter: is_linked.then(|| name.as_str().into()),
            ..ApiCaller::default()
        };
        let node = AgentNode::new(Arc::clone(components), caller);
        let answer = node.enrolment(Operation::Stages).await.and_then(|json| {
            serde_json::from_value::<Status>(json)
                .map_err(|error| NodeError::Failed(error.to_string()))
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
    let mut asked = vec![ask(components.config.datacenter.to_string(), false)];
    for name in local.replica().linked() {
        asked.push(ask(name, true));
    }
    join_all(asked).await.concat()
}

async fn do_chore(
    components: &Arc<Components>,
    local: &Local,
    file: &ClusterSecret,
    chore: Chore,
) -> Result<(), Warning> {
    let issuer = local.issuer();
    let result = match chore {
        Chore::AwaitReview => return Err(review(file, &issuer.unenrolled())),
        Chore::AwaitNodes => {
            let names = short_list(issuer.nodes_lacking());
            return Err(waiting(
                &format!("these nodes do not trust the new CA yet: {names}"),
                "Running nodes follow by themselves. Revoke those that do not.",
            ));
        }
        Chore::ReplaceTokens => issuer.replace_group_tokens(local).await,
        Chore::ReplaceKeys => {
            replace_gossip_key(components, local, file)
                .await
                .map_err(|why| failed(&why))?;
            issuer.complete_rotation(local).await
        }
    };
    result.map_err(|error| failed(&chain(&error)))
}

/// Makes the file's gossip key the only one of all members.
async fn replace_gossip_key(
    components: &Arc<Components>,
    local: &Local,
    file: &ClusterSecret,
) -> Result<(), String> {
    let key = Key::new(&file.active.gossip_key_bytes()).map_err(|error| error.to_string())?;
    let changes = changes_to_only(&key, components.gossip.keys().as_ref());
    let caller = ApiCaller {
        token: local.guard().management_token(),
        ..ApiCaller::default()
    };
    let node = AgentNode::new(Arc::clone(components), caller);
    for change in changes {
        for member in node.keyring(Some(change)).await.members {
            let name = &member.member.name;
            member
                .keys
                .map_err(|why| format!("{name} has not changed its gossip key: {why}"))?;
        }
    }
    Ok(())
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
