//! The result of a read, shared by all callers together with its encodings.

use std::any::TypeId;
use std::sync::{Arc, Mutex, OnceLock, Weak};
use std::time::Duration;

use bytes::Bytes;
use quorate_base::acl::{Authorizer, Kind, Object, Rule};
use quorate_base::host::lock;
use quorate_base::types::bytes::format;
use quorate_base::types::encoded_len;
use quorate_state::acl::View;
use quorate_state::limits::budget::Form;
use quorate_state::{AclObjects, Answer, Applied, PreparedAnswer, State, memory_of, memory_up_to};
use tokio::sync::OnceCell;

use super::budget::Reservation;
use super::selection::Data;
use super::{INLINE_BYTES_MAX, NodeError, ROW_BYTES, Selection, Workers, allocate};

/// How long a large encoding is kept for further callers. The watchers of one change arrive within
/// this time; afterwards a result that is only watched holds no large buffer.
const LARGE_LIFETIME: Duration = Duration::from_secs(2);

/// Names an encoding: the type of the function that makes it, and a variant such as `?pretty`.
type Encoding = (TypeId, bool);

/// An encoding that the first caller makes and the others wait for.
type Cell = Arc<OnceCell<Bytes>>;

/// The result of a [`Selection`].
#[derive(Debug)]
pub struct Selected {
    pub(super) data: Data,
    is_filtered: bool,
    /// A rule that would have shown more. It is not sent to other agents.
    pub missing: Option<Rule>,
    /// The size of `data` on the wire. Measuring a result that is too large would take long.
    size: OnceLock<usize>,
    /// About how much memory `data` takes.
    data_bytes: OnceLock<usize>,
    encodings: Mutex<Vec<(Encoding, Cell)>>,
    reservation: OnceLock<Reservation>,
}

impl Selected {
    pub(super) fn new(data: Data, is_filtered: bool) -> Arc<Self> {
        let new = Self::with(data, is_filtered, None);
        // Measured now, because a large result is decoded on a worker's thread.
        new.size();
        new
    }

    /// A result that was computed through `view`.
    pub(super) fn seen(data: Data, view: &View<'_>) -> Arc<Self> {
        Self::with(data, view.is_filtered(), view.missing())
    }

    fn with(data: Data, is_filtered: bool, missing: Option<Rule>) -> Arc<Self> {
        Arc::new(Self {
            size: OnceLock::new(),
            data_bytes: OnceLock::new(),
            data,
            is_filtered,
            missing,
            encodings: Mutex::default(),
            reservation: OnceLock::new(),
        })
    }

    /// Runs `selection` on a server's state. The memory of a large result counts until it is dropped.
    /// A result that shows the same as `old` stays the same object, so that waiting reads compare only
    /// pointers, and its encodings remain.
    ///
    /// # Errors
    /// Those of [`Selection::run`]; the result is too large, or those of other reads leave no room.
    pub fn compute(
        selection: &Selection,
        state: &State,
        authorizer: Option<&Authorizer>,
        workers: &Workers,
        old: Option<&Arc<Self>>,
    ) -> Result<Arc<Self>, NodeError> {
        let replaced = old.and_then(|it| it.reservation.get());
        let reserve = |bytes| workers.reserve_as(Form::Result, bytes, replaced);
        // Half of the default quota. An operator who raises the quota raises this limit with it.
        let most = (workers.memory() / 8).max(state.limits().quota.unwrap_or_default() / 2);
        let rows = selection.rows_copied(state, authorizer, most / ROW_BYTES + 1);
        let planned = rows.saturating_mul(ROW_BYTES);
        if planned > most {
            return Err(too_large(selection, most));
        }
        let is_large = planned > INLINE_BYTES_MAX;
        let planned = is_large.then(|| reserve(planned)).transpose()?;
        let new = selection.run(state, authorizer)?;
        drop(planned);
        // A node or service is shared here, but is repeated in every encoding of the result.
        let max = if selection.returns_keys() {
            usize::MAX
        } else {
            most.max(state.bytes())
        };
        let memory = new.memory(max).ok_or_else(|| too_large(selection, max))?;
        let is_large = new.size() > INLINE_BYTES_MAX || is_large;
        if let Some(same) = old.filter(|it| it.equals(&new)) {
            return Ok(Arc::clone(same));
        }
        if is_large {
            let reservation = reserve(memory)?;
            new.reservation.get_or_init(|| reservation);
        }
        Ok(new)
    }

