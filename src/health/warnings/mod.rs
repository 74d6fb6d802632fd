//! Watches for trouble that does not show in readiness, raises warnings about it, and reports them
//! to the leader (ADR 75).
//!
//! One loop evaluates what the agent knows already, and never waits. A probe that waits for another
//! machine or a disk runs beside it.

mod acl;
pub mod clocks;
mod disk;
mod inbound;
mod joining;
mod members;
pub mod mistakes;
pub(crate) mod reporter;
mod servers;
mod services;
mod voters;

use std::path::Path;
use std::sync::Arc;

use quorate_api::Reader;
use quorate_api::warnings::TICK;
use quorate_base::datadir::DataDir;
use quorate_base::host::{Host, every, run_blocking};
use quorate_base::tls::Tls;
use quorate_base::types::{Warning, WarningCode as Code};
use quorate_cluster::Cluster;
use quorate_config::Config;
use quorate_enrol::Issuer;
use quorate_services::Services;

use self::mistakes::{risks, versions};
use crate::status::Why;
use crate::subjects::{Statuses, Subjects};

/// Judges the agent's present state, without input, output or a memory of its own. A row hands its
/// function only the parts that this function reads.
type Check = fn(&Monitor, &Statuses) -> Option<Warning>;

#[rustfmt::skip]
const CHECKS: &[(Code, Check)] = &[
    (Code::JoinLookupFailed,     |_, now| joining::failed_lookups(&now.formation)),
    (Code::SameAddress,          |agent, _| mistakes::same_address(&agent.cluster)),
    (Code::OtherCluster,         |agent, now| mistakes::other_cluster(&agent.cluster, &now.formation, &now.recovery, &agent.dir)),
    (Code::SeveralBootstrap,     |agent, _| mistakes::several_bootstrap(&agent.cluster)),
    (Code::AgentTooOld,          |agent, _| versions::too_old(&agent.cluster)),
    (Code::ClientsHeld,          |agent, now| mistakes::held_clients(&agent.cluster, &now.recovery)),
    (Code::SettingWithoutEffect, |agent, _| Warning::joined([mistakes::unencrypted(&agent.config_at_start, &agent.tls), acl::not_enforced(&agent.cluster)])),
    (Code::CertificateExpiring,  |agent, _| mistakes::expiring(&agent.config_at_start, &agent.tls, &agent.https, &*agent.host)),
    (Code::OtherSecretFile,      |agent, _| mistakes::other_secret_file(&agent.cluster, &agent.tls)),
    (Code::NodesLackCa,          |agent, _| mistakes::lacking_ca(&agent.cluster, &agent.tls)),
    (Code::ServerTlsMismatch,    |agent, _| mistakes::server_tls_mismatch(&agent.cluster, &agent.tls)),
    (Code::RaftIdConflict,       |agent, _| voters::conflict(&agent.cluster)),
    (Code::FewVoters,            |agent, _| Warning::joined([voters::dead(&agent.cluster), voters::few(&agent.cluster, &agent.config_at_start)])),
    (Code::VotersInOneZone,      |agent, _| voters::in_one_zone(&agent.cluster)),
    (Code::ServerWithoutZone,    |agent, _| voters::without_zone(&agent.cluster)),
    (Code::MachinesCannotJoin,   |agent, _| Warning::joined([joining::turned_away(&agent.cluster, &agent.tls), joining::duplicates(&agent.cluster)])),
    (Code::NodeNameHeld,         |agent, _| acl::name_held(&agent.cluster, &agent.services)),
    (Code::SyncRefused,          |agent, _| acl::sync_refused(&agent.services)),
    (Code::CatalogNotWritable,   |agent, _| acl::not_writable(&agent.services)),
    (Code::ServerNotAdmitted,    |_, now| now.formation.not_admitted.clone()),
    (Code::NodesOutsideRule,     |agent, _| outside_rules(&agent.cluster)),
    (Code::MachineListFailed,    |agent, _| issuer(&agent.cluster)?.groups.list_warning()),
    (Code::StateNearlyFull,      |agent, _| issuer(&agent.cluster)?.nodes.crowding()),
    (Code::ServersDiffer,        |agent, _| issuer(&agent.cluster)?.majority.difference_warning()),
    (Code::EnrolmentRefused,     |agent, _| issuer(&agent.cluster)?.admissions.refusal_warning()),
    (Code::RequestsRefused,      |agent, _| agent.cluster.router.workers().refusals().warning()),
];

