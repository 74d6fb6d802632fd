//! The errors of this module, and conversions from openraft's errors.

use std::error::Error;

use openraft::errors::{
    ChangeMembershipError, ClientWriteError, Fatal, LinearizableReadError,
    RaftError as OpenraftError,
};
use quorate_base::types::RaftId;
use serde::{Deserialize, Serialize};

use super::config::ConfigError;
use super::log::LogError;
use super::snapshot::SnapshotError;
use super::type_config::TypeConfig;

/// Raft cannot start, or has stopped.
#[derive(Debug, thiserror::Error)]
pub enum RaftError {
    /// A setting is invalid; nothing was opened.
    #[error("start raft")]
    Config(#[from] ConfigError),
    /// The log cannot be opened.
    #[error("start raft")]
    Log(#[from] LogError),
    /// The snapshots cannot be read.
    #[error("start raft")]
    Snapshot(#[from] SnapshotError),
    /// The state cannot be restored from the log and the snapshot.
    #[error("restore the state from log and snapshot: {0}")]
    Restore(String),
    /// A cluster cannot be bootstrapped here: this node already has a log, has already voted, or is
    /// not among the initial voters.
    #[error("bootstrap a cluster: {0}")]
    Initialize(String),
    /// Raft was shut down or failed; [`Raft::failed`](super::Raft::failed) says which.
    #[error("raft has stopped: {0}")]
    Stopped(String),
}

impl RaftError {
    pub(super) fn restore(error: &impl ToString) -> Self {
        Self::Restore(error.to_string())
    }

    pub(super) fn stopped(fatal: &Fatal<TypeConfig>) -> Self {
        Self::Stopped(root_cause(fatal))
    }
}

/// A write that was not confirmed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum WriteError {
    /// This node is not the leader, or cannot reach a quorum; nothing was written.
    #[error("this server is not the raft leader")]
    NotLeader,
    /// The write may or may not be committed. Either leadership was lost during the write, or no
    /// quorum confirmed the write within 10 s.
    #[error("no quorum confirmed the write; it may or may not have been done")]
    Uncertain,
    /// The command is larger than a log entry may be; nothing was written.
    #[error("a command of {bytes} bytes is larger than {max}")]
    TooLarge {
        /// The command's size, in bytes.
        bytes: usize,
        /// The limit, in bytes.
        max: usize,
    },
    /// Raft was shut down or failed; the write may or may not be committed.
    #[error("raft has stopped: {0}")]
    Stopped(String),
}

/// A read that this node cannot serve with the requested consistency.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    /// This node is not the leader.
    #[error("this server is not the raft leader")]
    NotLeader,
    /// This node considers itself the leader, but no quorum confirmed its leadership in time.
    #[error("no quorum confirmed the raft leader")]
    NoQuorum,
    /// Raft was shut down or failed.
    #[error("raft has stopped: {0}")]
    Stopped(String),
}

/// A failed membership change.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum MembershipError {
    /// This node is not the leader; nothing was changed.
    #[error("this server is not the raft leader")]
    NotLeader,
    /// The membership change may or may not be committed. Either leadership was lost during the
    /// change, or no quorum confirmed the change within 10 s.
    #[error("no quorum confirmed the change; it may or may not have been made")]
    Uncertain,
    /// Another membership change is not committed yet; try again.
    #[error("another raft configuration change is in progress")]
    InProgress,
    /// The raft node is not in the configuration.
    #[error("raft node {id} is not in the configuration")]
    Unknown {
        /// The raft node.
        id: RaftId,
    },
    /// The learner lags too far or does not respond. Promoting it could stall the quorum.
    #[error("raft node {id} is not caught up: it has index {} of {last}", matched.unwrap_or(0))]
    Behind {
        /// The raft node.
        id: RaftId,
        /// Last index that the learner is known to have.
        matched: Option<u64>,
        /// The leader's last index.
        last: u64,
    },
    /// The change would leave the cluster without a voter, or openraft rejects the change.
    #[error("invalid change of the raft configuration: {0}")]
    Refused(String),
    /// Raft was shut down or failed.
    #[error("raft has stopped: {0}")]
    Stopped(String),
}

