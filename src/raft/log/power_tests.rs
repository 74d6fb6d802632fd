//! Power losses. Whatever happens to the unsynced bytes, the log opens with all that was synced.

use std::fs;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::damage_tests::{close, files_in, put_down, wals, with_mark};
use super::mark::{Mark, Position};
use super::tests::{LOCAL, append, blanks, entry};
use super::*;

/// The vote and the last entry.
type Seen = (Option<Vote>, Option<LogId>);

async fn seen(log: &mut LogStore) -> Seen {
    (log.read_vote().await.unwrap(), log.state().unwrap().last)
}

/// Makes a random change, and waits until it is synced.
async fn change(log: &mut LogStore, term: u64, rng: &mut StdRng) {
    let last = log.state().unwrap().last;
    match rng.random_range(0..8) {
        0 => log.save_vote(&Vote::new(term, LOCAL)).await.unwrap(),
        1 => {
            append(log, vec![entry(term, next_index(last), 1)]).await;
            log.truncate_after(last).await.unwrap();
        }
        kind => {
            log.save_committed(last).await.unwrap();
            let bytes = rng.random_range(0..1 << (2 * kind - 2));
            append(log, vec![entry(term, next_index(last), bytes)]).await;
        }
    }
}

/// Keeps any length of the bytes after `synced`, with zeros in any of their sectors.
fn lose_power(file: &mut Vec<u8>, synced: usize, rng: &mut StdRng) {
    if rng.random_bool(0.5) {
        file.truncate(rng.random_range(synced..=file.len()));
    }
    let share = [0.05, 0.3, 0.9][rng.random_range(0..3)];
    for (start, sector) in (0..).step_by(512).zip(file.chunks_mut(512)) {
        if rng.random_bool(share) {
            let kept = synced.saturating_sub(start).min(sector.len());
            sector[kept..].fill(0);
        }
    }
}

/// Checks that the log is at least as far as `synced`, and returns where it is.
async fn has_kept(log: &mut LogStore, synced: Seen, seed: u64) -> Seen {
    let now = seen(log).await;
    assert!(now.0 >= synced.0 && now.1 >= synced.1, "seed {seed}");
    let end = next_index(now.1);
    let start = end.saturating_sub(30);
    let read = log.try_get_log_entries(start..).await.unwrap();
    let indexes = read.iter().map(|entry| entry.log_id.index());
    assert!(indexes.eq(start..end), "seed {seed}");
    now
}

#[tokio::test]
async fn files_open_after_any_power_loss() {
    let dir = tempfile::tempdir().unwrap();
    let (mut log, closed) = LogStore::open(Some(dir.path()), LOCAL).unwrap();
    // Nearly fill the first file, so that the changes cross into the second.
    append(&mut log, blanks(1, 0..4075)).await;
    let (mut rng, mut points) = (StdRng::seed_from_u64(0), Vec::new());
    for term in 2..26 {
        change(&mut log, term, &mut rng).await;
        let mark = Mark::read(&Location::real(dir.path())).unwrap().unwrap();
        points.push((mark, seen(&mut log).await));
    }
    close(log, closed).await;
    let whole = files_in(dir.path());
    let [first, second] = wals(&whole).try_into().unwrap();
    let border = whole[&first].len();

    for seed in 0..60 {
        let mut rng = StdRng::seed_from_u64(seed);
        let mut synced = usize::try_from(points[rng.random_range(0..24)].0.bytes).unwrap();
        if seed % 5 == 0 {
            synced = border;
        }
        let passed = points.partition_point(|(at, _)| at.bytes <= u64::try_from(synced).unwrap());
        let mut files = with_mark(&whole, points[rng.random_range(0..passed)].0);
        if let Some(synced) = synced.checked_sub(border) {
            lose_power(files.get_mut(&second).unwrap(), synced, &mut rng);
        } else {
            lose_power(files.get_mut(&first).unwrap(), synced, &mut rng);
            // A file is synced before anything is written to the next.
            files.insert(second.clone(), Vec::new());
        }
        let dir = put_down(&files);
        let scan = Scan::read(&Location::real(dir.path()))
            .unwrap_or_else(|error| panic!("seed {seed}: {error}"));
        let (mut log, closed) = LogStore::open(Some(dir.path()), LOCAL).unwrap();
        let now = has_kept(&mut log, points[passed - 1].1, seed).await;
        assert_eq!((scan.state.vote, scan.state.last), now, "seed {seed}");
        append(&mut log, vec![entry(99, next_index(now.1), 1)]).await;
        close(log, closed).await;
        assert!(
            !Scan::read(&Location::real(dir.path())).unwrap().is_torn,
            "seed {seed}"
        );
    }
}

#[tokio::test]
async fn damage_is_detected_unless_a_power_loss_explains_it() {
    let dir = tempfile::tempdir().unwrap();
    let (mut log, closed) = LogStore::open(Some(dir.path()), LOCAL).unwrap();
    for index in 0..3 {
        append(&mut log, vec![entry(1, index, 2000)]).await;
    }
    close(log, closed).await;
    let fresh = files_in(dir.path());
    let stale = with_mark(&fresh, Position::default());
    let [name] = wals(&fresh).try_into().unwrap();
    for (files, fill, opens) in [(&fresh, 0, false), (&stale, 1, false), (&stale, 0, true)] {
        let dir = put_down(files);
        let mut bytes = files[&name].clone();
        bytes[2560..3072].fill(fill);
        fs::write(dir.path().join(&name), &bytes).unwrap();
        assert_eq!(Scan::read(&Location::real(dir.path())).is_ok(), opens);
        assert_eq!(LogStore::open(Some(dir.path()), LOCAL).is_ok(), opens);
        assert_eq!(fs::read(dir.path().join(&name)).unwrap() != bytes, opens);
    }
}
