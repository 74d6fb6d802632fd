//! Logging in Consul's text or JSON format, to standard output and optionally to a file and syslog.
//!
//! Other modules log through `tracing`. This module only formats, filters and writes their events.
//!
//! Keep log messages constant and put variable data in fields. Use these field names:
//!
//! | field | meaning |
//! |---|---|
//! | `node` | name of a node |
//! | `member` | name of a node as gossip sees it |
//! | `addr` | address with port |
//! | `cluster` | a cluster id |
//! | `key`, `accepted` | fingerprints of the primary gossip key and of the decrypt-only keys |
//! | `source` | index of a join source, from 0 |
//! | `provider` | name of a provider |
//! | `attempt` | attempt number, from 1 |
//! | `count` | number of items that the message refers to |
//! | `expect` | the expected number of servers |
//! | `leader` | name of the leader |
//! | `term` | raft term |
//! | `index` | raft log index |
//! | `reason` | a stable reason code, such as `waiting-for-servers` |
//! | `detail` | a one-line explanation of `reason` |
//! | `wait_ms` | an upcoming delay |
//! | `elapsed_ms` | elapsed time |
//! | `error` | an error, formatted with `Display` |
//!
//! Messages that reuse Consul's wording also use Consul's field names.

mod audit;
mod file;
mod layer;
mod level;
mod line;
mod monitor;
mod outputs;
pub mod series;
mod syslog;
mod time;

pub use audit::{AuditLog, AuditSink};
pub use file::{Rotation, active_log_file};
pub use level::{Level, LevelError};
pub use line::Format;
pub use monitor::Monitor;
pub use outputs::{LogFileError, Outputs};
pub use syslog::Facility;
pub use time::rfc3339;

use std::sync::atomic::{AtomicBool, Ordering};

use tracing::Subscriber;
use tracing::subscriber::SetGlobalDefaultError;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::registry::LookupSpan;
use tracing_subscriber::{Layer, Registry, reload};

use layer::Lines;

/// Whether the program was called as `consul`. Test harnesses for Consul wait for two log lines,
/// which then have its exact words.
pub static AS_CONSUL: AtomicBool = AtomicBool::new(false);

/// Whichever of the two messages suits the name by which the program was called.
pub fn wording(own: &'static str, consul: &'static str) -> &'static str {
    if AS_CONSUL.load(Ordering::Relaxed) {
        consul
    } else {
        own
    }
}

/// Logging was already set up, by an earlier call or by the program that embeds the agent.
#[derive(Debug, thiserror::Error)]
#[error("failed to set up logging: a global subscriber is already installed")]
pub struct LogError {
    source: SetGlobalDefaultError,
}

/// Changes the log level at run time.
#[derive(Debug, Clone)]
pub struct Dial(reload::Handle<Targets, Registry>);

impl Dial {
    /// Sets the minimum level to log.
    pub fn set(&self, level: Level) {
        // Changing the log filter fails only if the `tracing` subscriber has been dropped.
        drop(self.0.reload(targets_for(level)));
    }
}

/// Installs the global subscriber, which logs to `outputs` without colours.
///
/// # Errors
///
/// [`LogError`] if a global subscriber is already installed.
pub fn init(level: Level, format: Format, outputs: Outputs) -> Result<Dial, LogError> {
    let write = move |level, line: &[u8]| outputs.write(level, line);
    let (subscriber, dial) = reloadable(level, format, write);
    let subscriber = subscriber.with(monitor::layer());
    tracing::subscriber::set_global_default(subscriber).map_err(|source| LogError { source })?;
    Ok(dial)
}

fn reloadable<W>(
    level: Level,
    format: Format,
    write: W,
) -> (
    impl Subscriber + for<'span> LookupSpan<'span> + Send + Sync,
    Dial,
)
where
    W: Fn(Level, &[u8]) + Send + Sync + 'static,
{
    let (filter, handle) = reload::Layer::new(targets_for(level));
    let lines = Lines { format, write }.with_filter(filter);
    (Registry::default().with(lines), Dial(handle))
}

/// Builds the log filter for `level`.
///
/// Dependencies may log only warnings and errors, because their other messages describe internals.
/// `openraft` may log only errors. It would otherwise log a warning for every heartbeat sent to a
/// dead peer, and the agent already reports dead peers.
fn targets_for(level: Level) -> Targets {
    Targets::new()
        .with_default(level.max(Level::Warn).filter())
        .with_target("openraft", Level::Error.filter())
        .with_target("agent", level.filter())
        .with_target("quorate", level.filter())
}

#[cfg(test)]
mod tests {
    use std::io;
    use std::sync::{Arc, Mutex};

    use super::*;

    /// What was logged.
    #[derive(Clone, Default)]
    struct Captured(Arc<Mutex<Vec<u8>>>);

    impl Captured {
        fn writer(&self) -> impl Fn(Level, &[u8]) + Send + Sync + use<> {
            let log = Arc::clone(&self.0);
            move |_level, line: &[u8]| log.lock().unwrap().extend_from_slice(line)
        }

        /// The lines, without their times.
        fn lines(&self, time_chars: usize) -> Vec<String> {
            let text = String::from_utf8(self.0.lock().unwrap().clone()).unwrap();
            text.lines()
                .map(|line| line.get(time_chars..).unwrap().to_owned())
                .collect()
        }
    }

