//! Takes a request from this server to another datacenter, and serves the requests that only a
//! server with a table of datacenters can answer.
//!
//! A request makes one hop between datacenters. The server that receives it routes it like one of
//! its own clients. A server that has lost the link goes through another server of its own cluster.

use std::net::SocketAddr;
use std::time::Duration;

use quorate_api::wan::{FailedOver, Failover, no_path};
use quorate_api::{ApiCaller, INLINE_BYTES_MAX, NodeError, Select, Selection};
use quorate_autojoin::peers::datacenters::{ExchangeFailure, ExchangeFailureKind, Listed};
use quorate_base::telemetry::series;
use quorate_base::types::{Datacenter, chain};
use quorate_server::protocol::upgrade::check_receiver;
use quorate_server::protocol::wan::{Part, Target, WanRequest};
use quorate_server::protocol::{self, Request, Response};
use quorate_server::rpc::RpcError;
use quorate_server::serve::limits::LinkId;
use quorate_server::serve::local::Local;
use quorate_state::{Answer, PreparedQuery, Query};
use tokio::time::{Instant, sleep, timeout};

use super::{Attempt, PAUSE_MAX, Router, after_failure, classify};
use crate::peers::datacenters::{Datacenters, kind_of};

/// How long a failover waits for one datacenter. One without a leader would hold it for
/// `rpc_hold_timeout`, and a resolver gives up after five seconds.
const FAILOVER_TIMEOUT: Duration = Duration::from_secs(3);

impl Router {
    /// This server's table of datacenters; `None` on a client.
    pub fn datacenters(&self) -> Option<&Datacenters> {
        self.datacenters.as_deref()
    }

    /// The other datacenters that this server knows; none on a client.
    pub fn linked(&self) -> Vec<Listed> {
        self.datacenters()
            .map_or_default(|wan| wan.table(|table| table.listed()))
    }

    /// Sends a request to one server of the caller's datacenter.
    pub(super) async fn attempt_remote(
        &self,
        local: &Local,
        caller: &ApiCaller,
        request: &Request,
        deadline: Instant,
    ) -> Attempt {
        let name = caller.datacenter.as_deref().unwrap_or_default();
        let known = self.datacenters().and_then(|wan| {
            let clusters = (wan.cluster_of(name)?, wan.cluster()?);
            let name: Datacenter = name.parse().ok()?;
            Some((wan, clusters, wan.pick(&name)?, name))
        });
        let (wan, clusters, to, name) = match known {
            Some((wan, clusters, Ok(to), name)) => (wan, clusters, to, name),
            Some((wan, _, Err(cause), name)) => {
                let text = format!("Remote DC has no server currently reachable: {cause}");
                if let Some(via) = wan.detour(&name)
                    && !caller.is_detour
                {
                    let detour = self.attempt_detour(via, &text, caller, request, deadline);
                    return Box::pin(detour).await;
                }
                series::CROSS_DC_FAILED.count();
                return Attempt::Fatal(NodeError::Failed(text));
            }
            None if self.datacenters().is_some_and(may_learn_more) => {
                return Attempt::Retry(NodeError::NoLeader);
            }
            None => return Attempt::Fatal(no_path()),
        };
        let checked =
            wan.table(|table| check_receiver(request.row().since, to, table.live_servers(&name)));
        if let Err(error) = checked {
            wan.table(|table| table.pass_over(&name, to));
            return Attempt::Fatal(error);
        }
        let target = Target {
            datacenter: name.to_string(),
            clusters: Some(clusters),
        };
        // This is the only place where a caller, and so its token, leaves the datacenter.
        let is_select = matches!(request, Request::Select(_));
        let sent = local
            .guard()
            .for_other_datacenter(caller, name.as_str(), is_select);
        let payload = match protocol::encode_request_to(Some(target), false, &sent, request) {
            Ok(payload) => payload,
            Err(error) => return Attempt::Fatal(NodeError::Failed(error.to_string())),
        };
        let is_bulk = payload.len() > INLINE_BYTES_MAX || request.is_bulk();
        let pools = wan.pools(&name);
        let pool = if is_bulk { pools.bulk } else { pools.small };
        let link = LinkId {
            datacenter: name.clone(),
            is_bulk,
        };
        let entering = local.links.enter(
            link,
            caller,
            request,
            payload.len(),
            self.workers.refusals(),
        );
        let in_flight = match entering.await {
            Ok(in_flight) => in_flight,
            Err(error) => return Attempt::Fatal(error),
        };
        series::CROSS_DC.count();
        let is_read = !request.is_change();
        // Shorter than the wait of a client, which should hear of a failure.
        let patience = self.patience(request, deadline) + PAUSE_MAX * 2;
        let answer = tokio::select! {
            answer = pool.call(to, payload, patience) => answer,
            () = wan.lost(clusters.0, to), if is_read => return Attempt::Retry(NodeError::NoLeader),
            () = local.stopping().cancelled(), if is_read => {
                return Attempt::Retry(NodeError::NoLeader);
            }
        };
        if let (Some(in_flight), Ok(answer)) = (in_flight, &answer) {
            in_flight.answered(answer.len());
        }
        conclude(wan, name, to, request, answer)
    }

