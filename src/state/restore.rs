//! Exports the state as a backup, and restores the state from a backup.
//!
//! A backup can be too large for one log entry, so a restore writes it to the log in chunks.
//! Queries see none of the new data until a final log entry replaces the state.
//!
//! A backup may contain indexes higher than this cluster's raft index. Clients rely on indexes
//! never decreasing. After restoring such a backup, the state therefore adds a fixed offset to
//! every raft index.

use std::collections::VecDeque;
use std::io::{self, BufRead, Write};
use std::sync::Arc;

use bytes::Bytes;
use quorate_base::types::INDEX_GAP;
use serde::{Deserialize, Serialize};

use super::codec::{DecodeError, Layout, Section, read_value};
use super::releases::section_since;
use super::{
    Answer, Applied, Changes, Kv, NodeEntry, OnKey, Query, Removals, State, Tables, Version,
};

/// The magic bytes at the start of a backup of the state. They are followed by the format version,
/// as one digit.
const MAGIC: [u8; 7] = *b"QRSTATE";

/// Maximum size of a backup that is uploaded with [`RestoreStep::Chunk`], in bytes. All releases must
/// reach the same result for such an entry.
const CHUNKS_BYTES_MAX: usize = 1 << 30;

/// Maximum index accepted in a backup, so that writes after a restore cannot overflow the index.
const INDEX_MAX: u64 = u64::MAX / 4;

/// One log entry of a restore.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum RestoreStep {
    /// Starts an upload, discarding any unfinished upload.
    Begin,
    /// The next bytes of an export of at most 1 GiB. Only stored logs of 0.8 and earlier have it.
    Chunk(Bytes),
    /// Replaces the state with the upload.
    Commit,
    /// Discards the upload.
    Abort,
    /// The next bytes of the export.
    Append(Bytes),
    /// Like `Commit`, but revives nothing that this cluster has revoked. The leader writes it in
    /// place of `Commit`.
    Finish {
        /// The operator wants the backup's ACL objects and enrolled nodes in any case.
        takes_acls: bool,
        /// The leader follows a primary datacenter, whose objects may have to stay.
        is_secondary: bool,
    },
    /// Restores nothing, and only [skips the indexes](State::skip_lost_indexes) of this many clusters.
    Skip(u64),
}

/// The bookkeeping for restoring backups. `upload` collects a backup's chunks as they arrive. The
/// other fields ensure that clients never see an index go backwards after a restore.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Restores {
    upload: Option<Arc<Upload>>,
    /// An offset that is added to every raft index. It ensures that new writes get higher indexes
    /// than any data restored from a backup.
    offset: u64,
    /// The index of the last restore; 0 if there was none.
    index: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Upload {
    id: u64,
    chunks: Vec<Bytes>,
}

/// Reads the chunks of an upload without joining them.
struct Chunks(VecDeque<Bytes>);

impl io::Read for Chunks {
    fn read(&mut self, buf: &mut [u8]) -> io::Result<usize> {
        while self.0.pop_front_if(|chunk| chunk.is_empty()).is_some() {}
        let Some(chunk) = self.0.front_mut() else {
            return Ok(0);
        };
        chunk
            .split_to(buf.len().min(chunk.len()))
            .as_ref()
            .read(buf)
    }
}

/// Reads the header of a backup, and returns the layout of what follows.
fn read_header(from: &mut impl BufRead) -> Result<Layout, DecodeError> {
    let layout = match read_value::<([u8; 7], u8)>(from) {
        Ok((MAGIC, digit)) => Layout::of(Layout::BACKUPS, digit.wrapping_sub(b'0').into()),
        Err(error @ DecodeError::Io(_)) => return Err(error),
        _ => None,
    };
    layout.ok_or(DecodeError::Foreign)
}

impl State {
    /// Writes the state as a backup, in many small pieces. Omits the removed servers, their memory and
    /// the cluster version, because those are specific to this cluster. Also omits the contacts of
    /// enrolled nodes and the links between node CAs, which the leader records again.
    pub fn export(&self, to: &mut impl Write) -> io::Result<()> {
        Layout::Tagged.write(&self.begin_export(to)?, to)
    }

