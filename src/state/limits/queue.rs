//! A queue in which nobody waits until its capacity is used up, and callers then take turns.

use std::collections::{BTreeMap, VecDeque};

use super::CallerId;

/// The part of a queue's capacity that one request uses.
#[derive(Debug, Clone, Copy)]
pub struct Claim {
    pub caller: CallerId,
    /// At least 1.
    pub cost: usize,
}

/// Whether a full queue still admits a caller that has nothing in progress.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FirstRequest {
    Starts,
    /// For a resource that cannot be overbooked, such as threads.
    Waits,
}

/// A waiting request, with the handle that wakes it.
#[derive(Debug)]
pub struct Waiter<W> {
    pub claim: Claim,
    pub wake: W,
}

#[derive(Debug)]
pub struct Queue<W> {
    capacity: usize,
    first_request: FirstRequest,
    used: usize,
    used_by: BTreeMap<CallerId, usize>,
    waiting: BTreeMap<CallerId, VecDeque<Waiter<W>>>,
    /// The callers in `waiting`, in the order of their next turn.
    turns: VecDeque<CallerId>,
}

impl<W> Queue<W> {
    pub const fn new(capacity: usize, first_request: FirstRequest) -> Self {
        Self {
            capacity,
            first_request,
            used: 0,
            used_by: BTreeMap::new(),
            waiting: BTreeMap::new(),
            turns: VecDeque::new(),
        }
    }

    /// Starts a request if it need not wait. The last request may exceed the capacity, so that one
    /// of any size can run.
    pub fn try_start(&mut self, claim: Claim) -> bool {
        let may_start = self.may_start(claim.caller);
        if may_start {
            self.start(claim);
        }
        may_start
    }

    /// Adds a request that could not start.
    pub fn wait(&mut self, waiter: Waiter<W>) {
        let line = self.waiting.entry(waiter.claim.caller).or_default();
        if line.is_empty() {
            self.turns.push_back(waiter.claim.caller);
        }
        line.push_back(waiter);
    }

    /// Ends a request, and returns the waiting ones that have started in its place.
    pub fn end(&mut self, Claim { caller, cost }: Claim) -> Vec<Waiter<W>> {
        self.used -= cost;
        if let Some(used) = self.used_by.remove(&caller).filter(|used| *used > cost) {
            self.used_by.insert(caller, used - cost);
        }
        let mut started = Vec::new();
        while self.used < self.capacity
            && let Some(next) = self.turns.pop_front()
        {
            started.extend(self.start_next_of(next));
        }
        if self.waiting.contains_key(&caller) && self.may_start(caller) {
            self.turns.retain(|other| *other != caller);
            started.extend(self.start_next_of(caller));
        }
        started
    }

    fn may_start(&self, caller: CallerId) -> bool {
        self.used < self.capacity
            || (self.first_request == FirstRequest::Starts && !self.used_by.contains_key(&caller))
    }

    fn start(&mut self, claim: Claim) {
        self.used += claim.cost;
        *self.used_by.entry(claim.caller).or_default() += claim.cost;
    }

    fn start_next_of(&mut self, caller: CallerId) -> Option<Waiter<W>> {
        let mut line = self.waiting.remove(&caller)?;
        let waiter = line.pop_front()?;
        if !line.is_empty() {
            self.waiting.insert(caller, line);
            self.turns.push_back(caller);
        }
        self.start(waiter.claim);
        Some(waiter)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn claim(caller: u64, cost: usize) -> Claim {
        Claim {
            caller: CallerId(caller),
            cost,
        }
    }

    #[test]
    fn caller_gets_all_the_capacity_that_others_do_not_use() {
        let mut queue = Queue::<()>::new(100, FirstRequest::Starts);
        assert!(queue.try_start(claim(1, 1)));
        assert_eq!(
            (0..200).filter(|_| queue.try_start(claim(2, 1))).count(),
            99
        );
    }

    #[test]
    fn callers_take_turns_in_a_full_queue() {
        let mut queue = Queue::new(1, FirstRequest::Waits);
        let mut running = claim(1, 1);
        assert!(queue.try_start(running));
        for caller in [1, 1, 1, 2, 2, 3] {
            assert!(!queue.try_start(claim(caller, 1)));
            queue.wait(Waiter {
                claim: claim(caller, 1),
                wake: caller,
            });
        }
        let mut order = Vec::new();
        while let Some(next) = queue.end(running).pop() {
            running = next.claim;
            order.push(next.wake);
        }
        assert_eq!(order, [1, 2, 3, 1, 2, 1]);
        assert!(queue.used_by.is_empty() && queue.waiting.is_empty());
    }

    #[test]
    fn every_caller_can_have_one_request_in_a_queue_that_stays_full() {
        let mut queue = Queue::new(10, FirstRequest::Starts);
        assert!(queue.try_start(claim(1, 1_000)));
        assert!(queue.try_start(claim(2, 1)));
        assert!(!queue.try_start(claim(2, 1)));
        queue.wait(Waiter {
            claim: claim(2, 1),
            wake: (),
        });
        assert_eq!(queue.end(claim(2, 1)).len(), 1);
    }
}
