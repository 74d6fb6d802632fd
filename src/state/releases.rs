//! The releases that this one works with, and the first of them that knows each command and query.

use super::codec::Section;
use super::{
    Command, PreparedWrite, Query, RestoreStep, TxnOp, Version, acl, enrolment, losses,
    operator_limits,
};

pub const V0_9: Version = Version::new(0, 9);
pub const V0_10: Version = Version::new(0, 10);

/// The previous release. An agent talks to no older one, so the tables do not tell older ones apart.
pub const OLDEST: Version = V0_9;

/// The last release that added a command, or a rule that depends on the cluster version. A leader
/// records no later version, because that would keep out servers that can apply the whole log.
pub const NEWEST_IN_LOG: Version = V0_10;

/// The first version that can apply a command. No match here has a wildcard, so that a new command
/// does not compile without its version.
pub fn command_since(command: &Command) -> Version {
    match command {
        Command::KvSet { .. }
        | Command::KvDelete { .. }
        | Command::KvDeleteTree { .. }
        | Command::RegisterNode(_)
        | Command::DeregisterNode { .. }
        | Command::RemoveServer(_)
        | Command::SetAutopilot { .. }
        | Command::Register(_)
        | Command::Deregister(_)
        | Command::BeginSession(_)
        | Command::EndSession(_)
        | Command::KvLock { .. }
        | Command::SetCoordinates(_)
        | Command::FireEvent(_)
        | Command::FireEventKeepingOlder(_) => V0_9,
        Command::RaiseVersion(version) => *version,
        Command::Losses(change) => match change.0 {
            losses::Change::Record(_) | losses::Change::Acknowledge => V0_10,
        },
        Command::Txn(ops) => ops.iter().map(operation_since).fold(V0_9, Version::max),
        Command::Restore { step, .. } => match step {
            RestoreStep::Begin
            | RestoreStep::Chunk(_)
            | RestoreStep::Commit
            | RestoreStep::Abort
            | RestoreStep::Append(_)
            | RestoreStep::Finish { .. }
            | RestoreStep::Skip(_) => V0_9,
        },
        Command::Acl(change) => match *change.0 {
            acl::Change::Create(_)
            | acl::Change::Update(_)
            | acl::Change::Delete(..)
            | acl::Change::Bootstrap(..)
            | acl::Change::SetDefault(_)
            | acl::Change::Replicate(_)
            | acl::Change::DeleteLocalMethod(_)
            | acl::Change::SetPrimary(_) => V0_9,
        },
        Command::Enrolment(command) => match *command.change {
            enrolment::Change::Admit(ref admission) if admission.needs_named_fields() => V0_10,
            enrolment::Change::AddCa { .. }
            | enrolment::Change::Admit(_)
            | enrolment::Change::AddToken(..)
            | enrolment::Change::DeleteToken(_)
            | enrolment::Change::Revoke(_)
            | enrolment::Change::Forget(_)
            | enrolment::Change::AddGrantingToken(..)
            | enrolment::Change::ForgetWithId(..)
            | enrolment::Change::LinkCa { .. }
            | enrolment::Change::SetGroup(..)
            | enrolment::Change::ExtendServerChain(_)
            | enrolment::Change::NoteRotation(_)
            | enrolment::Change::NoteNameConflict(..) => V0_9,
        },
        Command::Prepared(write) => match write.0 {
            PreparedWrite::Create(_) | PreparedWrite::Update(_) | PreparedWrite::Delete(_) => V0_9,
        },
        Command::SetLimits(change) => match *change.0 {
            operator_limits::Change::Quota(_)
            | operator_limits::Change::Rates(..)
            | operator_limits::Change::Follow(_) => V0_9,
        },
    }
}

/// The first version that can read a section of a backup.
pub(crate) const fn section_since(section: Section) -> Version {
    match section {
        Section::Kv
        | Section::Nodes
        | Section::Removals
        | Section::Autopilot
        | Section::Catalog
        | Section::Sessions
        | Section::Locks
        | Section::Coordinates
        | Section::Events
        | Section::Restores
        | Section::Acls
        | Section::Enrolment
        | Section::Prepared
        | Section::AclSource
        | Section::GivenCas
        | Section::Granted
        | Section::AclLineage
        | Section::Limits
        | Section::EnrolledIds
        | Section::Version
        | Section::Contacts
        | Section::CaLinks
        | Section::Groups
        | Section::ServerChain
        | Section::NameConflicts => V0_9,
        Section::Losses => V0_10,
    }
}

const fn operation_since(operation: &TxnOp) -> Version {
    match operation {
        TxnOp::Kv { .. }
        | TxnOp::Node { .. }
        | TxnOp::Service { .. }
        | TxnOp::Check { .. }
        | TxnOp::EndSession(_) => V0_9,
    }
}

/// The first version that can answer a query.
pub const fn query_since(query: &Query) -> Version {
    match query {
        Query::KvGet { .. }
        | Query::KvList { .. }
        | Query::KvKeys { .. }
        | Query::Nodes
        | Query::Autopilot
        | Query::Node { .. }
        | Query::Key { .. }
        | Query::Tree { .. }
        | Query::CatalogNodes
        | Query::Services { .. }
        | Query::Instances { .. }
        | Query::NodeItems { .. }
        | Query::Checks(_)
        | Query::Sessions(_)
        | Query::Coordinates { .. }
        | Query::Events
        | Query::ServiceNames
        | Query::Txn(_)
        | Query::Acl(_)
        | Query::Prepared(_)
        | Query::HeldKeys { .. }
        | Query::EventsNamed(_) => V0_9,
    }
}