    /// About how many bytes a computed result takes, or `None` if that is more than `max`.
    fn memory(&self, max: usize) -> Option<usize> {
        match &self.data {
            // The values are shared with the state.
            Data::Answer(Answer::Locked(keys)) => {
                Some(keys.iter().map(|it| ROW_BYTES + it.entry.key.len()).sum())
            }
            data => memory_up_to(data, max),
        }
    }

    /// The same result with the addresses for other datacenters.
    pub fn translated(self: Arc<Self>) -> Arc<Self> {
        let is_filtered = self.is_filtered;
        let mut data = Arc::try_unwrap(self).map_or_else(|it| it.data.clone(), |it| it.data);
        if let Data::Answer(answer) = &mut data {
            super::wan::translate(answer);
        }
        Self::new(data, is_filtered)
    }

    /// The same result without expired tokens, which may be stored for days (ADR 37).
    pub fn without_expired(self: Arc<Self>, now_ms: impl FnOnce() -> u64) -> Arc<Self> {
        let Data::Answer(Answer::Acl(AclObjects(all))) = &self.data else {
            return self;
        };
        let now_ms = now_ms();
        if !all.iter().any(|it| it.is_expired(now_ms)) {
            return self;
        }
        // Any other object is a role or policy of the one token that was asked for.
        let is_shown = |it: &&Object| it.kind() == Kind::Token && !it.is_expired(now_ms);
        let shown = AclObjects(all.iter().filter(is_shown).cloned().collect());
        Self::new(Data::Answer(Answer::Acl(shown)), self.is_filtered)
    }

    /// Whether ACLs hid something.
    pub const fn is_filtered(&self) -> bool {
        self.is_filtered
    }

    /// A copy of the result of a plain query.
    pub fn answer(&self) -> Option<Answer> {
        match &self.data {
            Data::Answer(answer) => Some(answer.clone()),
            _ => None,
        }
    }

    /// The index of the first key in the result, if there is one.
    pub fn modify_index(&self) -> Option<u64> {
        match &self.data {
            Data::Answer(Answer::Locked(keys)) => Some(keys.first()?.entry.modify_index.max(1)),
            _ => None,
        }
    }

    /// The size on the wire, in bytes.
    pub fn size(&self) -> usize {
        *self.size.get_or_init(|| encoded_len(&self.data))
    }

    /// About how much memory the result takes now, with its encodings.
    pub(super) fn held_bytes(&self) -> usize {
        let data = *self.data_bytes.get_or_init(|| memory_of(&self.data));
        let encodings = lock(&self.encodings);
        let encoded = encodings.iter().filter_map(|(_, cell)| cell.get());
        data + encoded.map(Bytes::len).sum::<usize>()
    }

    /// Whether the result is an empty list, or nothing. That takes two tags and a zero.
    pub fn is_empty(&self) -> bool {
        self.size() <= 3
    }

    /// Whether `stricter`, the same read with fewer rights, is emptied or refused, or lacks all
    /// services of a node or a result of a transaction. A list that only gets shorter does not count.
    pub fn is_lost_in(&self, stricter: &Self) -> bool {
        let count = |it: &Self| match &it.data {
            Data::Answer(Answer::Txn(Applied::Txn(done))) => done.results.len(),
            Data::Answer(Answer::Prepared(PreparedAnswer(Ok(found)))) => {
                usize::from(!found.queries.is_empty()) + usize::from(!found.instances.is_empty())
            }
            Data::Answer(Answer::Prepared(PreparedAnswer(Err(_)))) => 0,
            Data::Answer(Answer::NodeItems(Some(node))) => {
                1 + usize::from(!node.services.is_empty())
            }
            _ => usize::from(!it.is_empty()),
        };
        count(stricter) < count(self)
    }

