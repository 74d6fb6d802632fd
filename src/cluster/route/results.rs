//! Fetches the result of a read from the server that holds it: see
//! `quorate_server::serve::transfers`.

use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use quorate_api::{ApiCaller, NodeError, Outcome, Select, Selected, allocate, check_result_size};
use quorate_server::protocol::Payload;
use quorate_server::protocol::call::{self, CallError};
use quorate_server::protocol::wan::Part;
use quorate_state::limits::Rule;

use super::Router;

impl Router {
    /// Routes a read, and fetches its result.
    pub async fn select(&self, caller: &ApiCaller, select: &Select) -> Outcome {
        let reading = self
            .ask_for(caller.clone(), call::select(select.clone()))
            .await?;
        let shown = reading.with(());
        Ok(shown.with(match reading.data {
            Payload::Known => None,
            Payload::Local(data) => Some(data),
            Payload::Inline(bytes) => Some(Selected::from_wire(&bytes, self.workers.memory())?),
            Payload::Stored { at, id, len } => {
                let fetched = Box::pin(self.fetch(caller, at, id, len)).await;
                if let Err(error @ NodeError::Invalid(_)) = &fetched {
                    self.workers.refusals().note(Rule::Memory, error);
                }
                Some(fetched?)
            }
        }))
    }

    async fn fetch(
        &self,
        caller: &ApiCaller,
        at: SocketAddr,
        id: u64,
        len: usize,
    ) -> Result<Arc<Selected>, NodeError> {
        let workers = self.workers.for_caller(caller);
        let mut is_reachable = true;
        let memory = workers.memory();
        let room = match check_result_size(len, memory) {
            Ok(()) => workers.wait_for_memory(len).await,
            Err(error) => Err(error),
        };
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
        workers
            .run(len, move || Selected::from_wire(&bytes, memory))
            .await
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
