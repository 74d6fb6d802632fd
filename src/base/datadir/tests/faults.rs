//! A full disk, and the syncs of directories.

use std::sync::OnceLock;

use super::*;
use crate::host::testing::Faulty;

#[test]
fn failed_write_leaves_no_file() {
    let (_root, path) = fresh();
    let dir = DataDir::open(Faulty::full().at(&path)).unwrap();
    assert!(dir.store("x", &1).is_err());
    assert_eq!(snapshot(&path), []);
}

#[test]
fn every_sync_of_a_folder_is_timed() {
    let (_root, path) = fresh();
    let times: Arc<OnceLock<SyncTimes>> = Arc::default();
    let seen = Arc::clone(&times);
    let files = Faulty::new(move |synced| {
        let is_timed = seen.get().is_none_or(|times| times.stalled().is_some());
        assert!(is_timed, "{}", synced.display());
    });
    let dir = DataDir::open(files.at(&path)).unwrap();
    times.set(dir.sync_times().clone()).unwrap();
    dir.put_file("services", "a", b"1", true).unwrap();
    dir.put_file("checks/state", "a", b"1", false).unwrap();
    dir.remove_file("services", "a").unwrap();
}

#[test]
fn name_of_an_existing_empty_directory_is_synced() {
    let (_root, path) = fresh();
    fs::create_dir_all(&path).unwrap();
    let (files, synced) = Faulty::recording();
    DataDir::open(files.at(&path)).unwrap();
    assert_eq!(synced.try_recv().ok().as_deref(), path.parent());
}
