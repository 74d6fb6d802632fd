//! Counts the memory that one kind of large value takes, and refuses what does not fit.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use super::{ErrorKind, NodeError};
use crate::host::lock;
use crate::types::bytes::format;

/// The error for a request that was not run because of `why`.
pub(crate) fn overloaded(why: &str) -> NodeError {
    ErrorKind::Overloaded.error(&format!(": {why}; retry later"))
}

/// Allocates the buffer of a response. Unlike [`Vec::with_capacity`], this does not abort the agent
/// if a resource limit leaves no room for it.
pub(crate) fn allocate(bytes: usize) -> Result<Vec<u8>, NodeError> {
    let mut buffer = Vec::new();
    let lack = |_| overloaded(&format!("no memory for a response of {}", format(bytes)));
    buffer.try_reserve_exact(bytes).map_err(lack)?;
    Ok(buffer)
}

/// A hash that tells callers apart.
pub(super) type CallerId = u64;

/// The memory for one kind of value.
#[derive(Debug)]
pub(super) struct Budget {
    /// The values, as a plural for the error.
    what: &'static str,
    held: Mutex<Held>,
    max: usize,
}

#[derive(Debug, Default)]
struct Held {
    total: usize,
    by_caller: BTreeMap<CallerId, usize>,
}

impl Held {
    fn change(&mut self, caller: CallerId, from: usize, to: usize) {
        let own = self.by_caller.remove(&caller).unwrap_or_default() - from + to;
        self.by_caller.extend((own > 0).then_some((caller, own)));
        self.total = self.total - from + to;
    }
}

impl Budget {
    pub(super) fn new(what: &'static str, max: usize) -> Arc<Self> {
        let held = Mutex::default();
        Arc::new(Self { what, held, max })
    }

    /// Counts `bytes` as held by `caller`.
    ///
    /// A value that is alone may have any size, so that everything can be read. A caller that holds a
    /// value already has to leave as much room as it takes, so that it cannot keep the others out.
    /// `replaced` is about to be dropped, and does not count.
    pub(super) fn reserve(
        self: &Arc<Self>,
        caller: CallerId,
        bytes: usize,
        replaced: Option<&Reservation>,
    ) -> Result<Reservation, NodeError> {
        let replaced = replaced.filter(|it| Arc::ptr_eq(&it.budget, self));
        let size = |it: Option<&Reservation>| it.map_or(0, |it| it.bytes);
        let mut held = lock(&self.held);
        let total = held.total - size(replaced);
        let own = held.by_caller.get(&caller).copied().unwrap_or_default()
            - size(replaced.filter(|it| it.caller == caller));
        let left = self.max.checked_sub(total.saturating_add(bytes));
        let (whose, taken) = match left {
            None if total > own => ("other callers'", total - own),
            _ if own > 0 && left.is_none_or(|left| left < own + bytes) => ("this caller's", own),
            _ => {
                held.change(caller, 0, bytes);
                let budget = Arc::clone(self);
                return Ok(Reservation {
                    budget,
                    caller,
                    bytes,
                });
            }
        };
        Err(overloaded(&format!(
            "{whose} {} take {}",
            self.what,
            format(taken)
        )))
    }
}

/// Bytes that count as held until this is dropped.
#[derive(Debug)]
pub(crate) struct Reservation {
    budget: Arc<Budget>,
    caller: CallerId,
    bytes: usize,
}

impl Reservation {
    /// Corrects the size, even beyond the budget.
    pub(super) fn resize(&mut self, bytes: usize) {
        lock(&self.budget.held).change(self.caller, self.bytes, bytes);
        self.bytes = bytes;
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.resize(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn value_may_replace_its_predecessor_only_while_no_older_one_is_held() {
        let budget = Budget::new("values", 10);
        let first = budget.reserve(1, 20, None).unwrap();
        let second = budget.reserve(1, 20, Some(&first)).unwrap();
        budget.reserve(1, 20, Some(&second)).unwrap_err();
        drop(first);
        budget.reserve(1, 20, Some(&second)).unwrap();
    }

    #[test]
    fn each_caller_leaves_as_much_room_as_it_takes() {
        let budget = Budget::new("values", 100);
        let take_all = |caller| -> Vec<_> {
            std::iter::from_fn(|| budget.reserve(caller, 1, None).ok()).collect()
        };
        let held = [1, 2, 3].map(take_all);
        assert_eq!(held.each_ref().map(Vec::len), [50, 25, 12]);
        budget.reserve(4, 14, None).unwrap_err();
        budget.reserve(4, 13, None).unwrap();
        drop(held);
        assert!(lock(&budget.held).by_caller.is_empty());
    }

    #[test]
    fn buffer_that_cannot_be_allocated_is_refused() {
        let refused = allocate(usize::MAX / 4).unwrap_err();
        assert_eq!(refused.kind(), ErrorKind::Overloaded);
    }
}
