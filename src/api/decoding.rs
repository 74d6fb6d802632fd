//! Decodes a server's result within this agent's memory, which may be far less than the server's.
//!
//! The size on the wire says little: a long text takes no more in memory, but a short field takes
//! dozens of times as much. So the decoder counts while it reads, and stops at the limit.

use postcard::de_flavors::{Flavor, Slice};
use quorate_base::types::bytes::format;
use serde::de::DeserializeOwned;

use super::NodeError;

/// One result may take a third of the memory, because its encodings need room too.
const MEMORY_DIVISOR: usize = 3;
/// What a field counts as: the header of a string, and a share of the list or map that holds it.
const FIELD_BYTES: usize = 32;
/// The contents of a string are rounded up to this, for the allocator's overhead.
const ALLOCATION_BYTES: usize = 32;

/// Refuses a result of this many `bytes` if it is too large for an agent with this much `memory`.
pub fn check_result_size(bytes: usize, memory: usize) -> Result<(), NodeError> {
    if bytes <= memory / MEMORY_DIVISOR {
        return Ok(());
    }
    Err(NodeError::Invalid(format!(
        "the result would take more than a third of this agent's memory of {}; read less at once, \
         or ask the leader (rule: memory)",
        format(memory)
    )))
}

/// Returns the value, and about how many bytes it takes.
pub(super) fn decode<T: DeserializeOwned>(
    encoded: &[u8],
    memory: usize,
) -> Result<(T, usize), NodeError> {
    let mut bytes = 0;
    let decoded = T::deserialize(&mut postcard::Deserializer::from_flavor(Counting {
        input: Slice::new(encoded),
        bytes: &mut bytes,
        max: memory / MEMORY_DIVISOR,
    }));
    check_result_size(bytes, memory)?;
    decoded.map(|value| (value, bytes)).map_err(|error| {
        NodeError::Failed(format!("cannot decode the result from a server: {error}"))
    })
}

struct Counting<'de> {
    input: Slice<'de>,
    bytes: &'de mut usize,
    max: usize,
}

impl<'de> Flavor<'de> for Counting<'de> {
    type Remainder = ();
    type Source = ();

    fn pop(&mut self) -> postcard::Result<u8> {
        if *self.bytes > self.max {
            return Err(postcard::Error::DeserializeUnexpectedEnd);
        }
        let byte = self.input.pop()?;
        // Each field begins with a number, a length or a tag, whose last byte lacks the high bit.
        if byte < 0x80 {
            *self.bytes += FIELD_BYTES;
        }
        Ok(byte)
    }

    fn size_hint(&self) -> Option<usize> {
        self.input.size_hint()
    }

    fn try_take_n(&mut self, ct: usize) -> postcard::Result<&'de [u8]> {
        let contents = self.input.try_take_n(ct)?;
        *self.bytes += contents.len().next_multiple_of(ALLOCATION_BYTES);
        Ok(contents)
    }

    fn finalize(self) -> postcard::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ErrorKind;

    #[test]
    fn long_texts_fit_where_a_tenth_as_many_bytes_of_short_ones_do_not() {
        let read = |len, count| {
            let encoded = postcard::to_allocvec(&vec!["x".repeat(len); count]).unwrap();
            decode::<Vec<String>>(&encoded, 1 << 20)
        };
        assert_eq!(read(4_000, 75).unwrap().0.len(), 75);
        assert_eq!(read(1, 15_000).unwrap_err().kind(), ErrorKind::Invalid);
    }
}
