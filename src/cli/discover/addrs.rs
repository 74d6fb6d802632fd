//! `discover addrs`: imitates the CLI of go-discover, the library behind Consul's cloud auto-join.
//!
//! The arguments are joined with spaces into one `provider=...` string. The resulting addresses are
//! printed on one line. That line may be empty. Logs go to standard error unless `-q` is given.
//!
//! Unlike go-discover, this command always prints errors. It also exits with code 3 if the result
//! is incomplete, for example because one region could not be read.

use quorate_discovery::providers;

use super::lookups::{Lookups, Outcome, problems};
use super::{Failure, World};

/// Resolves a `provider=...` string and prints its addresses on one line. Returns the exit code.
pub(super) async fn run(
    lookups: Lookups<'_>,
    is_quiet: bool,
    at_least: usize,
    world: &mut World,
) -> Result<u8, Failure> {
    if !is_quiet {
        let names: Vec<&str> = providers().iter().map(|provider| provider.name()).collect();
        let names = names.join(" ");
        world.out.problem(format!("Registered providers: {names}"));
    }
    let mut failure = None;
    let running = lookups.run(|finished| {
        let Outcome::Answered(answer) = &finished.outcome else {
            failure = Some(problems(&finished).join("\n"));
            return;
        };
        world.out.line(finished.addresses().join(" "));
        if !is_quiet || !answer.is_complete() {
            lookups.print_problems(&finished, world);
        }
    });
    let count = running.await;
    match failure {
        Some(failure) => Err(Failure::new(failure)),
        None => Ok(count.code(at_least)),
    }
}
