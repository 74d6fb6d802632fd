//! Looks up DNS records for names in the agent's domain, such as `web.service.consul`. A service
//! may have an external host name as its address. Such names are resolved through the upstream DNS
//! servers (recursors).

use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, join_all};
use hickory_proto::op::ResponseCode;
use hickory_proto::rr::{Name, Record, RecordType};
use quorate_api::query::{self, Typed};
use quorate_api::{Consistency, Criteria, ErrorKind, Options, ReadResult, Reader, Resolution};
use quorate_base::log::debug;
use quorate_base::types::duration;
use quorate_state::{Instance, PreparedAnswer, PreparedRead};
use rand::seq::SliceRandom as _;

use super::own_checks::OwnChecks;
use super::records::{self, Question, Records};
use super::responder::Responder;
use super::target::{self, Target};
use super::zone::Zone;

/// The service name under which the cluster's servers are registered in the catalog.
pub(super) const SERVERS: &str = "consul";
/// Maximum number of host names that are resolved for one response. Each may need a query to a
/// recursor, and one response must take only a small part of those that may be in flight.
const HOSTS_MAX: usize = 64;
/// Maximum length of a CNAME chain that is followed within the domain. Matches Consul.
const CNAME_DEPTH_MAX: u8 = 3;

impl Responder {
    /// Answers a query for a name in the agent's domain, such as `web.service.consul`.
    pub(super) async fn answer(
        &self,
        question: &Question<'_>,
        labels: &[String],
    ) -> Result<Records, ResponseCode> {
        match question.kind {
            RecordType::SOA | RecordType::NS => Ok(self.authority(question).await),
            RecordType::AXFR | RecordType::IXFR => Err(ResponseCode::NotImp),
            _ => {
                let mut records = self.look_up(question, labels).await?;
                if !records.hosts.is_empty() {
                    self.resolve_hosts(&mut records, question.kind).await;
                }
                Ok(records)
            }
        }
    }

    /// Answers an SOA or NS query. Succeeds even if no server of the cluster is reachable.
    async fn authority(&self, question: &Question<'_>) -> Records {
        let lookup = query::instances(SERVERS.to_owned()).without_outputs();
        let answer = self.find(&self.backend.reader, lookup, |_| true).await.ok();
        let listed = answer.iter().flat_map(ReadResult::value).flatten();
        let servers: Vec<_> = self.served(listed.collect(), None).collect();
        let mut records = records::name_servers(&servers, question);
        if question.kind == RecordType::SOA {
            records.authorities = std::mem::take(&mut records.answers);
            records.answers.push(self.soa(question.zone));
        }
        records
    }

    /// The records that the catalog has for a name.
    async fn look_up(
        &self,
        question: &Question<'_>,
        labels: &[String],
    ) -> Result<Records, ResponseCode> {
        let (target, datacenter) = target::read(labels, question.kind == RecordType::SRV);
        let Some(datacenter) = datacenter.filter(|name| *name != self.datacenter) else {
            return self.records(&self.backend.reader, target, question).await;
        };
        let zone = self.zone_of(datacenter, question)?;
        let reader = self.backend.reader.in_datacenter(datacenter);
        let question = Question {
            zone: &zone,
            ..*question
        };
        Box::pin(self.records(&reader, target, &question)).await
    }

    /// The zone for the records of a datacenter.
    fn zone_of(&self, datacenter: &str, question: &Question<'_>) -> Result<Zone, ResponseCode> {
        let wan = self.backend.reader.wan();
        let is_translated = wan.translates() && datacenter != self.datacenter;
        let zone = question.zone.in_datacenter(datacenter, is_translated);
        zone.ok_or(ResponseCode::NXDomain)
    }

    /// The records of a target in the datacenter of `reader`.
    async fn records(
        &self,
        reader: &Reader,
        target: Target,
        question: &Question<'_>,
    ) -> Result<Records, ResponseCode> {
        match self.found(reader, &target, question).await {
            Err(ResponseCode::NXDomain) if target != Target::Nothing => {
                Err(Box::pin(self.absent()).await)
            }
            found => found,
        }
    }

    /// The code for a name that was not found, or that the token may not see. A resolver goes on with
    /// its search list only after `NXDOMAIN`. A caller without any right learns that it is refused.
    pub(super) async fn absent(&self) -> ResponseCode {
        match self.backend.reader.authorizer(Resolution::Cached).await {
            Ok(rights) if rights.has_any_right() => ResponseCode::NXDomain,
            Ok(_) | Err(_) => ResponseCode::Refused,
        }
    }

