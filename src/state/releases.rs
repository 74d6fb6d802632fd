//! Which release added each command and query.

use super::{
    Command, PreparedWrite, Query, RestoreStep, TxnOp, Version, acl, enrolment, operator_limits,
};

/// Keys, nodes and autopilot.
pub const V0_1: Version = Version::new(0, 1);
/// Adds services, checks, sessions, transactions, coordinates, events and backups.
pub const V0_2: Version = Version::new(0, 2);
/// Adds reads that the server filters, and ACLs.
pub const V0_3: Version = Version::new(0, 3);
/// Adds requests between datacenters, and what enrolment grants.
pub const V0_4: Version = Version::new(0, 4);
/// Adds passes for enrolled nodes, gossip keys for clients, and replication of differences.
pub const V0_5: Version = Version::new(0, 5);
/// Adds the cluster version, the question for a machine's addresses, and the notice of a stop.
pub const V0_6: Version = Version::new(0, 6);
/// Adds the reports of all agents' warnings.
pub const V0_7: Version = Version::new(0, 7);
/// Adds the epochs of the catalog sync, the question whether a server reaches its store, and the
/// leader's reviews of enrolled nodes.
pub const V0_8: Version = Version::new(0, 8);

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
        | Command::SetAutopilot { .. } => V0_1,
        Command::Register(_)
        | Command::Deregister(_)
        | Command::BeginSession(_)
        | Command::EndSession(_)
        | Command::KvLock { .. }
        | Command::SetCoordinates(_)
        | Command::FireEvent(_) => V0_2,
        Command::FireEventKeepingOlder(_) => V0_5,
        Command::RaiseVersion(version) => V0_6.max(*version),
        Command::Txn(ops) => ops.iter().map(operation_since).fold(V0_2, Version::max),
        Command::Restore { step, .. } => match step {
            RestoreStep::Begin
            | RestoreStep::Chunk(_)
            | RestoreStep::Commit
            | RestoreStep::Abort => V0_2,
            RestoreStep::Append(_) => V0_3,
            RestoreStep::Finish { .. } => V0_5,
        },
        Command::Acl(change) => match *change.0 {
            acl::Change::Create(_)
            | acl::Change::Update(_)
            | acl::Change::Delete(..)
            | acl::Change::Bootstrap(..)
            | acl::Change::SetDefault(_) => V0_3,
            acl::Change::Replicate(_) => V0_4,
            acl::Change::DeleteLocalMethod(_) | acl::Change::SetPrimary(_) => V0_5,
        },
        Command::Enrolment(command) => match *command.change {
            enrolment::Change::AddCa { .. }
            | enrolment::Change::Admit(_)
            | enrolment::Change::AddToken(..)
            | enrolment::Change::DeleteToken(_)
            | enrolment::Change::Revoke(_)
            | enrolment::Change::Forget(_) => V0_3,
            enrolment::Change::Replace(_) | enrolment::Change::AddGrantingToken(..) => V0_4,
            enrolment::Change::ReplaceWithId(..) | enrolment::Change::ForgetWithId(..) => V0_5,
            enrolment::Change::ReplaceWithContact(..) | enrolment::Change::LinkCa { .. } => V0_8,
        },
        Command::Prepared(write) => match write.0 {
            PreparedWrite::Create(_) | PreparedWrite::Update(_) | PreparedWrite::Delete(_) => V0_3,
        },
        Command::SetLimits(change) => match *change.0 {
            operator_limits::Change::Quota(_)
            | operator_limits::Change::Rates(..)
            | operator_limits::Change::Follow(_) => V0_5,
        },
    }
}

const fn operation_since(operation: &TxnOp) -> Version {
    match operation {
        TxnOp::Kv { .. }
        | TxnOp::Node { .. }
        | TxnOp::Service { .. }
        | TxnOp::Check { .. }
        | TxnOp::EndSession(_) => V0_2,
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
        | Query::Node { .. } => V0_1,
        Query::Key { .. }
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
        | Query::Txn(_) => V0_2,
        Query::Acl(_) | Query::Prepared(_) => V0_3,
        Query::HeldKeys { .. } | Query::EventsNamed(_) => V0_5,
    }
}