    /// Like [`Self::export`], for the result of [`Self::import_without_keys`]. `keys` has to pass
    /// `count` keys to its argument.
    pub fn export_with_keys(
        &self,
        count: usize,
        keys: impl FnOnce(&mut OnKey<'_>) -> io::Result<()>,
        to: &mut impl Write,
    ) -> io::Result<()> {
        let (state, mut keys) = (self.begin_export(to)?, Some(keys));
        for section in Layout::Tagged.write_head(&state, to)? {
            match keys.take_if(|_| section == Section::Kv) {
                Some(keys) => state.kv.write_with_rows(count, keys, to)?,
                None => section.write(&state, to)?,
            }
        }
        Ok(())
    }

    /// Writes the header of a backup, and returns the state that follows it.
    fn begin_export(&self, to: &mut impl Write) -> io::Result<Self> {
        let mut state = self.clone().with_removals(Removals::default());
        state.tables.restores.upload = None;
        state.limits.small_server = None;
        state.version = None;
        state.enrolment.drop_observations();
        state.ca_links = super::enrolment::CaLinks::default();
        state.acls.lineage = super::acl::Lineage::default();
        to.write_all(&MAGIC)?;
        write!(to, "{}", Layout::BACKUP_VERSION)?;
        Ok(state)
    }

    /// The state without coordinates and events, which change even while nobody uses the cluster, and
    /// which nobody misses after a restore.
    pub fn without_passing_data(mut self) -> Self {
        let unused = Tables::default();
        (self.tables.coordinates, self.tables.events) = (unused.coordinates, unused.events);
        self
    }

    /// Raises all indexes that a restore of this backup will show to at least `index`. Callers may have
    /// seen later versions of any key, so each key counts as changed.
    pub fn advance_to(&mut self, index: u64) {
        let index = index.max(self.last_index());
        for key in self.kv.keys("", None, &super::View::default()) {
            self.kv.touch(index, &key);
        }
        self.tables.restores.index = index;
    }

    /// Goes on above all indexes that the servers of this many lost clusters may have issued, for a state
    /// that is recovered in place.
    pub fn skip_lost_indexes(&mut self, clusters: u64) {
        let gap = INDEX_GAP.saturating_mul(clusters);
        self.advance_to(self.last_index().saturating_add(gap));
        let offset = &mut self.tables.restores.offset;
        *offset = offset.saturating_add(gap);
    }

    /// Reads what [`Self::export`] wrote, and nothing after it.
    pub fn import(from: &mut impl BufRead) -> Result<Self, DecodeError> {
        let state = read_header(from)?.read(from)?;
        state.check_index().map_err(DecodeError::Invalid)?;
        Ok(state)
    }

    /// Like [`Self::import`], but passes the keys to `on_key` instead of holding them.
    pub fn import_without_keys(
        from: &mut impl BufRead,
        on_key: &mut OnKey<'_>,
    ) -> Result<Self, DecodeError> {
        let mut state = Self::default();
        for section in read_header(from)?.read_head(from)? {
            match section {
                Section::Kv => state.kv = Kv::read_without_rows(from, on_key)?,
                other => other.read(&mut state, from)?,
            }
        }
        state.check_index().map_err(DecodeError::Invalid)?;
        Ok(state)
    }

    pub(super) fn check_index(&self) -> Result<(), String> {
        if self.last_index() > INDEX_MAX {
            return Err("an index is too high".to_owned());
        }
        Ok(())
    }

    /// Returns the index of the most recent write. Considers only the data that would be replaced
    /// by restoring a backup, so user events do not count.
    pub fn last_index(&self) -> u64 {
        // Without `..`, so that a new table cannot be forgotten.
        let Self {
            kv,
            nodes,
            removals: _,
            autopilot,
            tables,
            acls,
            enrolment: _,
            ca_links: _,
            groups: _,
            server_chain: _,
            limits: _,
            version: _,
            losses: _,
            prepared,
        } = self;
        let Tables {
            catalog,
            sessions,
            locks: _,
            coordinates,
            events: _,
            restores,
        } = tables;
        let indexes = [
            kv.index(),
            nodes.index(),
            autopilot.index(),
            acls.index(),
            prepared.index(),
            catalog.services_index(),
            catalog.checks_index(),
            sessions.index(),
            coordinates.index(),
            restores.index,
        ];
        indexes.into_iter().fold(1, u64::max)
    }

    /// Converts a raft index to the index that API clients see. The two are normally equal.
    /// However, a restored backup may contain indexes beyond the end of this cluster's log. An
    /// offset then keeps new indexes above the restored ones.
    pub(super) const fn shifted(&self, raft_index: u64) -> u64 {
        raft_index.saturating_add(self.tables.restores.offset)
    }

    /// Returns the lowest index that `query` may report.
    ///
    /// Restoring a backup can change any result, so queries report at least the index of the last
    /// restore. The exception is a read of an existing key. Such a read must report the key's own
    /// modify index, because clients use that index for compare-and-set.
    pub(super) fn index_floor(&self, query: &Query) -> u64 {
        match (self.tables.restores.index, query) {
            (0, _) => 1,
            (_, Query::KvGet { key } | Query::Key { key }) if self.kv.get(key).is_some() => 1,
            (index, _) => index,
        }
    }

    /// The index of the last change of a key or an ACL object, which no agent could write again.
    pub fn keys_and_acls_index(&self) -> u64 {
        self.kv.index().max(self.acls.index())
    }

    /// The index of the last restore; 0 if there was none.
    pub const fn restore_index(&self) -> u64 {
        self.tables.restores.index
    }

    /// The bytes of the backup that is being uploaded; 0 if there is none.
    pub fn upload_bytes(&self) -> usize {
        let chunks = self
            .tables
            .restores
            .upload
            .iter()
            .flat_map(|upload| &upload.chunks);
        chunks.map(Bytes::len).sum()
    }

    /// The first version that can read the backup that is being uploaded. `None` without a readable one.
    pub fn upload_since(&self) -> Option<Version> {
        let upload = self.tables.restores.upload.as_ref()?;
        let mut bytes = io::BufReader::new(Chunks(upload.chunks.clone().into()));
        let sections = read_header(&mut bytes).ok()?.read_head(&mut bytes).ok()?;
        sections.into_iter().map(section_since).max()
    }

    /// Applies one step of restoring a backup. A restore spans several log entries, which all carry
    /// the same `id`.
    pub(super) fn restore(
        &mut self,
        index: u64,
        id: u64,
        step: &RestoreStep,
        changes: &mut Changes,
    ) -> Applied {
        let slot = &mut self.tables.restores.upload;
        match (step, slot.take_if(|upload| upload.id == id)) {
            (RestoreStep::Begin, _) => {
                let chunks = Vec::new();
                *slot = Some(Arc::new(Upload { id, chunks }));
            }
            (RestoreStep::Abort, _) => {}
            (RestoreStep::Skip(clusters), _) => {
                self.skip_lost_indexes(*clusters);
                changes.is_restored = true;
            }
            (_, None) => return Applied::Refused("another restore was started".to_owned()),
            (RestoreStep::Chunk(chunk) | RestoreStep::Append(chunk), Some(mut upload)) => {
                Arc::make_mut(&mut upload).chunks.push(chunk.clone());
                if matches!(step, RestoreStep::Chunk(_))
                    && upload.chunks.iter().map(Bytes::len).sum::<usize>() > CHUNKS_BYTES_MAX
                {
                    return Applied::Refused(format!("it exceeds {CHUNKS_BYTES_MAX} bytes"));
                }
                *slot = Some(upload);
            }
            (RestoreStep::Commit | RestoreStep::Finish { .. }, Some(upload)) => {
                let chunks = Chunks(Arc::unwrap_or_clone(upload).chunks.into());
                match Self::import(&mut io::BufReader::new(chunks)) {
                    Ok(imported) => {
                        self.delay_locks_lost_in(&imported, changes);
                        *self = imported.prepare_to_replace(self, index, step);
                    }
                    Err(error) => return Applied::Refused(error.to_string()),
                }
                changes.is_restored = true;
            }
        }
        Applied::Done
    }

    /// Prepares `self`, which was loaded from a backup, to replace the live state `old`. `at` is
    /// the index at which the restore takes effect.
    fn prepare_to_replace(mut self, old: &Self, at: u64, step: &RestoreStep) -> Self {
        let index = at.max(self.last_index().saturating_add(1));
        self.ca_links = old.ca_links.clone();
        self.enrolment.drop_observations();
        self.settle_access(old, index, step);
        for key in self.kv.keys("", None, &super::View::default()) {
            let query = Query::Key { key: key.clone() };
            let (before, after): ((u64, Answer), _) = (old.query(&query), self.query(&query));
            // Keys normally keep their modify index from the backup. However, a blocking query only
            // notices a change if the index increases. So if the restore changes a key without
            // raising its index, give the key a new index.
            if after.0 <= before.0 && after != before {
                self.kv.touch(index, &key);
            }
        }
        self.tables.restores = Restores {
            upload: None,
            offset: old.tables.restores.offset.saturating_add(index - at),
            index,
        };
        // Ignore the user events in the backup, and keep the current ones. Otherwise, handlers that
        // watch for events would run again for old events.
        self.tables.events = old.tables.events.clone();
        self.limits = old.limits.clone();
        self.version = old.version;
        // A restore brings no lost write back, and must not end a warning or undo its acknowledgement.
        self.losses.merge(&old.losses);
        self.with_removals(old.removals.clone())
    }

    /// Decides which ACL objects and enrolled nodes there are after the restore (ADR 51).
    fn settle_access(&mut self, old: &Self, index: u64, step: &RestoreStep) {
        let RestoreStep::Finish {
            takes_acls,
            is_secondary,
        } = *step
        else {
            self.acls.prepare_to_replace(&old.acls, index, false);
            return self.keep_enrolment(index, old);
        };
        let (is_past, saved) = (self.is_past_of(old), self.enrolment.clone());
        let saved_groups = self.groups.clone();
        if is_past && !takes_acls {
            self.acls = old.acls.clone();
            self.take_enrolment(index, old);
        } else {
            self.acls.prepare_to_replace(&old.acls, index, is_secondary);
            self.keep_enrolment(index, old);
            self.keep_node_tokens(index, old);
        }
        if takes_acls {
            self.groups = saved_groups;
        }
        self.repeat_revocations(index, &saved, is_past);
    }

    /// Whether `current` has developed from this backup, so that it has deleted what it lacks.
    ///
    /// The cluster id cannot tell, because a recovery changes it and no backup has it.
    ///
    /// Every server decides this for itself, so the rule never changes. A better one needs a new step, in
    /// which the leader writes its answer.
    fn is_past_of(&self, current: &Self) -> bool {
        let (last, restored) = (self.last_index(), current.tables.restores.index);
        // All that `current` has had since its last restore bears the index of that restore.
        let is_elsewhere = last >= restored && self.tables.restores.index != restored;
        let birth = |it: &NodeEntry| (it.record.id, it.create_index);
        let is_in_both = |name: &super::key::Key| {
            self.nodes.get(name.as_str()).map(birth) == current.nodes.get(name.as_str()).map(birth)
        };
        // A new cluster may have the same node ids, so nodes count only once rights have changed.
        let is_related = self.acls.shares_object_with(&current.acls)
            || self.shares_ca_with(current)
            || current.acls.rights_index() > self.acls.index()
                && self.nodes.names().any(is_in_both);
        is_related && !is_elsewhere && last <= current.last_index()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Command;

    fn set(state: &mut State, index: u64, key: &str, value: &'static str) {
        let command = Command::KvSet {
            key: key.to_owned(),
            value: value.into(),
            flags: 0,
            cas: None,
        };
        assert_eq!(state.apply(index, &command), Applied::Done);
    }

    fn export(state: &State) -> Vec<u8> {
        let mut bytes = Vec::new();
        state.export(&mut bytes).unwrap();
        bytes
    }

    /// The index of the answer, and the value.
    fn get(state: &State, key: &str) -> (u64, Option<Bytes>) {
        let index = state.index_of(&Query::Key { key: key.into() });
        let entry = state.kv.get(key);
        assert!(entry.iter().all(|entry| entry.modify_index == index));
        (index, entry.map(|entry| entry.value))
    }

    fn step(state: &mut State, index: u64, id: u64, step: RestoreStep) -> Applied {
        state.apply(index, &Command::Restore { id, step })
    }

    /// Uploads in the three entries before `index`.
    fn upload(state: &mut State, index: u64, export: &[u8]) {
        let (head, tail) = export.split_at(export.len() / 2);
        step(state, index - 3, 1, RestoreStep::Begin);
        step(
            state,
            index - 2,
            1,
            RestoreStep::Chunk(head.to_vec().into()),
        );
        step(
            state,
            index - 1,
            1,
            RestoreStep::Chunk(tail.to_vec().into()),
        );
    }

    #[test]
    fn skip_raises_every_index_and_keeps_the_data() {
        let mut state = State::default();
        set(&mut state, 5, "k", "kept");
        assert_eq!(step(&mut state, 6, 0, RestoreStep::Skip(2)), Applied::Done);
        assert_eq!(get(&state, "k"), (5 + 2 * INDEX_GAP, Some("kept".into())));
        set(&mut state, 7, "k", "next");
        assert_eq!(get(&state, "k").0, 7 + 2 * INDEX_GAP);
    }

    #[test]
    fn restore_takes_effect_at_once_and_raises_the_index_of_what_it_changes() {
        let mut state = State::default();
        set(&mut state, 2, "same", "1");
        set(&mut state, 3, "changed", "1");
        let export = export(&state);
        set(&mut state, 4, "changed", "2");
        set(&mut state, 5, "new", "2");
        upload(&mut state, 10, &export);
        assert_eq!(get(&state, "changed"), (4, Some("2".into())));
        assert_eq!(step(&mut state, 10, 1, RestoreStep::Commit), Applied::Done);
        assert_eq!(get(&state, "same"), (2, Some("1".into())));
        assert_eq!(get(&state, "changed"), (10, Some("1".into())));
        assert_eq!(get(&state, "new"), (10, None));
        assert_eq!(state.index_of(&Query::CatalogNodes), 10);
    }

    #[test]
    fn writes_after_a_restore_from_an_older_cluster_have_higher_indexes() {
        let (mut old, mut state) = (State::default(), State::default());
        set(&mut old, 5_000, "a", "1");
        let export = export(&old);
        upload(&mut state, 10, &export);
        step(&mut state, 10, 1, RestoreStep::Commit);
        assert_eq!(get(&state, "a").0, 5_000);
        set(&mut state, 11, "a", "2");
        assert_eq!(get(&state, "a").0, 5_002);
        upload(&mut state, 20, &export);
        step(&mut state, 20, 1, RestoreStep::Commit);
        set(&mut state, 21, "b", "2");
        assert_eq!((get(&state, "a").0, get(&state, "b").0), (5_011, 5_012));
    }

    #[test]
    fn restore_delays_only_the_locks_that_it_takes_from_their_holders() {
        use crate::testing::{after, lock, on_node, register, session};
        let node = [register(1, "n", 1), on_node("n", None, Vec::new())];
        let before = [session(1, "n", &[], false), lock("kept", 1, false)];
        let mut state = after(&[node, before].concat());
        let export = export(&state);
        state.apply(20, &lock("lost", 1, false));
        upload(&mut state, 30, &export);
        let mut changes = Changes::default();
        state.restore(30, 1, &RestoreStep::Commit, &mut changes);
        let delay = std::time::Duration::from_secs(15);
        assert_eq!(changes.lock_delays, [("lost".into(), delay)]);
    }

    #[test]
    fn upload_above_one_gib_needs_the_step_without_a_limit() {
        // The chunks share one allocation.
        let chunk = Bytes::from(vec![0; CHUNKS_BYTES_MAX / 256]);
        for is_accepted in [false, true] {
            let carry = if is_accepted {
                RestoreStep::Append
            } else {
                RestoreStep::Chunk
            };
            let mut state = State::default();
            step(&mut state, 1, 1, RestoreStep::Begin);
            let mut steps = (2..259).map(|index| step(&mut state, index, 1, carry(chunk.clone())));
            assert_eq!(steps.all(|it| it == Applied::Done), is_accepted);
        }
    }

    #[test]
    fn incomplete_or_overtaken_upload_changes_nothing() {
        let export = export(&State::default());
        let mut state = State::default();
        set(&mut state, 2, "a", "1");
        let before = state.clone();
        upload(&mut state, 10, &export[..export.len() - 1]);
        assert_ne!(step(&mut state, 10, 1, RestoreStep::Commit), Applied::Done);
        upload(&mut state, 20, &export);
        step(&mut state, 20, 2, RestoreStep::Begin);
        step(&mut state, 21, 2, RestoreStep::Chunk(export.into()));
        assert_ne!(step(&mut state, 22, 1, RestoreStep::Commit), Applied::Done);
        step(&mut state, 23, 2, RestoreStep::Abort);
        assert_eq!(state, before);
    }
}
