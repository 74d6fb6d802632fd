//! Detects whether a server that is taking long to answer is still alive.

use std::net::SocketAddr;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::{Instant, sleep};

use super::servers::Pulse;
use super::{Router, Try};
use crate::agent::protocol::{Request, Response};

/// A server that does not answer a small question within this time counts as silent. Chosen: far
/// longer than a busy server needs.
const PULSE_WITHIN: Duration = Duration::from_secs(2);
/// After this time without an answer, the agent checks whether the server answers at all. The time
/// doubles with each check. Chosen: few reads take so long, and together with the check it is less
/// than half of the hold time.
const LOOK_FIRST: Duration = Duration::from_secs(1);
/// Longest time between two checks: a blocking read may wait for minutes.
const LOOK_MAX: Duration = Duration::from_secs(30);

impl Router {
    /// Returns once the server is no longer alive: gossip says so, or it does not answer a small
    /// question. Gossip alone is too slow for a hanging process: it waits longer than a request
    /// may.
    pub(super) async fn lost(&self, server: SocketAddr) {
        tokio::select! {
            () = self.gone(server) => {}
            () = self.silent(server) => {}
        }
    }

    async fn gone(&self, server: SocketAddr) {
        let mut members = self.gossip.watch();
        while self.servers().contains(&server) {
            if members.changed().await.is_err() {
                return std::future::pending().await;
            }
        }
    }

    async fn silent(&self, server: SocketAddr) {
        let mut pause = LOOK_FIRST;
        loop {
            sleep(pause).await;
            if self.take_pulse(server).await.took.is_none() {
                return;
            }
            pause = (pause * 2).min(LOOK_MAX);
        }
    }

    /// Measures how fast every server answers and whether it has a leader, all at the same time,
    /// and sorts the servers.
    pub(crate) async fn take_pulses(&self) {
        let servers = self.servers();
        let pulses = servers.iter().map(|server| self.take_pulse(*server));
        let pulses = join_all(pulses).await;
        self.order.rank(pulses);
    }

    async fn take_pulse(&self, addr: SocketAddr) -> Pulse {
        let asked = Instant::now();
        let tried = self
            .send(addr, &Request::Leader, false, asked + PULSE_WITHIN)
            .await;
        let (is_led, answered) = match tried {
            Try::Answer(Response::Leader(leader)) => (leader.is_some(), true),
            _ => (false, false),
        };
        Pulse {
            addr,
            is_led,
            took: answered.then(|| asked.elapsed()),
        }
    }
}
