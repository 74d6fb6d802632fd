//! Adapters for streams that are too large to hold in memory.

use std::cell::Cell;
use std::io::{self, Read, Write};

use aws_lc_rs::digest::{Context, Digest, SHA256};
use bytes::Bytes;
use futures_util::stream::{self, BoxStream, StreamExt as _};
use tokio::sync::mpsc;

/// Computes the SHA-256 of the bytes that are read or written through it.
pub struct Hashed<T> {
    inner: T,
    hash: Context,
}

impl<T> Hashed<T> {
    pub fn new(inner: T) -> Self {
        let hash = Context::new(&SHA256);
        Self { inner, hash }
    }

    pub fn finish(self) -> Digest {
        self.hash.finish()
    }
}

impl<R: Read> Read for Hashed<R> {
    fn read(&mut self, buf: &mut [u8]) -> io::Result<usize> {
        let len = self.inner.read(buf)?;
        self.hash.update(buf.get(..len).unwrap_or_default());
        Ok(len)
    }
}

impl<W: Write> Write for Hashed<W> {
    fn write(&mut self, buf: &[u8]) -> io::Result<usize> {
        let len = self.inner.write(buf)?;
        self.hash.update(buf.get(..len).unwrap_or_default());
        Ok(len)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.inner.flush()
    }
}

/// Counts the bytes that are written to it, and discards them.
#[derive(Debug, Default)]
pub struct Counter(pub usize);

impl Write for Counter {
    fn write(&mut self, buf: &[u8]) -> io::Result<usize> {
        self.0 = self.0.saturating_add(buf.len());
        Ok(buf.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// How many bytes may be read before the next [`Self::renew`]. It bounds what a parser holds in memory
/// between two items of a stream of any length.
#[derive(Debug)]
pub struct Allowance {
    bytes: usize,
    left: Cell<usize>,
}

impl Allowance {
    pub const fn new(bytes: usize) -> Self {
        let left = Cell::new(bytes);
        Self { bytes, left }
    }

    pub fn renew(&self) {
        self.left.set(self.bytes);
    }

    pub fn is_spent(&self) -> bool {
        self.left.get() == 0
    }

    /// Returns a reader that fails once the allowance is spent.
    pub fn limit<R: Read>(&self, from: R) -> impl Read + use<'_, R> {
        Limited(from, self)
    }
}

struct Limited<'a, R>(R, &'a Allowance);

impl<R: Read> Read for Limited<'_, R> {
    fn read(&mut self, buf: &mut [u8]) -> io::Result<usize> {
        let Self(from, allowance) = self;
        if allowance.is_spent() {
            return Err(io::ErrorKind::OutOfMemory.into());
        }
        let count = from.read(buf)?;
        allowance.left.update(|left| left.saturating_sub(count));
        Ok(count)
    }
}

/// Runs `produce` on a blocking thread, and returns what it writes as chunks of `chunk_bytes`. The
/// thread waits for the reader, and its writes fail once the stream is dropped. An error or a panic
/// is the last item.
pub fn chunked(
    chunk_bytes: usize,
    produce: impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static,
) -> BoxStream<'static, io::Result<Bytes>> {
    let (sender, mut receiver) = mpsc::channel(1);
    let producing = tokio::task::spawn_blocking(move || {
        let mut chunks = Chunks {
            sender,
            chunk: Vec::new(),
            chunk_bytes,
        };
        produce(&mut chunks).and_then(|()| chunks.flush())
    });
    let failure = stream::once(async { producing.await? });
    stream::poll_fn(move |context| receiver.poll_recv(context))
        .map(Ok)
        .chain(failure.filter_map(async |ended| ended.err().map(Err)))
        .boxed()
}

struct Chunks {
    sender: mpsc::Sender<Bytes>,
    chunk: Vec<u8>,
    chunk_bytes: usize,
}

impl Write for Chunks {
    fn write(&mut self, buf: &[u8]) -> io::Result<usize> {
        if self.chunk.len() == self.chunk_bytes {
            self.flush()?;
        }
        let room = self.chunk_bytes - self.chunk.len();
        self.chunk.reserve_exact(room);
        self.chunk.write(buf.get(..room).unwrap_or(buf))
    }

    fn flush(&mut self) -> io::Result<()> {
        let chunk = std::mem::take(&mut self.chunk);
        if !chunk.is_empty() && self.sender.blocking_send(chunk.into()).is_err() {
            return Err(io::ErrorKind::BrokenPipe.into());
        }
        Ok(())
    }
}
