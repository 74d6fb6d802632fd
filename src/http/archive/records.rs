//! Splits the `state.bin` of a Consul snapshot into records, within limits.
//!
//! The file is a msgpack header, and then pairs of a type byte and a msgpack value. Binary data is
//! stored in strings. The fuzz target includes this file, so it must not use the rest of the crate.

use std::io::{self, BufRead, Read as _};

use rmpv::Value;
use rmpv::decode::{Error, read_value_with_max_depth};

/// Maximum size of a record, in bytes: twice the largest value that a key can have in Quorate.
const RECORD_BYTES_MAX: u64 = 8 << 20;

/// Limits the nesting of a record to 32 levels, because rmpv counts two for each. Consul's own
/// structs have fewer than ten.
const DEPTH_MAX: usize = 64;

/// Reads one value. A claimed length allocates next to nothing.
///
/// # Errors
/// `InvalidData` if the value is malformed or exceeds a limit, and any error of `from`.
pub(super) fn value(from: &mut impl BufRead) -> io::Result<Value> {
    let mut limited = from.take(RECORD_BYTES_MAX);
    read_value_with_max_depth(&mut limited, DEPTH_MAX).map_err(|error| match error {
        Error::DepthLimitExceeded => invalid("a record is nested more than 32 levels deep"),
        _ if limited.limit() == 0 => invalid(format!("a record exceeds {RECORD_BYTES_MAX} bytes")),
        _ if error.kind() == io::ErrorKind::UnexpectedEof => invalid("it ends within a record"),
        Error::InvalidMarkerRead(error) | Error::InvalidDataRead(error) => error,
    })
}

/// Reads the next record with its type; `None` at the end of the file.
pub(super) fn next(from: &mut impl BufRead) -> io::Result<Option<(u8, Value)>> {
    let Some(&kind) = from.fill_buf()?.first() else {
        return Ok(None);
    };
    from.consume(1);
    Ok(Some((kind, value(from)?)))
}

pub(super) fn invalid(text: impl Into<String>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, text.into())
}

/// The bytes of a string, which need not be UTF-8. Empty for any other value.
pub(super) fn bytes(value: &Value) -> &[u8] {
    value.as_slice().unwrap_or_default()
}

/// Converts a value to the JSON that Consul's API has for it. Invalid UTF-8 becomes U+FFFD.
pub(super) fn json(value: &Value) -> serde_json::Value {
    let text = |value| String::from_utf8_lossy(bytes(value)).into_owned();
    match value {
        Value::Nil | Value::Ext(..) => serde_json::Value::Null,
        Value::Boolean(flag) => (*flag).into(),
        Value::Integer(number) => match number.as_u64() {
            Some(number) => number.into(),
            None => number.as_i64().into(),
        },
        Value::F32(_) | Value::F64(_) => value.as_f64().into(),
        Value::String(_) | Value::Binary(_) => text(value).into(),
        Value::Array(values) => values.iter().map(json).collect(),
        Value::Map(fields) => fields.iter().map(|(k, v)| (text(k), json(v))).collect(),
    }
}

/// The kind and the name of a config entry. Its record is a string of nested msgpack, and for some
/// kinds its `Entry` is nested again.
pub(super) fn config_entry(record: &Value) -> Option<(String, String)> {
    let mut nested = bytes(record);
    let (kind, request) = (value(&mut nested).ok()?, value(&mut nested).ok()?);
    let entry = field(&request, "Entry");
    let entry = value(&mut bytes(entry)).unwrap_or_else(|_| entry.clone());
    let name = field(&entry, "Name").as_str().unwrap_or_default();
    Some((kind.as_str()?.to_owned(), name.to_owned()))
}

/// A field of a struct; nil if it is missing.
pub(super) fn field<'a>(record: &'a Value, name: &str) -> &'a Value {
    let mut fields = record.as_map().into_iter().flatten();
    let found = fields.find(|(key, _)| bytes(key) == name.as_bytes());
    found.map_or(&Value::Nil, |(_, value)| value)
}
