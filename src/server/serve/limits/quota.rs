//! Measures at the leader what a write would add to the state, and applies [`Thresholds`] to it.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use quorate_api::{NodeError, ROW_BYTES, Workers};
use quorate_base::host::lock;
use quorate_base::types::bytes;
use quorate_state::limits::callers::Callers;
use quorate_state::limits::memory::MEMORY_PER_QUOTA;
use quorate_state::limits::quota::{Exceeded, TOP_WRITER_PERCENT, Thresholds};
use quorate_state::limits::{Caller, CallerId, Class, Rule};
use quorate_state::operator_limits::SmallServer;
use quorate_state::parts::{Growth, Part};
use quorate_state::{Command, State, memory_of};

/// With its indexes, no command adds more to the state than this many times its own size.
const GROWTH_MAX: usize = 8;

/// The quota at one server.
#[derive(Debug)]
pub(crate) struct Quota {
    /// The bytes of memory that most servers may use.
    pub(super) memory: AtomicUsize,
    /// The smallest server, which may be down.
    pub(super) smallest: Mutex<Option<SmallServer>>,
    pub(super) callers: Mutex<Callers>,
    in_flight: Mutex<InFlight>,
    thresholds: Mutex<Option<Thresholds>>,
    workers: Workers,
}

/// The bytes of the commands that were admitted, and are not applied yet.
#[derive(Debug, Default)]
struct InFlight {
    total: usize,
    /// By caller and class.
    by_caller: BTreeMap<CallerId, usize>,
}

/// Counts a command as in flight until it is dropped.
pub(crate) struct Pending<'a> {
    quota: &'a Quota,
    caller: Option<Caller<'a>>,
    id: CallerId,
    bytes: usize,
}

impl Pending<'_> {
    /// Counts what the command has added for its caller.
    pub(crate) fn applied(self, growth: Growth) {
        if let Some(caller) = self.caller.filter(|_| growth != Growth::default()) {
            lock(&self.quota.callers).count_growth(caller, growth);
        }
    }

    fn hold(mut self, in_flight: &mut InFlight, bytes: usize) -> Self {
        self.bytes = bytes;
        in_flight.total += bytes;
        *in_flight.by_caller.entry(self.id).or_default() += bytes;
        self
    }
}

impl Drop for Pending<'_> {
    fn drop(&mut self) {
        let mut in_flight = lock(&self.quota.in_flight);
        in_flight.total -= self.bytes;
        if let Some(own) = in_flight
            .by_caller
            .remove(&self.id)
            .filter(|own| *own > self.bytes)
        {
            in_flight.by_caller.insert(self.id, own - self.bytes);
        }
    }
}

impl Quota {
    pub(crate) fn new(workers: Workers) -> Self {
        Self {
            memory: workers.memory().into(),
            smallest: Mutex::default(),
            callers: Mutex::default(),
            in_flight: Mutex::default(),
            thresholds: Mutex::default(),
            workers,
        }
    }

    /// The quota in bytes.
    pub(crate) fn of(&self, state: &State) -> usize {
        let limits = state.limits();
        let usual = self.memory.load(Ordering::Relaxed);
        let small = limits
            .small_server
            .as_ref()
            .map_or(usual, |server| server.memory);
        limits
            .quota
            .unwrap_or_else(|| usual.min(small) / MEMORY_PER_QUOTA)
    }

    pub(super) fn thresholds(&self, state: &State) -> Thresholds {
        let quota = self.of(state);
        let mut known = lock(&self.thresholds);
        let initial_bytes = match *known {
            Some(known) if known.quota == quota => known.initial_bytes.min(state.bytes()),
            _ => state.bytes(),
        };
        *known.insert(Thresholds {
            quota,
            initial_bytes,
        })
    }

    /// Puts the reserve on top of the state, after it has grown without regard to the quota.
    pub(crate) fn renew_reserve(&self) {
        lock(&self.thresholds).take();
    }

