//! A limit on connections at which a new one ends the oldest. If the new one were turned away instead,
//! a program that leaks connections would take them all.

use std::collections::VecDeque;

use tokio::sync::oneshot;

#[derive(Debug)]
pub(crate) struct OldestFirst {
    open: VecDeque<oneshot::Sender<()>>,
    max: usize,
}

impl OldestFirst {
    pub(crate) const fn new(max: usize) -> Self {
        let open = VecDeque::new();
        Self { open, max }
    }

    /// Whether the next connection ends another.
    pub(crate) fn is_full(&mut self) -> bool {
        if self.open.len() >= self.max {
            self.open.retain(|it| !it.is_closed());
        }
        self.open.len() >= self.max
    }

    /// Counts a connection until the result is dropped. The result completes when it has to end.
    pub(crate) fn add(&mut self) -> oneshot::Receiver<()> {
        if self.is_full() {
            self.open.pop_front();
        }
        let (sender, receiver) = oneshot::channel();
        self.open.push_back(sender);
        receiver
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[test]
    fn new_connection_ends_the_oldest_only_at_the_limit() {
        let mut all = OldestFirst::new(2);
        let mut oldest = all.add();
        drop(all.add());
        let second = all.add();
        assert!((&mut oldest).now_or_never().is_none());
        let third = all.add();
        let ended = [oldest, second, third].map(|it| it.now_or_never().is_some());
        assert_eq!(ended, [true, false, false]);
    }
}
