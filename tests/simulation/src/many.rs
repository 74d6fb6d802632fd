//! Runs many seeds, each in its own process, because the seed is global to the process. Adds up
//! what they have reached.

use std::collections::BTreeMap;
use std::process::Command;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::Instant;

use crate::checks::Check;
use crate::coverage::{BRANCHES, Event};
use crate::disk::DiskEvent;
use crate::{disaster, season, store, wan, zones};

/// The flag that makes a run print its counts.
pub const COUNTS_FLAG: &str = "--counts";
/// The start of a line of output with a count, and of one with a time in milliseconds.
pub const COUNT: &str = "count: ";
/// See [`COUNT`].
pub const TIME: &str = "ms: ";

/// Each kind of run: its name, its flag, and how many seeds it takes to get one such run.
const KINDS: [(&str, &str, u64); 9] = [
    ("seasons", "--season", 1),
    ("cold starts", "--cold", 1),
    ("starts with failing lookups", "--discovery", 15),
    ("successions", "--succession", 10),
    ("runs in a cloud", "--cloud", 20),
    ("losses of all servers", "--disaster", 10),
    ("years in a scaling group", "--rehearsal", 20),
    ("runs with three datacenters", "--wan", 24),
    ("runs with twenty datacenters", "--datacenters", 200),
];

#[derive(Debug, Default)]
struct Totals {
    counts: BTreeMap<String, u64>,
    /// The longest of each time.
    times: BTreeMap<String, u64>,
    broken: u64,
}

/// Runs all kinds. Returns whether all passed, and reached everything that is counted.
pub fn run(count: u64, first: u64) -> bool {
    let totals = Mutex::new(Totals::default());
    for (name, flag, share) in KINDS {
        let (began, count) = (Instant::now(), count.div_ceil(share));
        let (next, before) = (AtomicU64::new(first), totals.lock().unwrap().broken);
        let work = || {
            let seeds = std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed));
            for seed in seeds.take_while(|seed| *seed < first + count) {
                run_child(flag, seed, &totals);
            }
        };
        thread::scope(|scope| {
            for _ in 0..thread::available_parallelism().map_or(1, usize::from) {
                scope.spawn(work);
            }
        });
        let (broken, took) = (
            totals.lock().unwrap().broken - before,
            began.elapsed().as_secs(),
        );
        println!(
            "{} {name} held, {broken} did not, in {took} s",
            count - broken
        );
    }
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
    totals.broken == 0 && missing.is_empty()
}

fn run_child(flag: &str, seed: u64, totals: &Mutex<Totals>) {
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
        totals.broken += 1;
        println!(
            "{}{}",
            String::from_utf8_lossy(&output.stderr),
            rest.join("\n")
        );
        let recipe = format!(
            "simulate{}",
            flag.trim_start_matches("--season").replace("--", "-")
        );
        println!("    its story: just {recipe} {seed}");
    }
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
            .chain(season::counted())
            .chain(wan::counted())
            .chain(disaster::Loss::names())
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
