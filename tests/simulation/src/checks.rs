//! The checks that look at a whole family of agents, and the list of all checks.

mod conditions;
mod deadlines;
mod isolation;
mod reasons;
mod states;
mod voters;

use crate::computer::Computer;
use crate::coverage::counted;
use crate::net::Net;
use crate::story;
use crate::workload::History;
use conditions::Conditions;
pub use conditions::HEALING_MS;
use deadlines::Deadlines;
use isolation::Isolation;
use reasons::Reasons;
use states::States;
pub use states::agent_nodes;
use voters::Voters;

counted! {
    /// Every check of a run. One counts when it had something to judge, not when it was excused.
    pub enum Check {
        // One cluster.
        OneClusterPerFamily,
        NoMemberOfAnotherCluster,
        TermNeverFalls,
        OneLeaderPerTerm,
        ServersHaveEqualStates,
        VoterIsRemovedForAReason,
        VoterIsPromotedWhenStable,
        StopKeepsThreeVoters,
        ServerVotesWhenReady,
        RevertedServerCatchesUp,
        // Keys.
        ReadIsLinearizable,
        StaleReadIsRecent,
        CutOffServerRefuses,
        WriteHasItsEffect,
        WriteIsAppliedOnce,
        WriteWaitsForTheDisk,
        CompareAndSet,
        Transaction,
        // Locks and sessions.
        LockHasOneHolder,
        LockDelayHolds,
        FencingTokenGrows,
        FreeLockIsGranted,
        LockEndsWithSession,
        DestroyedSessionIsGone,
        RenewedSessionStays,
        AbandonedSessionEnds,
        // Blocking queries.
        QueryBlocks,
        WatcherLearns,
        IndexNeverFalls,
        IndexNamesOneResult,
        // Services and DNS.
        LookupIsTrue,
        HealthyJobIsInDns,
        EndedJobLeavesDns,
        RegistrationIsKept,
        CriticalServiceIsRemoved,
        DeadNodeTurnsCritical,
        DeadNodeIsFoundInTime,
        CriticalNodeHasNoSession,
        DepartedNodeIsRemoved,
        LeaverWaitsForItsRemoval,
        // Access.
        NoAccessWithoutRight,
        RefusalIsForbidden,
        ListHidesWithoutRight,
        EndedTokenIsRefused,
        TokenLastsUntilItExpires,
        StrangerStaysOut,
        RevokedNodeStaysOut,
        NodeHasItsRulesRights,
        // Isolation, healing and reasons.
        RequestIsServed,
        BystanderKeepsSession,
        BystanderStaysInDns,
        HealthyLeaderStays,
        AgentStarts,
        AgentHeals,
        ClusterHeals,
        ReasonFitsAFault,
        // A program that runs away.
        StateStaysWithinQuota,
        QuotaKeepsRoomForOthers,
        QuotaKeepsRoomForVitalWrites,
        RunawayProgramIsNamed,
        RateLimitHolds,
        // Procedures.
        ReloadSucceeds,
        NewGossipKeyIsInUse,
        DataOutlastsRecovery,
        HeldClientsWait,
        // Datacenters.
        RightDatacenterAnswers,
        RemoteRequestNeedsOnlyItsPath,
        GlobalTokenFollowsThePrimary,
        NewPrimaryRevivesNoToken,
        RemoteDnsStaysTrue,
        // The cloud.
        NoticeDrains,
        NoticeEndsInALeave,
        WithdrawnNoticeIsUndone,
        TerminatedMachineGoes,
        LiveMemberStays,
        CloudBudgetHolds,
        VotersAreInDifferentZones,
        // A scaling group.
        GroupSettles,
        EveryServerVotes,
        MajorityKeepsServing,
        WritesOutlastTheServers,
        CompleteBackupRaisesNoWarning,
        ReturnedDisksDoNotServe,
        MovedDisksServe,
        CopiesDoNotServe,
        LivingClusterIsNotReplaced,
        ReplacedClusterStops,
        SurvivorKeepsItsData,
        CostIgnoresEarlierClusters,
        // Backups.
        BackupsArePruned,
        ClusterReturns,
        OneClusterHasTheHistory,
        RestoreComesBeforeAnyAnswer,
        SuccessorRepeatsNoIndex,
    }
}

impl Check {
    /// Fails the run unless the check holds.
    pub fn that(self, holds: bool, failure: impl FnOnce() -> String) {
        self.count();
        if !holds {
            story::fail(&format!("{self:?}: {}", failure()));
        }
    }

    /// Fails the run if there is an error.
    pub fn passes(self, result: Result<(), String>) {
        self.that(result.is_ok(), || result.unwrap_err());
    }
}

/// What is recorded and checked for one family.
#[derive(Debug, Default)]
pub struct Family {
    /// What its programs have done.
    pub history: History,
    /// The faults that explain why an agent is not ready.
    pub reasons: Reasons,
    /// Since when each computer has been free of faults.
    pub conditions: Conditions,
    /// The states that its servers have reached.
    pub states: States,
    deadlines: Deadlines,
    isolation: Isolation,
    voters: Voters,
}

/// A family at one moment.
#[derive(Debug)]
pub struct View<'a> {
    /// Its computers, with their indexes in the world.
    pub computers: Vec<(usize, &'a Computer)>,
    /// The network.
    pub net: &'a Net,
    /// The index of the computer that led the highest term, and that term.
    pub leader: Option<(usize, u64)>,
}

impl<'a> View<'a> {
    fn computer(&self, at: usize) -> Option<&'a Computer> {
        self.computers.iter().find(|it| it.0 == at).map(|it| it.1)
    }

    /// The servers that should be in the cluster.
    fn servers(&self) -> impl Iterator<Item = (usize, &'a Computer)> {
        let all = self.computers.iter().copied();
        all.filter(|(_, it)| it.is_server() && it.is_member())
    }
}

impl Family {
    /// The checks that must not miss a short state. They are cheap.
    pub fn look(&mut self, view: &View<'_>) {
        self.voters.check(view, &self.conditions);
    }

    /// The checks that visit every agent.
    pub fn survey(&mut self, view: &View<'_>) {
        self.conditions.update(view);
        self.states.compare(view);
        self.reasons.check(view, &self.conditions);
        let (conditions, state) = (&self.conditions, self.states.newest());
        self.isolation.check(view, conditions, state);
        self.deadlines.check(view, conditions, state, &self.history);
        for expectation in std::mem::take(&mut self.history.lock().expectations) {
            if self.conditions.has_held(&expectation) {
                let name = view.computer(expectation.computer).map(|it| &it.role.name);
                let failure = expectation
                    .failure
                    .map(|it| format!("{}: {it}", name.unwrap()));
                expectation.check.passes(failure.map_or(Ok(()), Err));
            }
        }
    }

    /// Whether a computer holds its session, and has its healthy service at its address in the
    /// catalog, together with its latest metadata.
    pub fn is_served(&self, computer: &Computer) -> bool {
        isolation::is_served(computer, self.states.newest())
    }

    /// Whether a session that nobody renews has yet to expire.
    pub fn awaits_expiry(&self) -> bool {
        self.deadlines.awaits_expiry()
    }

    /// Notes that the cluster has a successor, whose indexes and voters begin anew.
    pub fn replace_cluster(&mut self) {
        (self.states, self.voters) = Default::default();
    }
}
