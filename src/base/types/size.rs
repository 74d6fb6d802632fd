//! The size of a value on the wire and in the log, and its encoding at that size.

use serde::Serialize;

/// Returns the length of the postcard encoding of `value`, without building that encoding. Returns
/// `usize::MAX` if `value` cannot be serialized.
pub fn encoded_len(value: &impl Serialize) -> usize {
    postcard::serialize_with_flavor(value, postcard::ser_flavors::Size::default())
        .unwrap_or(usize::MAX)
}

/// Encodes `value` with postcard. Measuring it first costs less than growing the buffer.
pub fn encode_exact(value: &impl Serialize) -> postcard::Result<Vec<u8>> {
    let len = postcard::serialize_with_flavor(value, postcard::ser_flavors::Size::default())?;
    postcard::to_extend(value, Vec::with_capacity(len))
}
