//! The one place that says what has become of a machine, and on whose word. It does no I/O.
//!
//! Calling a machine gone too early could make two clusters or give its name away, so every doubt
//! ends in [`Verdict::Unknown`].

use std::time::Duration;

use quorate_discovery::{Instance, MachineAnswer, MachineState, Phase};

/// A machine is gone for good once two answers say so that are this far apart. An answer between them
/// that it exists starts the count again; one that says nothing, such as an error, does not.
pub const CONFIRMATION: Duration = Duration::from_secs(10);

/// What a provider has answered about one machine.
#[derive(Debug, Clone, Copy)]
pub enum Observation<'a> {
    /// Its entry in a list.
    Listed(&'a Instance),
    /// A list has no entry for it.
    Unlisted { is_list_complete: bool },
    /// The cloud's answer for its id, and in the same call that for the machine that asks.
    ById {
        answer: &'a MachineAnswer,
        own: &'a MachineAnswer,
    },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    Runs,
    /// It is about to run, as during a reboot.
    Starts,
    /// It runs again if somebody starts it.
    Stopped,
    /// It is one of those three. The cloud's answer for an id does not tell them apart.
    Exists,
    Gone(Witness),
    Unknown,
}

/// On whose word a machine is gone.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Witness {
    /// A list may be filtered, or the machine may have lost its tag. That never suffices for a restore.
    List,
    /// For up to `lag`, the cloud may also say this of a machine that exists.
    Cloud { lag: Duration },
}

impl Verdict {
    pub fn of(observation: Observation<'_>) -> Self {
        let cloud = |lag| Self::Gone(Witness::Cloud { lag });
        match observation {
            Observation::Listed(instance) if !instance.matches_query() => Self::Gone(Witness::List),
            Observation::Listed(instance) => match (instance.phase, &instance.dropped) {
                (Phase::Starting, _) => Self::Starts,
                // A word that the provider does not know leaves the machine out, but does not end it.
                (Phase::Stopped, _) | (Phase::MayRun, Some(_)) => Self::Stopped,
                (Phase::Ended, Some(_)) => Self::Gone(Witness::List),
                (Phase::MayRun | Phase::Ended, None) => Self::Runs,
            },
            Observation::Unlisted { is_list_complete } if is_list_complete => {
                Self::Gone(Witness::List)
            }
            Observation::Unlisted { .. } => Self::Unknown,
            // The machine that asks exists. A cloud that denies it may be that of another account.
            Observation::ById { answer, own } => match (answer, own) {
                (Ok(MachineState::Exists), _) => Self::Exists,
                (_, Ok(MachineState::Terminated)) => Self::Unknown,
                (Ok(MachineState::Terminated), _) => cloud(Duration::ZERO),
                (Ok(MachineState::Absent { lag }), Ok(MachineState::Exists)) => cloud(*lag),
                _ => Self::Unknown,
            },
        }
    }

    pub const fn is_gone(self) -> bool {
        matches!(self, Self::Gone(_))
    }
}

impl Witness {
    /// For how long this witness has to repeat that a machine is gone.
    pub fn confirmation(self) -> Duration {
        match self {
            Self::List => CONFIRMATION,
            Self::Cloud { lag } => lag.max(CONFIRMATION),
        }
    }
}

#[cfg(test)]
mod tests {
    use quorate_discovery::{Kind, ResolveError};

    use super::*;

    const UNLISTED: Verdict = Verdict::Gone(Witness::List);

    #[test]
    fn list_calls_a_machine_gone_only_if_it_has_ended_or_does_not_match() {
        for (phase, dropped, verdict) in [
            (Phase::MayRun, None, Verdict::Runs),
            (Phase::MayRun, Some("is STATE"), Verdict::Stopped),
            (Phase::MayRun, Some("is not ready"), Verdict::Stopped),
            (Phase::Starting, None, Verdict::Starts),
            (Phase::Starting, Some("is STATE"), Verdict::Starts),
            (Phase::Stopped, None, Verdict::Stopped),
            (Phase::Stopped, Some("is STATE"), Verdict::Stopped),
            (Phase::Ended, Some("is STATE"), UNLISTED),
            (Phase::MayRun, Some("lacks the tag"), UNLISTED),
            (Phase::Stopped, Some("is a template"), UNLISTED),
        ] {
            let instance = Instance {
                state: Some("STATE".to_owned()),
                phase,
                dropped: dropped.map(str::to_owned),
                ..Instance::default()
            };
            let found = Verdict::of(Observation::Listed(&instance));
            assert_eq!(found, verdict, "{phase:?} {dropped:?}");
        }
        for (is_list_complete, verdict) in [(true, UNLISTED), (false, Verdict::Unknown)] {
            assert_eq!(
                Verdict::of(Observation::Unlisted { is_list_complete }),
                verdict
            );
        }
    }

    #[test]
    fn cloud_that_denies_the_asking_machine_is_not_believed() {
        let lag = Duration::from_mins(5);
        let (exists, terminated) = (Ok(MachineState::Exists), Ok(MachineState::Terminated));
        let absent = Ok(MachineState::Absent { lag });
        let denied = Err(ResolveError::new(Kind::Denied, "aws", "list"));
        let gone = |lag| Verdict::Gone(Witness::Cloud { lag });
        for (answer, own, verdict) in [
            (&exists, &denied, Verdict::Exists),
            (&terminated, &exists, gone(Duration::ZERO)),
            (&terminated, &absent, gone(Duration::ZERO)),
            (&terminated, &terminated, Verdict::Unknown),
            (&absent, &exists, gone(lag)),
            (&absent, &absent, Verdict::Unknown),
            (&absent, &denied, Verdict::Unknown),
            (&denied, &exists, Verdict::Unknown),
        ] {
            let found = Verdict::of(Observation::ById { answer, own });
            assert_eq!(found, verdict, "{answer:?} {own:?}");
        }
    }
}
