//! Shared parts of the benchmarks: the command line, waiting, and printing tables.

use std::collections::BTreeSet;
use std::future::Future;
use std::time::{Duration, Instant};

use futures_util::{StreamExt as _, stream};

use crate::support::{Agent, World, our_program};

/// The polling interval: 1% of the shortest target time.
const LOOK_EVERY: Duration = Duration::from_millis(1);

/// The timeout for one measurement.
const HOPELESS: Duration = Duration::from_mins(2);

/// Flags for every measured program. Logging is not what is compared, and Consul must not ask for
/// newer versions.
const QUIET: [&str; 2] = ["-log-level=error", "-hcl=disable_update_check = true"];

/// A program that is measured: one column of the table.
#[derive(Debug, Clone)]
pub(crate) struct Program {
    pub(crate) name: &'static str,
    pub(crate) path: String,
    flags: Vec<String>,
}

impl Program {
    /// Addresses and directories for one cluster of this program.
    pub(crate) fn world(&self) -> World {
        World::with_flags(&self.path, &self.flags)
    }

    /// Another column: the same program with one more flag.
    pub(crate) fn with(&self, name: &'static str, flag: &str) -> Self {
        let mut other = Self {
            name,
            ..self.clone()
        };
        other.flags.push(flag.to_owned());
        other
    }
}

/// Command-line options: `[RUNS] [--program PATH] [--beside PATH] [--with FLAG] [--only WORD]`.
#[derive(Debug)]
pub(crate) struct Options {
    /// The number of runs.
    pub(crate) runs: usize,
    /// Quorate, or the build of it that `--program` names. Then the program of `--beside`, if any,
    /// with the flag of `--with`.
    pub(crate) programs: Vec<Program>,
    /// `--only`: run only the rows whose name contains this word.
    only: Option<String>,
}

impl Options {
    /// Parses the command line. Other arguments come from `cargo bench` and are ignored.
    pub(crate) fn of_command_line(runs: usize) -> Self {
        let words: Vec<String> = std::env::args().collect();
        let mut plain = words
            .windows(2)
            .filter(|pair| pair[0] == "--bench" || !pair[0].starts_with("--"));
        let program = |name, path, flag| Program {
            name,
            path,
            flags: QUIET.map(String::from).into_iter().chain(flag).collect(),
        };
        let ours = option("--program").unwrap_or_else(|| our_program().to_owned());
        let mut programs = vec![program("Quorate", ours, None)];
        programs.extend(option("--beside").map(|path| program("beside", path, option("--with"))));
        Self {
            runs: plain.find_map(|pair| pair[1].parse().ok()).unwrap_or(runs),
            programs,
            only: option("--only"),
        }
    }

    /// Adds a column for the second program with the election timeouts that Consul has in production.
    pub(crate) fn with_production_timeouts(mut self) -> Self {
        let flag = "-hcl=performance { raft_multiplier = 1 }";
        let tuned = |it: &Program| it.with("beside, raft_multiplier = 1", flag);
        self.programs.extend(self.programs.get(1).map(tuned));
        self
    }

    /// Whether to run this row.
    pub(crate) fn takes(&self, what: &str) -> bool {
        self.only.as_ref().is_none_or(|word| what.contains(word))
    }

    /// The names of the columns.
    pub(crate) fn names(&self) -> Vec<&str> {
        self.programs.iter().map(|program| program.name).collect()
    }

    /// Measures the programs one after the other, and prints the medians of the runs and their ratio.
    pub(crate) async fn compare(&self, measure: impl AsyncFn(&Program) -> Figures) {
        let each = || stream::iter(&self.programs).then(|program| measure(program));
        self.compare_runs(async || each().collect().await).await;
    }

    /// Like [`Self::compare`], for a run that returns the figures of every program.
    pub(crate) async fn compare_runs(&self, measure: impl AsyncFn() -> Vec<Figures>) {
        let mut columns = [Figures::new(), Figures::new()];
        println!("before: {}", load());
        for run in 1..=self.runs {
            println!("run {run} of {}", self.runs);
            for (figures, column) in measure().await.into_iter().zip(&mut columns) {
                column.extend(figures);
            }
        }
        println!("| work | Quorate | beside | ratio |\n|---|---|---|---|");
        let mut printed = BTreeSet::new();
        for (what, _) in columns
            .iter()
            .flatten()
            .filter(|row| printed.insert(&row.0))
        {
            let [ours, beside] = columns.each_ref().map(|column| {
                let values = column.iter().filter(|row| row.0 == *what);
                let values: Vec<f64> = values.map(|row| row.1).collect();
                (!values.is_empty()).then(|| median(&values))
            });
            let ratio = ours.zip(beside).map(|(ours, beside)| ours / beside);
            let ratio = ratio.filter(|ratio| ratio.is_finite());
            let [ours, beside, ratio] = [ours, beside, ratio].map(|value| match value {
                Some(value) if value.fract() == 0.0 || value >= 100.0 => format!("{value:.0}"),
                Some(value) => format!("{value:.2}"),
                None => "-".to_owned(),
            });
            println!("| {what} | {ours} | {beside} | {ratio} |");
        }
        println!("\nafter: {}\n", load());
    }
}

/// The value of an option on the command line.
pub(crate) fn option(name: &str) -> Option<String> {
    std::env::args().skip_while(|word| word != name).nth(1)
}

/// Named measurements, in the order of the table.
pub(crate) type Figures = Vec<(String, f64)>;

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

/// The CPU time of all threads of an agent so far, including those that have ended.
pub(crate) fn cpu_time(agent: &Agent) -> Duration {
    let stat = std::fs::read_to_string(format!("/proc/{}/stat", agent.pid())).unwrap();
    // After the program's name, the 12th and 13th fields are user and system time in ticks of 10 ms.
    let times = stat
        .rsplit(") ")
        .next()
        .unwrap()
        .split(' ')
        .skip(11)
        .take(2);
    times
        .map(|ticks| Duration::from_millis(10) * ticks.parse::<u32>().unwrap())
        .sum()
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
