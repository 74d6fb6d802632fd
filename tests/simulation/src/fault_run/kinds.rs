//! The kinds of fault.

use crate::coverage::counted;

counted! {
    /// A kind of fault. Each fault run uses a subset.
    pub enum Kind {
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
        /// The same on the link of one computer.
        BadLink,
        /// SIGSTOP and SIGCONT.
        Pause,
        /// `kill -9`, and a new start.
        Kill,
        /// `kill -9` of all at once.
        KillAll,
        /// A power cut at one computer, while it writes.
        PowerCut,
        /// A crash between two steps of a write, such as a rename and its sync.
        CrashInWrite,
        /// A power cut at all of them, while they write.
        Blackout,
        /// A computer comes back with an empty disk, without `raft/`, or without `node-id`.
        Wipe,
        /// A computer comes back at another address.
        Move,
        /// All computers come back at other addresses.
        MoveAll,
        /// A copy of a disk is started elsewhere, as it is or with a new name and node id.
        Copy,
        /// An address is reassigned to a computer of the other cluster.
        Reuse,
        /// A disk is slow, or full for a while.
        DiskTrouble,
        /// All disks are slow.
        SlowDisks,
        /// A disk completes no write for seconds.
        HungDisk,
        /// One computer has no network, for up to a minute.
        Isolate,
        /// A computer is suspended, and its monotonic clock stands still.
        Suspend,
        /// A wall clock is wrong by hours or a month.
        ClockJump,
        /// The cloud's API refuses all calls.
        Throttle,
        /// The clients' scaling group grows.
        AddClient,
        /// It shrinks; the client leaves or just vanishes.
        RemoveClient,
        /// A client is replaced, maybe under its name or at its address.
        ReplaceClient,
        /// A client with a platform identity starts under another name.
        RenameClient,
        /// A new client starts from an image of an enrolled client's disk.
        CloneClient,
        /// Eight clients start together.
        ScaleOut,
        /// A machine tries to enrol with an identity that no rule admits, or with a spent join token.
        Stranger,
        /// An agent reloads changed settings.
        Reload,
    }
}

impl Kind {
    /// Whether the fault, applied to a client, leaves all servers alone.
    pub(super) const fn is_local(self) -> bool {
        use Kind::*;
        matches!(
            self,
            OneWay
                | NoRpc
                | Pause
                | Kill
                | PowerCut
                | Move
                | HungDisk
                | Isolate
                | Suspend
                | ClockJump
                | AddClient
                | RemoveClient
                | ReplaceClient
                | RenameClient
                | CloneClient
                | BadLink
                | Reload
        )
    }
}
