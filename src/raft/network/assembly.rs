//! Reassembles a snapshot that the leader sends in pieces.
//!
//! Only one snapshot is assembled at a time. A new transfer replaces an unfinished transfer,
//! because the new sender is the current leader. The pieces go into a temporary file, which grows
//! as data arrives; nothing is preallocated from the size that the sender claims.

use std::io::{self, Write as _};
use std::time::Duration;

use tempfile::SpooledTempFile;
use tokio::time::Instant;

use super::message::{Piece, Transfer};

/// A partly received snapshot is discarded if no more data arrives for this long. The period is
/// twice the sender's timeout for one message.
pub(super) const IDLE_MAX: Duration = Duration::from_mins(1);

/// The snapshot being transferred, if any.
#[derive(Debug, Default)]
pub(super) struct Assembly {
    incoming: Option<Incoming>,
}

#[derive(Debug)]
struct Incoming {
    transfer: Transfer,
    file: SpooledTempFile,
    have: u64,
    last_piece: Instant,
}

/// The state of the transfer after a piece was received.
#[derive(Debug)]
pub(super) enum Progress {
    /// The number of bytes received, which is the offset of the next piece.
    Partial(u64),
    /// The whole snapshot.
    Complete(SpooledTempFile),
}

impl Assembly {
    /// Appends one piece to the snapshot being received. A piece with the wrong offset is ignored,
    /// and the result tells the sender which offset to continue from. `spool` creates the file for
    /// a new transfer. Blocks.
    ///
    /// # Errors
    /// The file cannot be written. The transfer is then discarded.
    pub(super) fn add(
        &mut self,
        piece: &Piece,
        now: Instant,
        spool: impl FnOnce() -> SpooledTempFile,
    ) -> io::Result<Progress> {
        let mut incoming = match self.incoming.take() {
            Some(incoming) if piece.offset > 0 && incoming.transfer == piece.transfer => incoming,
            _ if piece.offset == 0 => Incoming {
                transfer: piece.transfer.clone(),
                file: spool(),
                have: 0,
                last_piece: now,
            },
            other => {
                self.incoming = other;
                return Ok(Progress::Partial(0));
            }
        };
        let len = u64::try_from(piece.bytes.len()).unwrap_or(u64::MAX);
        let room = incoming.transfer.total.saturating_sub(incoming.have);
        if piece.offset == incoming.have && len <= room {
            incoming.file.write_all(&piece.bytes)?;
            incoming.have += len;
            incoming.last_piece = now;
        }
        let have = incoming.have;
        if have == incoming.transfer.total {
            return Ok(Progress::Complete(incoming.file));
        }
        self.incoming = Some(incoming);
        Ok(Progress::Partial(have))
    }

    /// Discards a partial snapshot if no piece has arrived for [`IDLE_MAX`].
    pub(super) fn drop_idle(&mut self, now: Instant) {
        self.incoming
            .take_if(|incoming| now.saturating_duration_since(incoming.last_piece) > IDLE_MAX);
    }
}

#[cfg(test)]
mod tests {
    use quorate_base::types::RaftId;

    use super::super::super::type_config::Vote;
    use super::*;

    fn transfer(term: u64, total: u64) -> Transfer {
        Transfer {
            vote: Vote::new_committed(term, RaftId::new(1)),
            last_log_id: None,
            total,
        }
    }

    fn piece(term: u64, offset: u64, bytes: &'static [u8]) -> Piece {
        Piece {
            transfer: transfer(term, 6),
            offset,
            bytes: bytes.into(),
        }
    }

    fn spool() -> SpooledTempFile {
        tempfile::spooled_tempfile(usize::MAX)
    }

    /// Returns the whole snapshot, or else the number of bytes received.
    fn add(assembly: &mut Assembly, piece: &Piece) -> Result<String, u64> {
        match assembly.add(piece, Instant::now(), spool).unwrap() {
            Progress::Partial(have) => Err(have),
            Progress::Complete(mut file) => {
                io::Seek::rewind(&mut file).unwrap();
                Ok(io::read_to_string(file).unwrap())
            }
        }
    }

    #[test]
    fn pieces_in_order_make_the_snapshot() {
        let mut assembly = Assembly::default();
        assert_eq!(add(&mut assembly, &piece(1, 0, b"ab")), Err(2));
        assert_eq!(add(&mut assembly, &piece(1, 2, b"cd")), Err(4));
        let whole = Ok("abcdef".to_owned());
        assert_eq!(add(&mut assembly, &piece(1, 4, b"ef")), whole);
        // Nothing is left of it.
        assert_eq!(add(&mut assembly, &piece(1, 4, b"ef")), Err(0));
    }

    #[test]
    fn duplicate_or_early_piece_is_ignored() {
        let mut assembly = Assembly::default();
        add(&mut assembly, &piece(1, 0, b"ab")).unwrap_err();
        add(&mut assembly, &piece(1, 2, b"cd")).unwrap_err();
        assert_eq!(add(&mut assembly, &piece(1, 2, b"cd")), Err(4));
        assert_eq!(add(&mut assembly, &piece(1, 5, b"f")), Err(4));
    }

    #[test]
    fn new_leader_restarts_transfer() {
        let mut assembly = Assembly::default();
        add(&mut assembly, &piece(1, 0, b"ab")).unwrap_err();
        assert_eq!(add(&mut assembly, &piece(2, 0, b"AB")), Err(2));
        assert_eq!(add(&mut assembly, &piece(1, 2, b"cd")), Err(0));
        assert_eq!(add(&mut assembly, &piece(2, 2, b"CD")), Err(4));
    }

    #[test]
    fn piece_beyond_announced_size_is_rejected() {
        let mut assembly = Assembly::default();
        add(&mut assembly, &piece(1, 0, b"abcd")).unwrap_err();
        assert_eq!(add(&mut assembly, &piece(1, 4, b"efg")), Err(4));
    }

    #[test]
    fn snapshot_of_any_announced_size_is_accepted() {
        let huge = Piece {
            transfer: transfer(1, u64::MAX),
            ..piece(1, 0, b"a")
        };
        assert_eq!(add(&mut Assembly::default(), &huge), Err(1));
    }

    #[test]
    fn idle_transfer_is_dropped() {
        let mut assembly = Assembly::default();
        let began = Instant::now();
        assembly.add(&piece(1, 0, b"ab"), began, spool).unwrap();
        assembly.drop_idle(began + IDLE_MAX);
        assert!(assembly.incoming.is_some());
        assembly.drop_idle(began + IDLE_MAX + Duration::from_millis(1));
        assert!(assembly.incoming.is_none());
    }
}
