//! Streams the log to HTTP clients of `/v1/agent/monitor`. Each client chooses its own level and
//! format.
//!
//! A slow client never blocks the agent. The client misses lines and gets a warning instead. While
//! no client is connected, events below the configured log level are disabled and cost nothing.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::SystemTime;

use tokio::sync::mpsc;
use tracing::{Event, Subscriber};
use tracing_subscriber::filter::Targets;
use tracing_subscriber::layer::Context;
use tracing_subscriber::registry::LookupSpan;
use tracing_subscriber::{Layer, reload};

use super::layer::format_line;
use super::line::Line;
use super::{Format, Level, targets_for};
use crate::host::lock;

/// Maximum number of log lines buffered per client of `/v1/agent/monitor`, as in Consul.
const QUEUE: usize = 512;

/// Maximum number of clients of `/v1/agent/monitor`. The limit is low because every log line is
/// formatted once per client.
const READERS_MAX: usize = 32;

/// The clients that are streaming the log. The list is global, because the process has one log.
static READERS: Mutex<Vec<Reader>> = Mutex::new(Vec::new());
/// A callback that changes which log events reach `/v1/agent/monitor`. To hold both locks, lock
/// `FILTER` before `READERS`. Never lock `FILTER` while handling a log event.
static FILTER: OnceLock<Mutex<SetFilter>> = OnceLock::new();

type SetFilter = Box<dyn Fn(Targets) + Send>;

struct Reader {
    level: Level,
    format: Format,
    lines: mpsc::Sender<String>,
    dropped: Arc<AtomicUsize>,
}

/// Why a monitor cannot be opened.
#[derive(Debug, thiserror::Error)]
pub enum MonitorError {
    #[error("the program that embeds this agent has its own log")]
    Embedded,
    #[error("{READERS_MAX} monitors are open already; close one")]
    TooMany,
}

/// A subscription to new log lines.
#[derive(Debug)]
pub struct Monitor {
    format: Format,
    lines: mpsc::Receiver<String>,
    dropped: Arc<AtomicUsize>,
}

impl Monitor {
    /// Subscribes to the log.
    pub fn open(level: Level, format: Format) -> Result<Self, MonitorError> {
        FILTER.get().ok_or(MonitorError::Embedded)?;
        let (sender, lines) = mpsc::channel(QUEUE);
        let dropped = Arc::default();
        let mut readers = lock(&READERS);
        if readers.len() >= READERS_MAX {
            return Err(MonitorError::TooMany);
        }
        readers.push(Reader {
            level,
            format,
            lines: sender,
            dropped: Arc::clone(&dropped),
        });
        drop(readers);
        update_filter();
        Ok(Self {
            format,
            lines,
            dropped,
        })
    }

    /// The next line, with its line break.
    pub async fn next(&mut self) -> Option<String> {
        let count = self.dropped.swap(0, Ordering::Relaxed);
        if count == 0 {
            return self.lines.recv().await;
        }
        let warning = Line {
            time: SystemTime::now(),
            level: Level::Warn,
            target: "agent",
            message: "dropped log lines because this monitor is too slow".to_owned(),
            fields: vec![("count", count.into())],
        };
        Some(warning.render(self.format))
    }
}

impl Drop for Monitor {
    fn drop(&mut self) {
        self.lines.close();
        lock(&READERS).retain(|reader| !reader.lines.is_closed());
        update_filter();
    }
}

fn update_filter() {
    if let Some(set) = FILTER.get().map(lock) {
        let lowest = lock(&READERS).iter().map(|reader| reader.level).min();
        set(lowest.map_or_else(Targets::new, targets_for));
    }
}

/// The `tracing` layer that sends log lines to the clients of `/v1/agent/monitor`.
pub(super) fn layer<S>() -> impl Layer<S>
where
    S: Subscriber + for<'span> LookupSpan<'span>,
{
    let (filter, handle) = reload::Layer::<Targets, S>::new(Targets::new());
    // Ignore the result, because `reload` fails only if the `tracing` subscriber has been dropped.
    FILTER.get_or_init(|| Mutex::new(Box::new(move |targets| drop(handle.reload(targets)))));
    MonitorLayer.with_filter(filter)
}

struct MonitorLayer;

impl<S: Subscriber + for<'span> LookupSpan<'span>> Layer<S> for MonitorLayer {
    fn on_event(&self, event: &Event<'_>, ctx: Context<'_, S>) {
        let line = format_line(event, &ctx);
        for reader in lock(&READERS).iter().filter(|it| it.level <= line.level) {
            let text = line.clone().render(reader.format);
            if reader.lines.try_send(text).is_err() {
                reader.dropped.fetch_add(1, Ordering::Relaxed);
            }
        }
    }
}
