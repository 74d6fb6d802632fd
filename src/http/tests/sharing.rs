//! How reads are shared and cached, over the fake agent.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures_util::future::join_all;
use quorate_api::{ApiCaller, NodeError, Options, Reader, Workers, query};
use tokio::time::sleep;

use crate::testing::FakeNode;

const MINUTE: Duration = Duration::from_mins(1);

fn reader() -> (Reader, Arc<FakeNode>) {
    let fake = Arc::new(FakeNode::default());
    (fake.reader(), fake)
}

fn blocking(index: u64, wait: Duration) -> Options {
    Options {
        min_index: Some(index),
        wait,
        ..Options::default()
    }
}

fn cached() -> Options {
    Options {
        is_cached: true,
        ..Options::default()
    }
}

/// How many reads the fake got: blocking ones, and others.
fn reads(fake: &FakeNode) -> (usize, usize) {
    let reads = fake.reads.lock().unwrap();
    let blocking = reads.iter().filter(|read| read.min_index.is_some()).count();
    (blocking, reads.len() - blocking)
}

fn tree() -> query::Typed<Vec<quorate_state::LockedEntry>> {
    query::tree(String::new())
}

#[tokio::test(start_paused = true)]
async fn equal_blocking_reads_share_one_request_and_one_encoding() {
    let (reader, fake) = reader();
    let watchers = join_all((0..1_000).map(|_| reader.read(tree(), blocking(10, MINUTE))));
    let (found, ()) = tokio::join!(watchers, async {
        // Paused time advances only when all watchers wait.
        sleep(MINUTE / 2).await;
        fake.set("a", b"1");
    });
    let (found, encodings): (Vec<_>, _) = (
        found.into_iter().map(Result::unwrap).collect(),
        Arc::new(AtomicUsize::new(0)),
    );
    for found in &found {
        let encodings = Arc::clone(&encodings);
        let workers = reader.workers();
        let body = found.encode(&workers, false, move |entries| {
            encodings.fetch_add(1, Ordering::Relaxed);
            Ok(entries[0].entry.value.to_vec())
        });
        assert_eq!(body.await.unwrap(), "1");
    }
    assert_eq!(encodings.load(Ordering::Relaxed), 1);
    let (blocking, confirming) = reads(&fake);
    assert_eq!(blocking, 1);
    // The test's single task wakes its watchers in groups; each group confirms the result once.
    assert!((1..50).contains(&confirming), "{confirming}");
}

#[tokio::test(start_paused = true)]
async fn joined_read_sees_a_write_that_the_shared_result_lacks() {
    let (reader, fake) = reader();
    let first = async {
        let found = reader.read(tree(), blocking(10, MINUTE)).await;
        fake.set("b", b"2");
        found
    };
    let write = async {
        sleep(MINUTE / 2).await;
        fake.set("a", b"1");
    };
    let (first, joined, ()) =
        tokio::join!(biased; first, reader.read(tree(), blocking(10, MINUTE)), write);
    let lengths = [first, joined].map(|found| found.unwrap().value().unwrap().len());
    assert_eq!(lengths, [1, 2]);
}

#[tokio::test(start_paused = true)]
async fn each_watcher_keeps_its_own_timeout() {
    let (reader, _fake) = reader();
    let began = tokio::time::Instant::now();
    let watch = async |wait| {
        reader.read(tree(), blocking(10, wait)).await.unwrap();
        began.elapsed().as_secs()
    };
    let waited = tokio::join!(watch(MINUTE), watch(MINUTE * 5), watch(MINUTE / 2));
    assert_eq!(waited, (60, 300, 30));
}

#[tokio::test(start_paused = true)]
async fn callers_with_different_tokens_share_nothing() {
    let (reader, fake) = reader();
    for token in ["one", "two", "one"] {
        let reader = reader.for_caller(ApiCaller::with_token(token));
        reader.read(tree(), cached()).await.unwrap();
    }
    sleep(MINUTE / 2).await;
    assert_eq!(reads(&fake), (2, 2));
}

#[tokio::test(start_paused = true)]
async fn cache_follows_changes_and_reports_its_age_without_servers() {
    let (reader, fake) = reader();
    let read = async |options| {
        let found = reader.read(tree(), options).await?;
        Ok::<_, NodeError>((
            found.value()?.len(),
            found.cache_age.map(|age| age.as_secs()),
        ))
    };
    assert_eq!(read(cached()).await, Ok((0, None)));
    fake.set("a", b"1");
    sleep(MINUTE / 2).await;
    assert_eq!(read(cached()).await, Ok((1, Some(0))));
    assert!(reader.cache_warning().is_none());
    fake.fail(NodeError::NoServers);
    sleep(MINUTE * 3 / 2).await;
    assert_eq!(read(cached()).await, Ok((1, Some(60))));
    assert!(reader.cache_warning().is_some());
    let with_index = Options {
        is_cached: true,
        ..blocking(1, MINUTE)
    };
    assert_eq!(read(with_index).await, Ok((1, Some(60))));
    let limited = Options {
        max_stale: Some(MINUTE / 2),
        ..cached()
    };
    assert_eq!(read(limited).await, Err(NodeError::NoServers));
    sleep(MINUTE * 120).await;
    assert!(read(cached()).await.is_ok(), "an outage evicts nothing");
}

