//! A limit on connections at which a new one ends the oldest. If the new one were turned away instead,
//! a program that leaks connections would take them all.

use std::collections::VecDeque;

use tokio::sync::oneshot;

/// The open connections, each with a label by which [`Self::end_oldest`] can spare it.
#[derive(Debug)]
pub struct OldestFirst<Label = ()> {
    open: VecDeque<(Label, oneshot::Sender<()>)>,
    max: usize,
}

impl OldestFirst {
    /// Counts a connection until the result is dropped. The result completes when it has to end.
    pub fn add(&mut self) -> oneshot::Receiver<()> {
        self.add_labelled(())
    }
}

impl<Label> OldestFirst<Label> {
    pub const fn new(max: usize) -> Self {
        let open = VecDeque::new();
        Self { open, max }
    }

    /// Whether the next connection ends another.
    pub fn is_full(&mut self) -> bool {
        if self.open.len() >= self.max {
            self.open.retain(|(_, end)| !end.is_closed());
        }
        self.open.len() >= self.max
    }

    /// Like [`OldestFirst::add`], with a label.
    pub fn add_labelled(&mut self, label: Label) -> oneshot::Receiver<()> {
        // Otherwise, a large limit would keep that many entries of closed connections.
        while self.open.pop_front_if(|(_, end)| end.is_closed()).is_some() {}
        if self.is_full() {
            self.end_oldest(|_| true);
        }
        let (sender, receiver) = oneshot::channel();
        self.open.push_back((label, sender));
        receiver
    }

    /// Ends the oldest connection whose label `may_end`, and returns whether there was one.
    pub fn end_oldest(&mut self, may_end: impl Fn(&Label) -> bool) -> bool {
        while let Some(at) = self.open.iter().position(|(label, _)| may_end(label)) {
            let removed = self.open.remove(at);
            if removed.is_some_and(|(_, end)| end.send(()).is_ok()) {
                return true;
            }
        }
        false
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

    #[test]
    fn closed_connections_are_forgotten_below_the_limit() {
        let mut all = OldestFirst::new(usize::MAX);
        (0..100).for_each(|_| drop(all.add()));
        assert_eq!(all.open.len(), 1);
        assert!(!all.end_oldest(|()| true));
    }
}
