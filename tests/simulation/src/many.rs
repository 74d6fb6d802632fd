//! Runs many seeds, each in its own process, because the seed is global to the process. Adds up
//! what they have reached.

use std::collections::BTreeMap;
use std::process::Command;
use std::sync::Mutex;
use std::thread;
use std::time::Instant;

use crate::checks::Check;
use crate::coverage::{BRANCHES, Event};
use crate::disk::DiskEvent;
use crate::{disaster, fault_run, rehearsal, store, wan, zones};

/// The flag that makes a run print its counts.
pub const COUNTS_FLAG: &str = "--counts";
/// The start of a line of output with a count, and of one with a time in milliseconds.
pub const COUNT: &str = "count: ";
/// See [`COUNT`].
pub const TIME: &str = "ms: ";

/// A kind of run.
struct Kind {
    name: &'static str,
    flag: &'static str,
    /// How many seeds it takes to get one such run.
    seeds_per_run: u64,
}

const fn kind(name: &'static str, flag: &'static str, seeds_per_run: u64) -> Kind {
    Kind {
        name,
        flag,
        seeds_per_run,
    }
}

/// The short runs come last, so that no core idles while another finishes a long one.
const KINDS: [Kind; 10] = [
    kind("fault runs", "--faults", 1),
    kind("runs with twenty datacenters", "--datacenters", 200),
    kind("runs with three datacenters", "--wan", 24),
    kind("years in a scaling group", "--rehearsal", 20),
    kind("runs in a cloud", "--cloud", 20),
    kind("losses of all servers", "--disaster", 10),
    kind("copies, reverts and wrong clouds", "--fork", 13),
    kind("successions", "--succession", 10),
    kind("starts with failing lookups", "--discovery", 15),
    kind("cold starts", "--cold", 1),
];

#[derive(Debug, Default)]
struct Totals {
    counts: BTreeMap<String, u64>,
    /// The longest of each time.
    times: BTreeMap<String, u64>,
    /// By the name of the kind.
    results: BTreeMap<&'static str, Results>,
}

#[derive(Debug, Default)]
struct Results {
    held: u64,
    broken: u64,
}

/// From this many seeds on, the runs have to reach everything that is counted.
const SEEDS_TO_REACH_ALL: u64 = 120;

/// Runs all kinds. Returns whether all passed, and with enough seeds reached everything that is counted.
pub fn run(count: u64, first: u64) -> bool {
    let (totals, began) = (Mutex::new(Totals::default()), Instant::now());
    let runs_of = |kind: &Kind| count.div_ceil(kind.seeds_per_run);
    let runs = KINDS
        .iter()
        .flat_map(|kind| (first..first + runs_of(kind)).map(move |seed| (kind, seed)));
    let queue = Mutex::new(runs);
    let next = || queue.lock().unwrap().next();
    let work = || {
        while let Some((kind, seed)) = next() {
            let has_held = run_child(kind.flag, seed, &totals);
            let mut totals = totals.lock().unwrap();
            let Results { held, broken } = totals.results.entry(kind.name).or_default();
            *held += u64::from(has_held);
            *broken += u64::from(!has_held);
            if *held + *broken == runs_of(kind) {
                let (name, seconds) = (kind.name, began.elapsed().as_secs());
                println!("{held} {name} held, {broken} did not, after {seconds} s");
            }
        }
    };
    thread::scope(|scope| {
        for _ in 0..thread::available_parallelism().map_or(1, usize::from) {
            scope.spawn(work);
        }
    });
    let totals = totals.into_inner().unwrap();
    for (name, ms) in &totals.times {
        println!("{name}: at most {ms} ms");
    }
    for (name, count) in &totals.counts {
        println!("{count:>10} {name}");
    }
    let missing = totals.missing();
    for name in &missing {
        println!("never reached: {name}");
    }
    let has_reached_enough = missing.is_empty() || count < SEEDS_TO_REACH_ALL;
    totals.results.values().all(|results| results.broken == 0) && has_reached_enough
}

/// Runs one seed, and adds its figures to the totals. Returns whether it passed.
fn run_child(flag: &str, seed: u64, totals: &Mutex<Totals>) -> bool {
    let mut child = Command::new(std::env::current_exe().unwrap());
    let output = child
        .args([COUNTS_FLAG, flag, &seed.to_string()])
        .output()
        .unwrap();
    let (mut totals, text) = (
        totals.lock().unwrap(),
        String::from_utf8_lossy(&output.stdout),
    );
    let rest: Vec<&str> = text
        .lines()
        .filter(|line| totals.take(line).is_none())
        .collect();
    if !output.status.success() {
        println!(
            "{}{}",
            String::from_utf8_lossy(&output.stderr),
            rest.join("\n")
        );
        let recipe = format!(
            "simulate{}",
            flag.trim_start_matches("--faults").replace("--", "-")
        );
        println!("    its story: just {recipe} {seed}");
    }
    output.status.success()
}

impl Totals {
    /// Takes a line of a run's output, if it has a count or a time.
    fn take(&mut self, line: &str) -> Option<()> {
        let figure = line.strip_prefix(COUNT).or(line.strip_prefix(TIME))?;
        let (number, name) = figure.split_once(' ')?;
        let (number, name) = (number.parse::<u64>().ok()?, name.to_owned());
        if line.starts_with(COUNT) {
            *self.counts.entry(name).or_default() += number;
        } else {
            let longest = self.times.entry(name).or_default();
            *longest = number.max(*longest);
        }
        Some(())
    }

    fn missing(&self) -> Vec<&'static str> {
        let all = Check::names().chain(Event::names());
        let all = all
            .chain(DiskEvent::names())
            .chain(fault_run::counted())
            .chain(wan::counted())
            .chain(disaster::Loss::names())
            .chain(rehearsal::forks::Fork::names())
            .chain(store::Failure::names())
            .chain(zones::Fate::names())
            .chain(zones::Trouble::names());
        let all = all.chain(BRANCHES.iter().copied());
        all.filter(|name| !self.counts.contains_key(*name))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn check_is_missing_until_a_run_has_counted_it() {
        let (mut totals, name) = (Totals::default(), Check::LockDelayHolds.name());
        assert!(totals.missing().contains(&name));
        assert!(totals.take("seed 7: everything held").is_none());
        totals.take(&format!("{COUNT}3 {name}")).unwrap();
        assert!(!totals.missing().contains(&name));
        assert!(totals.missing().contains(&BRANCHES[0]));
    }
}
