//! Raft's settings and the timers derived from them.
//!
//! After a voter hears from its leader, it refuses to vote for another node for a while. This
//! period is the **lease**, and all other timers derive from it. The table gives their values in
//! milliseconds, for a `raft_multiplier` of 5 (the default) and of 1:
//!
//! | timer | 5 | 1 | constraint |
//! |---|---|---|---|
//! | heartbeat | 190 | 76 | fits into a lease together with a slow round trip |
//! | heartbeat timeout | 350 | 140 | a later response to a heartbeat is ignored |
//! | election gap | 375 | 150 | covers an election on fast disks; also the timeout of a pre-vote |
//! | lease | 500 | 200 | openraft accepts writes only if a quorum responded this recently |
//!
//! # How long a dead leader goes unnoticed
//!
//! Voters start elections in a fixed order (see `pace`). The first voter probes the leader's port
//! after 350 ms of silence. If the leader was killed, the port is closed, and the voter starts an
//! election 15 ms after the lease expires. Pre-vote, vote and first entry take 10 to 40 ms, with
//! three fsyncs. The last heartbeat was sent up to 190 ms before the kill, so writes resume **0.34 to
//! 0.56 s** after the kill. If the probe times out (the machine is gone or stalled), the voter
//! waits 200 ms longer. If the first voter has died too, or lacks entries, the next voter starts
//! 375 ms later.
//!
//! A spurious election happens only if a majority of the voters stop hearing from the leader. The
//! silence must last 500 ms if the leader's port is closed, and otherwise 700 ms (three
//! heartbeats). A single voter that loses contact fails its pre-vote.
//!
//! # How slow a disk may be
//!
//! No timer here depends on the disks. Heartbeats are answered without waiting for an fsync, and an
//! election lasts for as long as its fsyncs take (see `disks`).
//!
//! # How slow a link may be
//!
//! Only one heartbeat per peer is in flight, and an acknowledgement is dated from when its
//! heartbeat was sent. So a quorum's latest acknowledgement is up to two round trips and one
//! heartbeat interval old. This has the following effects:
//!
//! - openraft accepts writes while that acknowledgement is less than a lease old. Otherwise a write
//!   waits for the next acknowledgement (`Raft::await_lease`), which is recent enough if the round
//!   trip is under 350 ms.
//! - A lease read waits until there is an acknowledgement less than half a lease old.
//! - A leader without a quorum pauses its heartbeats after two leases (`network/quorum.rs`).
//! - Followers receive one heartbeat per round trip, and wait at least a lease before an election.
//!
//! So leadership is stable with round trips up to 350 ms at the default multiplier, and 140 ms at
//! multiplier 1. Consul is designed for an average of 50 ms. On a fast link each response arrives
//! before the next heartbeat is due, so failure detection is not delayed.
//!
//! A restarted voter waits 300 ms before it votes, because its previous leader may still be serving
//! lease reads (see `lease`). A restarted cluster therefore elects after 300 ms. A new cluster
//! elects at once.

use std::time::Duration;

use openraft::{Config, SnapshotPolicy};
use quorate_base::types::duration::millis;

/// The range of valid values for `performance.raft_multiplier`, as in Consul.
const MULTIPLIER_MIN: u32 = 1;
const MULTIPLIER_MAX: u32 = 10;

/// The shortest leader lease, in milliseconds. Without this minimum, `raft_multiplier = 1` would
/// give 100 ms, and a busy machine can stall for longer than that. The minimum also allows for two
/// round trips of 75 ms each.
const LEASE_MIN: u32 = 200;

/// Backoff between attempts to reach an unresponsive peer. The delays are short because a refused
/// connection is cheap. A peer that recovers is reached within half a second.
const BACKOFF: &str = "20ms 50ms 100ms 200ms ...500ms";

/// Maximum number of entries in one message to a peer. Their total size is limited by
/// `log::READ_BYTES_MAX`.
const ENTRIES_MAX: u64 = 1024;

/// Timeout for a vote request, which includes the voter's fsync. It delays no other election, so it
/// only has to exceed the fsync of any disk that is still of use.
pub(super) const VOTE_DEADLINE: Duration = Duration::from_secs(20);

