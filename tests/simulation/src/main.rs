//! Simulates whole agents. `simulate SEED` runs one *season* (a run with random faults) and prints
//! its trace. `simulate --cold SEED` runs one cold start without faults, and `--succession SEED`
//! replaces a cluster. A leading `--quiet` prints only the result.
//! `simulate --fleet CLIENTS SEED` counts the lookups of many clients.
//! `--wan SEED` puts faults between three datacenters, and `--datacenters SEED` measures twenty.
//! `simulate --many N [FIRST]` runs all but the fleet for many seeds, each in its own process,
//! because the seed is global to the process.
//!
//! Exits with 0 if all checks pass. Otherwise prints a command that reproduces the failure and
//! exits with 1.

mod clients;
mod clock;
mod cloud;
mod cold;
mod computer;
mod disk;
mod entropy;
mod fleet;
mod history;
mod host;
mod isolation;
mod net;
mod oracle;
mod platform;
mod reasons;
mod season;
mod security;
mod story;
mod succession;
mod wan;
mod world;

use std::process::{Command, ExitCode, Output};
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::Instant;

use cold::{Cold, Figures};
use season::Season;

/// A tenth of a run's time would go to the C library's allocator.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// What is run for a seed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Run {
    Season,
    Cold,
    Succession,
    Wan,
    Datacenters,
}

/// The output label of a cold start's time to a leader.
const LED: &str = "led";
/// The output label of a cold start's time until all have joined.
const JOINED: &str = "joined";

/// The output label of a season's time from the end of the faults until all was well.
const HEALED: &str = "healed";

/// The longest times so far, in milliseconds.
#[derive(Debug, Default)]
struct Longest {
    led: AtomicU64,
    joined: AtomicU64,
    healed: AtomicU64,
}

fn main() -> ExitCode {
    let words: Vec<String> = std::env::args().skip(1).collect();
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    let number = |word: &str| word.parse::<u64>().ok();
    let is_told = words.first() != Some(&"--quiet");
    match words.strip_prefix(&["--quiet"]).unwrap_or(&words) {
        ["--many", count, rest @ ..] if number(count).is_some() => {
            let first = rest.first().and_then(|word| number(word));
            many(number(count).unwrap_or(0), first.unwrap_or(0))
        }
        ["--cold", seed] if number(seed).is_some() => {
            one(Run::Cold, number(seed).unwrap_or(0), is_told)
        }
        ["--succession", seed] if number(seed).is_some() => {
            one(Run::Succession, number(seed).unwrap_or(0), is_told)
        }
        ["--wan", seed] if number(seed).is_some() => {
            one(Run::Wan, number(seed).unwrap_or(0), is_told)
        }
        ["--datacenters", seed] if number(seed).is_some() => {
            one(Run::Datacenters, number(seed).unwrap_or(0), is_told)
        }
        ["--fleet", clients, seed] => match (clients.parse(), number(seed)) {
            (Ok(clients), Some(seed)) => checked(seed, is_told, || fleet::run(clients, seed)),
            _ => usage(),
        },
        [seed] if number(seed).is_some() => one(Run::Season, number(seed).unwrap_or(0), is_told),
        _ => usage(),
    }
}

fn usage() -> ExitCode {
    println!(
        "usage: simulate [--quiet] [--cold | --succession | --wan | --datacenters | --fleet CLIENTS] \
         SEED | --many COUNT [FIRST]"
    );
    ExitCode::from(2)
}

/// Runs one simulation: random faults or a cold start.
fn one(run: Run, seed: u64, is_told: bool) -> ExitCode {
    checked(seed, is_told, || match run {
        Run::Season => println!("{HEALED} {} ms after the faults", Season::new(seed).run()),
        Run::Cold => {
            if let Some(Figures { led_ms, joined_ms }) = Cold::new(seed).run() {
                println!("{LED} {led_ms} ms after enough, {JOINED} {joined_ms} ms after all");
            }
        }
        Run::Succession => succession::run(seed),
        Run::Wan => wan::run(seed),
        Run::Datacenters => wan::run_many(),
    })
}

