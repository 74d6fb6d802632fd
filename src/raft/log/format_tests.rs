//! Pins the names and the bytes of the log's files, with a record of every kind.

use std::fmt::Write as _;

use super::damage_tests::{close, files_in, put_down, wals};
use super::tests::{LOCAL, append, entry};
use super::*;

#[tokio::test]
async fn files_of_the_log_are_pinned() {
    let dir = tempfile::tempdir().unwrap();
    let entries: Vec<Entry> = (0..4).map(|index| entry(2, index, 2)).collect();
    let [purged, committed, last] = [0, 1, 2].map(|index| entries[index].log_id);
    let vote = Vote::new_committed(2, LOCAL);
    let (mut log, closed) = LogStore::open(Some(dir.path()), LOCAL).unwrap();
    log.save_vote(&vote).await.unwrap();
    append(&mut log, entries.clone()).await;
    log.truncate_after(Some(last)).await.unwrap();
    log.save_committed(Some(committed)).await.unwrap();
    log.purge(purged).await.unwrap();
    // A checkpoint with every field, as at the start of a later file.
    log.lock().unwrap().write_checkpoint().unwrap();
    log.submit(&mut log.lock().unwrap(), None).unwrap();
    close(log, closed).await;

    let (files, mut lines) = (files_in(dir.path()), String::new());
    for name in wals(&files) {
        let hex = data_encoding::HEXLOWER.encode(&files[&name]);
        writeln!(lines, "{} {hex}", name.display()).unwrap();
    }
    quorate_formats::pin_lines("log-files", &lines);

    let copy = put_down(&files);
    let (mut log, _closed) = LogStore::open(Some(copy.path()), LOCAL).unwrap();
    assert_eq!(log.read_vote().await.unwrap(), Some(vote));
    assert_eq!(log.read_committed().await.unwrap(), Some(committed));
    assert_eq!(log.try_get_log_entries(..).await.unwrap(), entries[1..3]);
}
