//! Output that updates continuously, as for `-watch`. In a terminal, the display is redrawn in
//! place. In a pipe or file, each change is printed as a new line.
//!
//! Terminal control characters are removed, because the output contains strings from other agents.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_http::Seen;
use tokio::time::{Instant, sleep, sleep_until};

use super::out::sanitize_line;
use super::screen::{END_LINE, Part, screen};
use super::{Failure, World, acl_notes};

/// How often the agent is polled.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// How long a request may take before the command prints what it is waiting for.
const PROGRESS_DELAY: Duration = Duration::from_secs(1);

/// The output of one refresh of `-watch`.
#[derive(Debug, Clone, Default)]
pub(super) struct Frame {
    /// The parts that are drawn in a terminal, from top to bottom.
    pub(super) parts: Vec<Part>,
    /// The lines to print when standard output is not a terminal. There is one line per item, such
    /// as a cluster member, keyed by the item's name. A line is printed again whenever it changes.
    pub(super) lines: BTreeMap<String, String>,
}

/// Implements `-watch`: repeatedly calls `frame` and prints the result, until interrupted. Fails if
/// the agent stops responding.
pub(super) async fn watch(
    world: &mut World,
    mut frame: impl AsyncFnMut() -> Result<Frame, Failure>,
) -> Result<(), Failure> {
    let watching = async {
        let mut before = frame().await?;
        show(world, None, &before);
        loop {
            sleep(POLL_INTERVAL).await;
            if world.out.is_broken() {
                return Ok(());
            }
            let now = frame().await.map_err(|failure| {
                let text = failure.text;
                Failure::new(format!("{text}; stopping the watch"))
            })?;
            show(world, Some(&before), &now);
            before = now;
        }
    };
    tokio::select! {
        biased;
        caught = tokio::signal::ctrl_c() => caught.map_err(Failure::context("Error waiting for an interrupt")),
        ended = watching => ended,
    }
}

fn show(world: &mut World, before: Option<&Frame>, now: &Frame) {
    if world.out.is_terminal() {
        draw(world, &now.parts);
    } else {
        let empty = BTreeMap::new();
        let old = before.map_or(&empty, |frame| &frame.lines);
        world.out.lines(changes(old, &now.lines));
        acl_notes::print(&mut world.out);
    }
    world.out.flush();
}

fn draw(world: &mut World, parts: &[Part]) {
    // The next refresh would overwrite a note on standard error.
    let hidden = if Seen::so_far().may_hide() {
        "ACLs may hide results. "
    } else {
        ""
    };
    let footer = format!(
        "{hidden}{}, refreshed every second until Ctrl-C",
        World::time_of_day()
    );
    let screen = screen(parts, &footer, world.out.size());
    world.out.raw(screen);
}

/// Compares two refreshes of `-watch` output. Returns a line for each item that was added, changed
/// or removed.
fn changes(old: &BTreeMap<String, String>, new: &BTreeMap<String, String>) -> Vec<String> {
    let changed = new
        .iter()
        .filter(|(key, line)| old.get(*key) != Some(*line))
        .map(|(_, line)| sanitize_line(line));
    let gone = old
        .keys()
        .filter(|key| !new.contains_key(*key))
        .map(|key| format!("{}  gone", sanitize_line(key)));
    changed.chain(gone).collect()
}

/// Awaits `work`. After one second of waiting, prints `what` on standard error as a progress
/// message. In a terminal, the message includes the elapsed seconds.
pub(super) async fn wait_for<T>(world: &mut World, what: &str, work: impl Future<Output = T>) -> T {
    let begin = Instant::now();
    let mut next = begin + PROGRESS_DELAY;
    let mut is_shown = false;
    tokio::pin!(work);
    let done = loop {
        tokio::select! {
            done = &mut work => break done,
            () = sleep_until(next) => {
                next += PROGRESS_DELAY;
                if world.out.is_stderr_terminal() {
                    let passed = begin.elapsed().as_secs();
                    world.out.status(&format!("\r{what} ({passed} s){END_LINE}"));
                } else if !is_shown {
                    world.out.problem(what);
                }
                is_shown = true;
            }
        }
    };
    if is_shown && world.out.is_stderr_terminal() {
        world.out.status(&format!("\r{END_LINE}"));
    }
    done
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::tests::Captured;

    #[tokio::test(start_paused = true)]
    async fn progress_is_printed_only_for_slow_work() {
        for (takes, output) in [(900, ""), (5_000, "Joining 10.0.0.5 (1 of 2)\n")] {
            let (mut world, captured) = Captured::world([]);
            let work = sleep(Duration::from_millis(takes));
            wait_for(&mut world, "Joining 10.0.0.5 (1 of 2)", work).await;
            assert_eq!(captured.stderr(), output, "{takes}");
            assert_eq!(captured.stdout(), "");
        }
    }

    fn lines(of: &[(&str, &str)]) -> BTreeMap<String, String> {
        let owned = |(a, b): &(&str, &str)| ((*a).to_owned(), (*b).to_owned());
        of.iter().map(owned).collect()
    }

    #[test]
    fn only_changed_lines_are_printed() {
        let old = lines(&[("s1", "s1  alive"), ("s2", "s2  alive"), ("s3", "s3  left")]);
        let new = lines(&[
            ("s1", "s1  alive"),
            ("s2", "s2  failed"),
            ("s4", "s4  alive"),
        ]);
        assert_eq!(changes(&old, &new), ["s2  failed", "s4  alive", "s3  gone"]);
        assert_eq!(changes(&new, &new), Vec::<String>::new());
    }
}
