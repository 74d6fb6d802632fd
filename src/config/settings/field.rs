//! Traits for the types of `Config` fields. A field's type determines which values the setting
//! accepts, and how those values are parsed and displayed.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use ipnet::IpNet;
use quorate_base::acl::{DefaultPolicy, Secret};
use quorate_base::telemetry::{Facility, Level};
use quorate_base::tls::MinVersion;
use quorate_base::types::duration::format_short;
use quorate_base::types::{Datacenter, JoinTokenText, NodeId, NodeName};
use quorate_pki::ClusterSecret;
use serde_json::{Value, json};

use super::Kind;
use super::reader::{COUNT_MAX, Reader, duration};
use crate::limits::Rate;
use crate::{
    ApiAddress, BootstrapSafety, DownPolicy, GossipKey, Mode, Platform, RateMode, RecursorStrategy,
    ScriptChecks, Texts, mask,
};

/// Implemented by the type of every `Config` field that stores a setting.
pub(super) trait Field {
    /// The kind of value that files and flags must supply for this type: for example, an integer or
    /// a list.
    const KIND: Kind;

    /// The value as it would be written in a JSON file, with secrets masked.
    fn show(&self) -> Value;
}

macro_rules! fields {
    ($($($type:ty),+ => $kind:ident, |$it:pat_param| $show:expr;)+) => {$($(
        impl Field for $type {
            const KIND: Kind = Kind::$kind;

            fn show(&self) -> Value {
                let $it = self;
                json!($show)
            }
        }
    )+)+};
}

fields! {
    bool => Switch, |value| value;
    Mode => Switch, |value| *value == Self::Server;
    ScriptChecks => Switch, |value| *value != Self::Off;
    u8, u16, u32, u64, usize => Integer, |value| value;
    Duration => Duration, |value| format_short(*value);
    String, PathBuf, IpAddr, SocketAddr, NodeName, Datacenter => Text, |value| value;
    NodeId, IpNet, ApiAddress, Rate => Text, |value| value.to_string();
    BootstrapSafety, RecursorStrategy, Facility, MinVersion => Text, |value| value.as_str();
    Level => Text, |level| level.as_str().to_uppercase();
    DefaultPolicy, DownPolicy, Platform, RateMode => Text, |value| value.as_str();
    GossipKey, Secret, JoinTokenText, ClusterSecret => Text, |_| mask::HIDDEN;
    Texts => List, |value| value.iter().map(mask::query).collect::<Vec<_>>();
    // A `Value` holds the definition of a service, check or watch. Show only its name, id or type,
    // because the other fields may contain tokens and passwords.
    Value => Map, |value| ["name", "id", "type"].iter().find_map(|key| value.get(key));
}

impl<T: Field> Field for Option<T> {
    const KIND: Kind = T::KIND;

    fn show(&self) -> Value {
        self.as_ref().map_or(Value::Null, T::show)
    }
}

impl<T: Field> Field for Vec<T> {
    const KIND: Kind = Kind::List;

    fn show(&self) -> Value {
        self.iter().map(T::show).collect()
    }
}

impl<T: Field> Field for BTreeMap<String, T> {
    const KIND: Kind = Kind::Map;

    fn show(&self) -> Value {
        self.iter().map(|(name, it)| (name, it.show())).collect()
    }
}

/// A type that has a default parser. The `settings!` macro uses this parser unless the setting
/// specifies another.
pub(super) trait Plain: Sized {
    /// Parses the current setting. Returns `None` if the value is absent or invalid, and reports an
    /// error if it is invalid.
    fn read(it: &mut Reader<'_>) -> Option<Self>;
}

macro_rules! plain {
    ($($($type:ty),+ => |$it:ident| $read:expr;)+) => {$($(
        impl Plain for $type {
            fn read($it: &mut Reader<'_>) -> Option<Self> {
                $read
            }
        }
    )+)+};
}

plain! {
    bool => |field| field.value()?.to_bool();
    u16 => |field| field.number(0..=i64::from(Self::MAX));
    u32, u64, usize => |field| field.number(0..=COUNT_MAX);
    Duration => |field| field.parse_required(duration);
    String, PathBuf, Secret => |field| field.text().map(Self::from);
    Vec<String> => |field| field.list(str::parse::<String>);
    Option<bool>, Option<String>, Option<PathBuf>, Option<Secret> => |field| Plain::read(field).map(Some);
}
