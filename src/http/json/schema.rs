//! The types of the JSON that is stored but never interpreted: a check's `Definition`, and a
//! service's `Proxy` and `Connect`.
//!
//! Go clients fail on a whole list if one field of one entry has the wrong type. So a request with
//! such a field is refused, and one that is already stored is left out of responses.

use quorate_base::types::{Loose, duration, is_blank};
use serde_json::{Map, Value};

use crate::server::reply::Refusal;

/// The type of a field.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Kind {
    Text,
    Flag,
    Number,
    /// A duration, shown as a string such as `1m0s`.
    Time,
    /// A duration, shown in nanoseconds.
    Nanos,
    Texts,
    /// Lists of strings by name.
    Header,
    /// An object with any content.
    Any,
    Object(Schema),
    List(Schema),
}

use Kind::{Any, Flag, Header, List, Nanos, Number, Object, Text, Texts, Time};

/// The fields of an object: each type with the names that have it.
pub(crate) type Schema = &'static [(Kind, &'static str)];

pub(crate) const DEFINITION: Schema = &[
    (Text, "HTTP Method Body TLSServerName TCP UDP GRPC H2PING"),
    (Text, "DockerContainerID Shell OSService"),
    (Text, "AliasNode AliasService SessionName"),
    (Flag, "TLSSkipVerify DisableRedirects"),
    (Flag, "TCPUseTLS GRPCUseTLS H2PingUseTLS"),
    (Time, "Interval Timeout DeregisterCriticalServiceAfter"),
    (Nanos, "TTL"),
    (Number, "OutputMaxSize"),
    (Texts, "ScriptArgs"),
    (Header, "Header"),
];

pub(crate) const CONNECT: Schema = &[(Flag, "Native")];

pub(crate) const PROXY: Schema = &[
    (Text, "DestinationServiceName DestinationServiceID Mode"),
    (Text, "LocalServiceAddress LocalServiceSocketPath"),
    (Number, "LocalServicePort"),
    (Any, "Config"),
    (List(UPSTREAM), "Upstreams"),
    (List(EXTENSION), "EnvoyExtensions"),
    (Object(GATEWAY), "MeshGateway"),
    (Object(&[(Flag, "Checks"), (List(PATH), "Paths")]), "Expose"),
    (Object(TRANSPARENT), "TransparentProxy"),
    (Object(LOGS), "AccessLogs"),
];
const UPSTREAM: Schema = &[
    (Text, "DestinationType DestinationName Datacenter"),
    (Text, "DestinationNamespace DestinationPartition"),
    (Text, "DestinationPeer LocalBindAddress"),
    (Text, "LocalBindSocketPath LocalBindSocketMode"),
    (Number, "LocalBindPort"),
    (Flag, "CentrallyConfigured"),
    (Any, "Config"),
    (Object(GATEWAY), "MeshGateway"),
];
const EXTENSION: Schema = &[
    (Text, "Name ConsulVersion EnvoyVersion"),
    (Flag, "Required"),
    (Any, "Arguments"),
];
const GATEWAY: Schema = &[(Text, "Mode")];
const PATH: Schema = &[
    (Text, "Path Protocol"),
    (Number, "ListenerPort LocalPathPort"),
    (Flag, "ParsedFromCheck"),
];
const TRANSPARENT: Schema = &[(Number, "OutboundListenerPort"), (Flag, "DialedDirectly")];
const LOGS: Schema = &[
    (Flag, "Enabled DisableListenerLogs"),
    (Text, "Type Path JSONFormat TextFormat"),
];

/// Converts the field `name` of a request to the text that is stored, which is empty if nothing is
/// set. Fails if a field in it has the wrong type.
pub(crate) fn parse(
    name: &'static str,
    value: Option<Value>,
    schema: Schema,
) -> Result<String, Refusal> {
    let mut invalid = None;
    let value = field(name, value, Object(schema), &mut invalid);
    match invalid {
        None => Ok(value.map_or_default(|value| value.to_string())),
        Some(field) => Err(Refusal::decode(&format!(
            "{name}: the field {field} has the wrong type, or is an invalid duration"
        ))),
    }
}

/// Converts stored text to an object for a response; `None` if nothing valid is set.
pub(crate) fn show(text: &str, schema: Schema) -> Option<Value> {
    if text.is_empty() {
        return None;
    }
    let value = serde_json::from_str(text).ok();
    field("", value, Object(schema), &mut None)
}

/// Returns a value in Consul's form, or `None` if it is blank or invalid. Notes the name of an
/// invalid field in `invalid`.
fn field(
    name: &'static str,
    value: Option<Value>,
    kind: Kind,
    invalid: &mut Option<&'static str>,
) -> Option<Value> {
    let converted = convert(value?, kind, invalid);
    if converted.is_none() {
        *invalid = Some(name);
    }
    converted.filter(|value| !is_blank(value))
}

fn convert(value: Value, kind: Kind, invalid: &mut Option<&'static str>) -> Option<Value> {
    let is_texts = |value: &Value| match value {
        Value::Array(values) => values.iter().all(Value::is_string),
        other => other.is_null(),
    };
    let is_valid = match kind {
        Text => value.is_string(),
        Flag => value.is_boolean(),
        Number => value.as_i64().is_some_and(|number| number >= 0),
        Texts => is_texts(&value),
        Header => value.as_object()?.values().all(is_texts),
        Any => value.is_object(),
        Time | Nanos => {
            let time = duration::from_json(&value).or_else(|| (value == "").then(<_>::default))?;
            // Go cannot read a longer duration.
            let nanos = i64::try_from(time.as_nanos()).ok()?;
            let is_text = matches!(kind, Time) && nanos > 0;
            return Some(if is_text {
                duration::format(time).into()
            } else {
                nanos.into()
            });
        }
        Object(schema) => {
            let (mut given, mut shown) = (Loose::new(value).ok()?, Map::new());
            for &(kind, names) in schema {
                for name in names.split(' ') {
                    let value = field(name, given.take(name), kind, invalid);
                    shown.extend(value.map(|value| (name.to_owned(), value)));
                }
            }
            return Some(shown.into());
        }
        List(schema) => {
            // A single block in a configuration file is an object.
            let values = match value {
                Value::Array(values) => values,
                one => vec![one],
            };
            let values = values.into_iter();
            return values
                .map(|value| convert(value, Object(schema), invalid))
                .collect();
        }
    };
    is_valid.then_some(value)
}