/// Raft's settings.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RaftConfig {
    /// Scales all timers; 1 to 10, default 5 (`performance.raft_multiplier`). A smaller value
    /// detects a dead leader sooner but causes more spurious elections on a busy machine.
    pub multiplier: u32,
    /// The number of committed entries between snapshots (`raft_snapshot_threshold`, default
    /// 16,384). A smaller value makes restarts faster but causes more disk writes. If the KV store
    /// holds many keys, the actual interval grows to as much as eight times this value. Large
    /// entries cause a snapshot sooner.
    pub snapshot_threshold: u64,
    /// The number of old log entries to keep after a snapshot (`raft_trailing_logs`, default
    /// 10,240). They let a slightly lagging peer catch up without receiving the snapshot. Fewer are
    /// kept if they are large.
    pub trailing_logs: u64,
    /// Whether this node takes part in no election until its [gate](super::VoteGate) has allowed that.
    pub checks_first_vote: bool,
}

impl Default for RaftConfig {
    fn default() -> Self {
        Self {
            multiplier: 5,
            snapshot_threshold: 16_384,
            trailing_logs: 10_240,
            checks_first_vote: false,
        }
    }
}

/// An invalid setting.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ConfigError {
    /// The multiplier is out of range.
    #[error("raft_multiplier {value} is not between {MULTIPLIER_MIN} and {MULTIPLIER_MAX}")]
    Multiplier {
        /// The configured value.
        value: u32,
    },
    /// `raft_snapshot_threshold` is zero. With that value, raft would take a snapshot after every
    /// entry.
    #[error("raft_snapshot_threshold must be above 0")]
    Threshold,
    /// openraft rejected the configuration derived from the settings.
    #[error("invalid raft settings: {0}")]
    Refused(String),
}

/// Raft's timeouts and intervals, all scaled by `raft_multiplier`. The module documentation
/// explains their values.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Timers {
    /// The lease, in milliseconds.
    lease: u32,
}

impl Timers {
    pub(super) fn new(multiplier: u32) -> Self {
        let scale = multiplier.clamp(MULTIPLIER_MIN, MULTIPLIER_MAX);
        Self {
            lease: (100 * scale).max(LEASE_MIN),
        }
    }

    const fn percent(self, of_lease: u32) -> Duration {
        Duration::from_millis(1).saturating_mul(self.lease * of_lease / 100)
    }

    /// How long a voter refuses other candidates after hearing from its leader.
    pub(super) const fn lease(self) -> Duration {
        self.percent(100)
    }

    /// The time between two heartbeats.
    pub(super) const fn heartbeat(self) -> Duration {
        self.percent(38)
    }

    /// Timeout for the response to a heartbeat.
    const fn heartbeat_timeout(self) -> Duration {
        self.percent(70)
    }

    /// The time that an election gets before the next one starts, not counting slow fsyncs. Also
    /// the timeout of a pre-vote.
    pub(super) const fn vote(self) -> Duration {
        self.percent(75)
    }

    /// The length of the read lease. Once a quorum has acknowledged the leader, the leader may
    /// serve reads for this long without contacting the other servers.
    pub(super) const fn read_lease(self) -> Duration {
        self.percent(50)
    }

    /// How long a voter refuses to vote after a restart.
    ///
    /// The leader may still be serving reads under a lease, trusting this voter not to elect anyone
    /// else. The voter therefore waits for the duration of that lease, plus 20% for clock drift.
    ///
    /// openraft has such a wait too, but only after a stored vote that says who has won. Our log does
    /// not sync that fact (`LogStore::save_vote`).
    pub(super) const fn restart(self) -> Duration {
        self.percent(60)
    }

    /// How long a voter waits for a heartbeat before it sends the leader a request to check whether
    /// the leader is still running.
    pub(super) const fn probe_delay(self) -> Duration {
        self.percent(70)
    }

    /// Extra time for a leader that may just be slow. If requests to the leader time out, a voter
    /// waits this long after the lease expires before it starts an election.
    pub(super) const fn grace_period(self) -> Duration {
        self.percent(40)
    }

    /// A short delay between the expiry of the leader's lease and the start of an election. Other
    /// voters may have received the last heartbeat slightly later, and they refuse to vote until
    /// their own lease timers expire.
    pub(super) const fn skew(self) -> Duration {
        self.percent(3)
    }

