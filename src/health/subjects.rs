//! The subjects whose state the reasons and warnings explain.

use quorate_credentials::{Credentials, CredentialsStatus};
use quorate_formation::{Formation, FormationStatus};
use quorate_recovery::{Recovery, RecoveryStatus};

/// The handles from which [`Statuses`] are read.
#[derive(Debug, Clone)]
pub struct Subjects {
    pub formation: Formation,
    pub credentials: Credentials,
    pub recovery: Recovery,
}

/// What the subjects have reported at one moment.
pub(crate) struct Statuses {
    pub(crate) formation: FormationStatus,
    pub(crate) credentials: CredentialsStatus,
    pub(crate) recovery: RecoveryStatus,
}

impl Subjects {
    pub(crate) fn status(&self) -> Statuses {
        Statuses {
            formation: self.formation.status(),
            credentials: self.credentials.status(),
            recovery: self.recovery.status(),
        }
    }
}
