//! Runs a seed's year with and without `cloud.enabled`, and checks that the setting makes no operation
//! end worse. Each run is a process of its own, because the seed is global to a process.

use std::process::Command;

use super::PAUSE_MS;

/// The flag for a year without the setting.
pub const WITHOUT_CLOUD_FLAG: &str = "--rehearsal-without-cloud";
/// The start of a line of output with an [`Outcome`].
const OUTCOME: &str = "outcome: ";

/// What one step of the year has cost.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Outcome {
    pub(super) operations: String,
    /// The longest time without an acknowledged write.
    pub(super) pause_ms: u64,
    pub(super) lost_writes: usize,
    /// Whether a new cluster serves afterwards.
    pub(super) is_replaced: bool,
}

impl Outcome {
    pub(super) fn line(&self) -> String {
        format!(
            "{OUTCOME}pause_ms={} lost_writes={} new_cluster={} operations={}",
            self.pause_ms, self.lost_writes, self.is_replaced, self.operations
        )
    }

    fn parse(line: &str) -> Option<Self> {
        let mut fields = line.strip_prefix(OUTCOME)?.splitn(4, ' ');
        Some(Self {
            pause_ms: fields.next()?.strip_prefix("pause_ms=")?.parse().ok()?,
            lost_writes: fields.next()?.strip_prefix("lost_writes=")?.parse().ok()?,
            is_replaced: fields.next()?.strip_prefix("new_cluster=")?.parse().ok()?,
            operations: fields.next()?.strip_prefix("operations=")?.to_owned(),
        })
    }

    /// The two runs have different leaders, so one may need an election that the other does not.
    fn is_worse_than(&self, other: &Self) -> bool {
        self.lost_writes > other.lost_writes
            || (self.is_replaced && !other.is_replaced)
            || self.pause_ms > other.pause_ms + PAUSE_MS
    }
}

/// The result of one run.
struct Year {
    outcomes: Vec<Outcome>,
    has_held: bool,
}

impl Year {
    fn run(flag: &str, seed: u64) -> Self {
        let mut child = Command::new(std::env::current_exe().unwrap());
        let output = child
            .args(["--quiet", flag, &seed.to_string()])
            .output()
            .unwrap();
        let text = String::from_utf8_lossy(&output.stdout);
        println!(
            "{flag} {seed}\n{text}{}",
            String::from_utf8_lossy(&output.stderr)
        );
        Self {
            outcomes: text.lines().filter_map(Outcome::parse).collect(),
            has_held: output.status.success(),
        }
    }
}

/// Prints both years, and returns whether the one with the setting is no worse.
pub fn run(seed: u64) -> bool {
    let with = Year::run("--rehearsal", seed);
    let without = Year::run(WITHOUT_CLOUD_FLAG, seed);
    let verdict = compare(&with, &without);
    match &verdict {
        Ok(()) => println!(
            "seed {seed}: no worse with cloud.enabled; without it, {} of {} steps ended",
            without.outcomes.len(),
            with.outcomes.len()
        ),
        Err(failure) => println!("seed {seed}: {failure}"),
    }
    verdict.is_ok()
}

/// The year without the setting ends early if its cluster needs an operator.
fn compare(with: &Year, without: &Year) -> Result<(), String> {
    if !with.has_held {
        return Err("the year with cloud.enabled is broken".to_owned());
    }
    if without.outcomes.is_empty() {
        return Err("no cluster has formed without cloud.enabled".to_owned());
    }
    for (with, without) in with.outcomes.iter().zip(&without.outcomes) {
        if with.operations != without.operations {
            return Err("the two years have different operations".to_owned());
        }
        if with.is_worse_than(without) {
            return Err(format!(
                "with cloud.enabled {with:?}, but without it {without:?}"
            ));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn year(pause_ms: u64, lost_writes: usize, is_replaced: bool) -> Year {
        let outcome = Outcome {
            operations: "[Resize(0), Resize(3)]".to_owned(),
            pause_ms,
            lost_writes,
            is_replaced,
        };
        Year {
            outcomes: vec![Outcome::parse(&outcome.line()).unwrap()],
            has_held: true,
        }
    }

    #[test]
    fn longer_pause_lost_write_or_new_cluster_is_worse() {
        let smooth = year(0, 0, false);
        assert_eq!(compare(&year(PAUSE_MS, 0, false), &smooth), Ok(()));
        for worse in [
            year(PAUSE_MS + 1, 0, false),
            year(0, 1, false),
            year(0, 0, true),
        ] {
            assert!(compare(&worse, &smooth).is_err());
            assert_eq!(compare(&smooth, &worse), Ok(()));
        }
    }
}
