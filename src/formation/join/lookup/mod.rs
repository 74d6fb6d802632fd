//! Resolves the entries of `retry_join` to addresses. An entry is a provider string, a DNS name or
//! a plain address.

pub(super) mod announce;
mod machines;
pub mod wan;

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error as _;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate_autojoin::bootstrap::machines::Addresses;
use quorate_autojoin::join::{Cost, Retry};
use quorate_autojoin::why::Gap;
use quorate_base::host::lock;
use quorate_base::types::{Address, chain};
use quorate_cluster::membership::evidence::Instances;
use quorate_config::{DnsConfig, Mode};
use quorate_directory::{Asker, Directory, ips, remedy, resolve_names};
use quorate_discovery::{
    Answer, DnsError, Host, Kind, Notes, Query, ResolveError, Secret, plugins, redact,
};

const OWN_NAME_REMEDY: &str = "That name is in this agent's own DNS domain, which it can answer only \
    after it has joined. Put the servers' addresses into `retry_join`, or a name that another name \
    server answers.";

/// The hosts and ports found through one source, such as a `retry_join` entry, before DNS
/// resolution.
pub(crate) type HostList = BTreeSet<(Host, Option<u16>)>;

/// Resolves join sources to addresses. Clones share their state.
#[derive(Debug, Clone)]
pub struct Lookup {
    directory: Directory,
    mode: Mode,
    /// The auto-detected settings, such as a cloud region, that have already been logged. This
    /// prevents every lookup from logging them again.
    logged: Arc<Mutex<BTreeSet<String>>>,
    /// The port to use when an address has none. As in Consul, it is this agent's own gossip port.
    default_port: u16,
    /// The address that this agent advertises, whose family its peers share.
    own_ip: Option<IpAddr>,
    /// The DNS domains that this agent answers itself, in lower case.
    own_domains: Arc<[String]>,
}

/// A source of addresses to join. All but the first are entries of `retry_join` or `start_join`.
#[derive(Debug, Clone)]
pub enum Source {
    /// Addresses of members from the last run.
    Remembered(Vec<SocketAddr>),
    /// An address or a DNS name.
    Address(Address),
    /// A `provider=...` string.
    Query(Box<Query>),
    /// A `provider=...` string whose plug-in, in this folder, was missing, failed to describe
    /// itself, or refused the keys. Each lookup tries to load it first.
    Undescribed(PathBuf, Secret),
}

/// The addresses found by resolving one source, such as a `retry_join` entry.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Listed {
    /// The addresses, sorted and deduplicated.
    pub addresses: Vec<SocketAddr>,
    /// The machines that the source describes, each with all its addresses, listed or not.
    pub machines: BTreeSet<Addresses>,
    /// The machines of a provider that run, or may run again.
    pub instances: Instances,
    /// Whether every part of the lookup succeeded.
    pub is_complete: bool,
    /// Whether a provider could not read a part of its list. A name that does not resolve is no such part.
    pub is_partial: bool,
    /// The lookup's partial failures, such as one DNS name that did not resolve.
    pub gaps: Vec<Gap>,
    /// The listed hosts and ports before DNS resolution.
    pub hosts: HostList,
    /// The explanation for an empty result.
    pub why_empty: Option<String>,
    /// The provider's remedy for a partial or empty result.
    pub remedy: Option<String>,
    /// The query that `provider=auto` ran, without secrets.
    pub(crate) auto_query: Option<String>,
}

/// A failed lookup.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unresolved {
    /// The error and its causes, on one line.
    pub reason: String,
    /// The provider's remedy, if it knows the cause.
    pub remedy: Option<String>,
    /// The kind of error.
    pub kind: Kind,
    pub(super) retry: Retry,
}

impl Listed {
    fn whole(addresses: Vec<SocketAddr>) -> Self {
        Self {
            addresses,
            is_complete: true,
            ..Self::default()
        }
    }
}

impl Unresolved {
    pub(super) const fn new(kind: Kind, reason: String) -> Self {
        Self {
            reason,
            remedy: None,
            kind,
            retry: Retry::Backoff,
        }
    }

    /// Whether DNS reported that the name does not exist or has no address. Only such a lookup is
    /// retried soon, because the record may appear at any moment.
    pub fn is_absent(&self) -> bool {
        self.retry == Retry::Soon
    }
}

impl std::fmt::Display for Source {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            // Programs see this name in `/v1/agent/why`, so it must not change.
            Self::Remembered(_) => f.write_str("members of the last life"),
            Self::Address(address) => address.fmt(f),
            Self::Query(query) => query.fmt(f),
            // Its keys are unknown, so any of them may be a secret.
            Self::Undescribed(_, text) => {
                let mut words = text
                    .reveal()
                    .split(' ')
                    .filter(|text| text.starts_with("provider="));
                f.write_str(&redact(words.next().unwrap_or("provider=")))
            }
        }
    }
}

