//! Issues the certificate of an admitted node, and tells TLS whose certificates count.

use std::sync::Weak;
use std::time::Duration;

use quorate_base::acl::{Kind, Object};
use quorate_base::tls::Registry;
use quorate_base::types::duration::millis;
use quorate_gossip::members::alive_servers;
use quorate_pki::NodeCertificate;
use quorate_state::enrolment::{GroupMember, Method, NodeCa, Record};

use super::Admissions;
use crate::message::Request;
use crate::response::{Details, Grant, Reply, Response};
use crate::rules::{Denial, refused};

impl Admissions {
    /// How long a new certificate is valid.
    fn lifetime_ms(&self) -> u64 {
        let files = self.policy.of_files();
        millis(files.settings.secure_join.certificate_ttl())
    }

    pub(super) fn grant(&self, request: &Request, ca: &NodeCa) -> Result<Reply, Denial> {
        let state = self.raft.shared_state();
        let record = state.enrolment().record(request.name.as_str());
        let record = record.filter(|it| it.public_key == request.public_key && !it.is_revoked);
        let record = record.ok_or_else(|| refused("the record was changed meanwhile"))?;
        let lifetime_ms = self.lifetime_ms();
        let certificate = NodeCertificate {
            name: request.name.as_str(),
            public_key: &request.public_key,
            dns_names: &request.dns_names,
            addresses: &request.addresses,
            now_ms: self.clock.now_ms(),
            lifetime: Duration::from_millis(lifetime_ms),
        };
        let certificate = certificate.sign(&ca.certificate, &ca.key);
        let token = record
            .accessor
            .as_ref()
            .and_then(|id| state.acls().get(Kind::Token, id));
        let members = self.gossip.servers();
        let servers = alive_servers(&members).map(|(server, _)| server.info.gossip_addr);
        // Without ACLs that deny, `auto_encrypt` admits anyone.
        let gets_secrets = record.method != Method::AutoEncrypt;
        let grant = Grant {
            certificate: certificate.map_err(|error| refused(error.to_string()))?,
            lifetime_ms,
            server_cas: self.tls.server_cas(),
            servers: servers.collect(),
            gossip_keys: if gets_secrets {
                self.gossip.keys()
            } else {
                None
            },
            token: token
                .and_then(Object::token)
                .map(|it| it.secret.expose().to_owned()),
        };
        Ok(Reply {
            machine: GroupMember::of(record).and_then(|member| member.machine),
            details: Some(Details {
                method: Some(record.method.clone()),
                ca_links: state.ca_links().map(|(_, link)| link.clone()).collect(),
            }),
            ..Response::Granted(Box::new(grant)).into()
        })
    }
}

/// The link from TLS back to enrolment. It is weak because raft's connections hold the `Tls`.
#[derive(Debug)]
pub(crate) struct NodeRegistry(pub(crate) Weak<Admissions>);

impl Registry for NodeRegistry {
    fn cas(&self) -> Vec<Vec<u8>> {
        let cas = self.0.upgrade().map(|admissions| admissions.cas.cas());
        cas.into_iter().flatten().map(|ca| ca.certificate).collect()
    }

    fn is_enrolled(&self, name: &str, public_key: &[u8], expires_ms: u64) -> bool {
        self.0.upgrade().is_some_and(|admissions| {
            // A connection outlasts its certificate as long as the node gets new ones.
            let is_valid = |it: &Record| {
                let renewed_until = it.renewed_ms.saturating_add(admissions.lifetime_ms());
                admissions.clock.now_ms() <= expires_ms.max(renewed_until)
            };
            let state = admissions.raft.shared_state();
            let record = state.enrolment().record(name);
            record.is_some_and(|it| !it.is_revoked && it.public_key == public_key && is_valid(it))
        })
    }

    fn is_current(&self) -> bool {
        let status = self.0.upgrade().map(|admissions| admissions.raft.status());
        // A new server finds itself among the peers only near the end of the leader's log.
        status.is_some_and(|it| {
            it.leader.is_some() && it.peer(it.id).is_some() && it.applied >= it.commit
        })
    }
}
