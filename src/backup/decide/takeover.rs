//! The steps that every takeover has in common: the proof or the order, the challenge, and the loss.

use super::super::manifest::{Manifest, Order, Purpose, UNKNOWN_SOURCE};
use super::super::observed::{Answer, CloudReport, Observed, Stored};
use super::super::records::Server;
use super::{Cause, Stage, Step, require, several_clusters, write, write_if_changed};

impl Observed {
    /// The backups, once the manifest has every conflict that they show.
    pub(super) fn stored(&self, manifest: &Manifest) -> Step<&Stored> {
        let stored = self.stored.as_ref().ok_or(Stage::ListBackups)?;
        let mut next = manifest.clone();
        next.note_backup_of_predecessor(stored.newest_of_predecessor);
        write_if_changed(manifest, next).map(|()| stored)
    }

    /// The operator's order, if it was given to this group of servers.
    pub(super) fn order<'a>(&self, manifest: &'a Manifest) -> Option<&'a Order> {
        let group = self.present_in(self.member.as_ref().map(|member| member.cluster));
        manifest
            .order()
            .filter(|order| group.iter().any(|server| server.is(&order.given_to)))
    }

    /// Passes once a successor may be formed without an operator.
    pub(super) fn prove_loss(&self, manifest: &Manifest, missing: Vec<Server>) -> Step<()> {
        let report = self.ask_cloud(manifest, missing)?;
        let stored = self.stored(manifest)?;
        require(!stored.has_other_key, Cause::OtherKey)?;
        require(manifest.rivals.is_empty(), several_clusters(manifest))?;
        self.check_origin(manifest)?;
        require(!manifest.is_copy, Cause::CopiedStore)?;
        require(stored.is_exclusive, Cause::NoConditionalWrites)?;
        self.confirm(manifest, report)?;
        // Until a successor can form, the disks may return, and a survivor answers stale reads.
        self.check_settings()?;
        match &self.bootstrap_obstacle {
            Some(why) => Err(Stage::Blocked(Cause::NoBootstrap(why.clone()))),
            None => Ok(()),
        }
    }

    pub(super) fn ask_cloud(&self, manifest: &Manifest, missing: Vec<Server>) -> Step<CloudReport> {
        if manifest.servers.is_empty() && !manifest.is_lost() {
            Ok(CloudReport::Unknown(
                "its servers are not recorded".to_owned(),
            ))
        } else {
            self.cloud.clone().ok_or(Stage::AskCloud(missing))
        }
    }

    /// Fails if the backups may come from servers other than those that this one replaces.
    pub(super) fn check_origin(&self, manifest: &Manifest) -> Step<()> {
        require(!manifest.is_disputed(), Cause::Copied)?;
        require(
            manifest.sources != [UNKNOWN_SOURCE],
            Cause::Doubt("the store has lost its record of them".to_owned()),
        )?;
        require(!self.has_other_sources(manifest), Cause::OtherSources)
    }

    fn has_other_sources(&self, manifest: &Manifest) -> bool {
        manifest.has_other_sources(&self.own, &self.sources, &self.addresses)
    }

    pub(super) fn check_settings(&self) -> Step<()> {
        let others = self.peers.iter().filter(|peer| !peer.restores);
        let others: Vec<_> = others.map(|peer| peer.server.name.clone()).collect();
        require(others.is_empty(), Cause::OtherSettings(others))
    }

    /// The challenge begins at the cloud's first "gone", so that both waits overlap.
    pub(super) fn confirm(&self, manifest: &Manifest, report: CloudReport) -> Step<()> {
        require(self.answer != Answer::Objection, Cause::Objection)?;
        let cause = match report {
            CloudReport::Exists(why) | CloudReport::Unknown(why) => {
                return Err(Stage::Blocked(Cause::Doubt(why)));
            }
            CloudReport::Gone => return self.await_silence(manifest),
            CloudReport::OtherMachines(why) => Cause::Doubt(why),
            CloudReport::Unconfirmed => Cause::Confirming,
        };
        self.challenge(manifest)?;
        Err(Stage::Blocked(cause))
    }

    /// After an objection only an operator challenges again. Otherwise a standby would take over at
    /// the first moment in which the cluster cannot reach its store.
    fn challenge(&self, manifest: &Manifest) -> Step<()> {
        require(self.answer != Answer::Objection, Cause::Objection)?;
        match manifest.challenge {
            Some(_) => Ok(()),
            None => Err(write(manifest.challenged(None))),
        }
    }

    pub(super) fn await_silence(&self, manifest: &Manifest) -> Step<()> {
        self.challenge(manifest)?;
        require(self.answer == Answer::Silence, Cause::Confirming)
    }

    pub(super) fn declare_lost(
        &self,
        manifest: &Manifest,
        order: Option<&Order>,
        survivors: Vec<Server>,
    ) -> Step {
        let stored = self.stored(manifest)?;
        let mut next = manifest.with_newest(stored.newest);
        if let Some(&Order {
            cluster,
            backup: Some(backup),
            ..
        }) = order
        {
            next.backup = Some(backup);
            next.index = next.index.max(backup.name.index);
            if cluster != manifest.cluster {
                next.cluster = cluster;
                next.rivals.remove(&cluster);
                next.rivals.insert(manifest.cluster);
                next.predecessors.retain(|old| old.cluster != cluster);
                next.inherited.clear();
            }
        }
        next.inherit(&stored.backups);
        next.sources.clone_from(&self.sources);
        next.addresses = Some(self.addresses.clone());
        let ends_lineage = match order.and_then(|order| order.purpose) {
            Some(purpose) => purpose == Purpose::Drill,
            None => manifest.ends_lineage() || self.has_other_sources(manifest),
        };
        let lost = next.declared_lost(self.own.clone(), survivors, ends_lineage);
        Ok(write(lost))
    }
}
