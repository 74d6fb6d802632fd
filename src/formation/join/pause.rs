//! Waits between two join attempts. The wait ends early if a previously unreachable address starts
//! to accept connections.
//!
//! The backoff grows to protect cloud APIs and busy servers. But once the servers are back, an
//! agent should not wait another half minute. So the agent keeps trying to connect to the
//! unreachable addresses while it waits. It skips addresses that responded but refused the join.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use quorate_autojoin::join::{Event, Token, Window};
use quorate_base::host::Host;
use tokio::time::timeout;

use super::work::random_delay;
use super::{Detail, Done};

/// While the agent waits to retry a join, it probes unreachable addresses at this interval. The
/// interval is random so that agents do not all connect at once. It is short because the agent
/// should be ready within 2 s after an outage ends.
const PROBE_INTERVAL: Window = Window {
    from: Duration::from_millis(500),
    to: Duration::from_millis(1_500),
};
/// Timeout for one connection attempt, far longer than a round trip.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);
/// Maximum number of unreachable addresses to probe at once. The rest wait for a later round.
const AT_ONCE: usize = 16;

/// Sleeps for `pause`, or until one of the unreachable addresses in `silent` accepts a connection.
pub(super) async fn sleep(
    token: Token,
    pause: Duration,
    silent: Vec<SocketAddr>,
    host: Arc<dyn Host>,
) -> Done {
    let has_answered = timeout(pause, answered(silent, &*host)).await.is_ok();
    Done {
        event: Event::Woke(token),
        detail: token.source().zip(has_answered.then_some(Detail::Answered)),
    }
}

/// Returns once one of the addresses accepts a connection. Never returns if the list is empty.
async fn answered(mut silent: Vec<SocketAddr>, host: &dyn Host) {
    if silent.is_empty() {
        return std::future::pending().await;
    }
    loop {
        tokio::time::sleep(random_delay(PROBE_INTERVAL)).await;
        let attempts = silent.iter().take(AT_ONCE);
        let attempts = attempts.map(|addr| timeout(CONNECT_TIMEOUT, host.connect(*addr)));
        let answers = futures_util::future::join_all(attempts).await;
        if answers.iter().any(|answer| matches!(answer, Ok(Ok(_)))) {
            return;
        }
        let turn = AT_ONCE.min(silent.len());
        silent.rotate_left(turn);
    }
}

#[cfg(test)]
pub(super) mod tests {
    use std::net::TcpListener;

    use quorate_autojoin::join::{Action, Cost, Engine, Policy};
    use quorate_base::host::Real;
    use tokio::time::Instant;

    use super::*;

    const LONG: Duration = Duration::from_hours(1);

    /// Returns an arbitrary `Token` for tests that need one but ignore its value.
    pub(in crate::join) fn token() -> Token {
        let engine = Engine::new(Policy::default(), [Cost::Call]);
        let (_, actions) = engine.handle(Event::Started);
        let resolve = actions.into_iter().find_map(|action| match action {
            Action::Resolve { token, .. } => Some(token),
            _ => None,
        });
        resolve.unwrap()
    }

    fn free() -> SocketAddr {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        listener.local_addr().unwrap()
    }

    #[tokio::test]
    async fn pause_ends_when_address_starts_listening() {
        let silent = free();
        let other = free();
        let sleeping = sleep(token(), LONG, vec![other, silent], Arc::new(Real));
        let sleeping = timeout(Duration::from_secs(40), sleeping);
        let listening = async {
            let listener = TcpListener::bind(silent).unwrap();
            std::future::pending::<()>().await;
            drop(listener);
        };
        tokio::select! {
            done = sleeping => assert_eq!(done.unwrap().event, Event::Woke(token())),
            () = listening => {}
        }
    }

    #[tokio::test(start_paused = true)]
    async fn pause_lasts_its_time_without_listener() {
        for silent in [Vec::new(), vec![free()]] {
            let begun = Instant::now();
            let pause = Duration::from_secs(20);
            sleep(token(), pause, silent, Arc::new(Real)).await;
            assert_eq!(begun.elapsed().as_secs(), 20);
        }
    }
}
