//! Checks, before the leader adds a new server to raft, whether the leader can connect to that
//! server with TLS.
//!
//! This matters only if certificates decide which agents are servers. Gossip accepts every agent
//! with its key, and a server that the leader cannot connect to would be a useless member of the
//! raft configuration.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

use crate::agent::protocol::{self, Envelope, Request};
use crate::autopilot::Server;
use crate::rpc::{HelloError, Pool, RpcError};
use crate::tls::Tls;
use crate::types::RaftId;

/// How long a new server may take to answer. Chosen: as long as it may take to answer during the
/// bootstrap. A server that is only slow is added all the same.
const ANSWER_WITHIN: Duration = Duration::from_secs(1);
/// Pause before a refused server is checked again. Chosen: after correcting a file, the operator
/// sees the effect within seconds.
const AGAIN_AFTER: Duration = Duration::from_secs(5);

/// The servers that were refused.
#[derive(Debug)]
pub(crate) struct Newcomers {
    pool: Pool,
    tls: Tls,
    refused: Mutex<BTreeMap<RaftId, Instant>>,
}

impl Newcomers {
    pub(crate) fn new(pool: Pool, tls: Tls) -> Self {
        Self {
            pool,
            tls,
            refused: Mutex::default(),
        }
    }

    /// Whether a server may be added. Remembers the servers that may not.
    pub(crate) async fn may_come(&self, server: &Server) -> bool {
        if !self.tls.dials_tls() {
            return true;
        }
        let envelope = Envelope {
            is_last_hop: true,
            request: Request::Why,
        };
        let Ok(payload) = protocol::encode(&envelope) else {
            return true;
        };
        let answer = self.pool.call(server.addr, payload, ANSWER_WITHIN).await;
        let is_refused = matches!(
            answer,
            Err(RpcError::Hello {
                source: HelloError::Tls(_),
                ..
            })
        );
        if is_refused {
            self.refused().insert(server.raft_id, Instant::now());
        }
        !is_refused
    }

    /// Whether a server was refused within the last seconds.
    pub(crate) fn is_refused(&self, raft_id: RaftId) -> bool {
        let mut refused = self.refused();
        refused.retain(|_, at| at.elapsed() < AGAIN_AFTER);
        refused.contains_key(&raft_id)
    }

    /// The lock is never held across an await.
    fn refused(&self) -> MutexGuard<'_, BTreeMap<RaftId, Instant>> {
        self.refused.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
