//! Serves the connection of a joiner. Only the leader decides; the others point to it, or relay.

use std::net::SocketAddr;
use std::time::Duration;

use quorate_api::NodeError;
use quorate_api::login::Failure;
use quorate_base::host::lock;
use quorate_base::log::{debug, warn};
use quorate_base::tls::{self, Channel};
use quorate_base::types::{ErrorKind, NodeId, Warning};
use quorate_raft::Freshness;
use tokio::time::{Instant, sleep_until, timeout};

use super::Admissions;
use super::refusals::{Refusals, RefusedNode};
use super::relay::relay;
use crate::decide::Origin;
use crate::message::{self, Caller, Request};
use crate::response::{self, Reply, Response};
use crate::rules::{Denial, refused};
use crate::{Server, remedy};

/// Maximum number of open enrolments. Each may hold 64 KiB.
pub(super) const CONNECTIONS_MAX: usize = 512;
/// How long a joiner has for its request. It fetches its proof meanwhile.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a whole enrolment may take.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(30);
/// The pause between the starts of two decisions: 200 a second, which STS and raft can take.
const SPACING: Duration = Duration::from_millis(5);
/// How long a request waits for an election, so that new clients need no backoff.
const LEADER_WAIT: Duration = Duration::from_secs(3);

impl From<NodeError> for Denial {
    fn from(error: NodeError) -> Self {
        if error.is_refusal() {
            return refused(error.to_string());
        }
        Self {
            lacks_quorum: matches!(error.kind(), ErrorKind::NoLeader | ErrorKind::Other),
            ..Failure::Unavailable(error.to_string()).into()
        }
    }
}

impl Admissions {
    /// Serves one enrolment.
    pub async fn serve(&self, server: &impl Server, channel: Channel, from: SocketAddr) {
        let Channel {
            mut stream,
            challenge,
        } = channel;
        let Ok(_open) = self.connections.try_acquire() else {
            return debug!(addr = %from, "enrolment refused: limit reached");
        };
        let exchange = async {
            let received = timeout(REQUEST_TIMEOUT, message::receive_request(&mut stream, from));
            let (request, caller) = &received.await??;
            self.joiners.note(request, caller);
            let response = Box::pin(async {
                let reply = self.respond(server, request, &challenge, caller).await;
                match reply.response {
                    Response::Redirect(leader) if caller.needs_relay => {
                        let relayed = relay(server, leader, (request, &challenge, caller)).await;
                        relayed.unwrap_or(reply)
                    }
                    _ => reply,
                }
            });
            response::send(&mut stream, response).await
        };
        if let Err(error) = timeout(TIMEOUT, exchange)
            .await
            .unwrap_or_else(|it| Err(it.into()))
        {
            debug!(addr = %from, %error, "enrolment broke off");
        }
        tls::linger(&mut stream).await;
    }

    pub(super) async fn respond(
        &self,
        server: &impl Server,
        request: &Request,
        challenge: &[u8; 32],
        caller: &Caller,
    ) -> Reply {
        let mut view = self.raft.view();
        let led = timeout(LEADER_WAIT, view.wait_for(|view| view.leader.is_some())).await;
        match led
            .ok()
            .and_then(Result::ok)
            .map(|it| (it.is_leader, it.leader))
        {
            Some((true, _)) => {}
            Some((false, Some(leader))) => return Response::Redirect(leader).into(),
            _ => return Response::NoLeader.into(),
        }
        let turn = {
            let mut next = lock(&self.next_turn);
            *next = (*next + SPACING).max(Instant::now());
            *next
        };
        sleep_until(turn).await;
        if self.raft.read_barrier(Freshness::Lease).await.is_err() {
            return Response::NoLeader.into();
        }
        match self.enrol(server, request, challenge, caller).await {
            Ok(reply) => {
                lock(&self.refused_nodes).forget(request.node_id, caller.advertised());
                reply
            }
            Err(mut denial) => {
                if denial.other_name.is_none()
                    && let Some(former) = self.former_name(request, caller)
                {
                    denial.remedy = Some(remedy::keep_name(&request.name, &former));
                    denial.other_name = Some(former);
                }
                self.report_denial(request, caller, denial)
            }
        }
    }

    /// The warning about the nodes that this server has lately refused as the leader.
    pub fn refusal_warning(&self) -> Option<Warning> {
        let is_leader = self.raft.view().borrow().is_leader;
        let mut refused_nodes = lock(&self.refused_nodes);
        if !is_leader {
            // A former leader does not learn whom its successor admits.
            *refused_nodes = Refusals::default();
        }
        refused_nodes.warning()
    }

    /// Whether this server has lately refused the node as the leader.
    pub(crate) fn has_refused(&self, id: NodeId) -> bool {
        lock(&self.refused_nodes).has(id)
    }

    /// Counts, logs and remembers a denial.
    fn note_denial(&self, request: &Request, caller: &Caller, denial: &Denial) {
        let Denial {
            failure, detail, ..
        } = denial;
        if !denial.lacks_quorum {
            lock(&self.refused_nodes).note(RefusedNode {
                name: request.name.clone(),
                node_id: request.node_id,
                address: caller.advertised(),
                error: format!("{failure} (from {})", caller.addr.ip()),
                remedy: denial.remedy.clone(),
                at: Instant::now(),
            });
        }
        quorate_base::telemetry::series::ENROLMENT_REFUSED.count();
        let key = format!("{failure}{detail}");
        if lock(&self.log_limiter).allow(key, Instant::now()).is_some() {
            let member = request.name.as_str();
            let error = failure.to_string();
            warn!(target: "agent.server", member, addr = %caller.addr, error, detail = &**detail, "node not enrolled");
        }
    }

    /// Returns what the joiner learns of a denial.
    fn report_denial(&self, request: &Request, caller: &Caller, denial: Denial) -> Reply {
        // Until the backup is restored, the servers know none of the replaced cluster's clients.
        let origin = self.joiners.origin(request);
        if !denial.is_waiting && origin != (Origin::Predecessor { may_follow: false }) {
            self.note_denial(request, caller, &denial);
        }
        let is_throttled = matches!(denial.failure, Failure::Throttled(_));
        let response = match (denial.failure, denial.other_name) {
            (Failure::Refused(reason), Some(name)) => Response::OtherName(name, reason),
            (Failure::Refused(reason), None) => Response::Refused(reason),
            (Failure::Unavailable(_), _) if denial.lacks_quorum => Response::NoLeader,
            (Failure::Unavailable(reason) | Failure::Throttled(reason), _) => {
                Response::Unavailable(reason)
            }
        };
        Reply {
            remedy: denial.remedy,
            retry_after: denial.retry_after,
            is_throttled,
            ..response.into()
        }
    }
}
