//! `discover`: resolves `provider=...` strings as an agent would, and prints the addresses.
//! `discover addrs` imitates the CLI of go-discover, the library behind Consul's cloud auto-join.
//!
//! Results go to standard output, and everything else to standard error.
//!
//! The exit code is 0 for a complete result, even if it is empty, and 1 for an error. It is 2 if
//! fewer addresses were found than `-at-least` requires. It is 3 if the result is incomplete, for
//! example because one region could not be read.

mod addrs;
mod explain;
mod help;
mod json;
mod lookups;
mod offline;
mod plugins;
mod strings;

use std::error::Error;
use std::path::PathBuf;

use quorate_config::{JoinSource, parse_duration};
use quorate_discovery::{Limits, QueryError};

use self::lookups::{Lookups, Outcome};
use super::{DONE, FAILED, Failure, NOTHING, PARTIAL, World};

/// Why a timeout of zero is refused.
const ZERO_TIMEOUT: &str = "must be greater than zero; use a number and a unit, such as 10s";

/// The text that `-help` prints below the options.
const AFTER_HELP: &str = "\
Exit codes: 0 complete result, even if empty; 1 error; 2 fewer than -at-least; 3 partial result

Examples:
  quorate discover 'provider=aws tag_key=role tag_value=prod-server'
  quorate discover -check 'provider=dns name=consul.example port=8301'
  quorate discover -json -explain -timeout=10s 'provider=http url=https://sd.example/list'
  quorate discover -help-provider=dns
  quorate discover -q addrs provider=static addrs=10.0.0.1,10.0.0.2";

/// Resolve -retry-join provider strings and print the addresses, one per line
///
/// Several strings are resolved at the same time, and the addresses of each are printed as soon as
/// they are found.
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
pub(super) struct Discover {
    /// Provider strings, quoted or not. After `addrs`, all arguments form one string, and its
    /// addresses are printed on one line, as in go-discover
    #[arg(value_name = "STRING", required_unless_present_any = ["providers", "provider"])]
    words: Vec<String>,

    #[command(flatten)]
    offline: Offline,

    #[command(flatten)]
    output: Output,

    /// Time limit for each string, such as 10s
    #[arg(long, value_name = "DURATION", default_value = "30s")]
    timeout: String,

    /// Exit with code 2 if fewer than N addresses are found
    #[arg(long = "at-least", value_name = "N", default_value_t = 0)]
    at_least: usize,

    /// List the providers included in this build
    #[arg(long)]
    providers: bool,

    /// Explain a provider: keys, credentials and permissions
    #[arg(long = "help-provider", id = "provider", value_name = "NAME")]
    help_provider: Option<String>,

    /// Folder with provider plug-ins
    #[arg(long = "provider-dir", value_name = "FOLDER")]
    provider_dir: Option<PathBuf>,

    /// Run the conformance checks against the plug-in that the string names
    #[arg(long, requires = "provider_dir")]
    conformance: bool,
}

/// Options that inspect a `provider=...` string without contacting the provider.
#[derive(Debug, clap::Args)]
struct Offline {
    /// Print the keys and values of a string as a JSON object, without a lookup
    #[arg(long)]
    parse: bool,

    /// With -parse: print secrets too
    #[arg(long = "show-secrets")]
    show_secrets: bool,

    /// Check whether a string is valid, without a lookup
    #[arg(long)]
    check: bool,
}

/// Options that control what is printed.
#[derive(Debug, clap::Args)]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag")]
struct Output {
    /// Print one JSON object with everything that is known about each address
    #[arg(long)]
    json: bool,

    /// Show why each instance was kept or dropped, and which API call returned it
    #[arg(long)]
    explain: bool,

    /// With `addrs`: print only errors, no log
    #[arg(short)]
    quiet: bool,

    /// Print only IP addresses, without ports, as Nomad's `exec=` needs them
    #[arg(long = "no-ports", conflicts_with = "json")]
    no_ports: bool,
}

/// Totals over all lookups. These totals determine the exit code.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
struct Count {
    /// How many distinct addresses were found.
    found: usize,
    /// How many lookups returned an answer, complete or not.
    answered: usize,
    /// Number of failures. A failed lookup counts once. An incomplete lookup counts once for each
    /// unreadable part, such as a region.
    missing: usize,
}

impl Count {
    /// Counts the outcome of one address lookup. This does not update `found`, because the caller
    /// must remove duplicate addresses first.
    const fn add(&mut self, outcome: &Outcome) {
        match outcome {
            Outcome::Refused(_) | Outcome::Failed(_) => self.missing += 1,
            Outcome::Answered(answer) => {
                self.answered += 1;
                self.missing += answer.gaps.len();
            }
        }
    }

    /// Returns the exit code of `quorate discover`. If the result is partial and also has fewer
    /// than `at_least` addresses, the code for too few addresses is used.
    const fn code(self, at_least: usize) -> u8 {
        if self.answered == 0 {
            FAILED
        } else if self.found < at_least {
            NOTHING
        } else if self.missing > 0 {
            PARTIAL
        } else {
            DONE
        }
    }
}

