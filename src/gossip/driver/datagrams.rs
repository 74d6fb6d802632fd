//! The task that receives datagrams and runs the state machine's timers.

use std::sync::Arc;
use std::time::Duration;

use quorate_base::host::Datagrams;
use quorate_base::log::debug;
use tokio::time::{sleep, sleep_until};

use super::Driver;
use crate::knock::{ANSWER, KNOCK};
use crate::machine::Machine;
use crate::wire::DATAGRAM_BYTES_MAX;

/// Maximum number of datagrams to read in a row before running timers.
///
/// Reading comes first, so that a busy agent does not time out a probe whose ack is already in the
/// socket. The limit keeps a flood of datagrams from starving the timers.
const BURST: u32 = 64;

/// The delay before retrying after a socket read error.
const ERROR_BACKOFF: Duration = Duration::from_millis(10);

/// Receives datagrams and runs timers.
pub(crate) async fn run_datagrams(driver: Arc<Driver>, socket: Arc<dyn Datagrams>) {
    // One extra byte, to recognise datagrams that are too long.
    let mut buffer = vec![0; DATAGRAM_BYTES_MAX + 1];
    let mut burst = 0;
    loop {
        if burst >= BURST {
            burst = 0;
            driver.step(Machine::wake);
        }
        let wake = driver.step(|machine, _| machine.next_wake());
        tokio::select! {
            biased;
            received = socket.receive(&mut buffer) => {
                burst += 1;
                match received {
                    Ok((len, from)) if buffer.get(..len) == Some(KNOCK.as_slice()) => {
                        let _may_be_lost = socket.send(from, &ANSWER);
                    }
                    Ok((_, from)) if !driver.admits(from.ip()) => {}
                    Ok((len, from)) => {
                        let datagram = buffer.get(..len).unwrap_or_default();
                        driver.step(|machine, now| machine.receive(now, from, datagram));
                    }
                    Err(error) => {
                        debug!(%error, "failed to receive a gossip datagram");
                        sleep(ERROR_BACKOFF).await;
                    }
                }
            }
            () = sleep_until(wake) => {
                burst = 0;
                driver.step(Machine::wake);
            }
            () = driver.timer_changed.notified() => {}
        }
    }
}
