//! Sends a snapshot's file to a peer, piece by piece.
//!
//! openraft retries a failed transfer at least twice a second. So the file is not touched until the
//! peer has answered, and a transfer continues where the previous attempt ended.

use std::io::{self, Read as _, SeekFrom};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use openraft::errors::RPCError;
use openraft::network::RPCTypes;
use openraft::raft::SnapshotResponse;

use super::super::snapshot::{Source, source};
use super::super::type_config::{Snapshot, TypeConfig, Vote};
use super::client::{Client, Rpc, network_error, unexpected};
use super::message::{Piece, Reply, Request, Transfer};

/// Maximum number of snapshot bytes in one message. Small enough to arrive between two heartbeats
/// on a slow link (70 Mbit/s), and large enough that round trips add little time.
const PIECE_BYTES: u64 = 1024 * 1024;

/// Timeout for sending one piece of a snapshot.
const PIECE_DEADLINE: Duration = Duration::from_secs(30);

/// The slowest rate, in bytes per second, at which a peer may decode, write and install a snapshot.
/// The last piece gets that much extra time. A busy machine manages ten times as much.
const INSTALL_RATE_MIN: u64 = 4 * 1024 * 1024;

/// The pause after a transfer that failed although the peer had answered. The cause, such as a full
/// disk, is likely to last, and every attempt reads the file.
const RETRY_PAUSE: Duration = Duration::from_secs(2);

type Response = SnapshotResponse<TypeConfig>;

impl Client {
    /// Sends a snapshot, and waits until the peer has installed it.
    pub(super) async fn send_snapshot(&self, vote: Vote, snapshot: Snapshot) -> Rpc<Response> {
        let transfer = Transfer {
            vote,
            last_log_id: snapshot.meta.last_log_id,
            total: 0,
        };
        self.probe(&transfer).await?;
        let sent = self.send_file(transfer, snapshot).await;
        if matches!(sent, Err(RPCError::Network(_) | RPCError::Unreachable(_))) {
            tokio::time::sleep(RETRY_PAUSE).await;
        }
        sent
    }

    /// Asks how many bytes of a transfer the peer has. The request is an empty piece that is not
    /// the first, which changes nothing at the peer.
    async fn probe(&self, transfer: &Transfer) -> Rpc<u64> {
        let deadline = self.write_deadline();
        match self.send_piece(transfer, 1, Bytes::new(), deadline).await? {
            Reply::Have(have) => Ok(have),
            _ => Err(unexpected()),
        }
    }

    /// Each response says how many bytes the peer has, and the next piece starts there.
    async fn send_file(&self, mut transfer: Transfer, snapshot: Snapshot) -> Rpc<Response> {
        let opening = self.shared.snapshots.work(move || {
            let mut source = source(&snapshot).map_err(io::Error::other)?;
            io::Result::Ok((source.seek(SeekFrom::End(0))?, source))
        });
        let (total, mut source) = self.check(opening.await.map_err(network_error)).await?;
        transfer.total = total;
        let mut offset = self.probe(&transfer).await?;
        loop {
            let reading = self
                .shared
                .snapshots
                .work(move || (read_piece(&mut *source, offset), source));
            let read;
            (read, source) = reading.await;
            let bytes = self.check(read.map_err(network_error)).await?;
            let reply = if offset.saturating_add(PIECE_BYTES) < total {
                self.send_piece(&transfer, offset, bytes, PIECE_DEADLINE)
                    .await
            } else {
                let deadline = PIECE_DEADLINE + Duration::from_secs(total / INSTALL_RATE_MIN);
                // The peer verifies the checksum now.
                self.check(self.send_piece(&transfer, offset, bytes, deadline).await)
                    .await
            };
            offset = match reply? {
                Reply::Installed(response) => return Ok(response),
                Reply::Have(have) if have > offset && have < total => have,
                _ => return Err(network_error("snapshot transfer is making no progress")),
            };
        }
    }

    /// Passes on the result of a step that a damaged file would fail. After a failure, has the file
    /// verified and, if necessary, replaced.
    async fn check<T>(&self, result: Rpc<T>) -> Rpc<T> {
        if result.is_err() {
            let snapshots = Arc::clone(&self.shared.snapshots);
            self.shared
                .snapshots
                .work(move || snapshots.check_current())
                .await;
        }
        result
    }

    async fn send_piece(
        &self,
        transfer: &Transfer,
        offset: u64,
        bytes: Bytes,
        deadline: Duration,
    ) -> Rpc<Reply> {
        let piece = Request::Piece(Piece {
            transfer: transfer.clone(),
            offset,
            bytes,
        });
        self.send(RPCTypes::InstallSnapshot, piece, deadline).await
    }
}

fn read_piece(source: &mut dyn Source, offset: u64) -> io::Result<Bytes> {
    let mut piece = Vec::with_capacity(usize::try_from(PIECE_BYTES).unwrap_or_default());
    source.seek(SeekFrom::Start(offset))?;
    source.take(PIECE_BYTES).read_to_end(&mut piece)?;
    Ok(piece.into())
}
