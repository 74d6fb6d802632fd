//! Asks the cloud for this machine's place and notices, and on a server about machines.

use quorate_base::types::{chain, short_list};
use quorate_config::ProofKind;
use quorate_directory::{Finding, Verdict};
use quorate_discovery::{MachineId, OwnCloud, Place, built_in_providers};

use super::{Check, CheckResult, Outcome, Subject, patiently};
use crate::cloud::listed::listed_server;

pub(super) async fn check(subject: &Subject) -> Vec<CheckResult> {
    let config = &subject.config.cloud;
    if !config.enabled {
        return vec![Check::Place.skipped("cloud.enabled is not set")];
    }
    let named = config.provider.as_deref();
    match subject.directory.own_cloud(named, &subject.queries).await {
        Ok(cloud) => patiently(Check::Machines, "the cloud", Box::pin(ask(subject, &cloud)))
            .await
            .unwrap_or_else(|silence| vec![silence]),
        Err(_) if config.zone.is_some() && config.provider.is_none() => {
            vec![Check::Place.skipped("the zone comes from locality.zone")]
        }
        Err(_)
            if config.provider.is_none()
                && let Some(finding) = Box::pin(by_list(subject)).await =>
        {
            vec![finding]
        }
        Err(error) => {
            let remedy = "Set `cloud.provider`. Outside the clouds, set `locality.zone`, or remove `cloud.enabled`.";
            vec![Check::Place.failed(chain(&error)).advising(remedy)]
        }
    }
}

/// Looks for this machine in a provider's list. Returns `None` if no list applies.
async fn by_list(subject: &Subject) -> Option<CheckResult> {
    let enrolment = &subject.config.enrolment;
    if !subject.is_server() {
        let has_token = enrolment.proof_kind() == Some(ProofKind::JoinToken);
        return has_token.then(|| Check::Place.unknown("the servers tell it at the enrolment"));
    }
    if subject.queries.is_empty() {
        let removes_clients = enrolment.secure_join.lists_machines();
        return removes_clients.then(|| Check::Place.skipped("retry_join has no provider"));
    }
    let address = subject.config.advertise_addr;
    let found = listed_server(&subject.directory, &subject.queries, address).await;
    Some(match found {
        Ok(own) => Check::Place.passed(format!(
            "{} of {}, in the zone {:?}",
            own.id, own.provider, own.zone
        )),
        Err(warning) => Check::Place.of_warning(Outcome::Failed, warning),
    })
}

async fn ask(subject: &Subject, cloud: &OwnCloud) -> Vec<CheckResult> {
    let mut place = Place::default();
    if let Err(error) = cloud.place(&mut place).await {
        return vec![Check::Place.failed_with(&error)];
    }
    let MachineId { scope, id } = &place.machine;
    let zone = if place.zone.is_empty() {
        "no zone"
    } else {
        &place.zone
    };
    let mut findings = vec![
        Check::Place.passed(format!("{id} of {} {scope}, in {zone}", cloud.name())),
        notices(subject, cloud, &place).await,
    ];
    if subject.is_server() {
        findings.push(machines(subject, cloud, &place.machine).await);
    }
    findings
}

async fn notices(subject: &Subject, cloud: &OwnCloud, place: &Place) -> CheckResult {
    // The first request would turn the events on for this machine.
    if cloud.name() == "azure" && !subject.config.cloud.azure_scheduled_events {
        return Check::Notices.skipped("cloud.azure_scheduled_events is not set");
    }
    if cloud.machines().notice_interval().is_none() {
        return Check::Notices.skipped(format!("{} announces nothing", cloud.name()));
    }
    let mut found = Vec::new();
    match cloud.notices(place, &mut found).await {
        Err(error) => Check::Notices.failed_with(&error),
        Ok(()) if found.is_empty() => Check::Notices.passed("nothing is announced"),
        Ok(()) => Check::Notices.warning(short_list(found.iter().map(|notice| &notice.what))),
    }
}

async fn machines(subject: &Subject, cloud: &OwnCloud, own: &MachineId) -> CheckResult {
    if cloud.machines().batch_max() == 0 {
        return Check::Machines.skipped(format!("{} has no call `states`", cloud.name()));
    }
    let invented = [invented(cloud.name(), own)];
    match subject.directory.verdicts(cloud, own, &invented).await.as_deref() {
        Err(error) | Ok([Finding { error: Some(error), .. }]) => Check::Machines.failed_with(error),
        Ok([found]) if found.verdict == Verdict::Exists => {
            Check::Machines.failed("the cloud reports an invented machine as existing")
        }
        Ok([found]) if found.verdict.is_gone() => {
            Check::Machines.passed("the cloud knows this machine, and denies an invented one")
        }
        Ok(_) => Check::Machines
            .failed(format!("the cloud denies that this machine, {}, exists", own.id))
            .advising("Give this server credentials for its own account. A new machine may be listed a few minutes late."),
    }
}

/// A neighbour of `own` that does not exist. Asking about it also shows a permission that covers only
/// this machine. Its names keep their form, which the APIs check.
fn invented(cloud: &str, own: &MachineId) -> MachineId {
    let other_digit = |letter: char| if letter.is_ascii_digit() { '0' } else { letter };
    // The ARN of an ECS task begins with its account, region and cluster.
    let (path, name) = own.id.split_at(own.id.rfind('/').unwrap_or_default());
    let mut id: String = path.chars().chain(name.chars().map(other_digit)).collect();
    if built_in_providers()
        .iter()
        .all(|provider| provider.name() != cloud)
    {
        // A plug-in's ids may be so short that a similar one exists. Its protocol names this one.
        "999999999".clone_into(&mut id);
    } else if id == own.id {
        id.push('1');
    }
    let scope = match (cloud, own.scope.rsplit_once('/')) {
        // The machines of a scale set have numbers as names.
        ("azure", Some((parent, _))) => format!("{parent}/999999999"),
        ("gce" | "k8s", Some((parent, _))) => format!("{parent}/quorate-preflight-absent"),
        _ => own.scope.clone(),
    };
    MachineId { scope, id }
}
