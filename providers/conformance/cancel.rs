//! Checks that a cancelled lookup leaks no tasks or open requests.

use std::future::poll_fn;
use std::pin::pin;
use std::task::Poll;

use super::server::{Behavior, FakeServer, LIMITS};
use super::{Fault, Subject};

/// Maximum number of times that the cancellation check polls a lookup. This is enough for a lookup
/// of two pages to finish.
const POLLS_MAX: usize = 500;

/// Checks that a lookup can be cancelled at every await point. Drops the first lookup after one
/// poll, the second after two polls, and so on, until a lookup finishes.
pub(super) async fn check(subject: &Subject<'_>) -> Option<Fault> {
    let rule = "a lookup that is dropped leaves nothing behind";
    let tasks = || {
        tokio::runtime::Handle::current()
            .metrics()
            .num_alive_tasks()
    };
    let tasks_before = tasks();
    for polls in 1..POLLS_MAX {
        let server = FakeServer::new(subject.sample, Behavior::Good);
        let is_over = dropped_after(polls, subject, &server).await;
        let open = server.open();
        if open > 0 {
            let seen = format!("after {polls} polls, {open} requests");
            return Some(Fault::new(rule, seen));
        }
        if tasks() > tasks_before {
            let seen = format!("after {polls} polls, a task");
            return Some(Fault::new(rule, seen));
        }
        if is_over {
            return None;
        }
    }
    Some(Fault::new(
        "a lookup ends",
        format!("not after {POLLS_MAX} polls"),
    ))
}

/// Polls a lookup up to `polls` times, then drops it. Returns whether it had finished.
async fn dropped_after(polls: usize, subject: &Subject<'_>, server: &FakeServer) -> bool {
    let mut lookup = pin!(subject.ask(&subject.text, server, LIMITS));
    let mut polled = 0;
    poll_fn(|context| {
        polled += 1;
        match lookup.as_mut().poll(context) {
            Poll::Ready(_outcome) => Poll::Ready(true),
            Poll::Pending if polled >= polls => Poll::Ready(false),
            Poll::Pending => Poll::Pending,
        }
    })
    .await
}