    /// Passes a request to a server of this cluster that still reaches the caller's datacenter.
    /// `why` is the error of this server's own link.
    async fn attempt_detour(
        &self,
        via: SocketAddr,
        why: &str,
        caller: &ApiCaller,
        request: &Request,
        deadline: Instant,
    ) -> Attempt {
        let tried = tokio::select! {
            tried = self.send(&via, caller, request, true, deadline) => tried,
            () = self.gone(via), if !request.is_change() => Attempt::Retry(NodeError::NoLeader),
        };
        match tried {
            // The error may be "No cluster leader", although both datacenters have one.
            Attempt::Retry(error) if !error.is_limit() => Attempt::Retry(NodeError::Failed(
                format!("{why}; no answer came through the server at {via} either"),
            )),
            tried => tried,
        }
    }

    /// Serves a request that needs no leader, but other servers.
    pub(super) async fn attempt_wan(
        &self,
        local: &Local,
        caller: &ApiCaller,
        request: &WanRequest,
        deadline: Instant,
    ) -> Attempt {
        match (request, self.datacenters()) {
            (WanRequest::Relay(relay), _) => self.relay(local, **relay, deadline).await,
            (_, Some(wan)) if wan.is_catching_up() => Attempt::Retry(NodeError::NoLeader),
            (WanRequest::List, Some(wan)) => Attempt::Answer(Response::Datacenters(wan.listed())),
            (WanRequest::Failover(failover), Some(_)) => {
                match Box::pin(self.fail_over(local, caller, failover)).await {
                    Ok(found) => Attempt::Answer(Response::FailedOver(Box::new(found))),
                    Err(error) => classify(Response::Failed(error)),
                }
            }
            _ => Attempt::Fatal(NodeError::Invalid("unexpected request type".to_owned())),
        }
    }

    /// Fetches a part from a server of this cluster, and from no other address.
    async fn relay(
        &self,
        local: &Local,
        (at, part): (SocketAddr, Part),
        deadline: Instant,
    ) -> Attempt {
        let anyone = ApiCaller::default();
        let request = Request::from(part);
        let tried = if local.addr() == Some(at) {
            classify(local.answer(None, &anyone, &request).await)
        } else if self.servers().contains(&at) {
            self.send(&at, &anyone, &request, true, deadline).await
        } else {
            Attempt::Retry(NodeError::NoLeader)
        };
        match tried {
            // A second attempt could skip a part of a snapshot.
            Attempt::Retry(_) => Attempt::Fatal(NodeError::Failed(format!(
                "the server {at} no longer has the result; ask again"
            ))),
            tried => tried,
        }
    }