#[tokio::test(start_paused = true)]
async fn entry_without_room_at_the_server_is_checked_when_used_and_outlasts_an_outage() {
    let (reader, fake) = reader();
    let read = async |options| {
        let found = reader.read(tree(), options).await.unwrap();
        (
            found.value().unwrap().len(),
            found.cache_age.map(|age| age.as_secs()),
        )
    };
    *fake.is_full.lock().unwrap() = true;
    assert_eq!(read(cached()).await, (0, None));
    sleep(MINUTE * 4).await;
    assert_eq!(reads(&fake), (1, 1), "a refusal causes no further requests");
    fake.set("a", b"1");
    assert_eq!(read(cached()).await, (1, None));
    assert!(reader.cache_warning().is_none());

    fake.fail(NodeError::NoServers);
    sleep(MINUTE / 2).await;
    assert_eq!(read(cached()).await, (1, Some(30)));

    *fake.failure.lock().unwrap() = None;
    *fake.is_full.lock().unwrap() = false;
    sleep(MINUTE * 15).await;
    fake.set("b", b"2");
    sleep(MINUTE / 2).await;
    assert_eq!(read(cached()).await, (2, Some(0)));
}

#[tokio::test(start_paused = true)]
async fn blocking_read_without_room_at_the_server_sees_a_change_and_asks_rarely() {
    for is_cached in [false, true] {
        let (reader, fake) = reader();
        *fake.is_full.lock().unwrap() = true;
        let began = tokio::time::Instant::now();
        let options = Options {
            is_cached,
            ..blocking(10, MINUTE * 5)
        };
        let (found, ()) = tokio::join!(reader.read(tree(), options), async {
            sleep(MINUTE).await;
            fake.set("a", b"1");
        });
        assert_eq!(found.unwrap().value().unwrap().len(), 1);
        assert!(began.elapsed().as_secs() <= 65);
        assert!(reads(&fake).0 < 25, "{:?}", reads(&fake));
    }
}

#[tokio::test(start_paused = true)]
async fn repeated_lookup_names_the_result_that_it_has_until_the_agent_is_idle() {
    use quorate_state::testing::{on_node, service};
    let (reader, fake) = reader();
    fake.state.send_modify(|(index, state)| {
        state.apply(*index, &on_node("n", service("web", "web"), Vec::new()));
    });
    for pause in [1, 60, 0] {
        let lookup = query::instances("web".to_owned());
        reader.read(lookup, Options::default()).await.unwrap();
        sleep(Duration::from_secs(pause)).await;
    }
    let reads = fake.reads.lock().unwrap();
    let known: Vec<_> = reads.iter().map(|read| read.known_index).collect();
    assert_eq!(known, [None, Some(10), None]);
}

#[tokio::test(start_paused = true)]
async fn idle_cache_entry_stops_polling() {
    let (reader, fake) = reader();
    reader.read(tree(), cached()).await.unwrap();
    sleep(MINUTE * 62).await;
    let before = reads(&fake);
    sleep(MINUTE * 10).await;
    assert_eq!(reads(&fake), before);
}

#[tokio::test(start_paused = true)]
async fn newest_cache_entries_stay_within_an_eighth_of_the_memory_also_when_they_grow() {
    for (grown_kib, expected) in [(10, 7), (40, 2), (200, 0)] {
        let fake = Arc::new(FakeNode {
            workers: Workers::with_memory(800 << 10),
            ..FakeNode::default()
        });
        let reader = fake.reader();
        let folder = |number: usize| format!("{number}/");
        let add = |number, letter: &str, kib: usize| {
            fake.set(&(folder(number) + &letter.repeat(kib << 10)), b"");
        };
        let read = |number| reader.read(query::keys(folder(number), None), cached());
        for number in (0..20).rev() {
            add(number, "x", 10);
            read(number).await.unwrap();
            add(number, "y", grown_kib - 10);
            sleep(Duration::from_secs(1)).await;
        }
        let mut hits = 0;
        while read(hits).await.unwrap().cache_age.is_some() {
            hits += 1;
        }
        assert_eq!(hits, expected, "{grown_kib}");
    }
}