    /// Whether both results show the same.
    pub(crate) fn equals(&self, other: &Self) -> bool {
        (self.size(), self.is_filtered) == (other.size(), other.is_filtered)
            && self.data == other.data
    }

    /// Decodes the result of [`Self::to_wire`] on an agent with this much `memory`.
    pub fn from_wire(bytes: &[u8], memory: usize) -> Result<Arc<Self>, NodeError> {
        let ((data, is_filtered), data_bytes) = super::decoding::decode(bytes, memory)?;
        let new = Self::new(data, is_filtered);
        new.data_bytes.get_or_init(|| data_bytes);
        Ok(new)
    }

    /// Encodes the result for another agent.
    pub async fn to_wire(self: &Arc<Self>, workers: &Workers) -> Result<Bytes, NodeError> {
        let (size, is_filtered) = (self.size(), self.is_filtered);
        let encode = move |data: &Data| {
            let encoded = postcard::to_extend(&(data, is_filtered), allocate(size + 1)?);
            encoded.map_err(|error| NodeError::Failed(format!("cannot encode the result: {error}")))
        };
        self.encode(workers, false, encode).await
    }

    /// Runs `encode` once for all callers that pass the same closure and `variant`. So what the
    /// closure returns may depend on nothing else but the data.
    pub(super) async fn encode<F>(
        self: &Arc<Self>,
        workers: &Workers,
        variant: bool,
        encode: F,
    ) -> Result<Bytes, NodeError>
    where
        F: FnOnce(&Data) -> Result<Vec<u8>, NodeError> + Send + 'static,
    {
        if Arc::strong_count(self) == 1 && self.size() <= INLINE_BYTES_MAX {
            return encode(&self.data).map(Bytes::from);
        }
        let name = (TypeId::of::<F>(), variant);
        let make = || {
            let own = Arc::clone(self);
            Box::pin(async move {
                let encode = move || {
                    let mut buffer = encode(&own.data)?;
                    // The cache may keep the buffer for hours.
                    buffer.shrink_to_fit();
                    Ok(buffer)
                };
                let bytes = workers.encode(self.size(), encode).await?;
                if self.size() > INLINE_BYTES_MAX {
                    tokio::spawn(expire(Arc::downgrade(self), name));
                }
                Ok(bytes)
            })
        };
        self.cell(name).get_or_try_init(make).await.cloned()
    }

    fn cell(&self, name: Encoding) -> Cell {
        let mut encodings = lock(&self.encodings);
        if let Some((_, cell)) = encodings.iter().find(|(own, _)| *own == name) {
            return Arc::clone(cell);
        }
        let cell = Arc::default();
        encodings.push((name, Arc::clone(&cell)));
        cell
    }
}

async fn expire(selected: Weak<Selected>, name: Encoding) {
    tokio::time::sleep(LARGE_LIFETIME).await;
    if let Some(selected) = selected.upgrade() {
        lock(&selected.encodings).retain(|(own, _)| *own != name);
    }
}

/// The error for a result that would take more than `most` bytes.
fn too_large(selection: &Selection, most: usize) -> NodeError {
    let what = if selection.returns_keys() {
        format!(
            "the prefix has more than {} keys; read it in parts",
            most / ROW_BYTES
        )
    } else {
        format!(
            "the result would take more than {}; each instance repeats its node and that node's \
             checks, and each check its service, so deregister some",
            format(most)
        )
    };
    NodeError::Invalid(format!(
        "too large for one read with this server's memory: {what}. More memory raises this limit, \
         and so does a higher quota (`quorate operator limits set -quota=SIZE`)"
    ))
}

#[cfg(test)]
mod tests {
    use quorate_base::types::Health;
    use quorate_state::operator_limits::{Change, LimitsCommand};
    use quorate_state::testing::{after, check, on_node, service, set};
    use quorate_state::{ChecksOf, Command, Query};

    use super::*;
    use crate::ErrorKind;

