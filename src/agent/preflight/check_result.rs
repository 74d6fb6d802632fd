//! The result of one check.

use quorate_base::types::{Warning, chain};
use quorate_directory::remedy;
use quorate_providers::{Kind, ResolveError};

/// What was tried.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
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
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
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

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CheckResult {
    pub check: Check,
    pub outcome: Outcome,
    /// What was observed.
    pub detail: String,
    pub remedy: Option<String>,
}

impl Check {
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Settings => "settings",
            Self::Address => "address",
            Self::DataDir => "data-dir",
            Self::Loaded => "loaded",
            Self::File => "file",
            Self::Secret => "secret",
            Self::Place => "place",
            Self::Notices => "notices",
            Self::Machines => "machines",
            Self::Join => "join",
            Self::Peer => "peer",
            Self::Clock => "clock",
            Self::Store => "store",
            Self::Backup => "backup",
            Self::Enrolment => "enrolment",
        }
    }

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

    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Passed => "passed",
            Self::Skipped => "skipped",
            Self::Unknown => "unknown",
            Self::Warning => "warning",
            Self::Failed => "failed",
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
