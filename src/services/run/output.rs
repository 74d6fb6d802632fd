//! Captures a program's output. If the output is too long, only its end is kept.

use std::collections::VecDeque;

/// A bounded buffer for a check's output. When it is full, it discards the oldest bytes.
#[derive(Debug)]
pub(super) struct Tail {
    kept: VecDeque<u8>,
    max: usize,
    total: usize,
}

impl Tail {
    pub(super) const fn new(max: usize) -> Self {
        Self {
            kept: VecDeque::new(),
            max,
            total: 0,
        }
    }

    pub(super) fn push(&mut self, bytes: &[u8]) {
        self.total = self.total.saturating_add(bytes.len());
        self.kept.extend(bytes);
        let surplus = self.kept.len().saturating_sub(self.max);
        drop(self.kept.drain(..surplus));
    }

    /// The kept bytes as text.
    pub(super) fn text(&self) -> String {
        let (first, second) = self.kept.as_slices();
        String::from_utf8_lossy(&[first, second].concat()).into_owned()
    }

    /// The retained output, preceded by Consul's truncation notice if any bytes were dropped.
    pub(super) fn text_with_count(&self) -> String {
        let text = self.text();
        if self.total <= self.max {
            return text;
        }
        format!("Captured {} of {} bytes\n...\n{text}", self.max, self.total)
    }
}
