//! Sends raft's messages over the connections of the module `rpc`.

use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use quorate_autojoin::bootstrap::SenderCluster;
use quorate_base::types::{RaftId, chain};
use quorate_raft::{Peer, Transport, TransportError};

use tokio::sync::watch;

use super::RaftMessage;
use super::call::{self, CallError};
use super::generations::Generations;
use crate::rpc::{Pool, RpcError};

/// Larger messages use connections of their own. This many bytes delay a heartbeat by 50 ms at
/// 10 Mbit/s.
const SMALL_BYTES_MAX: usize = 64 * 1024;

/// Raft's connection to its peers.
#[derive(Debug)]
pub struct RpcTransport {
    pub pool: Pool,
    /// Carries large messages, so that no heartbeat is queued behind one.
    pub bulk: Pool,
    /// The cluster id to attach to outgoing raft messages, and whether that cluster has committed
    /// its first entry. Both come from this server's persisted bootstrap state.
    pub sender: watch::Receiver<Option<SenderCluster>>,
    /// Used to reject responses from the wrong process. Two processes can have the same raft id,
    /// for example after a data directory was copied.
    pub generations: Generations,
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
            let Some(SenderCluster {
                cluster,
                has_committed,
            }) = *self.sender.borrow()
            else {
                let reason = "this server has no cluster id yet, or a recovery holds it".to_owned();
                return Err(TransportError::Failed(reason));
            };
            if let Err(too_old) = self.generations.check_version(to.rpc_addr) {
                return Err(TransportError::Failed(too_old.to_string()));
            }
            let is_small = payload.len() <= SMALL_BYTES_MAX;
            let pool = if is_small { &self.pool } else { &self.bulk };
            let message = RaftMessage {
                cluster,
                has_committed,
                message: payload,
            };
            let sent = call::raft(message).send(pool, to.rpc_addr, deadline);
            let answer = sent.await.map_err(translate)?;
            match self
                .generations
                .check_raft(target, &to.name, answer.generation)
            {
                Ok(()) => Ok(answer.message),
                Err(stale) => Err(TransportError::Failed(stale.to_string())),
            }
        }
        .boxed()
    }
}

fn translate(error: CallError) -> TransportError {
    match error {
        CallError::Rpc(RpcError::Deadline { .. }) => TransportError::TimedOut,
        other => TransportError::Failed(chain(&other)),
    }
}

#[cfg(test)]
mod tests {
    use quorate_base::types::{ClusterId, NodeId};

    use super::*;
    use crate::rpc::{Identity, testing};

    #[tokio::test]
    async fn heartbeat_and_large_message_use_different_connections() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let name = "s1".parse().unwrap();
        let datacenter = "dc1".parse().unwrap();
        let (_cluster, cluster) = watch::channel(None);
        let pool = testing::pool(Identity::new(NodeId::new(1), name, datacenter, cluster));
        let (_speech, sender) = watch::channel(Some(SenderCluster {
            cluster: ClusterId::new(1),
            has_committed: true,
        }));
        let transport = RpcTransport {
            bulk: pool.sibling(),
            pool,
            sender,
            generations: Generations::new(1),
        };
        let to = Peer {
            node_id: NodeId::new(2),
            name: "s2".to_owned(),
            rpc_addr: listener.local_addr().unwrap(),
        };
        let deadline = Duration::from_secs(30);
        let call = |len| transport.call(&to, RaftId::new(2), vec![0; len].into(), deadline);
        tokio::select! {
            ended = async { tokio::join!(call(1 << 20), call(50)) } => panic!("{ended:?}"),
            _both = async { (listener.accept().await.unwrap(), listener.accept().await.unwrap()) } => {}
        }
    }
}