/// Runs a simulation with a seed, and prints what failed.
fn checked(seed: u64, is_told: bool, run: impl FnOnce()) -> ExitCode {
    entropy::seed(seed);
    story::begin(is_told);
    run();
    let (failures, sum) = (story::failures(), story::sum());
    if failures.is_empty() {
        println!("seed {seed}: everything held; sum {sum:016x}");
        return ExitCode::SUCCESS;
    }
    for failure in &failures {
        println!("seed {seed}: {failure}");
    }
    println!("seed {seed}: broken; sum {sum:016x}");
    ExitCode::FAILURE
}

/// Runs the random-fault simulation for each seed, then the cold starts. Successions vary less, so
/// they get a tenth of the seeds, and the runs with datacenters still fewer.
fn many(count: u64, first: u64) -> ExitCode {
    let longest = Longest::default();
    let runs = [
        (Run::Season, count),
        (Run::Cold, count),
        (Run::Succession, count.div_ceil(10)),
        (Run::Wan, count.div_ceil(60)),
        (Run::Datacenters, count.div_ceil(200)),
    ];
    let held = runs.map(|(run, count)| all(run, count, first, &longest));
    let (led, joined) = (longest.led.into_inner(), longest.joined.into_inner());
    let healed = longest.healed.into_inner();
    println!("seasons: {HEALED} at most {healed} ms after the faults");
    println!("cold starts: {LED} at most {led} ms after enough, {JOINED} {joined} ms after all");
    ExitCode::from(u8::from(held.contains(&false)))
}

/// Runs one kind of simulation for many seeds, one process per CPU. Returns whether all passed.
fn all(run: Run, count: u64, first: u64, longest: &Longest) -> bool {
    let began = Instant::now();
    let (next, broken) = (AtomicU64::new(first), AtomicU64::new(0));
    let at_once = thread::available_parallelism().map_or(1, usize::from);
    let work = || {
        while let Some(seed) = take(&next, first + count) {
            let output = child(run, seed);
            longest.note(&String::from_utf8_lossy(&output.stdout));
            broken.fetch_add(u64::from(!report(run, seed, &output)), Ordering::SeqCst);
        }
    };
    thread::scope(|scope| {
        for _ in 0..at_once {
            scope.spawn(work);
        }
    });
    let (broken, took) = (broken.into_inner(), began.elapsed().as_secs());
    let kind = match run {
        Run::Season => "seasons",
        Run::Cold => "cold starts",
        Run::Succession => "successions",
        Run::Wan => "runs with three datacenters",
        Run::Datacenters => "runs with twenty datacenters",
    };
    println!(
        "{} {kind} held, {broken} did not, in {took} s",
        count - broken
    );
    broken == 0
}

/// The next seed, below the end.
fn take(next: &AtomicU64, end: u64) -> Option<u64> {
    let seed = next.fetch_add(1, Ordering::SeqCst);
    (seed < end).then_some(seed)
}

/// Prints a run's failures, if any. Returns whether it passed.
fn report(run: Run, seed: u64, output: &Output) -> bool {
    if output.status.success() {
        return true;
    }
    print!("{}", String::from_utf8_lossy(&output.stdout));
    print!("{}", String::from_utf8_lossy(&output.stderr));
    let recipe = match run {
        Run::Season => "simulate",
        Run::Cold => "simulate-cold",
        Run::Succession => "simulate-succession",
        Run::Wan => "simulate-wan",
        Run::Datacenters => "simulate-datacenters",
    };
    println!("    its story: just {recipe} {seed}");
    false
}

fn child(run: Run, seed: u64) -> Output {
    let mut child = Command::new(std::env::current_exe().unwrap());
    child.arg("--quiet");
    child.args(match run {
        Run::Season => None,
        Run::Cold => Some("--cold"),
        Run::Succession => Some("--succession"),
        Run::Wan => Some("--wan"),
        Run::Datacenters => Some("--datacenters"),
    });
    child.arg(seed.to_string()).output().unwrap()
}

impl Longest {
    /// Parses the timings from a run's output.
    fn note(&self, text: &str) {
        let words: Vec<&str> = text.split_whitespace().collect();
        for pair in words.windows(2) {
            let longest = match pair[0] {
                LED => &self.led,
                JOINED => &self.joined,
                HEALED => &self.healed,
                _ => continue,
            };
            let ms = pair[1].parse().unwrap_or(0);
            longest.fetch_max(ms, Ordering::SeqCst);
        }
    }
}
