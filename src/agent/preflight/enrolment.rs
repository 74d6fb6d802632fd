//! On a client, fetches the proof for its enrolment. On a server, reaches the verifiers of proofs.

use std::sync::Arc;

use quorate_base::tls::Tls;
use quorate_config::ProofKind;
use quorate_enrol::{Client, NoToken, Rules};

use super::{Check, CheckResult, Outcome, Subject, patiently};

pub(super) async fn check(subject: &Subject) -> CheckResult {
    let trial = Box::pin(async {
        if subject.is_server() {
            verifiers(subject).await
        } else {
            proof(subject).await
        }
    });
    patiently(Check::Enrolment, "the platform", trial)
        .await
        .unwrap_or_else(|silence| silence)
}

/// `None` if the agent does not enrol.
pub(super) fn client(subject: &Subject, tls: Tls) -> Option<Client> {
    Some(Client {
        kind: subject.config.enrolment.proof_kind()?,
        config: subject.config.clone(),
        host: Arc::clone(&subject.host),
        io: subject.directory.io().clone(),
        tls,
        tokens: Arc::new(NoToken),
        machine: subject.config.node_name.clone(),
    })
}

fn has_enrolled(subject: &Subject) -> bool {
    let dir = subject.config.data_dir.as_deref();
    dir.is_some_and(quorate_enrol::has_enrolled)
}

/// Something that would stop a first enrolment. A client that has enrolled may do without it.
pub(super) fn obstacle(subject: &Subject, check: Check, detail: &str) -> CheckResult {
    if has_enrolled(subject) {
        return check.warning(format!("{detail}; this client has enrolled before"));
    }
    check.failed(detail)
}

async fn proof(subject: &Subject) -> CheckResult {
    let Some(client) = client(subject, Tls::default()) else {
        return Check::Enrolment.skipped("secure_join is not set");
    };
    if client.kind == ProofKind::JoinToken && has_enrolled(subject) {
        return Check::Enrolment.passed("the data directory has credentials from an enrolment");
    }
    match client.try_proof().await {
        Ok(Some(proof)) => Check::Enrolment.unknown(format!(
            "has {proof}, which was not sent; only the start shows whether the servers accept it"
        )),
        Ok(None) => Check::Enrolment.unknown("only the servers can check the agent's ACL token"),
        Err(failure) => {
            obstacle(subject, Check::Enrolment, &failure.error).advising(failure.remedy.as_deref())
        }
    }
}

async fn verifiers(subject: &Subject) -> CheckResult {
    let rules = match Rules::new(&subject.config) {
        Ok(rules) => rules,
        Err(error) => return Check::Enrolment.failed(error),
    };
    let io = subject.directory.io();
    match tokio::try_join!(
        rules.reach_verifiers(io),
        rules.read_lists(&subject.directory)
    ) {
        Ok((names, lines)) if names.is_empty() && lines.is_empty() => {
            Check::Enrolment.skipped("secure_join.rules is not set")
        }
        Ok((names, mut lines)) => {
            if !names.is_empty() {
                lines.push(format!("reaches the verifier for {}", names.join(", ")));
            }
            Check::Enrolment.passed(lines.join("; "))
        }
        Err(warning) => Check::Enrolment.of_warning(Outcome::Failed, warning),
    }
}
