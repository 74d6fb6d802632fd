//! Counts a large value in the agent's [`Budget`] for as long as it lives.

use std::sync::{Arc, Mutex};

use quorate_base::host::lock;
use quorate_base::types::bytes::format;
use quorate_state::limits::Rule;
use quorate_state::limits::budget::{Budget, Held};

use super::{NodeError, refusals};

/// Allocates the buffer of a response. Unlike [`Vec::with_capacity`], this does not abort the agent
/// if a resource limit leaves no room for it.
pub fn allocate(bytes: usize) -> Result<Vec<u8>, NodeError> {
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
pub struct Reservation {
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

    use crate::ErrorKind;

    #[test]
    fn buffer_that_cannot_be_allocated_is_refused() {
        let refused = allocate(usize::MAX / 4).unwrap_err();
        assert_eq!(refused.kind(), ErrorKind::Overloaded);
    }
}
