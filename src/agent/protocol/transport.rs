//! Sends raft's messages over the connections of the module `rpc`.

use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;

use tokio::sync::watch;

use super::RaftMessage;
use super::call::{self, CallError};
use super::generations::Generations;
use crate::bootstrap::Speech;
use crate::raft::{Peer, Transport, TransportError};
use crate::rpc::{Pool, RpcError};
use crate::types::RaftId;

/// Raft's connection to its peers.
#[derive(Debug)]
pub(crate) struct RpcTransport {
    pub(crate) pool: Pool,
    /// The cluster id to attach to outgoing raft messages, and whether that cluster has committed
    /// its first entry. Both come from this server's persisted bootstrap state.
    pub(crate) speech: watch::Receiver<Option<Speech>>,
    /// Used to reject responses from the wrong process. Two processes can have the same raft id,
    /// for example after a data directory was copied.
    pub(crate) generations: Generations,
}

impl Transport for RpcTransport {
    fn call<'a>(
        &'a self,
        to: &'a Peer,
        target: RaftId,
        payload: Bytes,
        deadline: Duration,
    ) -> BoxFuture<'a, Result<Bytes, TransportError>> {
        async move {
            let unreachable = |reason: String| TransportError::Unreachable { reason };
            let Some(Speech {
                cluster,
                has_committed,
            }) = *self.speech.borrow()
            else {
                return Err(unreachable("this server has no cluster id yet".to_owned()));
            };
            let message = RaftMessage {
                cluster,
                has_committed,
                message: payload,
            };
            let sent = call::raft(message).send(&self.pool, to.rpc_addr, deadline);
            let answer = sent.await.map_err(translate)?;
            match self.generations.check_raft(target, answer.generation) {
                Ok(()) => Ok(answer.message),
                Err(stale) => Err(TransportError::Refused {
                    reason: stale.to_string(),
                }),
            }
        }
        .boxed()
    }
}

fn translate(error: CallError) -> TransportError {
    match error {
        CallError::Rpc(RpcError::Deadline { .. }) => TransportError::TimedOut,
        CallError::Rpc(RpcError::Refused { source, .. }) => TransportError::Refused {
            reason: source.reason,
        },
        CallError::Rpc(RpcError::ClusterConflict { conflict, .. }) => TransportError::Refused {
            reason: conflict.to_string(),
        },
        CallError::Failed(error) => TransportError::Refused {
            reason: error.to_string(),
        },
        other => TransportError::Unreachable {
            reason: other.to_string(),
        },
    }
}