impl Source {
    /// How expensive it is to query this source.
    pub fn cost(&self) -> Cost {
        match self {
            Self::Remembered(_) | Self::Address(_) => Cost::Light,
            Self::Undescribed(..) => Cost::Call,
            Self::Query(query) => match quorate_discovery::cost(query) {
                quorate_discovery::Cost::Nothing | quorate_discovery::Cost::Names => Cost::Light,
                _ => Cost::Call,
            },
        }
    }

    /// Returns this entry's `provider=...` query if the provider reads addresses from local files.
    pub fn of_files(&self) -> Option<&Query> {
        match self {
            Self::Query(query) if !quorate_discovery::folders(query).is_empty() => Some(query),
            _ => None,
        }
    }
}

impl Lookup {
    pub fn new(directory: Directory, mode: Mode, default_port: u16) -> Self {
        Self {
            directory,
            mode,
            logged: Arc::default(),
            default_port,
            own_ip: None,
            own_domains: Arc::default(),
        }
    }

    pub fn advertising(self, own_ip: IpAddr) -> Self {
        Self {
            own_ip: Some(own_ip),
            ..self
        }
    }

    pub fn answering(self, dns: &DnsConfig) -> Self {
        let domains = dns.alt_domain.iter().chain([&dns.domain]);
        Self {
            own_domains: domains.cloned().collect(),
            ..self
        }
    }

    /// The remedy for a name that does not resolve, if it is one of the catalog.
    fn remedy_for_own(&self, name: &str) -> Option<String> {
        let name = format!("{}.", name.trim_end_matches('.').to_ascii_lowercase());
        let is_own = self
            .own_domains
            .iter()
            .any(|domain| name.ends_with(&format!(".{domain}")));
        is_own.then(|| OWN_NAME_REMEDY.to_owned())
    }

    /// Many name servers fail only on the family that their network does not use. That is no gap if the
    /// name has addresses in this agent's family.
    fn has_own_family(&self, answer: &Answer) -> bool {
        let own = self.own_ip.map(|own| own.is_ipv4());
        ips(answer).any(|ip| own == Some(ip.is_ipv4()))
    }

    /// Logs the settings that a provider detected automatically, so that an operator can check them
    /// or copy them into the configuration.
    fn log_detected(&self, query: &Query, notes: &Notes) {
        let mut logged = lock(&self.logged);
        for step in notes.steps() {
            if logged.insert(step.clone()) {
                quorate_base::log::info!(target: "agent", source = %query, step = %step, "join source auto-detected a setting");
            }
        }
    }

    /// Resolves one `retry_join` entry to addresses. While the entry is rate limited, the
    /// provider's previous result is reused.
    ///
    /// `agents` is the number of agents that share the cloud API's quota. More agents mean a
    /// stricter rate limit.
    pub async fn source(&self, source: &Source, agents: usize) -> Result<Listed, Unresolved> {
        match source {
            Source::Remembered(peers) => Ok(Listed::whole(peers.clone())),
            Source::Address(address) => self.address(address).await,
            Source::Undescribed(folder, text) => {
                let query = describe(folder.clone(), text.clone()).await?;
                Box::pin(self.source(&Source::Query(query.into()), agents)).await
            }
            Source::Query(query) => {
                let (answer, notes) = self.answer(query, agents).await;
                self.log_detected(query, &notes);
                let answer = answer.map_err(|error| explain(&error))?;
                Ok(Listed {
                    is_partial: !answer.is_complete() && source.cost() == Cost::Call,
                    ..self.contacts(answer, &notes).await
                })
            }
        }
    }

    /// The directory's answer. An error carries the time until the next call.
    async fn answer(&self, query: &Query, agents: usize) -> (Result<Answer, ResolveError>, Notes) {
        let asker = match self.mode {
            Mode::Client => Asker::Client { members: agents },
            Mode::Server => Asker::Server { servers: agents },
        };
        let turn = Box::pin(self.directory.list(query, asker)).await;
        let Some(list) = turn.last else {
            let error = ResolveError::new(Kind::Timeout, query.provider(), "resolve");
            return (Err(error), Notes::default());
        };
        let answer = match list.answer.clone() {
            Err(error) if !turn.next_in.is_zero() => Err(error.with_pause(turn.next_in)),
            answer => answer,
        };
        (answer, list.notes.clone())
    }

    pub const fn directory(&self) -> &Directory {
        &self.directory
    }

    /// Lets the next lookup of a source that calls an API return the last answer, if that was one.
    pub fn reuse(&self, source: &Source, age_max: Duration) {
        if let (Source::Query(query), Cost::Call) = (source, source.cost()) {
            self.directory.reuse(query, age_max);
        }
    }