    async fn found(
        &self,
        reader: &Reader,
        target: &Target,
        question: &Question<'_>,
    ) -> Result<Records, ResponseCode> {
        match target {
            Target::Nothing => Err(ResponseCode::NXDomain),
            Target::Address(address) => Ok(records::of_address(*address, question)),
            Target::Node(node) => match self
                .find(reader, query::node_services(node.clone()), |_| true)
                .await?
                .value()
            {
                Ok(Some(items)) => Ok(records::of_node(&items.node.info, question)),
                _ => Err(ResponseCode::NXDomain),
            },
            Target::Service { name, tag, port } => {
                let port = port.as_deref();
                let question = &Question { port, ..*question };
                let lookup = query::instances(name.clone()).without_outputs();
                let lookup = lookup.with(Criteria {
                    tags: tag.iter().cloned().collect(),
                    ..Criteria::default()
                });
                self.of_service(reader, name, lookup, question).await
            }
            Target::Query(name) => Box::pin(self.of_query(reader, name, question)).await,
        }
    }

    /// The records of the instances that `lookup` finds for the service `name`.
    async fn of_service(
        &self,
        reader: &Reader,
        name: &str,
        lookup: Typed<Vec<Instance>>,
        question: &Question<'_>,
    ) -> Result<Records, ResponseCode> {
        let (own, port) = (self.own_checks(reader), question.port);
        let resolves = |answer: &ReadResult<_>| {
            own.with_instances(answer, |all| self.served(all, port).next().is_some())
        };
        let answer = self.find(reader, lookup, resolves).await?;
        let ttl = records::ttl(&self.settings.service_ttl, name);
        own.with_instances(&answer, |all| {
            let served = self.served(all, port);
            let Some(preference) = &self.backend.preference else {
                return self.of_instances(served, ttl, question);
            };
            let mut instances = served.collect();
            preference.narrow(&mut instances);
            self.of_instances(instances, ttl, question)
        })
    }

    fn own_checks<'a>(&'a self, reader: &'a Reader) -> OwnChecks<'a> {
        let node = &self.backend.node;
        OwnChecks { reader, node }
    }

    /// The records of a prepared query. After a failover they name the datacenter that answered.
    async fn of_query(
        &self,
        reader: &Reader,
        name: &str,
        question: &Question<'_>,
    ) -> Result<Records, ResponseCode> {
        let is_local = reader.sender().datacenter.is_none();
        let agent = is_local.then(|| self.backend.node.clone());
        let read = PreparedRead::Execute {
            name: name.to_owned(),
            near: None,
            agent: agent.unwrap_or_default(),
        };
        let lookup = query::prepared(read).without_outputs();
        let own = self.own_checks(reader);
        let resolves = |answer: &ReadResult<PreparedAnswer>| {
            matches!(answer.value(), Ok(PreparedAnswer(Ok(found)))
                if found.instances.iter().any(|(instance, _)| own.is_no_worse(instance)))
        };
        let answer = self.find(reader, lookup, resolves).await?;
        let Ok(PreparedAnswer(Ok(found))) = answer.value() else {
            return Err(ResponseCode::ServFail);
        };
        let query = found.queries.first().ok_or(ResponseCode::NXDomain)?;
        let ttl = duration::parse(&query.dns.ttl)
            .unwrap_or_else(|| records::ttl(&self.settings.service_ttl, &query.service.service));
        let elsewhere = reader.fail_over(name, &answer, self.consistency()).await;
        let elsewhere = elsewhere
            .transpose()
            .map_err(|_limited| ResponseCode::ServFail)?;
        let elsewhere = elsewhere.and_then(|it| Some((it.datacenter?, it.instances)));
        let Some((datacenter, mut instances)) = elsewhere else {
            let mut instances = found.ordered(|all| all.shuffle(&mut rand::rng()));
            if answer.is_last {
                instances.retain(|instance| own.is_no_worse(instance));
            }
            return self.of_instances(instances, ttl, question);
        };
        instances.shuffle(&mut rand::rng());
        let zone = &self.zone_of(datacenter.as_str(), question)?;
        self.of_instances(&instances, ttl, &Question { zone, ..*question })
    }

