//! Counts the memory that one kind of large value takes, and refuses what does not fit.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use super::{ErrorKind, NodeError};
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

/// The memory for one kind of value.
#[derive(Debug)]
pub(super) struct Budget {
    /// The values, as a plural for the error.
    what: &'static str,
    held: AtomicUsize,
    pub(super) max: usize,
}

impl Budget {
    pub(super) fn new(what: &'static str, max: usize) -> Arc<Self> {
        let held = AtomicUsize::default();
        Arc::new(Self { what, held, max })
    }

    /// Counts `bytes` as held. A value that is alone may have any size, so that everything can be
    /// read. The value that it replaces is about to be dropped, and does not stand in its way.
    pub(super) fn reserve(
        self: &Arc<Self>,
        bytes: usize,
        replaced: Option<&Reservation>,
    ) -> Result<Reservation, NodeError> {
        let replaced = replaced.filter(|it| Arc::ptr_eq(&it.budget, self));
        let add = |held: usize| {
            let others = held - replaced.map_or(0, |it| it.bytes);
            let fits = others == 0 || others.saturating_add(bytes) <= self.max;
            held.checked_add(bytes).filter(|_| fits)
        };
        self.held
            .fetch_update(Ordering::AcqRel, Ordering::Acquire, add)
            .map_err(|held| overloaded(&format!("{} hold {}", self.what, format(held))))?;
        let budget = Arc::clone(self);
        Ok(Reservation { budget, bytes })
    }
}

/// Bytes that count as held until this is dropped.
#[derive(Debug)]
pub(crate) struct Reservation {
    budget: Arc<Budget>,
    bytes: usize,
}

impl Reservation {
    /// Corrects the size, even beyond the budget.
    pub(super) fn resize(&mut self, bytes: usize) {
        self.budget.held.fetch_add(bytes, Ordering::AcqRel);
        self.budget.held.fetch_sub(self.bytes, Ordering::AcqRel);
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
        let first = budget.reserve(20, None).unwrap();
        let second = budget.reserve(20, Some(&first)).unwrap();
        budget.reserve(20, Some(&second)).unwrap_err();
        drop(first);
        budget.reserve(20, Some(&second)).unwrap();
    }

    #[test]
    fn buffer_that_cannot_be_allocated_is_refused() {
        let refused = allocate(usize::MAX / 4).unwrap_err();
        assert_eq!(refused.kind(), ErrorKind::Overloaded);
    }
}
