//! The timestamped trace of a run, and its failures.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use tracing::field::{Field, Visit};
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::filter::Targets;
use tracing_subscriber::layer::{Context, Layer};
use tracing_subscriber::prelude::*;

use crate::coverage::{self, BRANCHES};

/// The start of the message with which an agent says that it has joined others.
pub const JOINED: &str = "Join cluster completed";
/// The start of the message with which a server proposes a new cluster.
pub const PROPOSED: &str = "Attempting bootstrap";

static IS_TOLD: AtomicBool = AtomicBool::new(false);
/// The agents that have logged each of the two messages above.
static SPEAKERS: Mutex<BTreeMap<&str, Vec<String>>> = Mutex::new(BTreeMap::new());
static FAILURES: Mutex<Vec<String>> = Mutex::new(Vec::new());
static SPEAKER: Mutex<String> = Mutex::new(String::new());
static NOW: AtomicU64 = AtomicU64::new(0);
/// A hash of the whole trace, to compare two runs.
static SUM: AtomicU64 = AtomicU64::new(0xCBF2_9CE4_8422_2325);

/// Starts capturing agents' logs and panics. Prints the trace if `is_told`.
pub fn begin(is_told: bool) {
    IS_TOLD.store(is_told, Ordering::Relaxed);
    let ours = Targets::new().with_targets([("agent", Level::INFO), ("quorate", Level::INFO)]);
    tracing_subscriber::registry().with(ours).with(Lines).init();
    std::panic::set_hook(Box::new(|panic| {
        fail(&format!("panic: {panic}"));
        // The process ends now, before the run can report its failures.
        if cfg!(panic = "abort") {
            eprintln!("{}", failures().join("\n"));
        }
    }));
}

/// Sets the name and time for the following trace lines.
pub fn set_speaker(name: &str, now: u64) {
    name.clone_into(&mut SPEAKER.lock().unwrap());
    NOW.store(now, Ordering::Relaxed);
}

/// The milliseconds since the run began.
pub fn now() -> u64 {
    NOW.load(Ordering::Relaxed)
}

/// Adds a line to the trace.
pub fn tell(text: &str) {
    let (now, speaker) = (now(), SPEAKER.lock().unwrap().clone());
    let line = format!("{:>4}.{:03} {speaker:<8} {text}", now / 1000, now % 1000);
    // FNV-1a (draft-eastlake-fnv).
    let sum = line.bytes().fold(sum(), |sum, byte| {
        (sum ^ u64::from(byte)).wrapping_mul(0x0100_0000_01B3)
    });
    SUM.store(sum, Ordering::Relaxed);
    if IS_TOLD.load(Ordering::Relaxed) {
        println!("{line}");
    }
}

/// Records a violated invariant.
pub fn fail(text: &str) {
    tell(&format!("BROKEN: {text}"));
    let now = now();
    FAILURES
        .lock()
        .unwrap()
        .push(format!("at {}.{:03} s: {text}", now / 1000, now % 1000));
}

/// The names of the agents that have logged [`JOINED`] or [`PROPOSED`], the earliest first.
pub fn speakers(message: &str) -> Vec<String> {
    let all = SPEAKERS.lock().unwrap();
    all.get(message).cloned().unwrap_or_default()
}

/// Whether a violation has been recorded.
pub fn has_failed() -> bool {
    !FAILURES.lock().unwrap().is_empty()
}

/// The violations recorded so far.
pub fn failures() -> Vec<String> {
    FAILURES.lock().unwrap().clone()
}

/// The hash of the trace so far.
pub fn sum() -> u64 {
    SUM.load(Ordering::Relaxed)
}

/// Adds the agents' log lines to the trace.
struct Lines;

impl<S: Subscriber> Layer<S> for Lines {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let meta = event.metadata();
        let mut line = Line::default();
        event.record(&mut line);
        let is_logged = |start: &&str| line.message.starts_with(start);
        if let Some(message) = [JOINED, PROPOSED].into_iter().find(is_logged) {
            let (mut all, name) = (SPEAKERS.lock().unwrap(), SPEAKER.lock().unwrap().clone());
            all.entry(message).or_default().push(name);
        }
        let branches = BRANCHES.iter().copied();
        branches.filter(is_logged).for_each(coverage::count);
        tell(&format!(
            "[{}] {}{}",
            meta.level(),
            line.message,
            line.fields
        ));
    }
}

#[derive(Default)]
struct Line {
    message: String,
    fields: String,
}

impl Visit for Line {
    fn record_debug(&mut self, field: &Field, value: &dyn std::fmt::Debug) {
        let text = format!("{value:?}");
        if field.name() == "message" {
            self.message = text;
        } else {
            self.fields.push_str(&format!(" {}={text}", field.name()));
        }
    }
}
