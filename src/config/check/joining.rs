//! Checks the join sources and the gossip keys.

use std::time::Duration;

use super::Checker;
use super::value::Plain as _;
use crate::config::{GossipKey, QueryCheck, Texts};
use crate::types::Address;

/// An entry with this text is a query to a provider, and not an address.
const QUERY_MARK: &str = "provider=";

/// The most keys in `encrypt_accept`. Chosen: a key rotation needs only one. Many more mean that
/// old keys were never removed, and each key costs another attempt to decrypt a datagram.
const ACCEPTED_MAX: usize = 8;

/// The lowest `reconnect_timeout`, as Consul documents it.
const RECONNECT_LEAST: Duration = Duration::from_hours(8);
/// The meaning of a `reconnect_timeout` of zero, as in Consul.
const RECONNECT_DEFAULT: Duration = Duration::from_hours(72);

/// The checked settings.
pub(super) struct Joining {
    pub(super) retry_join: Texts,
    pub(super) retry_interval: Duration,
    pub(super) retry_max: Option<u32>,
    pub(super) start_join: Texts,
    pub(super) reconnect_timeout: Duration,
    pub(super) encrypt: Option<GossipKey>,
    pub(super) encrypt_accept: Vec<GossipKey>,
}

impl Checker<'_> {
    pub(super) fn joining(&mut self) -> Joining {
        let check_query = self.check_query;
        let retry_join = self.sources("retry_join", check_query);
        let start_join = self.sources("start_join", check_query);
        let encrypt = self.parse("encrypt", GossipKey::parse);
        let encrypt_accept = self.accepted_keys(encrypt.as_ref());
        let retry_interval = self.retry_interval();
        let retry_max = self.limit("retry_max");
        Joining {
            retry_join,
            retry_interval,
            retry_max: Some(retry_max).filter(|max| *max > 0),
            start_join,
            reconnect_timeout: self.reconnect_timeout(),
            encrypt,
            encrypt_accept,
        }
    }

    /// The keys with which messages are only decrypted.
    fn accepted_keys(&mut self, own: Option<&GossipKey>) -> Vec<GossipKey> {
        const KEY: &str = "encrypt_accept";
        let mut accepted = Vec::new();
        for value in self.elements(KEY) {
            let key = GossipKey::parse(value.as_str().unwrap_or_default());
            let Some(key) = self.keep(KEY, &value, key) else {
                continue;
            };
            if self.text("encrypt").is_none() {
                self.refuse(KEY, &value, "is beside encrypt, which is not set; set it");
                return accepted;
            }
            if own == Some(&key) || accepted.contains(&key) {
                continue;
            }
            if accepted.len() == ACCEPTED_MAX {
                let why = "is one key too many; take out those that no member seals with any more";
                self.refuse(KEY, &value, why);
                return accepted;
            }
            accepted.push(key);
        }
        accepted
    }

    fn retry_interval(&mut self) -> Duration {
        let time = self.parse("retry_interval", |text| {
            let time = Duration::read(&text.into())?;
            if time.is_zero() {
                return Err("has to be longer than nothing, such as 30s".to_owned());
            }
            Ok(time)
        });
        time.unwrap_or_default()
    }

    /// Zero means the default, as in Consul. Consul documents the minimum and does not enforce it.
    fn reconnect_timeout(&mut self) -> Duration {
        match self.get("reconnect_timeout") {
            Duration::ZERO => RECONNECT_DEFAULT,
            time if time < RECONNECT_LEAST => {
                self.report.warn(
                    "reconnect_timeout is 8h, the least: a member that is away for longer is a \
                     stranger when it returns",
                );
                RECONNECT_LEAST
            }
            time => time,
        }
    }

    /// Checks every source, even after a wrong one. A template may produce several.
    fn sources(&mut self, key: &'static str, check_query: QueryCheck) -> Texts {
        let mut sources = Vec::new();
        for value in self.elements(key) {
            let text = value.as_str().unwrap_or_default().trim();
            let Some(filled) = self.keep(key, &value, self.machine.fill(text)) else {
                continue;
            };
            let given: Vec<&str> = match text {
                "" => Vec::new(),
                _ if text.contains(QUERY_MARK) => vec![text],
                _ if text.contains("{{") => filled.split_whitespace().collect(),
                _ => vec![text],
            };
            for source in given {
                let checked = if source.contains(QUERY_MARK) {
                    check_query(source)
                } else {
                    let address = source.parse::<Address>();
                    address.map_or_else(|error| Err(error.why.to_owned()), |_| Ok(()))
                };
                let source = checked.map(|()| source.to_owned());
                sources.extend(self.keep(key, &value, source));
            }
        }
        Texts::new(sources)
    }
}
