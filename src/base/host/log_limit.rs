//! Prevents log floods caused by a repeating event, such as the refusal of a peer.

use std::fmt;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::time::Instant;

/// Maximum number of distinct events to log per rate-limit interval. For example, each refused peer
/// is a distinct event. The limit is high enough to name every server of a misconfigured cluster,
/// and low enough that a port scan cannot fill the log.
const KEYS_MAX: usize = 16;

/// A rate limiter for log lines. Events with the same key `K` are logged at most once per interval.
/// The default interval is one minute.
#[derive(Debug)]
pub struct LogLimiter<K> {
    interval: Duration,
    logged: Vec<Logged<K>>,
}

#[derive(Debug)]
struct Logged<K> {
    key: K,
    at: Instant,
    events_since: u64,
}

impl<K: PartialEq> Default for LogLimiter<K> {
    fn default() -> Self {
        Self::every(Duration::from_mins(1))
    }
}

impl<K: PartialEq> LogLimiter<K> {
    pub(crate) const fn every(interval: Duration) -> Self {
        let logged = Vec::new();
        Self { interval, logged }
    }

    /// Records an event, and decides whether to log it. If the caller should log, returns how many
    /// events with this `key` have occurred since the last log line.
    pub fn allow(&mut self, key: K, now: Instant) -> Option<u64> {
        let is_recent = |at| now.saturating_duration_since(at) < self.interval;
        if let Some(logged) = self.logged.iter_mut().find(|logged| logged.key == key) {
            logged.events_since = logged.events_since.saturating_add(1);
            if is_recent(logged.at) {
                return None;
            }
            logged.at = now;
            return Some(std::mem::take(&mut logged.events_since));
        }
        if self.logged.len() >= KEYS_MAX {
            let expired = self.logged.iter().position(|old| !is_recent(old.at))?;
            self.logged.swap_remove(expired);
        }
        self.logged.push(Logged {
            key,
            at: now,
            events_since: 0,
        });
        Some(1)
    }
}

/// A log event saying that this agent rejected a peer, or that a peer rejected this agent. Used for
/// gossip, the server port and TLS handshakes.
pub struct Refusal<'a> {
    /// What happened, such as `gossip encryption key mismatch`.
    pub what: &'static str,
    /// The name of the other agent, if it is known.
    pub node: Option<&'a str>,
    pub addr: SocketAddr,
    /// The stable reason code.
    pub reason: &'static str,
    pub error: &'a dyn fmt::Display,
}

impl Refusal<'_> {
    /// Logs this event as a warning, unless `limiter` has recently allowed an event with the same
    /// `key`.
    pub fn log<K: PartialEq>(self, limiter: &mut LogLimiter<K>, key: K, now: Instant) {
        if let Some(count) = limiter.allow(key, now) {
            crate::log::warn!(target: "agent", node = self.node, addr = %self.addr, reason = self.reason,
                error = %self.error, count, "{}", self.what);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeated_event_is_logged_once_a_minute_with_its_count() {
        let (mut limiter, start) = (LogLimiter::default(), Instant::now());
        let line = |s| Some((s, limiter.allow("a", start + Duration::from_secs(s))?));
        let lines: Vec<_> = (0..150).filter_map(line).collect();
        assert_eq!(lines, [(0, 1), (60, 60), (120, 60)]);
    }

    #[test]
    fn flood_of_different_events_gets_sixteen_lines_a_minute() {
        let (mut limiter, start) = (LogLimiter::default(), Instant::now());
        for minute in 0..3 {
            let now = start + Duration::from_mins(minute);
            let lines = (0..1_000).filter_map(|n| limiter.allow((minute, n), now));
            assert_eq!(lines.count(), 16);
        }
    }
}
