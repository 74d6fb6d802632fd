//! Watches for trouble that does not show in readiness, raises warnings about it, and reports them
//! to the leader (ADR 75).
//!
//! One loop evaluates what the agent knows already, and never waits. A probe that waits for another
//! machine or a disk runs beside it.

#[path = "../../credentials/warnings.rs"]
pub(crate) mod acl;
pub(crate) mod clocks;
mod disk;
mod inbound;
mod joining;
mod members;
pub(crate) mod mistakes;
pub(crate) mod reporter;
mod servers;
mod services;
mod voters;

use std::path::Path;
use std::sync::Arc;

use quorate_api::Reader;
use quorate_api::warnings::TICK;
use quorate_base::host::{every, run_blocking};
use quorate_base::types::{Warning, WarningCode as Code};
use quorate_enrol::Issuer;

use self::mistakes::{risks, versions};
use crate::components::Components;

/// Judges the agent's present state, without input, output or a memory of its own.
type Check = fn(&Components) -> Option<Warning>;

#[rustfmt::skip]
const CHECKS: &[(Code, Check)] = &[
    (Code::JoinLookupFailed,    joining::failed_lookups),
    (Code::SameAddress,         mistakes::same_address),
    (Code::OtherCluster,        mistakes::other_cluster),
    (Code::SeveralBootstrap,    mistakes::several_bootstrap),
    (Code::AgentTooOld,         versions::too_old),
    (Code::ClientsHeld,         mistakes::held_clients),
    (Code::SettingWithoutEffect, |agent| Warning::joined([mistakes::unencrypted(agent), acl::not_enforced(agent)])),
    (Code::CertificateExpiring, mistakes::expiring),
    (Code::OtherSecretFile,     mistakes::other_secret_file),
    (Code::NodesLackCa,         mistakes::lacking_ca),
    (Code::ServerTlsMismatch,   mistakes::server_tls_mismatch),
    (Code::RaftIdConflict,      voters::conflict),
    (Code::FewVoters,           |agent| Warning::joined([voters::dead(agent), voters::few(agent)])),
    (Code::VotersInOneZone,     voters::in_one_zone),
    (Code::ServerWithoutZone,   voters::without_zone),
    (Code::MachinesCannotJoin,  |agent| Warning::joined([joining::strangers(agent), joining::duplicates(agent)])),
    (Code::NodeNameHeld,        acl::name_held),
    (Code::SyncRefused,         acl::sync_refused),
    (Code::CatalogNotWritable,  acl::not_writable),
    (Code::ServerNotAdmitted,   |agent| agent.server.as_ref()?.admission.warning()),
    (Code::NodesOutsideRule,    outside_rules),
    (Code::MachineListFailed,   |agent| issuer(agent)?.list_warning()),
    (Code::StateNearlyFull,     |agent| issuer(agent)?.crowding()),
    (Code::ServersDiffer,       |agent| issuer(agent)?.difference_warning()),
    (Code::EnrolmentRefused,    |agent| issuer(agent)?.refusal_warning()),
    (Code::RequestsRefused,     |agent| agent.router.workers().refusals().warning()),
];

/// Runs until the agent stops.
pub(crate) async fn run(components: Arc<Components>, reader: Reader) {
    tokio::join!(
        evaluate(&components, &reader),
        disk::watch_space(&components),
        members::run(&components),
        servers::ask_reasons(&components),
        servers::send_large(&components),
        services::watch(&components),
    );
}

async fn evaluate(components: &Components, reader: &Reader) {
    let warnings = &components.why.warnings;
    let mut lookups = components.why.source_statuses.clone();
    let mut inbound = inbound::Inbound::new(components);
    let dir = components.dir.path().filter(|_| components.is_server());
    let volatile = match dir.map(Path::to_owned) {
        Some(dir) => run_blocking(move || risks::volatile_data(&dir))
            .await
            .flatten(),
        None => None,
    };
    let mut syncs = disk::SlowSyncs::default();
    let mut tick = every(TICK);
    loop {
        tokio::select! {
            _ = tick.tick() => {
                inbound.sample(components);
                syncs.sample(components);
            }
            Ok(()) = lookups.changed() => {}
        }
        for (code, check) in CHECKS {
            warnings.set_from("check", *code, check(components));
        }
        if !joining::is_busy(components) {
            warnings.set(Code::ServerNotListed, joining::not_listed(components));
        }
        warnings.set(Code::RiskySetup, risks::note(components, volatile.as_ref()));
        let failing = Warning::joined([reader.failures().warning(), reader.cache_warning()]);
        warnings.set(Code::RequestsFailing, failing);
        if let Some(local) = components.local() {
            for (code, warning) in local.replica().warnings() {
                warnings.set(code, warning);
            }
        }
        warnings.expire();
    }
}

fn outside_rules(components: &Components) -> Option<Warning> {
    let issuer = issuer(components)?;
    Warning::joined([issuer.missing_rule_warning(), issuer.review_warning()])
}

/// `None` on a client.
fn issuer(components: &Components) -> Option<&Issuer> {
    Some(components.local()?.issuer())
}
