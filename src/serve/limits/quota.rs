//! Refuses at the leader the writes that would let the state outgrow the servers' memory.
//! [`crate::state::quota`] has the rule.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use super::growth::Standing;
use super::memory::MEMORY_PER_QUOTA;
use crate::api::{ErrorKind, NodeError, ROW_BYTES, Workers};
use crate::host::lock;
use crate::state::limits::SmallServer;
use crate::state::quota::{ByPart, Part, Share, Writer};
use crate::state::{Command, State, memory_of};
use crate::types::bytes;

/// Urgent writes may exceed the quota by a reserve, which is the quota divided by this.
const RESERVE_DIVISOR: usize = 16;
/// With its indexes, no command adds more to the state than this many times its own size.
const GROWTH_MAX: usize = 8;
/// Beyond the limit for heavy writers, one sender may use the remaining room divided by this. Each
/// new leader at first sees a runaway program as a modest sender, so a fixed allowance per leader
/// would eventually use up all the room.
const SHARE_DIVISOR: usize = 8;

/// The quota at one server.
#[derive(Debug)]
pub(crate) struct Quota {
    /// The bytes that this server may use.
    pub(super) own_memory: usize,
    /// The bytes of memory that most servers may use.
    pub(super) memory: AtomicUsize,
    /// The smallest server, which may be down.
    pub(super) smallest: Mutex<Option<SmallServer>>,
    in_flight: Arc<Mutex<InFlight>>,
    ceiling: Mutex<Ceiling>,
    workers: Workers,
}

/// The size to which urgent writes may grow the state.
#[derive(Debug, Default)]
struct Ceiling {
    bytes: usize,
    /// The quota for which `bytes` was computed.
    quota: usize,
    /// The index of the last restore when `bytes` was computed.
    restore_index: u64,
}

/// The commands that were admitted, and are not applied yet.
#[derive(Debug, Default)]
struct InFlight {
    /// The total size of the commands. Near the limit, their measured growth counts instead.
    bytes: usize,
    /// What they add beyond the limit for heavy writers.
    beyond: ByPart<usize>,
}

impl InFlight {
    /// Adds or subtracts the counts of one command, `own`, using the operation `by`.
    fn change(&mut self, own: &Self, by: fn(usize, usize) -> usize) {
        self.bytes = by(self.bytes, own.bytes);
        self.beyond = ByPart::new(|part| by(self.beyond[part], own.beyond[part]));
    }
}

/// Counts a command as in flight until it is dropped.
pub(crate) struct Pending {
    all: Arc<Mutex<InFlight>>,
    own: InFlight,
}

impl Drop for Pending {
    fn drop(&mut self) {
        lock(&self.all).change(&self.own, usize::saturating_sub);
    }
}

impl Quota {
    pub(crate) fn new(memory: usize, workers: Workers) -> Self {
        Self {
            own_memory: memory,
            memory: memory.into(),
            smallest: Mutex::default(),
            in_flight: Arc::default(),
            ceiling: Mutex::default(),
            workers,
        }
    }

    /// The quota in bytes.
    pub(crate) fn of(&self, state: &State) -> usize {
        let limits = state.limits();
        let usual = self.memory.load(Ordering::Relaxed);
        let small = limits
            .small_server
            .as_ref()
            .map_or(usual, |server| server.memory);
        let default = usual.min(small) / MEMORY_PER_QUOTA;
        limits.quota.unwrap_or(default)
    }

    /// Checks that there is room for a command. Hold the result until the command is applied.
    /// `standing` judges the sender by the quota, and is called only near the limit.
    pub(crate) async fn admit(
        &self,
        state: Arc<State>,
        command: &Command,
        standing: impl FnOnce(usize) -> Standing,
    ) -> Result<Option<Pending>, NodeError> {
        if !command.counts_towards_quota() {
            return Ok(None);
        }
        let size = memory_of(command);
        let quota = self.of(&state);
        let room = Writer::Heavy.limit(Part::Keys, quota, 0);
        if let Some(pending) = self.admit_unmeasured(size, room.saturating_sub(state.bytes())) {
            return Ok(Some(pending));
        }
        let tried = Box::pin(self.admit_by_dry_run(state, command, standing(quota)));
        tried.await.map(Some)
    }

    /// Admits a command of this size if it certainly fits into `room`.
    fn admit_unmeasured(&self, size: usize, room: usize) -> Option<Pending> {
        let mut all = lock(&self.in_flight);
        ((all.bytes + size) * GROWTH_MAX <= room).then(|| {
            let own = InFlight {
                bytes: size,
                ..InFlight::default()
            };
            all.change(&own, usize::saturating_add);
            Pending {
                all: Arc::clone(&self.in_flight),
                own,
            }
        })
    }