    /// The hosts and ports that a query lists, without DNS resolution; `None` on error.
    pub async fn hosts(&self, query: &Query) -> Option<HostList> {
        let (answer, _) = self.answer(query, 1).await;
        Some(hosts(&answer.ok()?))
    }

    /// Resolves one configured IP address or DNS name to socket addresses.
    pub async fn address(&self, address: &Address) -> Result<Listed, Unresolved> {
        let port = address.port().unwrap_or(self.default_port);
        if let Some(addr) = address.to_socket_addr(port) {
            return Ok(Listed::whole(vec![addr]));
        }
        let answer = quorate_discovery::lookup(address.host(), self.directory.io()).await;
        let mut answer = answer.map_err(|error| {
            let mut unresolved = explain(&error);
            unresolved.remedy = self.remedy_for_own(address.host()).or(unresolved.remedy);
            unresolved
        })?;
        if self.has_own_family(&answer) {
            answer.gaps.clear();
        }
        for contact in &mut answer.contacts {
            contact.port = Some(port);
        }
        let mut listed = self.contacts(answer, &Notes::default()).await;
        listed.machines = machines::of_name(&listed.addresses).into_iter().collect();
        Ok(listed)
    }

    /// Resolves the host names in a provider's result. Names that fail to resolve are recorded in
    /// [`Listed::gaps`].
    async fn contacts(&self, mut answer: Answer, notes: &Notes) -> Listed {
        machines::drop_stopped(&mut answer);
        let hosts = hosts(&answer);
        let why_empty = answer.why_empty(notes);
        let of_gap = answer.gaps.iter().find_map(|gap| remedy(&gap.error));
        let remedy = of_gap.map(str::to_owned).or_else(|| notes.remedy());
        let mut is_complete = answer.is_complete();
        let mut gaps: Vec<Gap> = answer
            .gaps
            .iter()
            .map(|gap| missing(&gap.part, &gap.error))
            .collect();
        let mut addresses = BTreeSet::new();
        let mut machines = machines::of_instances(&answer, self.default_port);
        let mut by_name = Vec::new();
        for contact in &answer.contacts {
            let port = contact.port.unwrap_or(self.default_port);
            match &contact.host {
                Host::Ip(ip) => {
                    addresses.insert(SocketAddr::new(*ip, port));
                }
                Host::Name(name) => by_name.push((name.clone(), port)),
            }
        }
        let names = by_name.iter().map(|(name, _)| name.clone()).collect();
        let answers = resolve_names(names, self.directory.io(), Duration::MAX).await;
        let mut resolved = BTreeMap::new();
        for (name, port) in by_name {
            let found = match answers.get(&name) {
                Some(Ok(found)) => found,
                Some(Err(error)) => {
                    is_complete = false;
                    gaps.push(missing(&name, error));
                    continue;
                }
                None => continue,
            };
            is_complete &= found.is_complete() || self.has_own_family(found);
            resolved.insert(name, ips(found).collect());
            let found: Vec<_> = ips(found).map(|ip| SocketAddr::new(ip, port)).collect();
            machines.extend(machines::of_name(&found));
            addresses.extend(found);
        }
        Listed {
            addresses: addresses.into_iter().collect(),
            machines,
            instances: machines::by_label(&answer, notes, &resolved, self.default_port),
            is_partial: false,
            is_complete,
            gaps,
            hosts,
            why_empty,
            remedy,
            auto_query: notes
                .steps()
                .iter()
                .find_map(|step| Some(step.strip_prefix("asks ")?.to_owned())),
        }
    }
}

/// Loads the plug-in that `text` names, and parses `text`.
async fn describe(folder: PathBuf, text: Secret) -> Result<Query, Unresolved> {
    let invalid = |reason| Unresolved::new(Kind::Query, reason);
    let loading = tokio::task::spawn_blocking(move || {
        plugins::load(&folder, text.reveal()).map_err(|error| explain(&error))?;
        Query::parse(text.reveal()).map_err(|error| {
            let hint = plugins::hint(&folder, text.reveal());
            let hint = hint
                .as_deref()
                .unwrap_or("restart the agent after you correct the entry or the plug-in's keys");
            invalid(format!("{}; {hint}", chain(&error)))
        })
    });
    loading.await.map_err(|error| invalid(error.to_string()))?
}

fn missing(part: &str, error: &ResolveError) -> Gap {
    Gap {
        part: part.to_owned(),
        kind: error.kind().as_str().to_owned(),
        error: chain(error),
    }
}

fn hosts(answer: &Answer) -> HostList {
    let contacts = answer.contacts.iter();
    contacts
        .map(|contact| (contact.host.clone(), contact.port))
        .collect()
}

