//! Counts a large value in the agent's [`Budget`] for as long as it lives.

use std::sync::{Arc, Mutex};

use super::{NodeError, refusals};
use crate::host::lock;
use crate::limits::Rule;
use crate::limits::budget::{Budget, Held};
use crate::types::bytes::format;

/// Allocates the buffer of a response. Unlike [`Vec::with_capacity`], this does not abort the agent
/// if a resource limit leaves no room for it.
pub(crate) fn allocate(bytes: usize) -> Result<Vec<u8>, NodeError> {
    let mut buffer = Vec::new();
    let lack = |_| {
        refusals::error(
            Rule::Memory,
            &format!("no memory for a response of {}", format(bytes)),
        )
    };
    buffer.try_reserve_exact(bytes).map_err(lack)?;
    Ok(buffer)
}

/// Bytes that count as held until this is dropped.
#[derive(Debug)]
pub(crate) struct Reservation {
    pub(super) budget: Arc<Mutex<Budget>>,
    pub(super) held: Held,
}

impl Reservation {
    /// Corrects the size, even beyond the budget.
    pub(super) fn resize(&mut self, bytes: usize) {
        lock(&self.budget).resize(self.held, bytes);
        self.held.bytes = bytes;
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

    use crate::api::ErrorKind;

    #[test]
    fn buffer_that_cannot_be_allocated_is_refused() {
        let refused = allocate(usize::MAX / 4).unwrap_err();
        assert_eq!(refused.kind(), ErrorKind::Overloaded);
    }
}
