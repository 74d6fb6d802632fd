//! Shared parts of the benchmarks: the command line, waiting, and printing tables.

use std::future::Future;
use std::time::{Duration, Instant};

/// The polling interval: 1% of the shortest target time.
const LOOK_EVERY: Duration = Duration::from_millis(1);

/// The timeout for one measurement.
const HOPELESS: Duration = Duration::from_mins(2);

/// Command-line options.
#[derive(Debug)]
pub(crate) struct Wish {
    /// The number of runs.
    pub(crate) runs: usize,
    /// `--beside`: a program to compare against, shown in its own column.
    pub(crate) beside: Option<String>,
    /// `--with`: an extra flag for the comparison program.
    pub(crate) with: Option<String>,
    /// `--only`: run only the rows whose name contains this word.
    only: Option<String>,
}

impl Wish {
    /// Parses `[RUNS] [--beside PROGRAM] [--with FLAG] [--only WORD]`. Other arguments come from
    /// `cargo bench` and are ignored.
    pub(crate) fn of_command_line(runs: usize) -> Self {
        let words: Vec<String> = std::env::args().skip(1).collect();
        let after = |name: &str| {
            let at = words.iter().position(|word| word == name)?;
            words.get(at + 1).cloned()
        };
        Self {
            runs: words
                .iter()
                .find_map(|word| word.parse().ok())
                .unwrap_or(runs),
            beside: after("--beside"),
            with: after("--with"),
            only: after("--only"),
        }
    }

    /// Whether to run this row.
    pub(crate) fn takes(&self, what: &str) -> bool {
        self.only.as_ref().is_none_or(|word| what.contains(word))
    }
}

/// A measured quantity.
#[derive(Debug)]
pub(crate) struct Row {
    what: &'static str,
    unit: &'static str,
    target: f64,
    /// The measurements of each program.
    columns: Vec<Vec<f64>>,
}

impl Row {
    /// A row without measurements. The unit is printed after each number.
    pub(crate) const fn new(what: &'static str, unit: &'static str, target: f64) -> Self {
        Self {
            what,
            unit,
            target,
            columns: Vec::new(),
        }
    }

    /// Adds a measurement of the n-th program.
    pub(crate) fn add(&mut self, program: usize, value: f64) {
        while self.columns.len() <= program {
            self.columns.push(Vec::new());
        }
        self.columns[program].push(value);
    }

    /// Whether the median of the first program meets the target.
    fn is_met(&self) -> bool {
        self.columns
            .first()
            .is_some_and(|ours| median(ours) <= self.target)
    }

    fn line(&self) -> String {
        let cells = self.columns.iter().map(|values| self.cell(values));
        let cells: Vec<String> = cells.collect();
        let verdict = if self.is_met() { "" } else { ", missed" };
        format!(
            "| {} | {} | {} {}{verdict} |",
            self.what,
            cells.join(" | "),
            number(self.target),
            self.unit
        )
    }

    /// Formats the median, plus the minimum and maximum if there are several values.
    fn cell(&self, values: &[f64]) -> String {
        let mut sorted = values.to_vec();
        sorted.sort_by(f64::total_cmp);
        match sorted.as_slice() {
            [] => "-".to_owned(),
            [one] => format!("{} {}", number(*one), self.unit),
            [least, .., most] => format!(
                "{} {} ({}-{})",
                number(median(&sorted)),
                self.unit,
                number(*least),
                number(*most)
            ),
        }
    }
}

/// Prints rows as a table with one column per program, and the load of the machine.
pub(crate) fn print(rows: &[Row], programs: &[&str]) {
    println!("| work | {} | target |", programs.join(" | "));
    println!("|---|{}---|", "---|".repeat(programs.len()));
    for row in rows {
        println!("{}", row.line());
    }
    println!("\nmedian (least-most); {}", load());
}

/// The load averages of the machine.
pub(crate) fn load() -> String {
    let load = std::fs::read_to_string("/proc/loadavg").unwrap_or_default();
    let averages: Vec<&str> = load.split_whitespace().take(3).collect();
    format!("load averages {}", averages.join(" "))
}

/// The median; zero for an empty list.
pub(crate) fn median(values: &[f64]) -> f64 {
    quantile(values, 0.5)
}

/// The given quantile of the values; zero for an empty list.
#[expect(
    clippy::as_conversions,
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    clippy::cast_precision_loss,
    reason = "a place in a list"
)]
pub(crate) fn quantile(values: &[f64], share: f64) -> f64 {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    let place = (sorted.len() as f64 * share) as usize;
    let last = sorted.len().saturating_sub(1);
    sorted.get(place.min(last)).copied().unwrap_or(0.0)
}

/// Waits until a condition holds. Returns the seconds since an instant.
pub(crate) async fn until<F>(what: &str, since: Instant, ask: impl FnMut() -> F) -> f64
where
    F: Future<Output = bool>,
{
    until_every(LOOK_EVERY, what, since, ask).await
}

/// Like [`until`], with a custom polling interval for checks costly enough to skew the measurement.
pub(crate) async fn until_every<F>(
    pause: Duration,
    what: &str,
    since: Instant,
    mut ask: impl FnMut() -> F,
) -> f64
where
    F: Future<Output = bool>,
{
    while !ask().await {
        assert!(since.elapsed() < HOPELESS, "did not happen: {what}");
        tokio::time::sleep(pause).await;
    }
    since.elapsed().as_secs_f64()
}

fn number(value: f64) -> String {
    if value < 10.0 {
        format!("{value:.3}")
    } else {
        format!("{value:.1}")
    }
}
