//! Tests which snapshot file is loaded at startup.

use std::fs;
use std::time::Duration;

use quorate_base::host::testing::Faulty;
use quorate_base::types::RaftId;
use quorate_state::{Changes, Command, Removal, State};

use super::super::delays::LockDelays;
use super::super::type_config::{LogId, SnapshotMeta, StoredMembership};
use super::*;

fn meta(index: u64) -> SnapshotMeta {
    SnapshotMeta {
        last_log_id: Some(LogId::new_term_index(1, index)),
        last_membership: StoredMembership::default(),
    }
}

fn state(index: u64) -> State {
    let mut state = State::default();
    let command = Command::KvSet {
        key: index.to_string(),
        value: vec![1, 2, 3].into(),
        flags: index,
        cas: None,
    };
    let _applied = state.apply(index, &command);
    state
}

fn save(store: &SnapshotStore, index: u64) {
    store.save(meta(index), state(index).into()).unwrap();
}

fn index_of(store: &SnapshotStore) -> Option<u64> {
    Some(store.current()?.meta.last_log_id?.index())
}

fn encode(meta: &SnapshotMeta, state: &State) -> Result<Vec<u8>, SnapshotError> {
    file::encode(meta, &state.clone().into())
}

fn decode(bytes: &[u8]) -> Result<(SnapshotMeta, State), SnapshotError> {
    let (meta, contents) = file::decode(Cursor::new(bytes), Path::new("test"))?;
    Ok((meta, contents.state))
}

fn damage(path: &Path) {
    let mut bytes = fs::read(path).unwrap();
    *bytes.last_mut().unwrap() ^= 0x80;
    fs::write(path, bytes).unwrap();
}

#[test]
fn snapshot_round_trips() {
    let bytes = encode(&meta(7), &state(7)).unwrap();
    assert_eq!(decode(&bytes).unwrap(), (meta(7), state(7)));
}

#[test]
fn lock_delays_and_terms_follow_the_bytes_that_older_releases_read() {
    let (delays, mut changes) = (LockDelays::default(), Changes::default());
    changes.lock_delays = vec![("a".into(), Duration::from_mins(1))];
    delays.record(&changes);
    let contents = Contents {
        state: state(7),
        lock_delays: delays.running(),
        term_starts: vec![LogId::new_term_index(1, 2)],
    };
    let with = file::encode(&meta(7), &contents).unwrap();
    let without = encode(&meta(7), &state(7)).unwrap();
    assert_eq!(with[..8], without[..8], "the version");
    assert!(with[48..].starts_with(&without[48..]), "the body");
    let decoded = file::decode(Cursor::new(with), Path::new("test"));
    assert_eq!(decoded.unwrap().1, contents);
}

#[test]
fn snapshot_is_tagged_whatever_the_state_holds() {
    let version = |bytes: &[u8]| u16::from_be_bytes([bytes[6], bytes[7]]);
    let removal = Command::RemoveServer(Removal {
        raft_id: RaftId::new(3),
        through: Some("s1".parse().unwrap()),
        at_ms: 1,
    });
    let settings = Command::SetAutopilot {
        config: quorate_base::types::AutopilotConfig::default(),
        cas: None,
    };
    for commands in [vec![], vec![&removal], vec![&removal, &settings]] {
        let mut state = state(7);
        for (index, command) in (8..).zip(commands) {
            let _applied = state.apply(index, command);
        }
        let bytes = encode(&meta(9), &state).unwrap();
        assert_eq!(version(&bytes), 5);
        assert_eq!(decode(&bytes).unwrap(), (meta(9), state));
    }
}

#[test]
fn corrupt_or_truncated_snapshot_is_rejected() {
    let bytes = encode(&meta(7), &state(7)).unwrap();
    for end in 0..bytes.len() {
        assert!(decode(&bytes[..end]).is_err(), "cut at {end}");
    }
    for bit in 0..bytes.len() * 8 {
        let mut damaged = bytes.clone();
        damaged[bit / 8] ^= 1 << (bit % 8);
        assert!(decode(&damaged).is_err(), "bit {bit}");
    }
}

