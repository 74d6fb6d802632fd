//! The writer and the cache: a disk that hangs or is full, and entries that were evicted.

use std::time::Duration;

use futures_util::FutureExt as _;
use quorate_base::host::testing::Faulty;
use tokio::time::timeout;

use super::damage_tests::{close, files_in, put_down, wals};
use super::tests::{LOCAL, append, blanks, entry, hanging};
use super::*;

#[tokio::test]
async fn nothing_blocks_while_the_disk_hangs() {
    let dir = tempfile::tempdir().unwrap();
    let (mut log, mut closed) = LogStore::open(Some(dir.path()), LOCAL).unwrap();
    let (resume, resumed) = std::sync::mpsc::channel::<()>();
    let (hangs, is_hanging) = oneshot::channel();
    let hang = Box::new(move |_synced| {
        hangs.send(()).unwrap();
        resumed.recv().unwrap();
    });
    log.submit(&mut log.lock().unwrap(), Some(hang)).unwrap();
    is_hanging.await.unwrap();
    // These fill two files and the cache.
    let entries = blanks(1, 0..5000);
    for entry in &entries {
        log.append([entry.clone()], IOFlushed::noop())
            .await
            .unwrap();
        log.save_committed(Some(entry.log_id)).await.unwrap();
    }
    log.purge(entries[2999].log_id).await.unwrap();
    assert_eq!(log.try_get_log_entries(..).await.unwrap(), entries[3000..]);
    drop(log);
    assert!(closed.wait().now_or_never().is_none());
    resume.send(()).unwrap();
    closed.wait().await;
    assert_eq!(wals(&files_in(dir.path())).len(), 2);
    let (mut log, _closed) = LogStore::open(Some(dir.path()), LOCAL).unwrap();
    assert_eq!(log.try_get_log_entries(..).await.unwrap(), entries[3000..]);
}

#[tokio::test]
async fn small_writes_do_not_grow_the_file_and_survive_a_crash() {
    let dir = tempfile::tempdir().unwrap();
    let size = || files_in(dir.path()).values().map(Vec::len).sum::<usize>();
    let (mut log, closed) = LogStore::open(Some(dir.path()), LOCAL).unwrap();
    append(&mut log, blanks(1, 0..1)).await;
    let padded = size();
    append(&mut log, blanks(1, 1..20)).await;
    assert_eq!(size(), padded);
    let crashed = put_down(&files_in(dir.path()));
    close(log, closed).await;
    assert!(size() < padded);

    assert!(!Scan::read(&Location::real(crashed.path())).unwrap().is_torn);
    let (mut log, closed) = LogStore::open(Some(crashed.path()), LOCAL).unwrap();
    append(&mut log, blanks(1, 20..21)).await;
    close(log, closed).await;
    let (mut log, _closed) = LogStore::open(Some(crashed.path()), LOCAL).unwrap();
    assert_eq!(log.try_get_log_entries(..).await.unwrap(), blanks(1, 0..21));
}

#[tokio::test]
async fn start_without_room_for_its_copy_frees_the_space_and_says_how_much_it_needs() {
    let dir = tempfile::tempdir().unwrap();
    let (mut log, _closed) = LogStore::open(Some(dir.path()), LOCAL).unwrap();
    append(&mut log, vec![entry(1, 0, 3 << 19)]).await;
    append(&mut log, blanks(1, 1..2)).await;
    let crashed = put_down(&files_in(dir.path()));
    let refused = LogStore::open_at(&Faulty::full().at(crashed.path()), LOCAL).unwrap_err();
    assert!(quorate_base::host::is_disk_full(&refused));
    let text = format!("{refused:?}");
    assert!(text.contains("needs 2 MiB of free space"), "{text}");
    assert!(!crashed.path().join("tail.tmp").exists());
}

#[tokio::test(start_paused = true)]
async fn backlog_holds_writes_before_it_holds_raft() {
    let dir = tempfile::tempdir().unwrap();
    let (mut log, _closed) = hanging(dir.path());
    let backlog = log.backlog();
    let mut admitted = Vec::new();
    for start in [0, 45_000, 90_000] {
        let appending = log.append(blanks(1, start..start + 45_000), IOFlushed::noop());
        let appended = timeout(Duration::from_secs(1), appending).await.is_ok();
        admitted.push((backlog.admit_write().now_or_never().is_some(), appended));
    }
    assert_eq!(admitted, [(true, true), (false, true), (false, false)]);
    assert_eq!(log.try_get_log_entries(134_999..).await.unwrap().len(), 1);
}

#[tokio::test]
async fn entries_of_a_lower_term_stay_readable_after_a_truncation() {
    let dir = tempfile::tempdir().unwrap();
    let (mut log, closed) = LogStore::open(Some(dir.path()), LOCAL).unwrap();
    let mut entries = blanks(1, 0..10);
    append(&mut log, [entries.clone(), blanks(5, 10..4200)].concat()).await;
    log.truncate_after(Some(entries[9].log_id)).await.unwrap();
    for start in [10, 1010, 2010] {
        append(&mut log, blanks(3, start..start + 1000)).await;
    }
    entries.extend(blanks(3, 10..3010));
    assert_eq!(log.try_get_log_entries(..).await.unwrap(), entries);
    close(log, closed).await;
    let (mut log, _closed) = LogStore::open(Some(dir.path()), LOCAL).unwrap();
    assert_eq!(log.try_get_log_entries(..).await.unwrap(), entries);
}

#[tokio::test]
async fn purged_file_that_a_power_loss_brings_back_is_removed_again() {
    let dir = tempfile::tempdir().unwrap();
    let (mut log, closed) = LogStore::open(Some(dir.path()), LOCAL).unwrap();
    for start in [0, 4100] {
        append(&mut log, blanks(1, start..start + 4100)).await;
    }
    append(&mut log, blanks(1, 8200..8202)).await;
    let (name, bytes) = files_in(dir.path()).pop_first().unwrap();
    log.purge(LogId::new_term_index(1, 8199)).await.unwrap();
    close(log, closed).await;
    let mut files = files_in(dir.path());
    assert_eq!(files.insert(name, bytes), None);
    let dir = put_down(&files);
    drop_entries(
        &Location::real(dir.path()),
        LOCAL,
        LogId::new_term_index(1, 8200),
    )
    .unwrap();
    assert_eq!(wals(&files_in(dir.path())).len(), 1);
    assert_eq!(
        Scan::read(&Location::real(dir.path()))
            .unwrap()
            .state
            .last
            .unwrap()
            .index(),
        8201
    );
}
