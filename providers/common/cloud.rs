//! The optional part of a provider: what its cloud says about the machine that a program runs on,
//! and whether other machines still exist. [`crate::OwnCloud`] is the way to call it.
//!
//! As in a lookup, a provider reports what it has read. The caller decides what follows from that.

use std::fmt;
use std::time::Duration;

use futures_util::{StreamExt as _, stream};

use crate::provider::Lookup;
use crate::{BoxFuture, Kind, ResolveError};

/// How many machines one call of [`Machines::states`] takes if each needs a request of its own.
const ONE_BY_ONE_MAX: usize = 40;
/// How many of those requests run at the same time.
const AT_ONCE: usize = 4;

/// What a cloud knows about its machines.
pub trait Machines: fmt::Debug + Send + Sync {
    /// The permissions that these calls need beyond those of a lookup, as a phrase.
    fn permissions(&self) -> &'static str {
        ""
    }

    /// Finds out where this program runs.
    ///
    /// # Errors
    /// A part could not be read. What was stored in `place` until then stays valid.
    fn place<'a>(
        &'a self,
        lookup: Lookup<'a>,
        place: &'a mut Place,
    ) -> BoxFuture<'a, Result<(), ResolveError>>;

    /// How often to call [`Self::notices`]; `None` if the cloud announces nothing.
    fn notice_interval(&self) -> Option<Duration> {
        None
    }

    /// Adds what the cloud has announced for the machine at `place`. Events that the machine
    /// survives, such as a live migration, are left out.
    ///
    /// # Errors
    /// A part could not be read, so a notice that is missing from `found` may still be in force.
    #[expect(unused_variables, reason = "the default announces nothing")]
    fn notices<'a>(
        &'a self,
        lookup: Lookup<'a>,
        place: &'a Place,
        found: &'a mut Vec<Notice>,
    ) -> BoxFuture<'a, Result<(), ResolveError>> {
        Box::pin(async { Ok(()) })
    }

    /// How many machines one call of [`Self::states`] may ask about; 0 if it cannot answer at all.
    fn batch_max(&self) -> usize {
        ONE_BY_ONE_MAX
    }

    /// Asks whether machines exist, and returns one result for each, in their order. `own` is the
    /// machine that asks. The others' ids come from other machines, and must not be trusted.
    fn states<'a>(
        &'a self,
        lookup: Lookup<'a>,
        own: &'a MachineId,
        machines: &'a [MachineId],
    ) -> BoxFuture<'a, Result<Vec<MachineAnswer>, ResolveError>>;
}

/// Identifies one machine for ever, even if its cloud reuses names.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct MachineId {
    /// Where the cloud's API finds the machine, such as `PROJECT/ZONE/NAME`.
    pub scope: String,
    /// The id that no other machine ever gets.
    pub id: String,
}

/// Where a machine is. What is unknown is empty.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Place {
    /// Such as `eu-west-1`.
    pub region: String,
    /// Such as `eu-west-1a`, as a lookup names it.
    pub zone: String,
    /// The machine.
    pub machine: MachineId,
    /// The name by which the cloud's notices refer to the machine, if they do.
    pub name: String,
}

/// An announcement that the machine will go down.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Notice {
    /// The event, such as `spot interruption (terminate)`. The text stays the same while it is announced.
    pub what: String,
    /// The time that is left.
    pub ends_in: Duration,
    /// Whether the machine's programs end for certain, and at that time. That is not so if they
    /// may resume, or if the time is only the earliest one.
    pub is_final: bool,
    /// Whether the cloud has named the time. Otherwise `ends_in` is the least that it usually grants.
    pub has_time: bool,
    /// Whether the cloud has put the machine out of service, as in a warm pool, until further notice.
    pub is_standby: bool,
}

impl Notice {
    /// A notice with these fields. Only plain characters of `what` are kept.
    pub fn new(what: &str, ends_in: Duration, is_final: bool) -> Self {
        let what = what.chars().filter(|c| crate::is_plain(*c)).take(100);
        Self {
            what: what.collect(),
            ends_in,
            is_final,
            has_time: true,
            is_standby: false,
        }
    }
}

/// Whether a machine exists.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum MachineState {
    /// It runs, or it is stopped and can be started again.
    Exists,
    /// The cloud reports that it has ended for good.
    Terminated,
    /// The cloud does not have it. Credentials for another account would get the same answer.
    Absent {
        /// For how long the cloud may also say this of a machine that exists.
        lag: Duration,
    },
}

/// The answer about one machine.
pub type MachineAnswer = Result<MachineState, ResolveError>;

impl MachineState {
    /// The state of `machine`, given the id of the one that has its name now, if any has.
    #[doc(hidden)]
    pub fn by_name(machine: &MachineId, found: Option<&str>) -> Self {
        if found.is_some_and(|id| id.eq_ignore_ascii_case(&machine.id)) {
            return Self::Exists;
        }
        Self::Absent {
            lag: Duration::ZERO,
        }
    }
}

/// Runs one request for each machine. Fails as a whole once the API throttles or is down, so that
/// the remaining requests are not sent.
#[doc(hidden)]
pub async fn one_by_one<F>(requests: Vec<F>) -> Result<Vec<MachineAnswer>, ResolveError>
where
    F: Future<Output = MachineAnswer>,
{
    let (mut running, mut answers) = (stream::iter(requests).buffered(AT_ONCE), Vec::new());
    while let Some(answer) = running.next().await {
        match answer {
            Err(error) if matches!(error.kind(), Kind::Throttled | Kind::Unavailable) => {
                return Err(error);
            }
            answer => answers.push(answer),
        }
    }
    Ok(answers)
}

/// Splits a machine's scope at its slashes. Refuses a part that could lead a request elsewhere.
#[doc(hidden)]
pub fn parts_of<'m>(
    lookup: Lookup<'_>,
    machine: &'m MachineId,
    is_valid: impl Fn(&[&str]) -> bool,
) -> Result<Vec<&'m str>, ResolveError> {
    let parts: Vec<&str> = machine.scope.trim_start_matches('/').split('/').collect();
    let is_name = |part: &&str| {
        let is_letter = |c: char| c.is_alphanumeric() || "-_.:()".contains(c);
        part.chars().all(is_letter) && part.chars().any(|c| c != '.')
    };
    if parts.iter().all(is_name) && is_valid(&parts) {
        return Ok(parts);
    }
    let error = lookup.error(Kind::Query, "check what a member reports as its machine");
    Err(error.with("scope", &machine.scope))
}
