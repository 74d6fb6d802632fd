//! The gossip keys of the configuration, at the start and after a reload.

use tracing::info;

use crate::config::Config;
use crate::gossip::{Gossip, Key, KeyError, Keys};

/// The keys of a configuration; `None` if gossip is not encrypted.
pub(crate) fn of(config: &Config) -> Result<Option<Keys>, KeyError> {
    let key = |key: &crate::config::GossipKey| Key::new(key.as_bytes());
    let Some(own) = &config.encrypt else {
        return Ok(None);
    };
    let accepted = config.encrypt_accept.iter().map(key);
    let accepted = accepted.collect::<Result<_, _>>()?;
    Ok(Some(Keys::new(key(own)?, accepted)))
}

/// Whether gossip was switched from plain to encrypted or back. A running agent does not do that:
/// it could no longer talk to the other members.
pub(crate) const fn are_switched(before: &Config, next: &Config) -> bool {
    before.encrypt.is_some() != next.encrypt.is_some()
}

/// Makes gossip use other keys.
pub(crate) fn renew(gossip: &Gossip, keys: Keys) {
    gossip.renew_keys(keys);
    let Some(shown) = gossip.shown_keys() else {
        return;
    };
    let accepted = shown.accepted.iter().map(|(key, _)| key.to_string());
    let accepted = accepted.collect::<Vec<_>>().join(", ");
    info!(target: "agent", key = %shown.own, accepted, "gossip keys changed");
}
