//! The result of one check.

use std::fmt;

use quorate_base::types::{Warning, chain};
use quorate_directory::remedy;
use quorate_discovery::{Kind, ResolveError};
use serde::{Deserialize, Serialize};

/// What was tried.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Check {
    Settings,
    Address,
    DataDir,
    Loaded,
    File,
    Secret,
    Place,
    Notices,
    Machines,
    Join,
    Peer,
    Clock,
    Store,
    Backup,
    Enrolment,
    /// A check of a later version, whose report `setup` may read.
    #[serde(other)]
    Other,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Outcome {
    Passed,
    /// The settings do not ask for it.
    Skipped,
    /// It cannot be tried now.
    Unknown,
    /// The agent will work, but perhaps not as intended.
    Warning,
    Failed,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct CheckResult {
    pub check: Check,
    pub outcome: Outcome,
    /// What was observed.
    pub detail: String,
    pub remedy: Option<String>,
}

impl Check {
    pub(super) fn found(self, outcome: Outcome, detail: impl Into<String>) -> CheckResult {
        CheckResult {
            check: self,
            outcome,
            detail: detail.into(),
            remedy: None,
        }
    }

    pub fn passed(self, detail: impl Into<String>) -> CheckResult {
        self.found(Outcome::Passed, detail)
    }

    pub(super) fn skipped(self, detail: impl Into<String>) -> CheckResult {
        self.found(Outcome::Skipped, detail)
    }

    pub(super) fn unknown(self, detail: impl Into<String>) -> CheckResult {
        self.found(Outcome::Unknown, detail)
    }

    pub fn warning(self, detail: impl Into<String>) -> CheckResult {
        self.found(Outcome::Warning, detail)
    }

    pub fn failed(self, detail: impl Into<String>) -> CheckResult {
        self.found(Outcome::Failed, detail)
    }

    /// A finding in the words with which a running agent would warn.
    pub(super) fn of_warning(self, outcome: Outcome, warning: Warning) -> CheckResult {
        self.found(outcome, warning.line).advising(&*warning.advice)
    }

    pub(super) fn failed_with(self, error: &ResolveError) -> CheckResult {
        self.found(Outcome::of(error.kind()), chain(error))
            .advising(remedy(error))
    }
}

impl Outcome {
    /// A cloud that throttles shows nothing about this machine's settings.
    pub(super) const fn of(error: Kind) -> Self {
        match error {
            Kind::Throttled => Self::Unknown,
            _ => Self::Failed,
        }
    }
}

/// One line, and a second one with the remedy.
impl fmt::Display for CheckResult {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Serde writes a variant's name to a formatter.
        let check = fmt::from_fn(|f| self.check.serialize(f));
        let outcome = fmt::from_fn(|f| match self.outcome {
            Outcome::Failed => f.pad("FAILED"),
            other => other.serialize(f),
        });
        write!(f, "{outcome:<8} {check:<10} {}", self.detail)?;
        match &self.remedy {
            Some(remedy) => write!(f, "\n{:<8} {:<10} {remedy}", "", "to do"),
            None => Ok(()),
        }
    }
}

impl CheckResult {
    pub(super) fn advising<'a>(self, remedy: impl Into<Option<&'a str>>) -> Self {
        Self {
            remedy: remedy.into().map(str::to_owned),
            ..self
        }
    }
}
