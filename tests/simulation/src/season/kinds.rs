//! The kinds of fault.

/// All kinds of fault. Each season uses a subset.
pub(super) const KINDS: [Kind; 17] = [
    Kind::Partition,
    Kind::LongCut,
    Kind::OneWay,
    Kind::NoRpc,
    Kind::Storm,
    Kind::Pause,
    Kind::Kill,
    Kind::KillAll,
    Kind::PowerCut,
    Kind::Blackout,
    Kind::Wipe,
    Kind::Move,
    Kind::MoveAll,
    Kind::Copy,
    Kind::Reuse,
    Kind::DiskTrouble,
    Kind::SlowDisks,
];

/// A kind of fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// Two groups cannot reach each other.
    Partition,
    /// A partition that lasts until each side has reaped the other's members.
    LongCut,
    /// One computer can send but not receive, or the reverse.
    OneWay,
    /// Gossip gets through and port 8300 does not.
    NoRpc,
    /// Packet loss, duplicates and long delays.
    Storm,
    /// SIGSTOP and SIGCONT.
    Pause,
    /// `kill -9`, and a new start.
    Kill,
    /// `kill -9` of all at once.
    KillAll,
    /// A power cut at one computer, while it writes.
    PowerCut,
    /// A power cut at all of them, while they write.
    Blackout,
    /// A server comes back with an empty disk.
    Wipe,
    /// A computer comes back at another address.
    Move,
    /// All computers come back at other addresses.
    MoveAll,
    /// A copy of a disk is started elsewhere.
    Copy,
    /// An address is reassigned to a computer of the other cluster.
    Reuse,
    /// A disk is slow, or full for a while.
    DiskTrouble,
    /// All disks are slow.
    SlowDisks,
}
