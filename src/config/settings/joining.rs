//! Settings for join sources and the gossip key.

use serde_json::{Value, json};

use super::setting::Group::Joining;
use super::setting::{Kind, Setting};
use super::shown;
use crate::config::mask;

/// This group's rows in the table of settings.
pub(super) const ROWS: &[Setting] = &[
    Setting::new(
        "retry_join",
        Kind::List,
        Joining,
        |c| c.retry_join.iter().map(mask::query).collect(),
        "Where to look for others until they are found: addresses, DNS names, or \
         `provider=... key=value` strings. May be repeated.",
    )
    .flag("retry-join"),
    Setting::new(
        "retry_interval",
        Kind::Duration,
        Joining,
        |c| shown(c.retry_interval),
        "Longest wait between two attempts of one entry of retry_join; the first waits are shorter.",
    )
    .flag("retry-interval")
    .default("30s"),
    Setting::new(
        "retry_max",
        Kind::Integer,
        Joining,
        |c| json!(c.retry_max.unwrap_or_default()),
        "Attempts before the agent ends with an error, if it never joined anyone. 0: no end.",
    )
    .flag("retry-max")
    .default("0"),
    Setting::new(
        "start_join",
        Kind::List,
        Joining,
        |c| c.start_join.iter().map(mask::query).collect(),
        "Another name for retry_join. May be repeated.",
    )
    .flag("join"),
    Setting::new(
        "rejoin_after_leave",
        Kind::Switch,
        Joining,
        |c| json!(c.rejoin_after_leave),
        "Join the previous members again, even after this agent has left the cluster.",
    )
    .flag("rejoin")
    .default("false"),
    Setting::new(
        "reconnect_timeout",
        Kind::Duration,
        Joining,
        |c| shown(c.reconnect_timeout),
        "How long a failed member stays in the list and is contacted again before it is removed: \
         8h or more; 0s means 72h. Use the same value on all members.",
    )
    .default("72h"),
    Setting::new(
        "encrypt",
        Kind::Text,
        Joining,
        |c| c.encrypt.as_ref().map_or(Value::Null, |_| json!(mask::HIDDEN)),
        "Key that encrypts gossip and joins: 16, 24 or 32 bytes in base64, the same on all members. \
         `quorate keygen` creates one. Write it to a file, since `ps` shows flags. It can be \
         changed while the cluster runs, with `quorate keyring` or with encrypt_accept. Turning \
         encryption on or off needs a restart.",
    )
    .flag("encrypt")
    .secret()
    .reloaded(),
    Setting::new(
        "encrypt_accept",
        Kind::List,
        Joining,
        |c| c.encrypt_accept.iter().map(|_| mask::HIDDEN).collect(),
        "At most 8 more keys for decryption only: first the new key, then the old one, while \
         encrypt is changed on all members.",
    )
    .secret()
    .reloaded(),
    Setting::new(
        "encrypt_verify_incoming",
        Kind::Switch,
        Joining,
        |c| json!(c.encrypt_verify_incoming),
        "With a key, refuse unencrypted gossip. Set to false while encryption is turned on or off \
         in a running cluster.",
    )
    .default("true"),
    Setting::new(
        "encrypt_verify_outgoing",
        Kind::Switch,
        Joining,
        |c| json!(c.encrypt_verify_outgoing),
        "With a key, encrypt outgoing gossip. Set to false while some members have no key.",
    )
    .default("true"),
    Setting::new(
        "disable_keyring_file",
        Kind::Switch,
        Joining,
        |c| json!(c.disable_keyring_file),
        "Neither read nor write the keyring in the data directory. A restart then undoes the \
         changes of `quorate keyring`.",
    )
    .flag("disable-keyring-file")
    .default("false"),
    Setting::new(
        "disable_coordinates",
        Kind::Switch,
        Joining,
        |c| json!(c.disable_coordinates),
        "Do not compute network coordinates. This agent then ignores `?near` and refuses \
         `/v1/coordinate`.",
    )
    .default("false"),
];
