//! Connects postcard to `Write` and `BufRead`. Its own adapters lose the I/O error, and need a
//! buffer as large as the longest string.

use std::io::{self, BufRead, Read, Write};

use postcard::{Error, de_flavors, ser_flavors};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::DecodeError;

/// Maximum length of one string or value, in bytes. It is far above the limit for a command, so a
/// larger length indicates corruption.
const VALUE_BYTES_MAX: u64 = 64 << 20;

/// Writes a value in postcard.
pub fn write_value(value: &impl Serialize, to: &mut impl Write) -> io::Result<()> {
    let mut failure = None;
    let sink = Sink {
        to,
        failure: &mut failure,
    };
    let written = postcard::serialize_with_flavor(value, sink);
    written.map_err(|error| failure.unwrap_or_else(|| io::Error::other(error)))
}

/// Reads a value in postcard, and nothing after it. The type must ask for owned strings and bytes.
pub fn read_value<T: DeserializeOwned>(from: &mut impl BufRead) -> Result<T, DecodeError> {
    let mut failure = None;
    let source = Source {
        from,
        scratch: Vec::new(),
        failure: &mut failure,
    };
    let read = T::deserialize(&mut postcard::Deserializer::from_flavor(source));
    read.map_err(|error| {
        failure.map_or_else(|| DecodeError::Invalid(error.to_string()), DecodeError::Io)
    })
}

/// Stores an I/O error in `failure`, because postcard's errors cannot carry one.
fn keep<T>(result: io::Result<T>, failure: &mut Option<io::Error>) -> postcard::Result<T> {
    result.map_err(|error| {
        *failure = Some(error);
        Error::SerdeDeCustom
    })
}

struct Sink<'a, W> {
    to: &'a mut W,
    failure: &'a mut Option<io::Error>,
}

impl<W: Write> ser_flavors::Flavor for Sink<'_, W> {
    type Output = ();

    fn try_extend(&mut self, data: &[u8]) -> postcard::Result<()> {
        keep(self.to.write_all(data), self.failure)
    }

    fn try_push(&mut self, data: u8) -> postcard::Result<()> {
        self.try_extend(&[data])
    }

    fn finalize(self) -> postcard::Result<()> {
        Ok(())
    }
}

struct Source<'a, R> {
    from: &'a mut R,
    scratch: Vec<u8>,
    failure: &'a mut Option<io::Error>,
}

impl<'de, R: BufRead> de_flavors::Flavor<'de> for Source<'de, R> {
    type Remainder = ();
    type Source = ();

    fn pop(&mut self) -> postcard::Result<u8> {
        let byte = keep(self.from.fill_buf(), self.failure)?.first().copied();
        let byte = byte.ok_or(Error::DeserializeUnexpectedEnd)?;
        self.from.consume(1);
        Ok(byte)
    }

    /// Promises no bytes, so that a claimed length allocates nothing.
    fn size_hint(&self) -> Option<usize> {
        Some(0)
    }

    fn try_take_n(&mut self, _ct: usize) -> postcard::Result<&'de [u8]> {
        Err(Error::WontImplement)
    }

    fn try_take_n_temp<'a>(&'a mut self, ct: usize) -> postcard::Result<&'a [u8]>
    where
        'de: 'a,
    {
        let len = u64::try_from(ct).ok().filter(|len| *len <= VALUE_BYTES_MAX);
        let mut value = self.from.take(len.ok_or(Error::DeserializeBadEncoding)?);
        self.scratch.clear();
        if keep(value.read_to_end(&mut self.scratch), self.failure)? < ct {
            return Err(Error::DeserializeUnexpectedEnd);
        }
        Ok(&self.scratch)
    }

    fn finalize(self) -> postcard::Result<()> {
        Ok(())
    }
}
