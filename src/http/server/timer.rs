//! The timer that ends a connection's wait for its next request.
//!
//! hyper asks for a new timer before each request, and tokio locks its list of timers to add one and
//! to remove it. Postponing one timer needs no such lock, so each connection keeps its own.

use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use quorate_base::host::lock;

/// One timer for all waits of a connection. HTTP/1 has only one wait at a time.
#[derive(Clone)]
pub(super) struct HeaderTimer(Arc<Mutex<Pin<Box<tokio::time::Sleep>>>>);

impl HeaderTimer {
    pub(super) fn new() -> Self {
        let sleep = Box::pin(tokio::time::sleep(Duration::ZERO));
        Self(Arc::new(sleep.into()))
    }
}

impl hyper::rt::Timer for HeaderTimer {
    fn sleep(&self, duration: Duration) -> Pin<Box<dyn hyper::rt::Sleep>> {
        self.sleep_until(self.now() + duration)
    }

    fn sleep_until(&self, deadline: Instant) -> Pin<Box<dyn hyper::rt::Sleep>> {
        lock(&self.0).as_mut().reset(deadline.into());
        Box::pin(self.clone())
    }

    fn now(&self) -> Instant {
        tokio::time::Instant::now().into_std()
    }
}

impl hyper::rt::Sleep for HeaderTimer {}

impl Future for HeaderTimer {
    type Output = ();

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        lock(&self.0).as_mut().poll(cx)
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;
    use hyper::rt::Timer as _;
    use tokio::time::advance;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn each_wait_gets_its_whole_time() {
        let (timer, limit) = (HeaderTimer::new(), Duration::from_secs(100));
        // The next wait begins before the previous deadline, or after it.
        for pause in [limit / 2, limit * 2] {
            assert_eq!(timer.sleep(limit).now_or_never(), None);
            advance(pause).await;
            let began = timer.now();
            timer.sleep(limit).await;
            assert_eq!((timer.now() - began).as_secs(), limit.as_secs());
        }
    }
}
