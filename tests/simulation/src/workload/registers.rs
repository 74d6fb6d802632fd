//! Checks that each key behaves as a linearizable register with several writers.
//!
//! Every write has its own value, so a read names the write that it saw. A write has *finished*
//! once it was acknowledged, or a read at the leader has returned it. A read is stale if the write
//! that it saw had finished before another began, and that one had finished before the read began
//! (after Gibbons and Korach, 1997). The raft index of a value orders the remaining cases, and
//! shows a write that was applied twice. Events in the same tick are not ordered.

use std::collections::BTreeMap;

/// The writes and reads of all keys.
#[derive(Debug, Default)]
pub struct Registers {
    /// A write's value is its position here.
    writes: Vec<Write>,
    /// For each key, what had finished by each time.
    keys: BTreeMap<String, Vec<Progress>>,
    last_read: u64,
}

#[derive(Debug)]
struct Write {
    key: String,
    began: u64,
    finished: Option<u64>,
    is_refused: bool,
    /// The `ModifyIndex` that it was read with.
    index: Option<u64>,
}

#[derive(Debug, Clone, Copy)]
struct Progress {
    at: u64,
    /// The latest beginning, and the highest index, among the finished writes.
    began: u64,
    index: u64,
}

/// What a read has found.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Seen {
    /// The write.
    pub write: usize,
    /// Its `ModifyIndex`.
    pub index: u64,
}

impl Seen {
    /// The same write, for a comparison in which its index does not count.
    pub const fn at_any_index(self) -> Self {
        Self {
            index: u64::MAX,
            ..self
        }
    }
}

impl Registers {
    /// Records the start of a write, and returns the value to write.
    pub fn begin(&mut self, key: &str, now: u64) -> usize {
        self.keys.entry(key.to_owned()).or_default();
        self.writes.push(Write {
            key: key.to_owned(),
            began: now,
            finished: None,
            is_refused: false,
            index: None,
        });
        self.writes.len() - 1
    }

    /// Notes that a write has finished.
    pub fn finish(&mut self, write: usize, now: u64) {
        let write = &mut self.writes[write];
        write.finished.get_or_insert(now);
        let progress = self.keys.get_mut(&write.key).unwrap();
        let (began, index) = progress.last().map_or((0, 0), |it| (it.began, it.index));
        progress.push(Progress {
            at: now,
            began: began.max(write.began),
            index: index.max(write.index.unwrap_or(0)),
        });
    }

    /// Notes that the cluster said it had not applied a write. Returns whether that can be true.
    pub fn refuse(&mut self, write: usize) -> bool {
        self.writes[write].is_refused = true;
        self.writes[write].index.is_none()
    }

    /// Records a read at the leader that began at `from`.
    ///
    /// # Errors
    /// The rule that is broken.
    pub fn read(
        &mut self,
        key: &str,
        seen: Option<Seen>,
        from: u64,
        now: u64,
    ) -> Result<(), String> {
        self.was_written(key, seen)?;
        self.is_fresh(key, seen, from)?;
        seen.into_iter().for_each(|it| self.finish(it.write, now));
        self.last_read = now;
        Ok(())
    }

    /// Checks that a value was written to this key, and once.
    ///
    /// # Errors
    /// The rule that is broken.
    pub fn was_written(&mut self, key: &str, seen: Option<Seen>) -> Result<(), String> {
        let Some(Seen { write, index }) = seen else {
            return Ok(());
        };
        let Some(found) = self.writes.get_mut(write).filter(|it| it.key == key) else {
            return Err(format!("{key} holds {write}, which nobody wrote there"));
        };
        let (first, began) = (*found.index.get_or_insert(index), found.began);
        if found.is_refused {
            Err(format!("{key} holds {write}, whose write was refused"))
        } else if first != index {
            Err(format!("{key} got {write} at index {first} and at {index}"))
        } else if self.before(key, began).is_some_and(|it| it.index >= index) {
            Err(format!(
                "{key} got {write} at {index}, an index of the past"
            ))
        } else {
            Ok(())
        }
    }

    /// Checks that a value had not been overwritten at time `from`.
    ///
    /// # Errors
    /// The rule that is broken.
    pub fn is_fresh(&self, key: &str, seen: Option<Seen>, from: u64) -> Result<(), String> {
        let Some(progress) = self.before(key, from) else {
            return Ok(());
        };
        let Some(Seen { write, index }) = seen else {
            return Err(format!("{key} is missing, but was written by {from} ms"));
        };
        let finished = self.writes.get(write).map_or(Some(0), |it| it.finished);
        if finished.is_some_and(|at| at < progress.began) || index < progress.index {
            return Err(format!(
                "{key} holds {write}, which was overwritten by {from} ms"
            ));
        }
        Ok(())
    }

    fn before(&self, key: &str, time: u64) -> Option<Progress> {
        let progress = self.keys.get(key)?;
        let count = progress.partition_point(|it| it.at < time);
        progress[..count].last().copied()
    }

    /// Every key that somebody has tried to write.
    pub fn keys(&self) -> Vec<String> {
        self.keys.keys().cloned().collect()
    }

    /// Whether a write that began at `since` or later has finished.
    pub fn has_written(&self, since: u64) -> bool {
        let mut latest = self.keys.values().filter_map(|it| it.last());
        latest.any(|it| it.began >= since)
    }

    /// Whether the leader has answered a read at `since` or later.
    pub const fn has_read(&self, since: u64) -> bool {
        self.last_read >= since
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn seen(write: usize, index: u64) -> Option<Seen> {
        Some(Seen { write, index })
    }

    #[test]
    fn lost_and_overwritten_values_are_detected() {
        let mut registers = Registers::default();
        let first = registers.begin("k", 10);
        registers.finish(first, 20);
        assert!(registers.read("k", None, 15, 25).is_ok(), "began before");
        assert!(registers.read("k", None, 21, 25).is_err());
        let second = registers.begin("k", 30);
        assert!(registers.read("k", seen(first, 1), 31, 32).is_ok());
        assert!(registers.read("k", seen(second, 2), 33, 34).is_ok());
        assert!(registers.read("k", seen(first, 1), 35, 36).is_err());
    }

    #[test]
    fn concurrent_writes_are_ordered_by_their_indexes() {
        let mut registers = Registers::default();
        let (one, other) = (registers.begin("k", 10), registers.begin("k", 10));
        registers.finish(one, 20);
        registers.finish(other, 25);
        assert!(registers.read("k", seen(one, 8), 30, 31).is_ok());
        assert!(registers.read("k", seen(other, 7), 40, 41).is_err());
    }

    #[test]
    fn repeated_refused_and_invented_writes_are_detected() {
        let mut registers = Registers::default();
        let (repeated, refused) = (registers.begin("k", 10), registers.begin("k", 10));
        assert!(registers.was_written("k", seen(repeated, 1)).is_ok());
        assert!(registers.was_written("k", seen(repeated, 3)).is_err());
        assert!(!registers.refuse(repeated), "it has been read");
        assert!(registers.refuse(refused));
        assert!(registers.was_written("k", seen(refused, 4)).is_err());
        assert!(registers.was_written("k", seen(9, 5)).is_err());
        assert!(registers.was_written("other", seen(repeated, 1)).is_err());
    }
}
