//! Counts the calls that reach an API through the directory.

use std::sync::atomic::AtomicUsize;

use futures_util::future::join_all;
use quorate_discovery::{
    BoxFuture, Environment, FakeDns, FakeFiles, Http, HttpError, Reply, Request,
};
use tokio::time::advance;

use super::*;

const CLIENT: Asker = Asker::Client { members: 1 };
const SERVER: Asker = Asker::Server { servers: 3 };

/// An API that lists no machine, or fails with a status. It counts the requests.
#[derive(Debug, Clone)]
struct Api {
    status: u16,
    requests: Arc<AtomicUsize>,
}

impl Http for Api {
    fn send(&self, _request: Request) -> BoxFuture<'_, Result<Reply, HttpError>> {
        self.requests.fetch_add(1, Ordering::Relaxed);
        let body = match self.status {
            404 => r#"{"error":{"status":404,"code":"SERVER_NOT_FOUND"}}"#,
            _ => r#"{"servers":[],"meta":{"pagination":{"next_page":null}}}"#,
        };
        Box::pin(std::future::ready(Ok(Reply {
            status: self.status,
            headers: reqwest::header::HeaderMap::new(),
            body: body.into(),
        })))
    }
}

/// A directory, and a function that returns the number of requests since its last call.
fn answering(status: u16) -> (Directory, impl Fn() -> usize) {
    let requests = Arc::<AtomicUsize>::default();
    let api = Api {
        status,
        requests: Arc::clone(&requests),
    };
    let io = Io::new(Environment::fixed([]), FakeDns::default()).with_http(api);
    (Directory::new(io), move || {
        requests.swap(0, Ordering::Relaxed)
    })
}

fn cloud() -> Query {
    Query::parse("provider=hetzner api_token=t").unwrap()
}

/// This API allows one lookup a minute, and locks out a caller whose logins fail.
fn robot() -> Query {
    Query::parse("provider=hetzner role=robot name=* robot_user=u robot_password=p").unwrap()
}

#[tokio::test(start_paused = true)]
async fn all_kinds_of_askers_wait_after_a_rejected_login_until_a_reload() {
    let (directory, requests) = answering(401);
    let first = directory.list(&robot(), SERVER).await;
    assert_eq!(first.next_in, Duration::from_mins(15));
    advance(Duration::from_mins(5)).await;
    let again = directory.list(&robot(), CLIENT).await;
    assert_eq!(again.next_in, Duration::from_mins(10));
    assert!(
        !directory
            .list_since(&robot(), Instant::now())
            .await
            .is_fresh
    );
    assert!(directory.new_list(&robot()).await.was_refused());
    assert_eq!(requests(), 1);
    directory.forget_refusals();
    assert!(directory.list(&robot(), SERVER).await.is_fresh);
    assert_eq!(requests(), 1);
}

#[tokio::test(start_paused = true)]
async fn throttled_client_calls_rarely_however_often_it_asks() {
    let (directory, requests) = answering(429);
    for _ in 0..660 {
        directory.list(&cloud(), CLIENT).await;
        // A reload is no reason to call a provider that throttles.
        directory.forget_refusals();
        advance(Duration::from_secs(1)).await;
    }
    let calls = requests();
    assert!((3..=4).contains(&calls), "{calls}");
    directory.forget_throttling();
    assert!(directory.list(&cloud(), CLIENT).await.is_fresh);
}

#[tokio::test(start_paused = true)]
async fn throttled_request_is_not_repeated_for_any_asker() {
    for asker in [CLIENT, SERVER, Asker::Duty] {
        let (directory, requests) = answering(429);
        let list = directory.list(&cloud(), asker).await.last.unwrap();
        assert_eq!(list.error().unwrap().kind(), Kind::Throttled);
        assert_eq!(requests(), 1, "{asker:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn later_enrolments_share_one_new_list_after_the_pause() {
    let (directory, requests) = answering(200);
    let (query, began) = (cloud(), Instant::now());
    assert!(directory.list_since(&query, began).await.is_fresh);
    advance(Duration::from_secs(1)).await;
    let since = Instant::now();
    let turns = join_all((0..100).map(|_| directory.list_since(&query, since))).await;
    assert!(turns.iter().all(|turn| turn.is_fresh));
    assert_eq!((requests(), began.elapsed().as_secs()), (2, 4));
}

#[tokio::test(start_paused = true)]
async fn list_is_reused_once_and_only_while_it_is_recent() {
    let (directory, requests) = answering(200);
    directory.list(&cloud(), CLIENT).await;
    requests();
    for (is_reused, wait, expected) in [
        (true, Duration::ZERO, 0),
        (false, Duration::ZERO, 1),
        (true, REUSED_FOR * 2, 1),
    ] {
        if is_reused {
            directory.reuse(&cloud(), Duration::MAX);
        }
        advance(wait).await;
        directory.list(&cloud(), CLIENT).await;
        assert_eq!(requests(), expected, "{is_reused} {wait:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn new_list_waits_for_the_providers_interval_and_never_returns_an_old_answer() {
    let (directory, _) = answering(404);
    let first = directory.new_list(&robot()).await;
    assert!(first.error().is_none(), "404 is an empty list: {first:?}");
    let began = Instant::now();
    advance(Duration::from_secs(1)).await;
    assert!(!Arc::ptr_eq(&first, &directory.new_list(&robot()).await));
    assert_eq!(began.elapsed().as_secs(), 60);
}

/// An API that never answers.
#[derive(Debug)]
struct Hung;

impl Http for Hung {
    fn send(&self, _request: Request) -> BoxFuture<'_, Result<Reply, HttpError>> {
        Box::pin(std::future::pending())
    }
}

#[tokio::test(start_paused = true)]
async fn list_that_hangs_holds_few_duties_and_no_other_list() {
    let files = FakeFiles::default().with("/list", "192.0.2.1\n");
    let io = Io::new(Environment::fixed([]), FakeDns::default());
    let directory = Directory::new(io.with_http(Hung).with_files(files));
    let (hung, began) = (cloud(), Instant::now());
    let wait = |_| async {
        directory.list_since(&hung, began).await;
        began.elapsed()
    };
    let other = async {
        tokio::time::sleep(Duration::from_secs(1)).await;
        let file = Query::parse("provider=file path=/list").unwrap();
        assert!(directory.list_since(&file, began).await.is_fresh);
        assert!(began.elapsed() < QUEUE_MAX);
    };
    let (waits, ()) = tokio::join!(join_all((0..512).map(wait)), other);
    let held = waits.iter().filter(|wait| wait.as_secs() >= 1);
    assert_eq!(held.count(), QUEUE_PLACES);
}
