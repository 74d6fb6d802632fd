//! Answers a DNS message: finds the records and puts the response together.

use std::net::IpAddr;
use std::sync::Arc;

use hickory_proto::op::{Edns, Message, ResponseCode};
use hickory_proto::rr::rdata::PTR;
use hickory_proto::rr::{Name, RData, Record, RecordType};
use quorate_api::query;
use quorate_base::log::warn;
use quorate_base::types::Datacenter;
use quorate_config::{Config, DnsConfig};

use super::encode::{self, Limits};
use super::lookup::seconds;
use super::records::{Question, Records};
use super::recursors::Recursors;
use super::request::{self, Fault};
use super::zone::Zone;
use super::{Backend, Transport, reverse};

/// Answers queries.
#[derive(Clone)]
pub struct Responder {
    pub(crate) settings: DnsConfig,
    pub(crate) datacenter: String,
    /// The DNS zones that this agent serves: one for the `domain` setting, and one for `alt_domain`
    /// if that is set.
    zones: Vec<Zone>,
    pub(crate) backend: Backend,
    pub(crate) recursors: Arc<Recursors>,
    /// The responder with [`Backend::remote_reader`].
    remote: Option<Box<Self>>,
}

/// Answers one message for the main domain without a socket, with the size limit of TCP.
pub async fn answer(config: &Config, backend: Backend, message: &[u8]) -> Option<Vec<u8>> {
    let zones = vec![Zone::new(&config.dns.domain, &config.datacenter)?];
    let responder = Responder::new(config.dns.clone(), &config.datacenter, zones, backend);
    responder.respond(message, Transport::Tcp).await
}

impl Responder {
    pub fn new(
        settings: DnsConfig,
        datacenter: &Datacenter,
        zones: Vec<Zone>,
        mut backend: Backend,
    ) -> Self {
        let remote_reader = backend.remote_reader.take();
        let local = Self {
            recursors: Arc::new(Recursors::new(&settings, backend.warnings.clone())),
            settings,
            datacenter: datacenter.to_string(),
            zones,
            backend,
            remote: None,
        };
        let remote = remote_reader.map(|reader| {
            let mut remote = local.clone();
            remote.backend.reader = reader;
            Box::new(remote)
        });
        Self { remote, ..local }
    }

    /// The responder for the queries from this address.
    pub(crate) fn for_client(&self, ip: IpAddr) -> &Self {
        let ip = ip.to_canonical();
        let is_trusted = || {
            (self.backend.is_near)(ip) || self.settings.trusted.iter().any(|net| net.contains(&ip))
        };
        self.remote
            .as_deref()
            .filter(|_| !is_trusted())
            .unwrap_or(self)
    }

    /// The response to a message, or `None` if the message must not be answered.
    pub async fn respond(&self, packet: &[u8], transport: Transport) -> Option<Vec<u8>> {
        let request = match request::read(packet) {
            Ok(request) => request,
            Err(Fault::NotAQuery) => return None,
            Err(Fault::Refused(code)) => return request::refusal(packet, code),
        };
        let query = request.queries.first()?;
        let payload = request.edns.as_ref().map(Edns::max_payload);
        let limits = Limits::new(transport, payload, &self.settings);
        let found = match self.zone(&query.name) {
            Some((zone, labels)) => {
                let question = Question {
                    zone,
                    name: &query.name,
                    kind: query.query_type,
                    port: None,
                    ttl: seconds(self.settings.node_ttl),
                    adds_metadata: self.settings.enable_additional_node_meta_txt,
                    // Build one extra record. If the encoder gets more records than the limit
                    // allows, it knows that the response is incomplete.
                    max_answers: limits.answers.saturating_add(1),
                };
                let started = std::time::Instant::now();
                let found = self.answer(&question, &labels).await;
                quorate_base::telemetry::series::DNS_DOMAIN_QUERY.record(started.elapsed());
                found
            }
            None => match self.reverse(&query.name, query.query_type).await {
                Some(found) => found,
                None => return Box::pin(self.forward(packet, &request, transport)).await,
            },
        };
        let mut answer = self.compose(&request, found);
        match encode::write(&mut answer, limits, &self.settings) {
            Ok(answer) => Some(answer),
            Err(error) => {
                warn!(name = %query.name, %error, "failed to encode dns response");
                request::refusal(packet, ResponseCode::ServFail)
            }
        }
    }

