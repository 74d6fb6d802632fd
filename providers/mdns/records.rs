//! Assembles multicast DNS records into the instances of a service, with their hosts and addresses.
//! Also tracks which records still have to be requested.
//!
//! This module does no I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use hickory_proto::ProtoError;
use hickory_proto::op::{Message, Query};
use hickory_proto::rr::{DNSClass, Name, RData, RecordType};

use super::OPERATION;
use crate::{Address, Instance};

/// The DNS class for our questions: `IN` with the top bit set. That bit asks for a unicast response
/// (RFC 6762, section 5.4).
const CLASS: u16 = 0x8001;

/// Maximum number of follow-up questions in one multicast DNS query. They ask for the ports and
/// addresses of instances already found. With 60-byte names, this many questions still fit in one
/// packet.
const QUESTIONS_MAX: usize = 16;

/// Port and host of an instance.
type Target = (u16, Name);

/// The records of a service. Names are compared without regard to case.
#[derive(Debug)]
pub(super) struct Records {
    service: Name,
    /// The service instances found so far, by name. A value is `None` until an SRV record supplies
    /// the host and port.
    instances: BTreeMap<Name, Option<Target>>,
    addresses: BTreeMap<Name, BTreeSet<IpAddr>>,
}

impl Records {
    /// Creates an empty record set for `service`.
    pub(super) fn new(service: &Name) -> Self {
        Self {
            service: service.to_lowercase(),
            instances: BTreeMap::new(),
            addresses: BTreeMap::new(),
        }
    }

    /// Whether no instance is known.
    pub(super) fn is_empty(&self) -> bool {
        self.instances.is_empty()
    }

    /// The number of known records.
    pub(super) fn len(&self) -> usize {
        let targets = self.instances.values().flatten().count();
        let addresses: usize = self.addresses.values().map(BTreeSet::len).sum();
        self.instances.len() + targets + addresses
    }

    /// Encodes the next mDNS query. It asks for the service's instances, and for the records that
    /// are still missing for the instances found so far.
    pub(super) fn question(&self) -> Result<Vec<u8>, ProtoError> {
        let mut message = Message::query();
        // Responders of multicast DNS ignore the id (RFC 6762, section 18.1).
        message.metadata.id = 0;
        message.metadata.recursion_desired = false;
        let mut add = |name: &Name, kind| {
            let mut query = Query::query(name.clone(), kind);
            query.set_query_class(DNSClass::from(CLASS));
            message.add_query(query);
        };
        add(&self.service, RecordType::PTR);
        let mut missing = Vec::new();
        for (name, target) in &self.instances {
            match target {
                None => missing.push((name, RecordType::SRV)),
                Some((_port, host)) if !self.addresses.contains_key(host) => {
                    missing.push((host, RecordType::A));
                    missing.push((host, RecordType::AAAA));
                }
                Some(_) => {}
            }
        }
        for (name, kind) in missing.into_iter().take(QUESTIONS_MAX) {
            add(name, kind);
        }
        message.to_vec()
    }

    /// Parses a multicast DNS response, and stores the records about the service being looked up.
    /// Ignores an invalid message.
    pub(super) fn take(&mut self, message: &[u8]) {
        let Ok(message) = Message::from_vec(message) else {
            return;
        };
        let all = || message.answers.iter().chain(&message.additionals);
        for record in all() {
            if let RData::PTR(instance) = &record.data
                && record.name.to_lowercase() == self.service
                // A TTL of zero announces that the instance is leaving.
                && record.ttl > 0
            {
                self.instances.entry(instance.0.to_lowercase()).or_default();
            }
        }
        for record in all() {
            if let RData::SRV(srv) = &record.data
                && srv.port > 0
                && let Some(target) = self.instances.get_mut(&record.name.to_lowercase())
            {
                *target = Some((srv.port, srv.target.to_lowercase()));
            }
        }
        let targets = self.instances.values().flatten();
        let hosts: BTreeSet<Name> = targets.map(|(_port, host)| host.clone()).collect();
        for record in all() {
            let host = record.name.to_lowercase();
            let ip = match &record.data {
                RData::A(ip) => IpAddr::V4(ip.0),
                RData::AAAA(ip) if !ip.0.is_unicast_link_local() => IpAddr::V6(ip.0),
                _ => continue,
            };
            if hosts.contains(&host) {
                self.addresses.entry(host).or_default().insert(ip);
            }
        }
    }

    /// The instances with their details.
    pub(super) fn instances(self) -> impl Iterator<Item = Instance> {
        let Self {
            instances,
            addresses,
            ..
        } = self;
        instances.into_iter().map(move |(name, target)| {
            let host = target.as_ref().map(|(_port, host)| host);
            let ips = host.and_then(|host| addresses.get(host));
            let name = name.to_utf8();
            Instance {
                name: Some(name.trim_end_matches('.').to_owned()),
                port: target.as_ref().map(|(port, _host)| *port),
                addresses: ips
                    .into_iter()
                    .flatten()
                    .copied()
                    .map(Address::of)
                    .collect(),
                ..Instance::from_call(OPERATION)
            }
        })
    }
}