    /// Checks that there is room for a command, beside `other_bytes` that are not in the state.
    /// Without a caller, the write is this server's own.
    pub(crate) async fn admit<'a>(
        &'a self,
        state: Arc<State>,
        command: &Command,
        caller: Option<Caller<'a>>,
        other_bytes: usize,
    ) -> Result<Pending<'a>, NodeError> {
        let class = Class::of_command(command, Some(&state));
        // Long outputs of failing checks make nobody a top writer.
        let caller = caller.filter(|_| class != Class::Health);
        let id = caller.map_or_default(Caller::id).in_class(class);
        let pending = Pending {
            quota: self,
            caller,
            id,
            bytes: 0,
        };
        if !command.counts_towards_quota() {
            return Ok(pending);
        }
        let thresholds = self.thresholds(&state);
        let used = state.bytes() + other_bytes;
        {
            let size = memory_of(command);
            let mut in_flight = lock(&self.in_flight);
            if used + (in_flight.total + size) * GROWTH_MAX
                <= thresholds.percent(TOP_WRITER_PERCENT)
            {
                return Ok(pending.hold(&mut in_flight, size));
            }
        }
        let growth = Box::pin(self.dry_run(Arc::clone(&state), command.clone())).await?;
        let Ok(size @ 1..) = usize::try_from(growth.sum()) else {
            return Ok(pending);
        };
        let mut in_flight = lock(&self.in_flight);
        let added = caller.map_or(0, |caller| {
            let added = lock(&self.callers).added(caller.id());
            let grown = Part::ALL.into_iter().filter(|part| growth[*part] > 0);
            let applied = grown.map(|part| added[part]).max().unwrap_or(0);
            applied + in_flight.by_caller.get(&id).unwrap_or(&0)
        });
        let used = used + in_flight.total;
        let Err(exceeded) = thresholds.check(class, added, used + size) else {
            return Ok(pending.hold(&mut in_flight, size));
        };
        drop(in_flight);
        if let Some(caller) = caller {
            lock(&self.callers).count_refused(caller, size, thresholds.top_writer_bytes());
        }
        let why = explain(exceeded, class, used + size, thresholds.quota, &state);
        Err(self.workers.refusals().refuse(exceeded.rule, &why))
    }

    /// Applies a command to a copy of the state, which shares all unchanged data.
    async fn dry_run(&self, state: Arc<State>, command: Command) -> Result<Growth, NodeError> {
        let work = ROW_BYTES * state.rows_written(&command, Workers::ROWS_MAX);
        let measure = move || Ok(state.after(&command).sizes().since(state.sizes()));
        self.workers.run(work, measure).await
    }
}

fn explain(exceeded: Exceeded, class: Class, needed: usize, quota: usize, state: &State) -> String {
    let what = match class {
        _ if exceeded.rule == Rule::TopWriter => "callers that have lately added much",
        Class::Data => "keys, prepared queries and events",
        Class::Record => "nodes, services, sessions, locks and ACL objects",
        Class::Health | Class::Vital => "all writes",
    };
    let cause = if state.limits().lowered_for().is_some() {
        ", which is so low because one server has less memory than the others"
    } else {
        ""
    };
    let [needed, limit, quota] = [needed, exceeded.limit, quota].map(bytes::format);
    format!(
        "the state would take {needed}, and {what} stop at {limit} of the quota of {quota}{cause}. \
         `quorate operator limits show` lists what takes the room; delete some of it, or raise the quota \
         with `quorate operator limits set -quota=SIZE`"
    )
}

#[cfg(test)]
mod tests {
    use quorate_state::testing::{after, on_node, set};

    use super::*;

    const QUOTA: usize = 10 << 20;

    fn quota() -> Quota {
        let quota = Quota::new(Workers::default());
        quota
            .memory
            .store(QUOTA * MEMORY_PER_QUOTA, Ordering::Relaxed);
        quota
    }

    fn state_of(bytes: usize) -> Arc<State> {
        after(&[set("full", &"x".repeat(bytes), None)]).into()
    }

    #[tokio::test]
    async fn writes_in_flight_make_a_top_writer() {
        let quota = quota();
        let state = state_of(8 << 20);
        let key = set("new", &"x".repeat(100 << 10), None);
        let admit = |node| quota.admit(Arc::clone(&state), &key, Some(Caller::new("a", node)), 0);
        let mut admitted = Vec::new();
        for _ in 0..20 {
            admitted.extend(admit("web1").await);
        }
        assert_eq!(admitted.len(), 3);
        assert!(admit("web2").await.is_ok());
    }

    #[tokio::test]
    async fn state_that_has_grown_past_the_quota_gets_room_for_nodes_but_not_for_keys() {
        let quota = quota();
        let admits = async |bytes, command: Command| {
            quota
                .admit(state_of(bytes), &command, None, 0)
                .await
                .is_ok()
        };
        let node = || on_node("a", None, Vec::new());
        assert!(admits(0, node()).await);
        assert!(!admits(QUOTA * 2, node()).await);
        quota.renew_reserve();
        assert!(admits(QUOTA * 2, node()).await);
        assert!(!admits(QUOTA * 2, set("new", "", None)).await);
        assert!(admits(QUOTA * 2, set("full", "shorter", None)).await);
    }
}