/// The task that raises the warnings, with all that it observes.
pub(crate) struct Monitor {
    pub(crate) cluster: Cluster,
    pub(crate) subjects: Subjects,
    pub(crate) services: Services,
    /// A check of a setting that a reload changes must not read this.
    pub(crate) config_at_start: Arc<Config>,
    /// The certificates of the server port.
    pub(crate) tls: Tls,
    /// The certificates of the API.
    pub(crate) https: Tls,
    pub(crate) dir: DataDir,
    pub(crate) host: Arc<dyn Host>,
    pub(crate) why: Why,
}

impl Monitor {
    /// Runs until the agent stops.
    pub(crate) async fn run(self, reader: Reader) {
        tokio::join!(
            self.evaluate(&reader),
            disk::watch_space(&self.dir, &self.why.warnings),
            members::run(&self.cluster, &*self.host, &self.why.warnings),
            servers::ask_reasons(&self.cluster, &self.why),
            servers::send_large(&self.cluster, &self.why.warnings),
            services::watch(
                &self.cluster,
                &self.services,
                &self.config_at_start,
                &*self.host,
                &self.why.warnings
            ),
        );
    }

    async fn evaluate(&self, reader: &Reader) {
        let warnings = &self.why.warnings;
        let mut lookups = self.subjects.formation.watch_sources();
        let mut inbound = inbound::Inbound::new(&self.cluster, &*self.host);
        let volatile = self.volatile_data().await;
        let mut syncs = disk::SlowSyncs::default();
        let mut tick = every(TICK);
        loop {
            tokio::select! {
                _ = tick.tick() => {
                    inbound.sample(&self.cluster, &self.services, &*self.host, warnings);
                    syncs.sample(&self.cluster, &self.dir, warnings);
                }
                Ok(()) = lookups.changed() => {}
            }
            let now = self.subjects.status();
            for (code, check) in CHECKS {
                warnings.set_from("check", *code, check(self, &now));
            }
            if !joining::is_busy(&now.formation) {
                warnings.set(
                    Code::ServerNotListed,
                    joining::not_listed(&self.cluster, &now.formation),
                );
            }
            warnings.set(
                Code::RiskySetup,
                risks::note(&self.cluster, &self.config_at_start, volatile.as_ref()),
            );
            let failing = Warning::joined([reader.failures().warning(), reader.cache_warning()]);
            warnings.set(Code::RequestsFailing, failing);
            if let Some(local) = self.cluster.local() {
                for (code, warning) in local.replica().warnings() {
                    warnings.set(code, warning);
                }
            }
            warnings.expire();
        }
    }

    /// Warns if a server's data directory is in memory. That does not change while it runs.
    async fn volatile_data(&self) -> Option<Warning> {
        self.cluster.local()?;
        let dir = self.dir.path().map(Path::to_owned)?;
        run_blocking(move || risks::volatile_data(&dir)).await?
    }
}

fn outside_rules(cluster: &Cluster) -> Option<Warning> {
    let issuer = issuer(cluster)?;
    Warning::joined([
        issuer.rights.missing_rule_warning(),
        issuer.reviews.review_warning(),
    ])
}

/// `None` on a client.
fn issuer(cluster: &Cluster) -> Option<&Issuer> {
    Some(cluster.local()?.issuer())
}
