//! Complete configurations: from a command line and files to a checked configuration or its errors.

mod addresses;
mod backups;
mod elsewhere;
mod empty;
mod examples;
mod flags;
mod founding;
mod gossip_keys;
mod misplaced;
mod mistakes;
mod needs;
mod pages;
mod protections;
mod rule_fields;
mod services;
mod shipped;
mod sources;
mod trust;

use std::fs;
use std::path::PathBuf;

use tempfile::TempDir;

use super::command::CommandLine;
use super::machine::Machine;
use super::template::{Flags, Interface};
use super::{Config, ConfigErrors, Loaded, command, load_given};

/// Accepts strings of one provider with one key.
fn check_query(text: &str) -> Result<(), String> {
    match text {
        "provider=aws tag_key=role" => Ok(()),
        _ => Err("unknown provider".to_owned()),
    }
}

/// A machine with a name and one private address.
fn machine() -> Machine {
    machine_with(&["10.0.0.7"])
}

/// A machine with these addresses, on the interfaces `eth0`, `eth1` and so on.
fn machine_with(addrs: &[&str]) -> Machine {
    let interface = |(at, addr): (usize, &&str)| Interface {
        name: format!("eth{at}"),
        addr: addr.parse().unwrap(),
        bits: 24,
        flags: Flags::IFF_UP,
        is_default: at == 0,
    };
    Machine {
        host_name: Some("host-1".to_owned()),
        interfaces: addrs.iter().enumerate().map(interface).collect(),
        is_placeholder: false,
    }
}

fn load_on(machine: &Machine, words: &[&str]) -> Result<Loaded, ConfigErrors> {
    let words = ["agent"].iter().chain(words);
    let matches = command().try_get_matches_from(words).unwrap();
    let given = CommandLine::from_matches(&matches);
    let (loaded, _merged) = load_given(given, check_query, machine)?;
    super::for_embedding(loaded, machine)
}

fn load(words: &[&str]) -> Result<Loaded, ConfigErrors> {
    load_on(&machine(), words)
}

/// The configuration for a valid command line, to which a data directory is added.
fn config(words: &[&str]) -> Config {
    let words: Vec<&str> = ["--data-dir=/data"].iter().chain(words).copied().collect();
    load(&words)
        .map_err(|errors| errors.to_string())
        .unwrap()
        .config
}

/// The errors of an invalid command line.
fn mistakes(words: &[&str]) -> Vec<String> {
    let errors = load(words).expect_err("the configuration is wrong");
    errors.iter().map(ToString::to_string).collect()
}

/// A temporary directory with files.
struct Files(TempDir);

impl Files {
    fn new(files: &[(&str, &str)]) -> Self {
        let dir = TempDir::new().unwrap();
        for (name, text) in files {
            fs::write(dir.path().join(name), text).unwrap();
        }
        Self(dir)
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    /// The flag that reads one of the files, or the whole directory if the name is empty.
    fn flag(&self, name: &str) -> String {
        format!("--config-file={}", self.path(name).display())
    }

    /// The text, with paths relative to the test's directory.
    fn relative(&self, text: &str) -> String {
        text.replace(&format!("{}/", self.0.path().display()), "")
    }
}
