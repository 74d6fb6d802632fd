//! The JSON of request and response bodies, by subject.

pub(super) mod acl;
pub(super) mod agent;
pub(super) mod autopilot;
pub(super) mod catalog;
pub(super) mod catalog_body;
pub(super) mod content_hash;
pub(super) mod operator;
pub(super) mod schema;
pub(super) mod services;
pub(super) mod unknown;
pub(super) mod why;

use serde::Serialize;
use serde_json::ser::{PrettyFormatter, Serializer};

use crate::api::{INLINE_BYTES_MAX, NodeError, allocate};

/// Large enough that a small response needs no reallocation.
const BODY_CAPACITY: usize = 512;

/// The body of a response.
pub(super) type Encoded = Result<Vec<u8>, NodeError>;

/// Writes JSON in one line, or indented by four spaces and with a final newline.
#[derive(Debug, Clone, Copy)]
pub(super) struct Style {
    is_pretty: bool,
    capacity: usize,
}

impl Style {
    pub(super) const fn of(is_pretty: bool) -> Self {
        Self {
            is_pretty,
            capacity: BODY_CAPACITY,
        }
    }

    /// Prepares for a result of this size on the wire, with values in base64. Growing a large buffer
    /// step by step would briefly take three times its size.
    pub(super) const fn for_size(mut self, bytes: usize) -> Self {
        if bytes > INLINE_BYTES_MAX {
            self.capacity = bytes.saturating_add(bytes / 2);
        }
        self
    }

    pub(super) fn value<T: Serialize + ?Sized>(self, value: &T) -> Encoded {
        let mut body = allocate(self.capacity)?;
        let written = if self.is_pretty {
            let indent = PrettyFormatter::with_indent(b"    ");
            let written = value.serialize(&mut Serializer::with_formatter(&mut body, indent));
            body.push(b'\n');
            written
        } else {
            serde_json::to_writer(&mut body, value)
        };
        written.map_err(|error| {
            NodeError::Failed(format!("cannot serialise the response: {error}"))
        })?;
        Ok(body)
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
