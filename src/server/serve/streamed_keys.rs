//! Streams the keys below a prefix that are too many for one read.
//!
//! The JSON is written from one version of the state while an agent downloads it. So it shows a single
//! moment, and no agent holds it as a whole.

use std::io::Write;
use std::sync::Arc;

use quorate_api::keys::KvJson;
use quorate_api::node::{Read, StreamedKeys};
use quorate_api::{NodeError, ROW_BYTES, Workers};
use quorate_base::acl::{ApiCaller, Authorizer};
use quorate_state::acl::View;
use quorate_state::{Query, State};
use serde::Serializer as _;

use super::local::Local;
use super::reads::Rejection;
use super::snapshots::Content;
use crate::protocol::Response;

/// Fewer bytes are left to an ordinary read, which needs no download and fits the smallest client.
const STREAMED_BYTES_MIN: usize = 16 << 20;

/// The keys that one caller sees below a prefix.
struct Keys {
    state: Arc<State>,
    authorizer: Arc<Authorizer>,
    prefix: String,
}

impl Keys {
    /// Returns about how many bytes a read would take, and whether ACLs hide something.
    fn measure(&self) -> (usize, bool) {
        let view = View::new(Some(&self.authorizer));
        let keys = self.state.keys_below(&self.prefix, &view);
        let bytes = keys.map(|key| key.entry.stored_bytes() + ROW_BYTES).sum();
        (bytes, view.is_filtered())
    }

    fn write(&self, to: &mut dyn Write) -> serde_json::Result<()> {
        let view = View::new(Some(&self.authorizer));
        let keys = self.state.keys_below(&self.prefix, &view);
        serde_json::Serializer::new(to).collect_seq(keys.map(KvJson::from))
    }
}

impl Local {
    pub(super) async fn stream_keys(
        &self,
        caller: &ApiCaller,
        authorizer: Arc<Authorizer>,
        read: &Read,
    ) -> Result<Response, Rejection> {
        let Query::Tree { prefix } = &read.query else {
            return Err(NodeError::Invalid("only keys are streamed".to_owned()).into());
        };
        self.reads.admit(read.consistency).await?;
        let keys = Keys {
            state: self.state(),
            authorizer,
            prefix: prefix.clone(),
        };
        let (workers, query) = (self.workers().for_caller(caller), read.query.clone());
        let rows = keys.state.rows_read(&query, Workers::ROWS_MAX);
        let measure = move || Ok((keys.measure(), keys.state.index_of(&query), keys));
        let ((bytes, is_filtered), index, keys) = workers.run(rows * ROW_BYTES, measure).await?;
        if bytes < STREAMED_BYTES_MIN {
            return Ok(Response::StreamedKeys(None));
        }
        let addr = self.addr().ok_or(Response::NotLeader)?;
        let id = self
            .snapshots
            .offer(Content::Keys, move |to| Ok(keys.write(to)?))?;
        Ok(Response::StreamedKeys(Some(Box::new(StreamedKeys {
            source: (addr, id),
            reading: self.reads.reading(index, ()),
            is_filtered,
        }))))
    }
}