fn explain(error: &ResolveError) -> Unresolved {
    let source = error.source().and_then(|s| s.downcast_ref::<DnsError>());
    let is_absent = source
        .is_some_and(|error| matches!(error, DnsError::NoName { .. } | DnsError::NoAddress { .. }));
    Unresolved {
        retry: match error.retry() {
            quorate_discovery::Retry::Never => Retry::Never,
            quorate_discovery::Retry::Backoff if is_absent => Retry::Soon,
            quorate_discovery::Retry::Backoff => Retry::Backoff,
            quorate_discovery::Retry::After(pause) => Retry::After(pause),
        },
        kind: error.kind(),
        reason: chain(error),
        remedy: remedy(error).map(str::to_owned),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use quorate_discovery::{Environment, Io, Reply};
    use quorate_discovery::{
        FakeDns, FakeFiles, Http, HttpError, Question, Record, RecordData, RecordKind, Request,
    };

    use super::*;

    #[tokio::test]
    async fn failed_address_family_makes_list_incomplete() {
        let question = |kind| Question {
            name: "half.test".to_owned(),
            kind,
            server: None,
        };
        let record = Record {
            ttl: Duration::from_secs(5),
            data: RecordData::Address([192, 0, 2, 1].into()),
        };
        let dns = FakeDns::default()
            .with("whole.test", [[192, 0, 2, 2].into()])
            .with_records(question(RecordKind::A), vec![record])
            .with_failure(question(RecordKind::Aaaa));
        let files = FakeFiles::default().with("/list", "half.test\nwhole.test\n");
        let io = Io::new(Environment::fixed([]), dns).with_files(files);
        let lookup = Lookup::new(Directory::new(io), Mode::Server, 8301);
        let file = Query::parse("provider=file path=/list").unwrap();
        for (source, count, is_complete) in [
            (Source::Address("half.test".parse().unwrap()), 1, false),
            (Source::Address("whole.test".parse().unwrap()), 1, true),
            (Source::Query(Box::new(file)), 2, false),
        ] {
            let listed = lookup.source(&source, 1).await.unwrap();
            let found = (listed.addresses.len(), listed.is_complete);
            assert_eq!(found, (count, is_complete), "{source}");
        }
        let half = Source::Address("half.test".parse().unwrap());
        for (own, is_complete) in [("10.0.0.1", true), ("fd00::1", false)] {
            let lookup = lookup.clone().advertising(own.parse().unwrap());
            assert_eq!(
                lookup.source(&half, 1).await.unwrap().is_complete,
                is_complete
            );
        }
    }

    #[tokio::test]
    async fn unresolved_name_of_the_own_domain_has_its_remedy() {
        let io = Io::new(Environment::fixed([]), FakeDns::default());
        let config = quorate_config::testing::dev_config(&[]);
        let lookup = Lookup::new(Directory::new(io), Mode::Server, 8301).answering(&config.dns);
        for (name, is_own) in [
            ("consul.service.consul", true),
            ("consul", false),
            ("a.myconsul", false),
        ] {
            let failed = lookup.address(&name.parse().unwrap()).await.unwrap_err();
            assert_eq!(
                failed.remedy.as_deref() == Some(OWN_NAME_REMEDY),
                is_own,
                "{name}"
            );
        }
    }

    /// An API that refuses all credentials, and counts the calls.
    #[derive(Debug, Clone, Default)]
    struct Refusing(Arc<Mutex<usize>>);

    impl Http for Refusing {
        fn send(
            &self,
            _request: Request,
        ) -> quorate_discovery::BoxFuture<'_, Result<Reply, HttpError>> {
            *self.0.lock().unwrap() += 1;
            let reply = Reply {
                status: 401,
                headers: reqwest::header::HeaderMap::new(),
                body: b"{}".to_vec(),
            };
            Box::pin(std::future::ready(Ok(reply)))
        }
    }

    #[tokio::test(start_paused = true)]
    async fn rejected_login_is_not_retried_before_reload_or_delay() {
        let api = Refusing::default();
        let io = Io::new(Environment::fixed([]), FakeDns::default()).with_http(api.clone());
        let lookup = Lookup::new(Directory::new(io), Mode::Server, 8301);
        let query = "provider=hetzner role=robot name=* robot_user=u robot_password=p";
        let source = Source::Query(Box::new(Query::parse(query).unwrap()));
        let calls = || *api.0.lock().unwrap();
        for _attempt in 0..5 {
            let error = lookup.source(&source, 3).await.unwrap_err();
            assert_eq!(error.kind, Kind::Credentials);
            assert!(matches!(error.retry, Retry::After(_)), "{error:?}");
        }
        assert_eq!(calls(), 1);
        lookup.directory().forget_refusals();
        drop(lookup.source(&source, 3).await);
        assert_eq!(calls(), 2);
        tokio::time::advance(Duration::from_mins(15)).await;
        drop(lookup.source(&source, 3).await);
        assert_eq!(calls(), 3);
    }
}
