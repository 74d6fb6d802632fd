//! The JSON of request and response bodies, by subject.

pub(super) mod acl;
pub(super) mod agent;
pub(super) mod autopilot;
pub(super) mod catalog;
pub(super) mod catalog_body;
pub(super) mod content_hash;
pub(super) mod schema;
pub(super) mod services;
pub(super) mod unknown;
pub(super) mod why;

use std::io::{self, Write as _};

use quorate_api::{INLINE_BYTES_MAX, NodeError, allocate};
use quorate_base::types::bytes::format;
use serde::Serialize;
use serde_json::ser::{PrettyFormatter, Serializer};

/// Large enough that a small response needs no reallocation.
const BODY_CAPACITY: usize = 512;

/// The body of a response.
pub(super) type Encoded = Result<Vec<u8>, NodeError>;

/// Writes JSON in one line, or indented by four spaces and with a final newline.
#[derive(Debug, Clone, Copy)]
pub(super) struct Style {
    is_pretty: bool,
    capacity: usize,
    /// The size above which a response is refused.
    max: usize,
}

/// The buffer of a response. It stops growing at `max`, because JSON can be many times as large as
/// the result: a control character takes six bytes.
struct Buffer {
    bytes: Vec<u8>,
    max: usize,
}

impl Buffer {
    #[cold]
    fn grow(&mut self, more: usize) -> io::Result<()> {
        let needed = self.bytes.len().saturating_add(more);
        let wanted = needed.saturating_mul(2).min(self.max);
        if needed > wanted
            || self
                .bytes
                .try_reserve_exact(wanted - self.bytes.len())
                .is_err()
        {
            return Err(io::ErrorKind::OutOfMemory.into());
        }
        Ok(())
    }
}

impl io::Write for Buffer {
    fn write(&mut self, buf: &[u8]) -> io::Result<usize> {
        self.write_all(buf).map(|()| buf.len())
    }

    #[inline]
    fn write_all(&mut self, buf: &[u8]) -> io::Result<()> {
        if buf.len() > self.bytes.capacity() - self.bytes.len() {
            self.grow(buf.len())?;
        }
        self.bytes.extend_from_slice(buf);
        Ok(())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Style {
    pub(super) const fn of(is_pretty: bool) -> Self {
        Self {
            is_pretty,
            capacity: BODY_CAPACITY,
            max: usize::MAX,
        }
    }

    /// Prepares for a result of this size on the wire, with values in base64. Growing a large buffer
    /// step by step would briefly take three times its size, so it grows only to a quarter of the
    /// agent's `memory`.
    pub(super) const fn for_size(mut self, bytes: usize, memory: usize) -> Self {
        self.max = memory / 4;
        if bytes > INLINE_BYTES_MAX {
            self.capacity = bytes.saturating_add(bytes / 2);
        }
        self
    }

    pub(super) fn value<T: Serialize + ?Sized>(self, value: &T) -> Encoded {
        let (bytes, max) = (allocate(self.capacity)?, self.max);
        let mut body = Buffer { bytes, max };
        let written = if self.is_pretty {
            let indent = PrettyFormatter::with_indent(b"    ");
            let written = value.serialize(&mut Serializer::with_formatter(&mut body, indent));
            written.and_then(|()| body.write_all(b"\n").map_err(serde_json::Error::io))
        } else {
            serde_json::to_writer(&mut body, value)
        };
        match written {
            Ok(()) => Ok(body.bytes),
            Err(error) if error.is_io() => Err(NodeError::Invalid(format!(
                "a response of more than {} is too large for this agent's memory; read less at once \
                 (rule: memory)",
                format(body.bytes.len())
            ))),
            Err(error) => Err(NodeError::Failed(format!(
                "cannot serialise the response: {error}"
            ))),
        }
    }

    /// Writes a list. See [`Each`].
    pub(super) fn list<'a, T, J: Serialize>(
        self,
        items: &'a [T],
        shape: fn(&'a T) -> J,
    ) -> Encoded {
        self.value(&Each(items, shape))
    }
}

/// A list whose items are converted to their JSON type one at a time, so that a large list is never
/// in memory twice.
pub(super) struct Each<'a, T, J>(pub(super) &'a [T], pub(super) fn(&'a T) -> J);

impl<T, J: Serialize> Serialize for Each<'_, T, J> {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.0.iter().map(self.1))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn response_stops_growing_at_a_quarter_of_the_memory() {
        let style = Style::of(false).for_size(1_000, 4 * 6_002);
        let escaped = |count| style.value(&"\u{1}".repeat(count));
        assert_eq!(escaped(1_000).unwrap().len(), 6_002);
        assert!(matches!(escaped(1_001), Err(NodeError::Invalid(_))));
    }
}
