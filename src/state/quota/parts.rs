//! A value for each part of the state, and how a log entry has changed the parts' sizes.

use std::ops::{Index, IndexMut};

use serde::{Deserialize, Serialize};

use super::Part;

/// One value for each [`Part`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ByPart<T>([T; Part::ALL.len()]);

impl<T> ByPart<T> {
    pub(crate) fn new(value: impl FnMut(Part) -> T) -> Self {
        Self(Part::ALL.map(value))
    }

    pub(crate) fn map<U>(self, change: impl FnMut(T) -> U) -> ByPart<U> {
        ByPart(self.0.map(change))
    }
}

impl ByPart<usize> {
    pub(crate) fn sum(&self) -> usize {
        self.0.iter().sum()
    }
}

#[expect(
    clippy::indexing_slicing,
    clippy::as_conversions,
    reason = "`Part::ALL` has the parts in their order"
)]
impl<T> Index<Part> for ByPart<T> {
    type Output = T;

    fn index(&self, index: Part) -> &T {
        &self.0[index as usize]
    }
}

#[expect(
    clippy::indexing_slicing,
    clippy::as_conversions,
    reason = "`Part::ALL` has the parts in their order"
)]
impl<T> IndexMut<Part> for ByPart<T> {
    fn index_mut(&mut self, index: Part) -> &mut T {
        &mut self.0[index as usize]
    }
}

/// How the latest log entry has changed the size of each part.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub(crate) struct Growth {
    pub(crate) bytes: ByPart<isize>,
    /// What all entries up to this one have freed since the server started.
    pub(crate) freed: ByPart<usize>,
}

impl Growth {
    /// Notes an entry that has changed the sizes from `before` to `after`.
    pub(crate) fn advance(&mut self, before: ByPart<usize>, after: ByPart<usize>) {
        self.bytes = ByPart::new(|it| after[it].wrapping_sub(before[it]).cast_signed());
        self.freed = ByPart::new(|it| self.freed[it] + before[it].saturating_sub(after[it]));
    }

    /// Notes that a backup or a snapshot has replaced a state of these sizes. Nobody has added what is
    /// in the new one.
    pub(crate) fn replace(&mut self, before: ByPart<usize>) {
        self.advance(before, ByPart::default());
    }
}