    /// The records of service instances, in their order.
    fn of_instances<'a>(
        &self,
        instances: impl IntoIterator<Item = &'a Instance>,
        ttl: Duration,
        question: &Question<'_>,
    ) -> Result<Records, ResponseCode> {
        let mut instances = instances.into_iter().peekable();
        instances.peek().ok_or(ResponseCode::NXDomain)?;
        let mut question = *question;
        question.ttl = seconds(ttl);
        if question.kind == RecordType::SRV {
            return Ok(records::targets(instances, &question));
        }
        if self.settings.a_record_limit > 0 {
            question.max_answers = question.max_answers.min(self.settings.a_record_limit);
        }
        Ok(records::addresses(instances, &question))
    }

    /// Selects the service instances for a DNS response: those that are healthy and have the port.
    /// Draws them one by one in random order, because a response often has room for only three.
    fn served<'a>(
        &self,
        mut left: Vec<&'a Instance>,
        port: Option<&'a str>,
    ) -> impl Iterator<Item = &'a Instance> {
        let only_passing = self.settings.only_passing;
        let is_served = move |instance: &Instance, health| {
            records::is_served(health, only_passing)
                && instance.service.service.port_named(port).is_some()
        };
        // A machine that is about to end is better than no answer.
        let health = if left
            .iter()
            .any(|instance| is_served(instance, instance.health()))
        {
            Instance::health
        } else {
            records::health_without_drain
        };
        (0..left.len())
            .map(move |_| left.swap_remove(rand::random_range(..left.len())))
            .filter(move |instance| is_served(instance, health(instance)))
    }

    const fn consistency(&self) -> Consistency {
        if self.settings.allow_stale {
            Consistency::Stale
        } else {
            Consistency::Default
        }
    }

    /// Queries a catalog. Retries on the leader if the result is older than `max_stale`. While no
    /// server answers, returns the last result if that `resolves` the name.
    pub(super) async fn find<T: 'static>(
        &self,
        reader: &Reader,
        query: Typed<T>,
        resolves: impl Fn(&ReadResult<T>) -> bool,
    ) -> Result<ReadResult<T>, ResponseCode> {
        let max_stale = self.settings.allow_stale.then_some(self.settings.max_stale);
        let max_age = Some(self.settings.cache_max_age)
            .filter(|age| self.settings.use_cache && !age.is_zero());
        let options = Options {
            consistency: self.consistency(),
            max_stale: max_stale.into_iter().chain(max_age).min(),
            is_cached: self.settings.use_cache,
            ..Options::default()
        };
        let result = if self.settings.allow_stale {
            let (last, stopping) = (&self.backend.last_results, &self.backend.stopping);
            last.read(reader, query, options, stopping, resolves).await
        } else {
            reader.read(query, options).await
        };
        result.map_err(|error| {
            debug!(%error, "dns catalog lookup failed");
            // A read finds nothing only if its datacenter is unknown.
            if error.kind() == ErrorKind::NotFound {
                ResponseCode::NXDomain
            } else if error.kind() == ErrorKind::UnknownToken {
                ResponseCode::Refused
            } else {
                // Limits and ACLs have warnings of their own.
                if !error.is_limit() && !error.is_refusal() {
                    let failures = reader.failures();
                    failures.count(error.kind(), "a DNS lookup", &error);
                }
                ResponseCode::ServFail
            }
        })
    }

    /// Looks up the IP addresses of any host names that `records` points to, and adds the results
    /// to `records`.
    async fn resolve_hosts(&self, records: &mut Records, kind: RecordType) {
        let ttl = records.answers.first().map_or(0, |record| record.ttl);
        let hosts = std::mem::take(&mut records.hosts)
            .into_iter()
            .take(HOSTS_MAX);
        let lookups = hosts.map(|host| self.addresses_of(host, kind, CNAME_DEPTH_MAX));
        let found = join_all(lookups).await.into_iter().flatten();
        let found = found.filter_map(|mut record| {
            record.ttl = ttl;
            let kinds = [RecordType::A, RecordType::AAAA, RecordType::CNAME];
            kinds.contains(&record.record_type()).then_some(record)
        });
        if kind == RecordType::SRV {
            records.additionals.extend(found);
        } else {
            records.answers.extend(found);
        }
    }

    /// Resolves a host name to address records. If the name is an alias, the result also includes
    /// the CNAME records that were followed.
    ///
    /// Names in the agent's domain are looked up in the catalog. Other names go to the upstream
    /// DNS servers.
    fn addresses_of(&self, host: Name, kind: RecordType, steps: u8) -> BoxFuture<'_, Vec<Record>> {
        async move {
            let Some((zone, labels)) = self.zone(&host) else {
                let is_ipv6 = kind == RecordType::AAAA;
                let kind = if is_ipv6 { kind } else { RecordType::A };
                return self.recursors.addresses(&host, kind).await;
            };
            let is_address_query = matches!(kind, RecordType::A | RecordType::AAAA);
            let question = Question {
                zone,
                name: &host,
                kind: if is_address_query {
                    kind
                } else {
                    RecordType::ANY
                },
                port: None,
                ttl: 0,
                adds_metadata: false,
                max_answers: HOSTS_MAX,
            };
            if steps == 0 {
                return Vec::new();
            }
            let Ok(found) = self.look_up(&question, &labels).await else {
                return Vec::new();
            };
            let mut answers = found.answers;
            for next in found.hosts {
                answers.extend(self.addresses_of(next, kind, steps - 1).await);
            }
            answers
        }
        .boxed()
    }
}

pub(super) fn seconds(time: Duration) -> u32 {
    u32::try_from(time.as_secs()).unwrap_or(u32::MAX)
}