impl Discover {
    /// Runs the command and returns the exit code.
    pub(super) async fn run(self, world: &mut World) -> Result<u8, Failure> {
        if let Some(folder) = &self.provider_dir {
            plugins::load(folder, &self, world)?;
        }
        if self.providers {
            help::list(world);
            return Ok(DONE);
        }
        if let Some(name) = &self.help_provider {
            return help::one(name, world).map(|()| DONE);
        }
        let limits = self.limits()?;
        if let Some(("addrs", words)) = self.words.split_first().map(|(w, ws)| (w.as_str(), ws)) {
            self.check_addrs_options()?;
            let texts = [words.join(" ")];
            let lookups = Lookups::new(&texts, limits, self.output.no_ports);
            return addrs::run(lookups, self.output.quiet, self.at_least, world).await;
        }
        self.refuse_late_options()?;
        let texts = strings::of_words(&self.words);
        if self.offline.parse {
            return Ok(offline::parse(&texts, self.offline.show_secrets, world));
        }
        if self.offline.check {
            return Ok(offline::check(&texts, world));
        }
        if self.conformance {
            return plugins::check(&texts, &limits, world).await;
        }
        let lookups = Lookups::new(&texts, limits, self.output.no_ports);
        let count = if self.output.json {
            json::print(lookups, self.output.explain, world).await
        } else {
            lookups.print(self.output.explain, world).await
        };
        if count.answered > 0 && count.found < self.at_least {
            let (found, wanted) = (count.found, self.at_least);
            let text = format!("too few addresses: {found} found, at least {wanted} required");
            world.out.problem(text);
        }
        Ok(count.code(self.at_least))
    }

    fn limits(&self) -> Result<Limits, Failure> {
        let wrong = |why| Failure::new(format!("-timeout {:?} {why}", self.timeout));
        let deadline = parse_duration(&self.timeout).map_err(wrong)?;
        if deadline.is_zero() {
            return Err(wrong(ZERO_TIMEOUT));
        }
        Ok(Limits {
            deadline,
            ..Limits::default()
        })
    }

    /// Fails if an option comes after the first positional argument, as in `provider=aws -json`.
    /// Option parsing stops at that argument, as in Go, so `-json` would become part of the
    /// `provider=...` string.
    fn refuse_late_options(&self) -> Result<(), Failure> {
        match self.words.iter().skip(1).find(|word| word.starts_with('-')) {
            Some(word) => {
                let option = word.split('=').next().unwrap_or_default();
                let text = format!("{option} must come before the first provider string");
                Err(Failure::misuse(text))
            }
            None => Ok(()),
        }
    }

    /// Rejects the options that `discover addrs` does not support. That command imitates the
    /// go-discover tool, and go-discover lacks these options.
    fn check_addrs_options(&self) -> Result<(), Failure> {
        let unsupported = [
            (self.offline.parse, "-parse"),
            (self.offline.show_secrets, "-show-secrets"),
            (self.offline.check, "-check"),
            (self.conformance, "-conformance"),
            (self.output.json, "-json"),
            (self.output.explain, "-explain"),
        ];
        match unsupported.iter().find(|(is_set, _)| *is_set) {
            Some((_, flag)) => {
                let text = format!("{flag} cannot be used with `addrs`; remove one of them");
                Err(Failure::misuse(text))
            }
            None => Ok(()),
        }
    }
}

/// Formats the error for an invalid `provider=...` string. Where possible, the message repeats the
/// string and marks the mistake.
fn query_error(text: &str, error: &QueryError) -> String {
    let mut words = chain("Error in the string", error);
    // A single suggestion means a typo.
    if matches!(error, QueryError::UnknownProvider { valid, .. } if valid.len() > 1) {
        words.push_str(" (for a plug-in, `discover` takes -provider-dir)");
    }
    let Some(picture) = quorate_discovery::picture(text, error) else {
        return words;
    };
    for line in picture.to_string().lines() {
        words = format!("{words}\n  {line}");
    }
    words
}

/// Formats `error` with the prefix `what`, followed by one line for each underlying cause.
fn chain(what: &str, error: &(dyn Error + 'static)) -> String {
    let all = quorate_base::types::sources(error);
    format!(
        "{what}: {}",
        quorate_base::types::join_with(all, "\n  because: ")
    )
}

/// Replaces each `provider=...` string by the addresses that it finds, and prints its problems.
pub(super) async fn expand(entries: &[String], world: &mut World) -> Vec<String> {
    let entries = entries.iter().cloned();
    let (texts, mut addresses): (Vec<_>, Vec<_>) = entries.partition(|it| JoinSource::is_query(it));
    if texts.is_empty() {
        return addresses;
    }
    let lookups = Lookups::new(&texts, Limits::default(), false);
    let lookup = lookups.run(|finished| {
        lookups.print_problems(&finished, world);
        addresses.extend(finished.addresses());
    });
    Box::pin(lookup).await;
    addresses
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exit_code_reflects_result() {
        let rows = [
            // Found, answered, missing, and requested addresses; the exit code.
            (3, 1, 0, 0, DONE),
            (0, 1, 0, 0, DONE),
            (3, 1, 0, 3, DONE),
            (2, 1, 0, 3, NOTHING),
            (0, 1, 0, 1, NOTHING),
            (2, 1, 1, 3, NOTHING),
            (2, 1, 1, 0, PARTIAL),
            (2, 1, 1, 2, PARTIAL),
            (0, 0, 1, 0, FAILED),
            (0, 0, 2, 3, FAILED),
        ];
        for (found, answered, missing, at_least, wanted) in rows {
            let count = Count {
                found,
                answered,
                missing,
            };
            assert_eq!(count.code(at_least), wanted, "{count:?} {at_least}");
        }
    }
}
