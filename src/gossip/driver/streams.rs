//! The tasks that accept and open TCP connections. Each handles a limited number at once.

use std::sync::Arc;
use std::time::Duration;

use quorate_base::host::{Listener, OldestFirst, Refused, descriptor_share};
use quorate_base::log::warn;
use tokio::sync::{Semaphore, mpsc};
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::Driver;
use super::exchange::{exchange, ping};
use super::serve::serve;
use crate::call::Call;
use crate::detector::Check;

/// Maximum number of concurrent outgoing calls from one queue.
const CALLS_AT_ONCE: usize = 8;

/// Maximum number of incoming connections that are served concurrently.
const SERVED_MAX: usize = 64;

/// Maximum number of accepted connections on which no message header has arrived yet. One more closes the
/// oldest, so that silent connections hold up nobody.
const SILENT_MAX: usize = 256;

/// The delay before retrying after `accept` fails, typically for lack of file descriptors.
const ERROR_BACKOFF: Duration = Duration::from_millis(50);

/// Accepts connections.
pub(crate) async fn run_listener(driver: Arc<Driver>, listener: Box<dyn Listener>) {
    let mut streams = JoinSet::new();
    // With few file descriptors, gossip takes a twelfth of them, which leaves raft its share.
    let streams_max = (SILENT_MAX + 2 * SERVED_MAX).min(descriptor_share() / 4);
    let mut silent = OldestFirst::new(SILENT_MAX.min(streams_max * 2 / 3));
    let turns = Arc::new(Semaphore::new(SERVED_MAX));
    let mut refused = Refused::default();
    loop {
        tokio::select! {
            accepted = listener.accept(), if streams.len() < streams_max => match accepted {
                Ok((stream, addr)) => {
                    let driver = Arc::clone(&driver);
                    let turns = Arc::clone(&turns);
                    let evicted = silent.add();
                    streams.spawn(async move { serve(&driver, stream, addr, evicted, &turns).await });
                }
                Err(error) => {
                    if let Some(count) = refused.tell() {
                        warn!(%error, count, "cannot accept a gossip connection");
                    }
                    sleep(ERROR_BACKOFF).await;
                }
            },
            Some(_) = streams.join_next() => {}
        }
    }
}

/// For each request in `calls`, spawns a task that exchanges member lists with a peer.
pub(crate) async fn run_calls(driver: Arc<Driver>, mut calls: mpsc::Receiver<Call>) {
    let mut running = JoinSet::new();
    loop {
        tokio::select! {
            Some(call) = calls.recv(), if running.len() < CALLS_AT_ONCE => {
                let driver = Arc::clone(&driver);
                running.spawn(async move { run(&driver, call).await });
            }
            Some(_) = running.join_next() => {}
        }
    }
}

/// Exchanges member lists with one peer. Errors can be dropped here because `exchange` counts and
/// logs them.
async fn run(driver: &Driver, call: Call) {
    let (long, short) = (driver.tuning.join_deadline, driver.tuning.confirmation);
    match call {
        Call::Exchange(addr) => drop(exchange(driver, addr, None, long).await),
        Call::ExchangeWith(addr, id) => drop(exchange(driver, addr, Some(id), long).await),
        Call::CheckOldAddress(addr, node_id) => {
            drop(exchange(driver, addr, Some(node_id), short).await);
            driver.with_table(|table| table.forget_old_address(node_id));
        }
        Call::CheckSuspect(suspect) => {
            let ended = ping(driver, suspect.addr, suspect.node_id).await;
            driver.step(|machine, now| machine.checked(now, &suspect, Check::of(&suspect, &ended)));
        }
    }
}
