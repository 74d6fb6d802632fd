//! Join sources: the places where an agent looks for addresses to join. Each `retry_join` or
//! `start_join` entry is one source. Another source holds the member addresses saved by the
//! previous run. A source's id is its index in the list of sources.

use std::net::SocketAddr;

use quorate_autojoin::join::{self, Cost, Engine, SourceId};
use quorate_base::datadir::PeerAddress;
use quorate_base::types::Address;
use quorate_cluster::membership::evidence::Evidence;
use quorate_config::{Config, JoinSource};
use quorate_discovery::{Query, Secret};

use super::SourceStatus;
use super::lookup::Source;
use super::remember::KEPT_MAX;

/// All sources of an agent.
#[derive(Debug, Clone, Default)]
pub struct Sources {
    entries: Vec<Source>,
}

/// An entry of `start_join` or `retry_join` cannot be parsed.
#[derive(Debug, thiserror::Error)]
#[error("{setting} `{entry}`: {reason}")]
pub struct SourceError {
    pub setting: &'static str,
    /// The entry, with secrets masked.
    pub entry: String,
    pub reason: String,
}

impl Sources {
    /// Parses the configured sources, without querying any of them.
    ///
    /// # Errors
    /// The first entry that cannot be parsed.
    pub fn parse(config: &Config) -> Result<Self, SourceError> {
        let retry = config.retry_join.iter().map(|text| ("retry_join", text));
        let start = config.start_join.iter().map(|text| ("start_join", text));
        let entry = |(setting, text): (_, &str)| parse(config, setting, text);
        let entries = retry.chain(start).map(entry).collect::<Result<_, _>>()?;
        Self { entries }.with_servers(config)
    }

    /// The sources of other datacenters. The configuration holds only valid ones.
    pub(super) fn of_wan(config: &Config) -> Self {
        let texts = config.wan.retry_join.iter();
        let texts = texts.chain(config.wan.start_join.iter());
        let parsed = texts.filter_map(|text| parse(config, "retry_join_wan", text).ok());
        Self {
            entries: parsed.collect(),
        }
    }

    /// Adds `auto_config.server_addresses`, without their ports: those are not for gossip.
    fn with_servers(mut self, config: &Config) -> Result<Self, SourceError> {
        let settings = &config.enrolment.auto_config;
        if !settings.enabled {
            return Ok(self);
        }
        for text in settings.server_addresses.iter() {
            let address = text.parse::<Address>().ok();
            let host = address.as_ref().map_or(text, Address::host);
            let source = parse(config, "auto_config.server_addresses", host)?;
            self.entries.push(source);
        }
        Ok(self)
    }

    /// Adds the member addresses that the agent saved before its restart. They are tried before the
    /// `retry_join` entries.
    pub(crate) fn with_remembered(mut self, homes: Vec<PeerAddress>) -> Self {
        if !homes.is_empty() {
            // Earlier versions stored more.
            let peers = homes.into_iter().take(KEPT_MAX).map(|(_, addr)| addr);
            self.entries.insert(0, Source::Remembered(peers.collect()));
        }
        self
    }

    /// The sources of reloaded settings, after the same stored addresses; `None` if they have not changed.
    pub(super) fn reloaded(&self, before: &Config, now: &Config) -> Option<Self> {
        if (&before.retry_join, &before.start_join) == (&now.retry_join, &now.start_join) {
            return None;
        }
        // A reload accepts only entries that can be parsed.
        let mut sources = Self::parse(now).ok()?;
        if let Some(stored) = self.entries.first()
            && self.is_stored(SourceId(0))
        {
            sources.entries.insert(0, stored.clone());
        }
        Some(sources)
    }

    /// Returns the discovery state to report before any lookup has run. Every `retry_join` and
    /// `start_join` entry is marked as unresolved, so the bootstrap protocol knows that more
    /// servers may still turn up.
    pub(crate) fn initial_evidence(&self) -> Evidence {
        Evidence {
            open_sources: self.configured().map(ToString::to_string).collect(),
            ..Evidence::default()
        }
    }

    /// The status of each source before its first lookup.
    pub(crate) fn initial_status(&self) -> Vec<SourceStatus> {
        self.entries.iter().map(SourceStatus::new).collect()
    }

    pub(super) fn costs(&self) -> impl Iterator<Item = Cost> {
        self.entries.iter().map(Source::cost)
    }

    /// The sources that the settings name.
    pub fn configured(&self) -> impl Iterator<Item = &Source> {
        let all = self.entries.iter();
        all.filter(|source| !matches!(source, Source::Remembered(_)))
    }

    /// The configured `provider=...` strings.
    pub fn queries(&self) -> impl Iterator<Item = &Query> {
        self.entries.iter().filter_map(|entry| match entry {
            Source::Query(query) => Some(&**query),
            _ => None,
        })
    }

    /// The configured addresses and DNS names.
    pub fn addresses(&self) -> Vec<String> {
        let address = |source: &Source| match source {
            Source::Address(address) => Some(address.to_string()),
            _ => None,
        };
        self.configured().filter_map(address).collect()
    }

    /// The configured sources that read local files.
    pub(super) fn of_files(&self) -> impl Iterator<Item = (SourceId, Query)> {
        let numbered = self.numbered();
        numbered.filter_map(|(id, source)| Some((id, source.of_files()?.clone())))
    }

    pub(super) fn numbered(&self) -> impl Iterator<Item = (SourceId, &Source)> {
        (0..=u16::MAX).map(SourceId).zip(&self.entries)
    }