    /// A state with this many keys below `app/k/`.
    fn keys(count: usize) -> State {
        let key = |n| set(&format!("app/k/{n}"), "", None);
        after(&(0..count).map(key).collect::<Vec<_>>())
    }

    fn tree(
        state: &State,
        workers: &Workers,
        old: Option<&Arc<Selected>>,
    ) -> Result<Arc<Selected>, NodeError> {
        let prefix = "app/".to_owned();
        let selection = Selection::plain(Query::Tree { prefix });
        Selected::compute(&selection, state, None, workers, old)
    }

    #[test]
    fn recursive_read_returns_one_key_for_each_2_kib_of_memory() {
        let workers = Workers::with_memory(500 << 11);
        tree(&keys(500), &workers, None).unwrap();
        let refused = tree(&keys(501), &workers, None).unwrap_err();
        assert_eq!(refused.kind(), ErrorKind::Invalid);
    }

    #[test]
    fn higher_quota_lets_a_recursive_read_return_more_keys() {
        let workers = Workers::with_memory(500 << 11);
        let read = |count, quota| {
            let change = LimitsCommand(Box::new(Change::Quota(Some(quota))));
            tree(
                &keys(count).after(&Command::SetLimits(change)),
                &workers,
                None,
            )
        };
        read(600, 600 << 9).unwrap();
        read(601, 600 << 9).unwrap_err();
        read(500, 1).unwrap();
    }

    /// Reads on a server with 1 MiB of memory.
    fn read(state: &State, query: Query) -> Result<Arc<Selected>, NodeError> {
        let (selection, workers) = (Selection::plain(query), Workers::with_memory(1 << 20));
        Selected::compute(&selection, state, None, &workers, None)
    }

    fn health_of_app() -> Query {
        let service = Some("app".to_owned());
        Query::Instances { service }
    }

    #[test]
    fn instances_that_repeat_many_checks_of_their_node_are_refused_before_they_are_copied() {
        let register = |n: usize| {
            let id = n.to_string();
            on_node(
                "a",
                service(&id, "app"),
                vec![check(&id, "", Health::Warning)],
            )
        };
        let state = |count| after(&(0..count).map(register).collect::<Vec<_>>());
        read(&state(5), health_of_app()).unwrap();
        let state = state(50);
        for query in [health_of_app(), Query::Instances { service: None }] {
            let rows = state.rows_copied(&query, &View::default(), usize::MAX);
            assert_eq!(rows, 49 * 50);
            assert_eq!(read(&state, query).unwrap_err().kind(), ErrorKind::Invalid);
        }
        assert!(state.rows_read(&health_of_app(), usize::MAX) > 50 * 50);
        let summary = read(&state, Query::ServiceNames).unwrap().answer();
        let Some(Answer::Services(summary)) = summary else {
            panic!("{summary:?}");
        };
        assert_eq!(summary[0].instances, [(Health::Warning, 50)].into());
    }

    #[test]
    fn checks_that_repeat_a_large_service_are_refused() {
        let mut large = service("app", "app").unwrap();
        large.tags = vec!["x".repeat(20_000)];
        let checks = |count: usize| {
            let ids = (0..count).map(|n| check(&n.to_string(), "app", Health::Passing));
            after(&[on_node("a", Some(large.clone()), ids.collect())])
        };
        for query in [health_of_app(), Query::Checks(ChecksOf::State(None))] {
            read(&checks(2), query.clone()).unwrap();
            let refused = read(&checks(20), query).unwrap_err();
            assert_eq!(refused.kind(), ErrorKind::Invalid);
        }
    }

    #[test]
    fn results_are_refused_until_held_ones_are_dropped() {
        let (workers, state) = (Workers::with_memory(1 << 20), keys(500));
        let results = std::iter::repeat_with(|| tree(&state, &workers, None));
        let mut held: Vec<_> = results.take(10).map_while(Result::ok).collect();
        let refused = tree(&state, &workers, None).unwrap_err();
        assert_eq!(refused.kind(), ErrorKind::Overloaded);
        tree(&keys(499), &workers, held.last()).unwrap();
        held.pop();
        tree(&state, &workers, None).unwrap();
    }
}
