//! Decides whether an agent has memory for one more large value.
//!
//! A blocking query or a slow reader can hold a value for minutes, so taking turns would not make
//! room for other callers. Each caller may take half of what the others leave instead.

use std::collections::BTreeMap;

use super::CallerId;

/// The forms in which a read holds memory, often at the same time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Form {
    /// What a server has computed.
    Result,
    /// Encoded bytes that are being sent or received.
    Response,
    /// The request itself, while it waits for a change.
    Waiting,
}

/// Where a value is counted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Account {
    Caller(CallerId),
    /// One value at a time may exceed the budget, so that everything can be read.
    Overflow(Form),
}

/// A value that is counted.
#[derive(Debug, Clone, Copy)]
pub struct Held {
    pub(crate) account: Account,
    pub bytes: usize,
}

#[derive(Debug)]
pub struct Budget {
    max: usize,
    /// The bytes of all callers, without the overflow.
    total: usize,
    accounts: BTreeMap<Account, usize>,
}

impl Budget {
    pub const fn new(max: usize) -> Self {
        Self {
            max,
            total: 0,
            accounts: BTreeMap::new(),
        }
    }

    /// Counts a value if there is room for it. `replaced` is about to be dropped, and leaves its room.
    pub fn reserve(
        &mut self,
        caller: CallerId,
        form: Form,
        bytes: usize,
        replaced: Option<Held>,
    ) -> Option<Held> {
        if let Some(old) = replaced {
            self.resize(old, 0);
        }
        let account = self.account_for(caller, form, bytes);
        let new = account.map(|account| Held { account, bytes });
        for held in replaced.into_iter().chain(new) {
            self.resize(Held { bytes: 0, ..held }, held.bytes);
        }
        new
    }

    fn account_for(&self, caller: CallerId, form: Form, bytes: usize) -> Option<Account> {
        let own = self
            .accounts
            .get(&Account::Caller(caller))
            .copied()
            .unwrap_or(0);
        let left_by_others = self.max.saturating_sub(self.total - own);
        if own.saturating_add(bytes) <= left_by_others / 2 {
            return Some(Account::Caller(caller));
        }
        let overflow = Account::Overflow(form);
        (!self.accounts.contains_key(&overflow)).then_some(overflow)
    }

    /// Changes the size of a value, even beyond the budget. A size of 0 frees it.
    pub fn resize(&mut self, held: Held, bytes: usize) {
        let sum = self.accounts.remove(&held.account).unwrap_or(0) - held.bytes + bytes;
        if sum > 0 {
            self.accounts.insert(held.account, sum);
        }
        if let Account::Caller(_) = held.account {
            self.total = self.total - held.bytes + bytes;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_caller_takes_half_of_what_is_left_beside_one_value_of_any_size() {
        let mut budget = Budget::new(100);
        let mut reserve =
            |caller, bytes| budget.reserve(CallerId(caller), Form::Response, bytes, None);
        assert!(reserve(1, 1_000).is_some());
        assert!(reserve(2, 1_000).is_none());
        let taken = [1, 2, 3].map(|caller| (0..100).filter_map(|_| reserve(caller, 1)).count());
        assert_eq!(taken, [50, 25, 12]);
    }

    #[test]
    fn value_may_replace_its_predecessor_only_while_no_older_one_is_held() {
        let mut budget = Budget::new(10);
        let reserve = |budget: &mut Budget, old| budget.reserve(CallerId(1), Form::Result, 20, old);
        let first = reserve(&mut budget, None).unwrap();
        let second = reserve(&mut budget, Some(first)).unwrap();
        assert!(reserve(&mut budget, Some(second)).is_none());
        budget.resize(first, 0);
        assert!(reserve(&mut budget, Some(second)).is_some());
    }
}