    fn logged(level: Level, format: Format, what: impl FnOnce()) -> Captured {
        let log = Captured::default();
        tracing::subscriber::with_default(reloadable(level, format, log.writer()).0, what);
        log
    }

    const TEXT_TIME: usize = "2025-01-02T03:04:05.678Z ".len();

    #[test]
    fn text_line_matches_consul_format() {
        let log = logged(Level::Info, Format::Text, || {
            tracing::info!(target: "agent.server", "cluster leadership acquired");
            tracing::warn!(
                target: "agent.server.raft",
                count = 3,
                node = "a b",
                leader = "",
                is_voter = true,
                error = %io::Error::other("no \"route\"\nto host"),
                "failed to contact"
            );
        });
        let expected = [
            "[INFO]  agent.server: cluster leadership acquired",
            "[WARN]  agent.server.raft: failed to contact: count=3 node=\"a b\" leader= \
             is_voter=true error=\"no \\\"route\\\"\\nto host\"",
        ];
        assert_eq!(log.lines(TEXT_TIME), expected);
    }

    #[test]
    fn targets_map_to_agent_module_names() {
        let log = logged(Level::Trace, Format::Text, || {
            crate::log::error!("here");
            tracing::debug!(target: "quorate::agent::clock", "b");
            tracing::trace!(target: "quorate::raft::store", "c");
            tracing::info!(target: "quorate_providers::resolve", "d");
            tracing::warn!(target: "hyper::client::pool", "e");
        });
        let expected = [
            "[ERROR] agent.telemetry: here",
            "[DEBUG] agent: b",
            "[TRACE] agent.server.raft: c",
            "[INFO]  agent.providers: d",
            "[WARN]  hyper.client.pool: e",
        ];
        assert_eq!(log.lines(TEXT_TIME), expected);
    }

    #[test]
    fn level_filters_and_dependencies_start_at_warn() {
        let all = || {
            tracing::error!(target: "agent", "1");
            tracing::warn!(target: "agent", "2");
            tracing::info!(target: "agent", "3");
            tracing::debug!(target: "agent", "4");
            tracing::trace!(target: "agent", "5");
            tracing::error!(target: "hyper::proto", "6");
            tracing::warn!(target: "hyper::proto", "7");
            tracing::info!(target: "hyper::proto", "8");
            tracing::warn!(target: "openraft::core", "9");
        };
        let rows = [
            (Level::Error, "1 6"),
            (Level::Warn, "1 2 6 7"),
            (Level::Info, "1 2 3 6 7"),
            (Level::Debug, "1 2 3 4 6 7"),
            (Level::Trace, "1 2 3 4 5 6 7"),
        ];
        for (level, expected) in rows {
            let lines = logged(level, Format::Text, all).lines(0);
            let targets_for: Vec<&str> = lines
                .iter()
                .filter_map(|line| line.split(' ').next_back())
                .collect();
            assert_eq!(targets_for.join(" "), expected, "{level}");
        }
    }

    #[test]
    fn level_can_be_changed_at_runtime() {
        let log = Captured::default();
        let (subscriber, dial) = reloadable(Level::Warn, Format::Text, log.writer());
        tracing::subscriber::with_default(subscriber, || {
            for (level, text) in [(Level::Info, "a"), (Level::Error, "b"), (Level::Info, "c")] {
                dial.set(level);
                tracing::info!(target: "agent", text, "said");
            }
        });
        let expected = ["[INFO]  agent: said: text=a", "[INFO]  agent: said: text=c"];
        assert_eq!(log.lines(TEXT_TIME), expected);
    }

    #[test]
    fn line_has_the_fields_of_the_spans_around_it() {
        let log = logged(Level::Info, Format::Text, || {
            let _in_attempt = tracing::info_span!("attempt", attempt = 2).entered();
            let lookup =
                tracing::info_span!("lookup", provider = "aws", count = tracing::field::Empty);
            lookup.in_scope(|| {
                lookup.record("count", 5);
                tracing::info!(target: "agent", source = 0, "resolved");
            });
        });
        let expected = ["[INFO]  agent: resolved: attempt=2 provider=aws count=5 source=0"];
        assert_eq!(log.lines(TEXT_TIME), expected);
    }

    #[test]
    fn json_line_has_consuls_keys_and_typed_fields() {
        let log = logged(Level::Info, Format::Json, || {
            let _in_span = tracing::info_span!("attempt", attempt = 2).entered();
            tracing::warn!(target: "agent.server", count = 3, node = "a \"b\"", on = true, "x y");
        });
        let line = log.lines(0).remove(0);
        let value: serde_json::Value = serde_json::from_str(&line).unwrap();
        let expected = serde_json::json!({
            "@level": "warn",
            "@message": "x y",
            "@module": "agent.server",
            "@timestamp": value["@timestamp"],
            "attempt": 2,
            "count": 3,
            "node": "a \"b\"",
            "on": true,
        });
        assert_eq!(value, expected);
        let time = value["@timestamp"].as_str().unwrap();
        assert_eq!(time.len(), "2025-01-02T03:04:05.678901Z".len(), "{time}");
    }
}
