//! The join sources, and the channels that carry what they list.

use quorate_cluster::membership::evidence::Evidence;
use quorate_config::Config;
use quorate_discovery::Query;
use tokio::sync::watch;

use crate::evidence_gate::EvidenceGate;
use crate::join::Sources;

/// A search for other agents that has not begun. The cluster and a server's admission subscribe to its
/// results before the first lookup.
pub struct Search {
    pub(crate) sources: Sources,
    pub(crate) found: watch::Sender<Evidence>,
    pub(crate) gate: Option<EvidenceGate>,
}

impl Search {
    pub fn new(sources: Sources, config: &Config) -> Self {
        let found = watch::Sender::new(sources.initial_evidence());
        Self {
            gate: EvidenceGate::new(config, found.subscribe()),
            sources,
            found,
        }
    }

    /// What the sources have listed.
    pub fn evidence(&self) -> watch::Receiver<Evidence> {
        self.found.subscribe()
    }

    /// What the bootstrap may rely on: the part of the evidence that has passed the gate.
    pub(crate) fn checked_evidence(&self) -> watch::Receiver<Evidence> {
        match &self.gate {
            Some(gate) => gate.output(),
            None => self.evidence(),
        }
    }

    /// The provider strings among the sources.
    pub fn queries(&self) -> Vec<Query> {
        self.sources.queries().cloned().collect()
    }
}
