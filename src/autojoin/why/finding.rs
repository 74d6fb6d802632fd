//! What a check returns.

use quorate_base::types::{Reason, WarningCode};

use super::{Facts, Readiness};

/// What is wrong, and how to repair it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Problem {
    pub readiness: Readiness,
    /// Tells apart the mistakes that share a reason code.
    pub cause: Option<WarningCode>,
    /// The advice for exactly what was observed, with the real names.
    pub remedy: Option<String>,
    /// A warning that says the same, and need not be shown again.
    pub repeats: Option<WarningCode>,
}

impl Problem {
    /// A problem of which no more is known than its reason code says.
    pub const fn new(readiness: Readiness) -> Self {
        Self {
            readiness,
            cause: None,
            remedy: None,
            repeats: None,
        }
    }

    pub(super) fn with_remedy(readiness: Readiness, remedy: impl Into<String>) -> Self {
        Self {
            remedy: Some(remedy.into()),
            ..Self::new(readiness)
        }
    }

    pub(super) fn caused_by(
        readiness: Readiness,
        cause: WarningCode,
        remedy: impl Into<String>,
    ) -> Self {
        Self {
            cause: Some(cause),
            repeats: Some(cause),
            ..Self::with_remedy(readiness, remedy)
        }
    }

    /// The warning `code`, if it is raised, as what keeps the agent from serving.
    pub(super) fn of_warning(reason: Reason, code: WarningCode, facts: &Facts) -> Option<Self> {
        let warning = facts.warnings.get(&code)?;
        let readiness = Readiness::new(reason, &warning.line);
        Some(Self::caused_by(readiness, code, &warning.advice))
    }

    pub(super) fn missing(mut self, names: &[String]) -> Self {
        self.readiness.missing = names.to_vec();
        self
    }

    /// The remedy, or else the general advice of the reason code.
    pub fn advice(&self) -> String {
        let reason = self.readiness.reason;
        match &self.remedy {
            Some(remedy) => remedy.clone(),
            None if has_many_causes(reason) => format!(
                "The exact cause is unknown, so this is general advice. {}",
                reason.advice()
            ),
            None => reason.advice().to_owned(),
        }
    }
}

/// Whether the code describes a symptom. The other codes, such as `expect-mismatch`, name the cause.
const fn has_many_causes(reason: Reason) -> bool {
    matches!(
        reason,
        Reason::Credentials
            | Reason::DiscoveryEmpty
            | Reason::DiscoveryFailed
            | Reason::DiscoveryGaps
            | Reason::DiscoveryTimeout
            | Reason::PeersUnreachable
            | Reason::WaitingUnknownPeers
            | Reason::PortUnreached
            | Reason::NoLeader
            | Reason::NoServers
            | Reason::ServersSilent
    )
}

/// A check that has not passed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finding {
    /// The name of the check.
    pub check: &'static str,
    /// Whether the check cannot tell yet. Otherwise it has failed.
    pub is_unknown: bool,
    pub problem: Problem,
}
