//! Keeps one caller from filling the link to another datacenter, which also carries the probes.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use quorate_api::{ApiCaller, FairQueue, NodeError, Refusals, Turn};
use quorate_base::host::lock;
use quorate_base::types::Datacenter;
use quorate_state::limits::queue::FirstRequest;
use quorate_state::limits::{CallerId, Class, Rule, WAIT_MAX};

use super::class_of;
use crate::protocol::Request;
use crate::protocol::wan::{Part, WanRequest};

/// A link of 4 Mbit/s carries this many bytes in half a second.
const CAPACITY: usize = 256 << 10;
/// The assumed size of an ordinary response until the caller has received one.
const FIRST_RESPONSE_BYTES: usize = 1 << 10;
/// For how many callers a link remembers the size of a response.
const CALLERS_MAX: usize = 4_096;

/// A server has two connections to another datacenter, so that small requests pass large ones.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LinkId {
    pub datacenter: Datacenter,
    pub is_bulk: bool,
}

/// The queues of one server.
#[derive(Debug, Default)]
pub struct Links(Mutex<BTreeMap<LinkId, Arc<Link>>>);

#[derive(Debug)]
struct Link {
    queue: FairQueue,
    /// The size of each caller's latest response, which is the estimate for its next one.
    response_bytes: Mutex<BTreeMap<CallerId, usize>>,
}

impl Default for Link {
    fn default() -> Self {
        Self {
            queue: FairQueue::new(CAPACITY, FirstRequest::Starts),
            response_bytes: Mutex::default(),
        }
    }
}

/// Counts a request as being on the link until it is dropped.
pub struct InFlight {
    link: Arc<Link>,
    caller: CallerId,
    _turn: Turn,
}

impl InFlight {
    pub fn answered(self, bytes: usize) {
        let mut sizes = lock(&self.link.response_bytes);
        if sizes.len() >= CALLERS_MAX {
            sizes.clear();
        }
        sizes.insert(self.caller, bytes);
    }
}

impl Links {
    /// Waits until the link has room for a request of this many bytes. Vital requests and blocking
    /// queries do not count.
    pub async fn enter(
        &self,
        id: LinkId,
        caller: &ApiCaller,
        request: &Request,
        bytes: usize,
        refusals: &Refusals,
    ) -> Result<Option<InFlight>, NodeError> {
        let first_response = match request {
            Request::Wan(WanRequest::Relay(relay)) if matches!(relay.1, Part::Result { .. }) => {
                CAPACITY
            }
            _ if !request.wait().is_zero() || class_of(request, None) == Class::Vital => {
                return Ok(None);
            }
            _ => FIRST_RESPONSE_BYTES,
        };
        let name = caller.datacenter.as_deref().unwrap_or_default();
        let link = Arc::clone(lock(&self.0).entry(id).or_default());
        let caller = CallerId::of(caller);
        let response = lock(&link.response_bytes)
            .get(&caller)
            .copied()
            .unwrap_or(first_response);
        let turn = link.queue.enter(caller, bytes + response, WAIT_MAX).await;
        let refuse = || {
            refusals.refuse(
                Rule::Queue,
                &format!("too many requests are waiting for the link to {name}"),
            )
        };
        Ok(Some(InFlight {
            link,
            caller,
            _turn: turn.ok_or_else(refuse)?,
        }))
    }
}

#[cfg(test)]
mod tests {
    use quorate_state::testing::set;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn large_responses_fill_only_their_own_link() {
        let links = Links::default();
        let write = Request::Write(set("a", "", None));
        let enter = async |token, name: &str| {
            let id = LinkId {
                datacenter: name.parse().unwrap(),
                is_bulk: false,
            };
            links
                .enter(
                    id,
                    &ApiCaller::with_token(token),
                    &write,
                    1,
                    &Refusals::default(),
                )
                .await
        };
        enter("loop", "dc2")
            .await
            .unwrap()
            .unwrap()
            .answered(CAPACITY);
        let _large = enter("loop", "dc2").await.unwrap();
        assert!(enter("loop", "dc2").await.is_err());
        assert!(enter("loop", "dc3").await.is_ok());
        assert!(enter("other", "dc2").await.is_ok());
    }
}
