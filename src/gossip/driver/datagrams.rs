//! The task that receives datagrams and runs the machine's timers.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{sleep, sleep_until};
use tracing::debug;

use super::Driver;
use crate::gossip::machine::Machine;
use crate::gossip::wire::DATAGRAM_BYTES_MAX;
use crate::host::Datagrams;

/// The most datagrams that are read before timers run. Datagrams come first, so that on a busy host
/// an acknowledgement in the socket counts before its timeout. The limit keeps a flood from
/// starving the timers.
const BURST: u32 = 64;

/// How long to wait after the system failed to read.
const PAUSE: Duration = Duration::from_millis(10);

/// Runs until told to stop.
pub(crate) async fn run_datagrams(
    driver: Arc<Driver>,
    socket: Arc<dyn Datagrams>,
    mut stop: watch::Receiver<bool>,
) {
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
            _ = stop.changed() => return,
            received = socket.receive(&mut buffer) => {
                burst += 1;
                match received {
                    Ok((len, from)) => {
                        let datagram = buffer.get(..len).unwrap_or_default();
                        driver.step(|machine, now| machine.receive(now, from, datagram));
                    }
                    Err(error) => {
                        debug!(%error, "failed to receive a gossip datagram");
                        sleep(PAUSE).await;
                    }
                }
            }
            () = sleep_until(wake) => {
                burst = 0;
                driver.step(Machine::wake);
            }
            () = driver.sooner.notified() => {}
        }
    }
}
