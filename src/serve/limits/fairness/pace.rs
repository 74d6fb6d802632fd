//! Keeps a greedy caller's reads from taking all of a server's CPU time.
//!
//! A small read is answered at once, so there is no work in progress that could be bounded. The
//! others wait for a core instead. So while several callers read, each gets a bounded rate.

use std::sync::Mutex;
use std::time::Duration;

use tokio::time::Instant;

use super::queues::{Arrivals, QUEUES, WAIT_MAX, queue_of_sender};
use crate::api::{NodeError, overloaded};
use crate::host::lock;
use crate::serve::limits::Sender;

/// The time between a caller's reads on a server with one core. A small read takes a tenth of it.
const INTERVAL: Duration = Duration::from_micros(250);
/// A caller may send in one burst as many reads as its rate allows in this time.
const BURST: Duration = Duration::from_millis(16);
/// How long the limit lasts after another caller's last read.
const ALONE_AFTER: Duration = Duration::from_millis(30);

/// The pace of each caller's reads at one server.
#[derive(Debug)]
pub(crate) struct Pace {
    interval: Duration,
    readers: Arrivals,
    /// For each queue, when its reads so far would have been done at the allowed rate.
    done_at: Vec<Mutex<Instant>>,
}

impl Pace {
    pub(crate) fn with_cores(cores: usize) -> Self {
        let cores = u32::try_from(cores.max(1)).unwrap_or(u32::MAX);
        let now = Instant::now();
        Self {
            interval: INTERVAL / cores,
            readers: Arrivals::default(),
            done_at: (0..QUEUES).map(|_| Mutex::new(now)).collect(),
        }
    }

    /// When a read of this sender may begin; `None` if at once.
    pub(crate) fn begin_at(&self, sender: Sender<'_>) -> Result<Option<Instant>, NodeError> {
        let own = queue_of_sender(sender);
        let now = Instant::now();
        let is_alone = self.readers.note(own, now) >= ALONE_AFTER;
        let Some(mut done_at) = self.done_at.get(own).filter(|_| !is_alone).map(lock) else {
            return Ok(None);
        };
        let wait = done_at.saturating_duration_since(now + BURST);
        if wait > WAIT_MAX {
            return Err(overloaded("too many reads of this caller are waiting"));
        }
        *done_at = now.max(*done_at) + self.interval;
        Ok((!wait.is_zero()).then(|| now + wait))
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;
    use crate::api::ErrorKind;

    const GREEDY: Sender<'_> = Sender::new("a", "web1");
    const MODEST: Sender<'_> = Sender::new("b", "web1");

    #[tokio::test(start_paused = true)]
    async fn greedy_reader_is_paced_only_while_another_caller_reads() {
        let pace = Pace::with_cores(2);
        let start = Instant::now();
        let last_of = |reads| (0..reads).map(|_| pace.begin_at(GREEDY)).last().unwrap();
        assert_eq!(last_of(100_000), Ok(None));

        assert_eq!(pace.begin_at(MODEST), Ok(None));
        assert_eq!(last_of(129), Ok(None));
        assert_eq!(last_of(8_000), Ok(Some(start + Duration::from_secs(1))));
        assert_eq!(last_of(25_000).unwrap_err().kind(), ErrorKind::Overloaded);
        assert_eq!(pace.begin_at(MODEST), Ok(None));

        advance(ALONE_AFTER).await;
        assert_eq!(last_of(1), Ok(None));
    }
}
