//! Simulates whole agents. `simulate SEED` runs one *fault run* (a run with random faults) and prints
//! its trace. `simulate --cold SEED` runs one cold start without faults, and `--succession SEED`
//! replaces a cluster. A leading `--quiet` prints only the result, and `--counts` also what the run
//! has reached.
//! `simulate --fleet CLIENTS SEED` counts the lookups of many clients.
//! `--cards CLIENTS SEED` starts clients with two cards against a cloud that throttles.
//! `--churn CLIENTS MINUTES SEED` replaces clients that enrol with a lasting token.
//! `--wan SEED` puts faults between three datacenters, and `--datacenters SEED` measures twenty.
//! `--cloud SEED` runs agents that know their cloud, which announces, lies, lags and throttles.
//! `--disaster SEED` loses all servers of a cluster that has backups.
//! `--rehearsal SEED` takes servers through a year in a scaling group.
//! `--fork SEED` copies or reverts their disks, or lets the cloud deny them.
//! `--rehearsal-without-cloud SEED` does so without `cloud.enabled`, and `--comparison SEED` compares both.
//! `simulate --many N [FIRST]` runs all but the fleet, the cards, the churn and the comparison for many seeds. From 120 seeds on,
//! it also fails if a fault, a check or a rare branch was never reached.
//!
//! Exits with 0 if all checks pass. Otherwise prints a command that reproduces the failure and
//! exits with 1.

mod checks;
mod churn;
mod clock;
mod cloud;
mod cold;
mod computer;
mod coverage;
mod disaster;
mod discovery;
mod disk;
mod entropy;
mod fault_run;
mod fleet;
mod host;
mod many;
mod net;
mod operator;
mod oracle;
mod platform;
mod process;
mod rehearsal;
mod security;
mod store;
mod story;
mod succession;
mod threads;
mod wan;
mod workload;
mod world;
mod zones;

use std::process::ExitCode;

use cold::{Cold, Figures};
use fault_run::FaultRun;
use many::{COUNT, COUNTS_FLAG, TIME};
use rehearsal::Cloud;
use rehearsal::comparison::{self, WITHOUT_CLOUD_FLAG};

/// A tenth of a run's time would go to the C library's allocator.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    let words: Vec<String> = std::env::args().skip(1).collect();
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    let (output, words) = match &words[..] {
        [output @ ("--quiet" | COUNTS_FLAG), rest @ ..] => (*output, rest),
        all => ("", all),
    };
    let (kind, numbers) = match words {
        [kind, rest @ ..] if kind.starts_with("--") => (*kind, rest),
        all => ("--faults", all),
    };
    let numbers: Result<Vec<u64>, _> = numbers.iter().map(|word| word.parse()).collect();
    let has_held = match (kind, &numbers.unwrap_or_default()[..]) {
        ("--many", &[count]) => many::run(count, 0),
        ("--many", &[count, first]) => many::run(count, first),
        ("--faults", &[seed]) => checked(seed, output, || {
            println!(
                "{TIME}{} healed after the faults",
                FaultRun::new(seed).run()
            );
        }),
        ("--cold", &[seed]) => checked(seed, output, || {
            if let Some(Figures { led_ms, joined_ms }) = Cold::new(seed).run() {
                println!("{TIME}{led_ms} a leader after enough servers were there");
                println!("{TIME}{joined_ms} all joined after all were there");
            }
        }),
        ("--discovery", &[seed]) => checked(seed, output, || discovery::run(seed)),
        ("--succession", &[seed]) => checked(seed, output, || succession::run(seed)),
        ("--wan", &[seed]) => checked(seed, output, || wan::run(seed)),
        ("--cloud", &[seed]) => checked(seed, output, || zones::run(seed)),
        ("--disaster", &[seed]) => checked(seed, output, || disaster::run(seed)),
        ("--rehearsal", &[seed]) => checked(seed, output, || rehearsal::run(seed, Cloud::Enabled)),
        (WITHOUT_CLOUD_FLAG, &[seed]) => {
            checked(seed, output, || rehearsal::run(seed, Cloud::Disabled))
        }
        ("--fork", &[seed]) => checked(seed, output, || rehearsal::forks::run(seed)),
        ("--comparison", &[seed]) => comparison::run(seed),
        ("--datacenters", &[seed]) => checked(seed, output, wan::run_many),
        ("--fleet", &[clients, seed]) => {
            checked(seed, output, || fleet::run(clients as usize, seed))
        }
        ("--cards", &[clients, seed]) => {
            checked(seed, output, || fleet::cards::run(clients as usize))
        }
        ("--churn", &[clients, minutes, seed]) => {
            checked(seed, output, || churn::run(clients as usize, minutes))
        }
        _ => return usage(),
    };
    ExitCode::from(u8::from(!has_held))
}

fn usage() -> ExitCode {
    println!(
        "usage: simulate [--quiet | --counts] \
         [--cloud | --cold | --disaster | --discovery | --fork | --rehearsal | --rehearsal-without-cloud | \
         --comparison | --succession | --wan | --datacenters | --fleet CLIENTS | \
         --cards CLIENTS | --churn CLIENTS MINUTES] SEED | --many COUNT [FIRST]"
    );
    ExitCode::from(2)
}

/// Runs a simulation with a seed, and prints what failed. Returns whether all checks passed.
fn checked(seed: u64, output: &str, run: impl FnOnce()) -> bool {
    entropy::seed(seed);
    story::begin(output.is_empty());
    // The hook of `story` has recorded a panic as a failure.
    drop(std::panic::catch_unwind(std::panic::AssertUnwindSafe(run)));
    for (name, count) in coverage::counts().iter().filter(|_| output == COUNTS_FLAG) {
        println!("{COUNT}{count} {name}");
    }
    let (failures, sum) = (story::failures(), story::sum());
    for failure in &failures {
        println!("seed {seed}: {failure}");
    }
    let verdict = if failures.is_empty() {
        "everything held"
    } else {
        "broken"
    };
    println!("seed {seed}: {verdict}; sum {sum:016x}");
    failures.is_empty()
}