    pub(super) fn entry(&self, id: SourceId) -> Option<&Source> {
        self.entries.get(usize::from(id.0))
    }

    /// Whether this source holds the addresses of the last run.
    pub(super) fn is_stored(&self, id: SourceId) -> bool {
        matches!(self.entry(id), Some(Source::Remembered(_)))
    }

    pub(super) const fn len(&self) -> usize {
        self.entries.len()
    }

    /// The name of a source in the log: the configured text, with secrets masked.
    pub(super) fn name(&self, id: SourceId) -> String {
        self.entry(id).map_or_default(ToString::to_string)
    }

    /// Collects the addresses found through `retry_join` and `start_join`. The bootstrap protocol
    /// treats each address as a potential server.
    ///
    /// Addresses saved by the agent's previous run are left out, because they could make the
    /// bootstrap wait for peers that no longer exist. Leaving them out is harmless if this server
    /// already has a cluster, because it will not bootstrap again.
    pub(super) fn evidence(&self, engine: &Engine) -> Evidence {
        let numbered = (0..=u16::MAX).map(SourceId).zip(engine.sources());
        let providers: Vec<(SourceId, bool)> = numbered
            .filter_map(|(id, source)| Some((id, source.provider_lists_self()?)))
            .collect();
        let is_listed = providers.iter().any(|(_, lists_self)| *lists_self);
        let lacking = if is_listed { None } else { providers.first() };
        let mut evidence = Evidence {
            provider_lacking_self: lacking.map(|(id, _)| self.name(*id)),
            has_provider: self.queries().next().is_some(),
            is_first_round_over: engine.sources().iter().all(join::Source::was_tried),
            ..Evidence::default()
        };
        for shown in engine.evidence() {
            if matches!(self.entry(shown.source), None | Some(Source::Remembered(_))) {
                continue;
            }
            evidence
                .listed
                .extend(shown.listed.iter().filter_map(socket_addr));
            evidence
                .reached
                .extend(shown.reached.iter().filter_map(socket_addr));
            if !shown.is_complete {
                evidence.open_sources.insert(self.name(shown.source));
            }
        }
        evidence
    }
}

/// Converts an `Address` to a `SocketAddr`. Returns `None` unless it has both an IP address and a
/// port. Addresses returned by the join state machine always have both.
pub(super) fn socket_addr(address: &Address) -> Option<SocketAddr> {
    address.to_socket_addr(address.port()?)
}

/// Parses one `retry_join` or `start_join` entry. Entries are validated when the configuration is
/// loaded. Parsing can still fail, because a program that embeds the agent can modify the `Config`
/// later.
fn parse(config: &Config, setting: &'static str, entry: &str) -> Result<Source, SourceError> {
    let fail = |reason: String| SourceError {
        setting,
        entry: quorate_discovery::redact(entry),
        reason,
    };
    match JoinSource::parse(entry).map_err(|error| fail(error.to_string()))? {
        JoinSource::Address(address) => Ok(Source::Address(address)),
        JoinSource::Query(text) => match (Query::parse(text), &config.cloud.provider_dir) {
            (Ok(query), _) => Ok(Source::Query(Box::new(query))),
            (Err(_), Some(folder)) if JoinSource::needs_plugin(text) => {
                Ok(Source::Undescribed(folder.clone(), Secret::new(text)))
            }
            (Err(error), _) => Err(fail(error.to_string())),
        },
    }
}

#[cfg(test)]
mod tests {
    use quorate_autojoin::join::{Event, Found, Policy};
    use quorate_base::types::NodeId;

    use super::*;

    const API: &str = "provider=digitalocean region=nyc1 tag_name=a api_token=t";

    fn source(entry: &str) -> Source {
        let config = quorate_config::testing::dev_config(&[]);
        parse(&config, "retry_join", entry).unwrap()
    }

    fn costs(sources: &Sources) -> Vec<Cost> {
        sources.costs().collect()
    }

    #[test]
    fn stored_addresses_come_first_and_are_not_bootstrap_evidence() {
        let configured = Sources {
            entries: vec![source(API), source("192.0.2.9")],
        };
        let home = (NodeId::new(1), SocketAddr::from(([192, 0, 2, 1], 8301)));
        let sources = configured.with_remembered(vec![home]);
        assert!(
            matches!(sources.entry(SourceId(0)), Some(Source::Remembered(peers)) if *peers == [home.1])
        );
        assert_eq!(costs(&sources), [Cost::Light, Cost::Call, Cost::Light]);
        let (engine, actions) =
            Engine::new(Policy::default(), sources.costs()).handle(Event::Started);
        let engine = actions
            .into_iter()
            .fold(engine, |engine, action| match action {
                join::Action::Resolve { token, .. } => {
                    let found = Found {
                        addresses: vec![Address::from(home.1)],
                        has_own: false,
                        complete: token.source() == Some(SourceId(0)),
                    };
                    let answer = Ok(found);
                    engine.handle(Event::Resolved { token, answer }).0
                }
                other => panic!("{other:?}"),
            });
        let evidence = sources.evidence(&engine);
        assert_eq!(
            evidence.open_sources.len(),
            2,
            "the configured ones have gaps"
        );
        let alone = Sources::default().with_remembered(vec![home]);
        assert!(alone.evidence(&engine).listed.is_empty());
        assert!(alone.initial_evidence().open_sources.is_empty());
    }
}