/// A failed leadership transfer.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TransferError {
    /// This node is not the leader.
    #[error("this server is not the raft leader")]
    NotLeader,
    /// No other voter has responded recently, or the requested target is not a responsive voter.
    #[error("no other voter can take over leadership")]
    NoTarget,
    /// The leadership transfer produced no new leader in time. This node refuses writes for the
    /// rest of its term, and the other voters will hold a normal election.
    #[error("raft node {id} did not take over leadership in time")]
    TimedOut {
        /// The raft node.
        id: RaftId,
    },
    /// A node other than the requested target won the election.
    #[error("raft node {by} took over leadership instead of {id}")]
    TookOver {
        /// The requested target.
        id: RaftId,
        /// The new leader.
        by: RaftId,
    },
    /// Raft was shut down or failed.
    #[error("raft has stopped: {0}")]
    Stopped(String),
}

/// Why a peer's message was not handled.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum HandleError {
    /// The message is for another raft node and was ignored. Either the sender has an outdated
    /// address, or this server's data directory was replaced.
    #[error("message for raft node {wanted} reached raft node {own}")]
    NotForUs {
        /// The intended receiver.
        wanted: RaftId,
        /// The actual receiver.
        own: RaftId,
    },
    /// The message cannot be decoded or exceeds a limit, and was ignored.
    #[error("malformed raft message: {0}")]
    Malformed(String),
    /// Raft was shut down or failed.
    #[error("raft has stopped: {0}")]
    Stopped(String),
    /// A piece of a snapshot cannot be written to disk.
    #[error("store the received snapshot: {0}")]
    Store(String),
    /// The message was ignored, because the disk has not finished an fsync for several seconds.
    #[error("its disk does not finish an fsync")]
    DiskHung,
}

impl HandleError {
    pub(super) fn stopped(fatal: &(dyn Error + 'static)) -> Self {
        Self::Stopped(root_cause(fatal))
    }
}

/// The message of the innermost error, without the wrappers that openraft adds.
pub(super) fn root_cause(error: &(dyn Error + 'static)) -> String {
    quorate_base::types::root_cause(error).to_string()
}

/// The text of a storage error, wrapped so that openraft passes it on unchanged.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("{0}")]
pub(super) struct ErrorMessage(String);

impl openraft::errors::ErrorSource for ErrorMessage {
    fn from_error<E: Error + 'static>(error: &E) -> Self {
        Self(error.to_string())
    }

    fn from_string(msg: impl ToString) -> Self {
        Self(msg.to_string())
    }
}

type Openraft<E> = OpenraftError<TypeConfig, E>;

impl From<Openraft<ClientWriteError<TypeConfig>>> for WriteError {
    fn from(error: Openraft<ClientWriteError<TypeConfig>>) -> Self {
        match error {
            OpenraftError::APIError(ClientWriteError::LogEntryDiscarded(_)) => Self::Uncertain,
            // An ordinary write should not cause the last two errors. Both mean that nothing was
            // written, so return an error that allows a retry.
            OpenraftError::APIError(
                ClientWriteError::ForwardToLeader(_)
                | ClientWriteError::ChangeMembershipError(_)
                | ClientWriteError::PreconditionFailed(_),
            ) => Self::NotLeader,
            OpenraftError::Fatal(fatal) => Self::Stopped(root_cause(&fatal)),
        }
    }
}

impl From<Openraft<LinearizableReadError<TypeConfig>>> for ReadError {
    fn from(error: Openraft<LinearizableReadError<TypeConfig>>) -> Self {
        match error {
            OpenraftError::APIError(LinearizableReadError::ForwardToLeader(_)) => Self::NotLeader,
            OpenraftError::APIError(LinearizableReadError::QuorumNotEnough(_)) => Self::NoQuorum,
            OpenraftError::Fatal(fatal) => Self::Stopped(root_cause(&fatal)),
        }
    }
}

impl From<Openraft<ClientWriteError<TypeConfig>>> for MembershipError {
    fn from(error: Openraft<ClientWriteError<TypeConfig>>) -> Self {
        let refused = match error {
            OpenraftError::APIError(refused) => refused,
            OpenraftError::Fatal(fatal) => return Self::Stopped(root_cause(&fatal)),
        };
        let change = match refused {
            ClientWriteError::ForwardToLeader(_) => return Self::NotLeader,
            ClientWriteError::LogEntryDiscarded(_) => return Self::Uncertain,
            ClientWriteError::PreconditionFailed(_) => return Self::InProgress,
            ClientWriteError::ChangeMembershipError(change) => change,
        };
        match change {
            ChangeMembershipError::InProgress(_)
            | ChangeMembershipError::UncommittedLeaderLog(_) => Self::InProgress,
            ChangeMembershipError::LearnerNotFound(missing) => Self::Unknown {
                id: missing.node_id,
            },
            other => Self::Refused(other.to_string()),
        }
    }
}