    /// Runs a prepared query in other datacenters, until one has instances.
    async fn fail_over(
        &self,
        local: &Local,
        caller: &ApiCaller,
        failover: &Failover,
    ) -> Result<FailedOver, NodeError> {
        let mut found = FailedOver::default();
        let Some(query) = definition(local, failover).await else {
            return Ok(found);
        };
        let mut caller = caller.clone();
        if !query.token.expose().is_empty() {
            // The query's token is lent only to a caller that may run it here.
            local.guard().stored_rights(&caller)?;
            caller.token = Some(query.token.clone());
        }
        let select = Select {
            selection: Selection::plain(Query::Instances {
                service: Some(query.service.service.clone()),
            }),
            consistency: failover.consistency,
            min_index: None,
            wait: Duration::ZERO,
            known_index: None,
        };
        let others: Vec<Datacenter> = self.linked().into_iter().map(|link| link.name).collect();
        let mut limited = None;
        for name in query.service.failover_order(&others) {
            found.count += 1;
            let caller = caller.clone().in_datacenter(name.as_str());
            let read = timeout(FAILOVER_TIMEOUT, self.select_boxed(&caller, &select)).await;
            let data = match read {
                Ok(Ok(reading)) => reading.data,
                Ok(Err(error)) if error.is_limit() => {
                    limited = Some(error);
                    None
                }
                Ok(Err(_)) | Err(_) => None,
            };
            let Some(data) = data else { continue };
            if let Some(Answer::Instances(instances)) = data.answer() {
                found.instances = instances;
                found
                    .instances
                    .retain(|instance| query.service.accepts(instance));
                found.datacenter = Some(name.clone());
                found.is_filtered = data.is_filtered();
            }
            if !found.instances.is_empty() {
                return Ok(found);
            }
        }
        // That datacenter is up, so an empty result would deny instances that it may have.
        limited.map_or(Ok(found), Err)
    }

    /// [`Self::select`] with a named type, because routing a request may lead to this.
    fn select_boxed<'a>(
        &'a self,
        caller: &'a ApiCaller,
        select: &'a Select,
    ) -> futures_util::future::BoxFuture<'a, quorate_api::Outcome> {
        Box::pin(self.select(caller, select))
    }
}

/// Whether this server is so new that a datacenter may exist although it has not heard of it.
fn may_learn_more(wan: &Datacenters) -> bool {
    wan.cluster().is_none() || wan.is_catching_up()
}

/// This server's definition of a query. A follower may be a moment behind the leader's result.
async fn definition(local: &Local, failover: &Failover) -> Option<PreparedQuery> {
    let catching_up = async {
        while local.state().last_index() < failover.index {
            sleep(PAUSE_MAX / 10).await;
        }
    };
    let _as_new_as_it_gets = timeout(FAILOVER_TIMEOUT / 3, catching_up).await;
    local.state().resolve_query(&failover.query)
}

/// Classifies what came back from another datacenter, and tells the table.
fn conclude(
    wan: &Datacenters,
    name: Datacenter,
    to: SocketAddr,
    request: &Request,
    answer: Result<bytes::Bytes, RpcError>,
) -> Attempt {
    let (tried, trouble) = match answer.map(|bytes| protocol::decode(&bytes)) {
        Ok(Ok(Response::NotLinked(cause))) => (
            Attempt::Retry(NodeError::NoLeader),
            Some((ExchangeFailureKind::Refused, cause)),
        ),
        // The advice in these errors would otherwise be followed in the wrong datacenter.
        Ok(Ok(Response::Failed(error))) if error.exceeds_allowance() => {
            let text = format!("{error} (in {name}, so add `-datacenter={name}`)");
            (Attempt::Fatal(NodeError::Failed(text)), None)
        }
        Ok(Ok(response)) => (classify(response), None),
        Ok(Err(error)) => {
            let text = format!("invalid response from {to}: {error}");
            (Attempt::Fatal(NodeError::Failed(text)), None)
        }
        Err(error) => {
            // A slow request proves nothing about the server. The probes judge that.
            let is_down = matches!(error, RpcError::Unreachable { .. } | RpcError::Hello { .. });
            let trouble = is_down.then(|| (kind_of(&error), chain(&error)));
            (after_failure(request, to, &error), trouble)
        }
    };
    let is_passed_over = match &tried {
        // A stale read succeeded, but another server may have newer data.
        Attempt::Answer(Response::Selected(reading)) => !reading.known_leader,
        tried => matches!(tried, Attempt::Retry(_)),
    };
    if is_passed_over {
        wan.table(|table| table.pass_over(&name, to));
    }
    if let Some((kind, cause)) = trouble {
        wan.note_trouble(ExchangeFailure {
            kind,
            name: Some(name),
            addr: to,
            cause,
        });
    }
    tried
}