    /// Near the limit, applies the command to a copy of the state to see what it adds.
    async fn admit_by_dry_run(
        &self,
        state: Arc<State>,
        command: &Command,
        sender: Standing,
    ) -> Result<Pending, NodeError> {
        let quota = self.of(&state);
        let command = command.clone();
        let ceiling = self.ceiling(&state, quota);
        let in_flight = Arc::clone(&self.in_flight);
        let work = ROW_BYTES * state.rows_written(&command, Workers::ROWS_MAX);
        let judge = move || {
            let after = state.after(&command);
            let before = state.sizes();
            let sizes = after.sizes();
            let added = ByPart::new(|part| sizes[part].saturating_sub(before[part]));
            let grown = Part::ALL.into_iter().filter(|part| added[*part] > 0);
            let writers = grown.clone().map(|part| sender.writer[part]);
            let writer = writers.min().unwrap_or(Writer::Modest);
            let is_urgent = state.is_urgent(&command, &after);
            let writer = if is_urgent { writer.urgent() } else { writer };
            let mut all = lock(&in_flight);
            let taken = grown.map(|part| sender.recent[part] + all.beyond[part] + added[part]);
            let taken = taken.max().filter(|_| !is_urgent).unwrap_or(0);
            let outgrown = |writer, more| state.outgrown(&after, quota, writer, all.bytes + more);
            let has_reserve = after.bytes() + all.bytes <= reserve_end(ceiling, quota, writer);
            let beyond = outgrown(Writer::Heavy, 0);
            if let Some(full) = beyond
                && outgrown(writer, taken * (SHARE_DIVISOR - 1)).is_some()
                && !(has_reserve && (is_urgent || full.part.holds_records()))
            {
                return Err(exceeded(full, added[full.part], quota, &state));
            }
            let own = InFlight {
                bytes: added.sum(),
                beyond: beyond.map_or_else(ByPart::default, |_| added),
            };
            all.change(&own, usize::saturating_add);
            drop(all);
            Ok(Pending {
                all: in_flight,
                own,
            })
        };
        self.workers.run(work, judge).await
    }

    /// Returns the size to which urgent writes may grow the state. If the state was above its quota
    /// from the start, the reserve is added to that initial size.
    fn ceiling(&self, state: &State, quota: usize) -> usize {
        let mut found = lock(&self.ceiling);
        let restore_index = state.restore_index();
        if found.quota != quota || found.restore_index != restore_index || state.bytes() < quota {
            let bytes = state.bytes().max(quota) + quota / RESERVE_DIVISOR;
            *found = Ceiling {
                bytes,
                quota,
                restore_index,
            };
        }
        found.bytes
    }

    /// Keeps the reserve on top of the primary's ACL objects, which a secondary copies whatever its
    /// quota. `state` has just grown by `bytes` of those.
    pub(crate) fn note_copy(&self, state: &State, bytes: isize) {
        let mut found = lock(&self.ceiling);
        let quota = self.of(state);
        let [least, most] =
            [quota, state.bytes().max(quota)].map(|size| size + quota / RESERVE_DIVISOR);
        found.bytes = found.bytes.saturating_add_signed(bytes).clamp(least, most);
    }
}

/// Up to how many bytes a writer may take the state although a part is full, with urgent commands or
/// with new nodes, services, sessions and ACL objects. A state that was above its quota from the start
/// may have no other room for them, so there all writers share the reserve.
const fn reserve_end(ceiling: usize, quota: usize, writer: Writer) -> usize {
    let reserve = quota / RESERVE_DIVISOR;
    let eighths = match writer {
        Writer::ModestUrgent => return ceiling,
        Writer::Heavy => return 0,
        _ if ceiling <= quota + reserve => return 0,
        Writer::HeavyUrgent => 1,
        Writer::HeavyElsewhere => 2,
        Writer::HeavyElsewhereUrgent => 3,
        Writer::Modest => 4,
    };
    ceiling - reserve + reserve / 8 * eighths
}