#[test]
fn newest_two_are_kept_and_newest_is_loaded() {
    let dir = tempfile::tempdir().unwrap();
    let open = || SnapshotStore::open(Some(Location::real(dir.path())), None).unwrap();
    let store = open();
    assert_eq!(index_of(&store), None);
    for index in [9, 10, 11] {
        save(&store, index);
    }
    assert_eq!(
        file::newest_first(&Location::real(dir.path()))
            .unwrap()
            .len(),
        2
    );
    let again = open();
    assert_eq!(index_of(&again), Some(11));
    save(&again, 11);
    let data = again.current().unwrap().snapshot;
    assert!(matches!(data, SnapshotData::File(_)), "not kept in memory");
    assert_eq!(data.into_contents().unwrap().state, state(11));
}

#[test]
fn older_snapshot_does_not_replace_a_newer_one() {
    let store = SnapshotStore::open(None, None).unwrap();
    save(&store, 5);
    save(&store, 4);
    assert_eq!(index_of(&store), Some(5));
}

#[test]
fn older_snapshot_is_used_if_log_covers_rest() {
    let dir = tempfile::tempdir().unwrap();
    let open = |purged: u64| {
        let purged = Some(LogId::new_term_index(1, purged));
        SnapshotStore::open(Some(Location::real(dir.path())), purged)
    };
    let store = SnapshotStore::open(Some(Location::real(dir.path())), None).unwrap();
    save(&store, 10);
    save(&store, 20);
    let newest = file::newest_first(&Location::real(dir.path()))
        .unwrap()
        .remove(0);
    damage(&newest);
    match open(11).unwrap_err() {
        SnapshotError::Gap {
            purged, damaged, ..
        } => {
            assert_eq!((purged, damaged), (11, vec![newest.clone()]));
        }
        other => panic!("{other:?}"),
    }
    assert!(newest.exists(), "nothing is changed by an error");
    assert_eq!(index_of(&open(10).unwrap()), Some(10));
    assert!(newest.with_extension("damaged").exists());
}

#[test]
fn partial_snapshot_file_is_deleted() {
    let dir = tempfile::tempdir().unwrap();
    let left = dir
        .path()
        .join("00000000000000000099-00000000000000000001.writing");
    fs::write(&left, b"half").unwrap();
    let store = SnapshotStore::open(Some(Location::real(dir.path())), None).unwrap();
    assert_eq!(index_of(&store), None);
    assert!(!left.exists());
}

#[test]
fn failed_write_leaves_no_file() {
    let dir = tempfile::tempdir().unwrap();
    let store = SnapshotStore::open(Some(Faulty::full().at(dir.path())), None).unwrap();
    assert!(store.save(meta(1), state(1).into()).is_err());
    assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 0);
}

#[test]
fn names_of_snapshots_are_durable_before_they_are_used() {
    let dir = tempfile::tempdir().unwrap();
    let (files, synced) = Faulty::recording();
    SnapshotStore::open(Some(files.at(dir.path())), None).unwrap();
    assert!(synced.try_iter().any(|it| it == dir.path()));
}

#[test]
fn bytes_of_snapshots_are_pinned() {
    quorate_formats::pin_as("snapshot-tagged", |(meta, state)| {
        encode(&meta, &state).unwrap()
    });
    // Earlier releases wrote the same sample in the first layout.
    let (_, hex) = include_str!("../../../tests/formats/snapshot.txt")
        .split_once(' ')
        .unwrap();
    let first = data_encoding::HEXLOWER
        .decode(hex.trim().as_bytes())
        .unwrap();
    let sample = quorate_formats::samples().into_values().next();
    assert_eq!(Some(decode(&first).unwrap()), sample);
    quorate_formats::pin::<quorate_state::Removals>("snapshot-removals");
    quorate_formats::pin::<quorate_state::Autopilot>("snapshot-autopilot");
    quorate_formats::pin::<quorate_state::Tables>("snapshot-tables");
}