    /// Finds the zone that contains `name`. Returns the zone, and the labels that precede the
    /// zone's domain in `name`. For example, `web.service.consul` has the labels `web` and
    /// `service` in the zone `consul`. If both `domain` and `alt_domain` match, the longer domain
    /// wins.
    pub(crate) fn zone(&self, name: &Name) -> Option<(&Zone, Vec<String>)> {
        let zones = self.zones.iter();
        let around = zones.filter_map(|zone| Some((zone, zone.labels(name)?)));
        around.min_by_key(|(_, labels)| labels.len())
    }

    /// Builds the response from a lookup result. A negative response includes the SOA record,
    /// because that record determines how long the response may be cached (RFC 2308).
    fn compose(&self, request: &Message, found: Result<Records, ResponseCode>) -> Message {
        let mut answer = request::answer(request);
        answer.metadata.authoritative = true;
        answer.metadata.recursion_available = !self.recursors.is_empty();
        let is_definitive = matches!(found, Ok(_) | Err(ResponseCode::NXDomain));
        match found {
            Ok(records) => {
                answer.answers = records.answers;
                answer.authorities = records.authorities;
                answer.additionals = records.additionals;
            }
            Err(code) => answer.metadata.response_code = code,
        }
        if is_definitive && answer.answers.is_empty() {
            let asked = request.queries.first();
            let zone = asked.and_then(|query| self.zone(&query.name));
            let zone = zone.map(|(zone, _)| zone).or_else(|| self.zones.first());
            answer.authorities.extend(zone.map(|zone| self.soa(zone)));
        }
        answer
    }

    pub(crate) fn soa(&self, zone: &Zone) -> Record {
        zone.soa(&self.settings.soa, (self.backend.now_ms)())
    }

    /// Looks up the name of an IP address. Returns `None` if the query should be forwarded to the
    /// upstream DNS servers instead.
    async fn reverse(
        &self,
        name: &Name,
        kind: RecordType,
    ) -> Option<Result<Records, ResponseCode>> {
        if !reverse::is_reverse(name) {
            return None;
        }
        let _timing = quorate_base::telemetry::series::DNS_PTR_QUERY.time();
        let found = match reverse::address(name) {
            Some(address) => self.name_of(address).await,
            None => Ok(None),
        };
        let owner = match found {
            Ok(Some(owner)) => owner,
            _ if !self.recursors.is_empty() => return None,
            Ok(None) => return Some(Err(self.absent().await)),
            Err(code) => return Some(Err(code)),
        };
        let mut records = Records::default();
        if matches!(kind, RecordType::PTR | RecordType::ANY) {
            let record = Record::from_rdata(name.clone(), 0, RData::PTR(PTR(owner)));
            records.answers.push(record);
        }
        Some(Ok(records))
    }

    /// The name of the node or else of the service that has an address.
    async fn name_of(&self, address: IpAddr) -> Result<Option<Name>, ResponseCode> {
        let (reader, lookup) = (&self.backend.reader, query::owners(address));
        let found = self.find(reader, lookup, |_| true).await?;
        let (Ok(owners), Some(zone)) = (found.value(), self.zones.first()) else {
            return Ok(None);
        };
        let node = owners.nodes.iter().find_map(|name| zone.node(name));
        Ok(node.or_else(|| owners.services.iter().find_map(|name| zone.service(name))))
    }

    /// Forwards a query to the upstream DNS servers. Used for names outside the agent's own domain.
    async fn forward(
        &self,
        packet: &[u8],
        request: &Message,
        transport: Transport,
    ) -> Option<Vec<u8>> {
        if let Some(answer) = self.recursors.ask(packet, transport).await {
            return Some(answer);
        }
        // Clients match a response by its question, and ignore one that does not repeat it.
        let mut answer = request::answer(request);
        answer.metadata.recursion_available = !self.recursors.is_empty();
        answer.metadata.response_code = if self.recursors.is_empty() {
            ResponseCode::Refused
        } else {
            ResponseCode::ServFail
        };
        answer.to_vec().ok()
    }
}