fn exceeded(full: Share, added: usize, quota: usize, state: &State) -> NodeError {
    let cause = if state.limits().lowered_for().is_some() {
        ", which is so low because one server has less memory than the others"
    } else {
        ""
    };
    let sizes = state.sizes();
    let largest = Part::ALL.into_iter().max_by_key(|part| sizes[*part]);
    let beside = largest.filter(|part| *part != full.part).map(|part| {
        let size = bytes::format(sizes[part]);
        let part = part.as_str();
        format!(", beside {size} of {part}")
    });
    let beside = beside.unwrap_or_default();
    let [used, limit, added, quota] = [full.bytes, full.limit, added, quota].map(bytes::format);
    ErrorKind::QuotaExceeded.error(&format!(
        ": {} take {used}, and may take {limit} of the quota of {quota}{cause}{beside}; {added} more \
         do not fit. Delete some, or raise the quota with `quorate operator limits set \
         -quota=SIZE`; `quorate operator limits show` names the heaviest callers",
        full.part.as_str()
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::tests::{after, check, on_node, set};
    use crate::types::{Check, Health};

    async fn admits(quota: &Quota, state: &State, command: &Command, writer: Writer) -> bool {
        let writer = |_| Standing::new(writer);
        let admitted = quota.admit(state.clone().into(), command, writer).await;
        admitted.is_ok()
    }

    /// Applies those of the commands that the quota admits.
    async fn fill(
        quota: &Quota,
        state: &mut State,
        writer: Writer,
        commands: impl Iterator<Item = Command>,
    ) {
        for command in commands {
            if admits(quota, state, &command, writer).await {
                *state = state.after(&command);
            }
        }
    }

    #[tokio::test]
    async fn state_that_starts_above_its_quota_has_some_room_for_new_nodes() {
        let quota = Quota::new(MEMORY_PER_QUOTA << 20, Workers::default());
        let node = |n: usize, bytes| {
            let mut check: Check = check("c", "", Health::Passing);
            check.output = "x".repeat(bytes);
            on_node(&format!("n{n}"), None, vec![check])
        };
        let mut state = after(&[set("a", &"x".repeat(2 << 20), None), node(0, 200_000)]);
        assert!(!admits(&quota, &state, &node(1, 0), Writer::Heavy).await);
        assert!(!admits(&quota, &state, &set("b", "", None), Writer::Modest).await);
        let new = node(1, 0);
        let heavy = Standing::new(Writer::Heavy);
        let refused = quota.admit(state.clone().into(), &new, |_| heavy).await;
        let text = refused.err().unwrap().to_string();
        assert!(text.contains("beside 2.0 MiB of keys"), "{text}");
        let before = state.bytes();
        let commands = (1..100).map(|n| node(n, 1_000));
        fill(&quota, &mut state, Writer::Modest, commands).await;
        assert!((28 << 10..=32 << 10).contains(&(state.bytes() - before)));
    }

    #[test]
    fn copies_from_the_primary_do_not_use_up_the_reserve() {
        let quota = Quota::new(MEMORY_PER_QUOTA << 20, Workers::default());
        let of_size = |bytes| after(&[set("a", &"x".repeat(bytes), None)]);
        let reserve = |state: &State| quota.ceiling(state, 1 << 20).checked_sub(state.bytes());
        let small = of_size(0);
        let large = of_size(2 << 20);
        assert!(reserve(&small).is_some());
        assert_eq!(reserve(&large), None);
        quota.note_copy(&large, 2 << 20);
        assert_eq!(reserve(&large), Some(64 << 10));
    }

    #[tokio::test]
    async fn loop_of_urgent_writes_leaves_room_for_lighter_writers() {
        let health = |n: usize, length| {
            let mut check: Check = check(&n.to_string(), "", Health::Warning);
            check.output = "x".repeat(length);
            on_node("a", None, vec![check])
        };
        // With the larger key, the state begins above its quota.
        for key_bytes in [0, 500_000, 2 << 20] {
            let quota = Quota::new(MEMORY_PER_QUOTA << 20, Workers::default());
            let key = set("large", &"x".repeat(key_bytes), None);
            let commands = (0..400).map(|n| health(n, 0)).chain([key]);
            let mut state = after(&commands.collect::<Vec<_>>());
            let writers = [Writer::Heavy, Writer::HeavyElsewhere, Writer::Modest];
            for (heavier, lighter) in writers.into_iter().zip(&writers[1..]) {
                let commands = (0..400).map(|n| health(n, 4_000));
                fill(&quota, &mut state, heavier, commands).await;
                assert!(!admits(&quota, &state, &health(399, 4_000), heavier).await);
                assert!(admits(&quota, &state, &health(400, 0), *lighter).await);
                let has_room = admits(&quota, &state, &set("a", "b", None), *lighter).await;
                assert_eq!(has_room, key_bytes < 1 << 20);
            }
        }
    }

    #[tokio::test]
    async fn loop_that_each_new_leader_takes_for_modest_leaves_room_for_the_others() {
        let mut state = after(&[set("full", &"x".repeat(8 << 20), None)]);
        for leader in 0..20 {
            let quota = Quota::new((10 << 20) * MEMORY_PER_QUOTA, Workers::default());
            let sender = Standing::new(Writer::Modest);
            // All writes of the loop are in flight at once.
            let before = Arc::new(state.clone());
            let mut admitted = Vec::new();
            for n in 0..200 {
                let command = set(
                    &format!("{leader}/{n}"),
                    &"x".repeat(100_000 >> (n / 20)),
                    None,
                );
                let pending = quota.admit(Arc::clone(&before), &command, |_| sender).await;
                admitted.push(pending.inspect(|_| state = state.after(&command)));
            }
            drop(admitted);
            let other = Standing::new(Writer::Modest);
            let key = set("other", "x", None);
            let admitting = quota.admit(state.clone().into(), &key, |_| other);
            assert!(admitting.await.is_ok());
        }
        assert!(state.bytes() > (8 << 20) + (512 << 10));

        let quota = Quota::new((10 << 20) * MEMORY_PER_QUOTA, Workers::default());
        let mut sender = Standing::new(Writer::Modest);
        let key = set("more", "x", None);
        sender.recent[Part::Keys] = 64 << 10;
        assert!(quota.admit(state.into(), &key, |_| sender).await.is_err());
    }
}
