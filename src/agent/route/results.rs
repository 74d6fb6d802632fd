//! Fetches the result of a read from the server that holds it: see `serve::transfers`.

use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;

use super::Router;
use crate::api::{ApiCaller, ErrorKind, NodeError, Outcome, Select, Selected, allocate};
use crate::protocol::call::{self, CallError};
use crate::protocol::wan::Part;
use crate::protocol::{Payload, upgrade};
use crate::types::bytes::format;

/// Keys take up to three times their size on the wire while an agent decodes and serves them.
const KEYS_GROWTH: usize = 3;
/// The same for other results, whose many small fields take far more room in memory and in JSON.
const OTHER_GROWTH: usize = 32;
/// A result of up to this size is accepted, however little memory the agent has.
const ALWAYS_ACCEPTED_BYTES: usize = 8 << 20;

/// Refuses a result that would use up this agent's memory, which may be far less than a server's.
fn check_size(select: &Select, len: usize, memory: usize) -> Result<(), NodeError> {
    let growth = if select.selection.returns_keys() {
        KEYS_GROWTH
    } else {
        OTHER_GROWTH
    };
    if len <= ALWAYS_ACCEPTED_BYTES.max(memory / growth) {
        return Ok(());
    }
    let [len, memory] = [len, memory].map(format);
    Err(NodeError::Invalid(format!(
        "a result of {len} is too large for this agent, which has {memory} of memory; read less at \
         once, or ask the leader"
    )))
}

impl Router {
    /// Routes a read, and fetches its result.
    pub(crate) async fn select(&self, caller: &ApiCaller, select: &Select) -> Outcome {
        // A client looks first, because a refusal would make it change its server.
        let has_older_server =
            || self.local.is_none() && !self.all_run(upgrade::V0_6, self.own.as_str());
        let mut omits_outputs = select.selection.omits_outputs() && !has_older_server();
        let reading = loop {
            let mut sent = select.clone();
            if !omits_outputs {
                sent.selection = sent.selection.with_outputs();
            }
            match self.ask_for(caller.clone(), call::select(sent)).await {
                // A client does not know the versions of another datacenter's servers.
                Err(error) if omits_outputs && error.kind() == ErrorKind::TooOld => {
                    omits_outputs = false;
                }
                reading => break reading?,
            }
        };
        let shown = reading.with(());
        Ok(shown.with(match reading.data {
            Payload::Known => None,
            Payload::Local(data) => Some(data),
            Payload::Inline(bytes) => Some(Selected::from_wire(&bytes)?),
            Payload::Stored { at, id, len } => {
                Some(Box::pin(self.fetch(caller, select, at, id, len)).await?)
            }
        }))
    }

    async fn fetch(
        &self,
        caller: &ApiCaller,
        select: &Select,
        at: SocketAddr,
        id: u64,
        len: usize,
    ) -> Result<Arc<Selected>, NodeError> {
        let workers = self.workers.for_caller(caller);
        let mut is_reachable = true;
        let room = check_size(select, len, workers.memory()).and_then(|()| workers.reserve(len));
        let (_held, mut bytes) = match room.and_then(|held| Ok((held, allocate(len)?))) {
            Ok(room) => room,
            Err(error) => {
                // Asking for the last byte makes the server drop the result, and frees its room there.
                let last = len.saturating_sub(1);
                let _dropped = self.chunk(caller, at, id, last, &mut is_reachable).await;
                return Err(error);
            }
        };
        while bytes.len() < len {
            let chunk = self
                .chunk(caller, at, id, bytes.len(), &mut is_reachable)
                .await?;
            if chunk.is_empty() {
                return Err(NodeError::Failed(format!("{at} sent an incomplete result")));
            }
            bytes.extend_from_slice(&chunk);
        }
        workers.run(len, move || Selected::from_wire(&bytes)).await
    }

    /// Fetches one chunk. Clears `is_reachable` if the server at `at` cannot be asked directly.
    async fn chunk(
        &self,
        caller: &ApiCaller,
        at: SocketAddr,
        id: u64,
        offset: usize,
        is_reachable: &mut bool,
    ) -> Result<Bytes, NodeError> {
        if self.is_remote(caller) {
            let relayed = call::relay(at, Part::Result { id, offset });
            return self.ask_for(caller.clone(), relayed).await;
        }
        if *is_reachable {
            match call::chunk(id, offset)
                .send(&self.bulk, at, self.hold)
                .await
            {
                Ok(chunk) => return Ok(chunk),
                Err(CallError::Failed(error)) => return Err(error),
                // This agent may reach the leader only through another server.
                Err(CallError::Rpc(_) | CallError::Wire(_)) => *is_reachable = false,
            }
        }
        self.ask(call::chunk(id, offset)).await
    }
}