    /// How long a leader without a quorum pauses its heartbeats, so that the other voters can elect
    /// a new leader.
    pub(super) const fn heartbeat_pause(self) -> Duration {
        self.percent(300)
    }

    /// A node reports that there is no leader after this long without contact. For a follower,
    /// contact means a message from the leader. For a leader, it means an acknowledgement from a
    /// quorum.
    pub(super) const fn contact_timeout(self) -> Duration {
        self.percent(400)
    }

    /// Timeout for replicating entries to a peer, including a fast fsync. A peer that reports a slow
    /// disk gets more time.
    pub(super) const fn append_deadline(self) -> Duration {
        self.contact_timeout()
    }
}

impl RaftConfig {
    pub(super) fn timers(&self) -> Timers {
        Timers::new(self.multiplier)
    }

    /// Translates to openraft's configuration.
    pub(super) fn to_openraft(&self) -> Result<Config, ConfigError> {
        let value = self.multiplier;
        if !(MULTIPLIER_MIN..=MULTIPLIER_MAX).contains(&value) {
            return Err(ConfigError::Multiplier { value });
        }
        if self.snapshot_threshold == 0 {
            return Err(ConfigError::Threshold);
        }
        let timers = self.timers();
        let config = Config {
            cluster_name: "quorate".to_owned(),
            // Turn off openraft's timers, because `pace.rs` schedules heartbeats and elections. The
            // three times below then mean something other than their names suggest. In order, they
            // set the timeout of a heartbeat request, the timeout of a pre-vote, and the length
            // of the leader lease.
            enable_tick: false,
            enable_elect: false,
            heartbeat_interval: millis(timers.heartbeat_timeout()),
            election_timeout_min: millis(timers.vote()),
            election_timeout_max: millis(timers.lease()),
            // A restarted leader would otherwise start an election without a pre-vote, which can
            // disturb the election of its successor.
            enable_leader_restore: Some(false),
            // A follower whose disk was reverted gets its entries again. `Inbox` keeps it from
            // electing a leader that lacks them (ADR 63).
            allow_log_reversion: Some(true),
            // The module `compaction` triggers snapshots and purges.
            snapshot_policy: SnapshotPolicy::Never,
            max_in_snapshot_log_to_keep: u64::MAX,
            max_payload_entries: ENTRIES_MAX,
            backoff: Some(BACKOFF.to_owned()),
            ..Config::default()
        };
        config
            .validate()
            .map_err(|error| ConfigError::Refused(error.to_string()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn documented_round_trips_fit_in_lease() {
        for (multiplier, round_trip) in [(1, 75), (5, 300)] {
            let timers = Timers::new(multiplier);
            let round_trip = Duration::from_millis(round_trip);
            assert!(timers.heartbeat_timeout() > round_trip + timers.skew());
            // The next heartbeat may be sent up to one interval later.
            assert!(timers.lease() > round_trip + timers.heartbeat());
            assert!(timers.lease() * 2 > round_trip * 2 + timers.heartbeat());
        }
    }

    #[test]
    fn restart_delay_exceeds_read_lease() {
        for multiplier in MULTIPLIER_MIN..=MULTIPLIER_MAX {
            let timers = Timers::new(multiplier);
            assert!(timers.restart() > timers.read_lease());
            assert!(timers.read_lease() > timers.heartbeat());
        }
    }

    #[test]
    fn all_multipliers_are_valid_for_openraft() {
        for multiplier in MULTIPLIER_MIN..=MULTIPLIER_MAX {
            let config = RaftConfig {
                multiplier,
                ..RaftConfig::default()
            };
            config.to_openraft().unwrap();
        }
    }

    #[test]
    fn settings_out_of_range_are_refused() {
        for multiplier in [0, 11] {
            let config = RaftConfig {
                multiplier,
                ..RaftConfig::default()
            };
            let refused = config.to_openraft().unwrap_err();
            assert_eq!(refused, ConfigError::Multiplier { value: multiplier });
        }
        let config = RaftConfig {
            snapshot_threshold: 0,
            ..RaftConfig::default()
        };
        assert_eq!(config.to_openraft().unwrap_err(), ConfigError::Threshold);
    }
}
