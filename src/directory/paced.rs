//! Keeps the last answer to one question, and puts the question again only when the pace allows it.

use std::sync::Mutex;
use std::time::Duration;

use quorate_autojoin::join::{Asker, Call, Pace};
use quorate_base::host::lock;
use tokio::time::{Instant, sleep, timeout};

/// How long a duty waits for its turn. Otherwise it is told when to come back.
const PATIENCE: Duration = Duration::from_secs(5);

/// What an asker gets.
#[derive(Debug)]
pub struct Turn<T> {
    /// The latest answer; `None` before the first.
    pub last: Option<T>,
    /// Whether that answer is as new as the asker wanted.
    pub is_fresh: bool,
    /// The time until the asker may cause another call.
    pub next_in: Duration,
}

#[derive(Debug)]
pub(crate) struct Paced<T> {
    /// Held during a call, so that all who ask meanwhile can share its answer.
    calling: tokio::sync::Mutex<()>,
    history: Mutex<History<T>>,
}

#[derive(Debug)]
pub(crate) struct History<T> {
    pub(crate) last: Option<T>,
    pub(crate) pace: Pace,
    /// When the call for `last` began.
    began: Instant,
    /// When the pause began.
    ended: Instant,
}

impl<T: Clone> Paced<T> {
    pub(crate) fn new() -> Self {
        Self {
            calling: tokio::sync::Mutex::default(),
            history: Mutex::new(History {
                last: None,
                pace: Pace::default(),
                began: Instant::now(),
                ended: Instant::now(),
            }),
        }
    }

    pub(crate) fn change(&self, change: impl FnOnce(&mut History<T>)) {
        change(&mut lock(&self.history));
    }

    /// What is known without a call. An answer is fresh if its call began at or after `since`.
    pub(crate) fn peek(&self, asker: Asker, since: Option<Instant>) -> Turn<T> {
        let history = lock(&self.history);
        let pause = history.pace.pause(asker);
        Turn {
            last: history.last.clone(),
            is_fresh: history.last.is_some() && since.is_some_and(|since| history.began >= since),
            next_in: pause.saturating_sub(history.ended.elapsed()),
        }
    }

    /// Makes the `call`, unless the last answer is fresh or the pace forbids it. Waits behind the call
    /// of another asker for at most `queue_max`.
    pub(crate) async fn ask(
        &self,
        asker: Asker,
        since: Option<Instant>,
        queue_max: Duration,
        call: impl Future<Output = (T, Call)>,
    ) -> Turn<T> {
        let patience = match asker {
            Asker::Duty => PATIENCE,
            Asker::Client { .. } | Asker::Server { .. } => Duration::ZERO,
        };
        let calling = timeout(queue_max, self.calling.lock()).await;
        let known = self.peek(asker, since);
        if calling.is_err() {
            let next_in = known.next_in.max(PATIENCE);
            return Turn { next_in, ..known };
        } else if known.is_fresh || known.next_in > patience {
            return known;
        } else if !known.next_in.is_zero() {
            sleep(known.next_in).await;
        }
        let began = Instant::now();
        // The pause must also follow a call that is cancelled.
        self.change(|history| history.ended = began);
        let (answer, call) = call.await;
        self.change(|history| {
            history.pace.note(Call {
                took: began.elapsed(),
                jitter: rand::random(),
                ..call
            });
            history.last = Some(answer);
            history.began = began;
            history.ended = Instant::now();
        });
        self.peek(asker, Some(began))
    }

    /// Waits for a fresh answer. While the last one `has_failed` and the turn is far, that
    /// failure is the answer, so that the asker can report it.
    pub(crate) async fn renew<F: Future<Output = (T, Call)>>(
        &self,
        asker: Asker,
        since: Option<Instant>,
        has_failed: fn(&T) -> bool,
        call: impl Fn() -> F,
    ) -> T {
        loop {
            let turn = self.ask(asker, since, Duration::MAX, call()).await;
            let is_far = turn.next_in > PATIENCE;
            match turn.last {
                Some(last) if turn.is_fresh || is_far && has_failed(&last) => return last,
                _ => sleep(turn.next_in).await,
            }
        }
    }
}
