//! The example files for operators: all are valid, and the one with all settings agrees with the
//! table.

use std::fmt::Write as _;
use std::fs;
use std::path::PathBuf;

use super::flags::{SAMPLES, company};
use super::{config, load_given, machine};
use crate::command::CommandLine;
use crate::{Kind, SETTINGS, Setting, command};

/// The width of comment lines.
const COLUMNS: usize = 96;

/// Setting it, even to its default, turns off the quick reading of names and files.
const BETTER_UNSET: &str = "retry_interval";

fn path(name: &str) -> PathBuf {
    [env!("CARGO_MANIFEST_DIR"), "../../config", name]
        .iter()
        .collect()
}

/// A setting in the example file: with its default, or with an example in a comment.
fn line(setting: &Setting, indent: &str) -> String {
    let (_, key) = setting.key.rsplit_once('.').unwrap_or(("", setting.key));
    let example = SAMPLES
        .iter()
        .find(|(key, ..)| *key == setting.key)
        .unwrap()
        .1;
    let example = match (setting.is_secret, setting.kind) {
        (true, Kind::List) => "[\"...\"]",
        (true, _) => "\"...\"",
        (false, _) => example,
    };
    match setting.default {
        None => format!("{indent}#{key} = {example}\n"),
        Some(text) if key == BETTER_UNSET => format!("{indent}#{key} = \"{text}\"\n"),
        Some(text) if matches!(setting.kind, Kind::Text | Kind::Duration) => {
            format!("{indent}{key} = \"{text}\"\n")
        }
        Some(text) => format!("{indent}{key} = {text}\n"),
    }
}

fn comment(text: &str, indent: &str) -> String {
    let mut lines = vec![format!("{indent}#")];
    for word in text.split_whitespace() {
        let last = lines.last_mut().unwrap();
        if last.len() + 1 + word.len() > COLUMNS {
            lines.push(format!("{indent}# {word}"));
        } else {
            write!(last, " {word}").unwrap();
        }
    }
    lines.join("\n") + "\n"
}

/// The example file with all settings, by group. Blocks come after plain settings.
fn reference() -> String {
    let mut text = comment(
        "Every setting of the agent with its default; a setting that has none is commented out and \
         shows an example. Made from the table of settings, so change it there. Files are HCL, JSON \
         or TOML; settings of several files are merged, the last one wins, lists append.",
        "",
    );
    let mut group = None;
    let mut blocks: Vec<&str> = Vec::new();
    for setting in SETTINGS.iter() {
        let mut outer: Vec<&str> = setting.key.split('.').collect();
        outer.pop();
        while !outer.starts_with(&blocks) {
            blocks.pop();
            writeln!(text, "{}}}", "  ".repeat(blocks.len())).unwrap();
        }
        if group != Some(setting.heading) {
            group = Some(setting.heading);
            write!(text, "\n\n### {}\n", setting.heading).unwrap();
        }
        text.push('\n');
        for block in &outer[blocks.len()..] {
            writeln!(text, "{}{block} {{", "  ".repeat(blocks.len())).unwrap();
            blocks.push(block);
        }
        let indent = &"  ".repeat(blocks.len());
        let flag = setting
            .flag
            .map_or_else(String::new, |flag| format!(" Flag: -{flag}."));
        let reload = if setting.is_reloaded {
            " Reloadable."
        } else {
            ""
        };
        text.push_str(&comment(&format!("{}{reload}{flag}", setting.doc), indent));
        text.push_str(&line(setting, indent));
    }
    while blocks.pop().is_some() {
        writeln!(text, "{}}}", "  ".repeat(blocks.len())).unwrap();
    }
    text
}

#[test]
fn reference_file_is_up_to_date() {
    let wanted = reference();
    if std::env::var_os("UPDATE").is_some() {
        fs::write(path("agent.hcl"), &wanted).unwrap();
    }
    let found = fs::read_to_string(path("agent.hcl")).unwrap();
    assert_eq!(
        found, wanted,
        "run the test again with UPDATE=1 in the environment"
    );
}

#[test]
fn reference_file_equals_defaults() {
    let flag = format!("--config-file={}", path("agent.hcl").display());
    let mut reference = config(&[&flag]);
    assert!(std::mem::take(&mut reference.acl.is_stated));
    assert_eq!(reference, config(&[]));
}

#[test]
fn commented_reference_examples_are_valid() {
    let text = fs::read_to_string(path("agent.hcl")).unwrap();
    let examples = text
        .lines()
        .filter_map(|line| line.trim_start().strip_prefix('#'));
    let examples = examples.filter(|rest| rest.starts_with(char::is_alphabetic));
    let unset: Vec<&Setting> = SETTINGS
        .iter()
        .filter(|setting| setting.is_used())
        .filter(|setting| setting.default.is_none() || setting.key == BETTER_UNSET)
        .collect();
    assert_eq!(examples.clone().count(), unset.len());
    for (example, setting) in examples.zip(unset) {
        let (name, value) = example.split_once(" = ").unwrap();
        assert!(setting.key.ends_with(name), "{example}: {}", setting.key);
        if !value.contains("\"...\"") {
            let word = format!("--hcl={} = {value}", setting.key);
            config(&[company(setting.key), &[word.as_str()]].concat());
        }
    }
}

#[test]
fn example_files_are_valid() {
    for name in ["server.hcl", "client.hcl", "dev.toml"] {
        let flag = format!("--config-file={}", path(name).display());
        let matches = command().try_get_matches_from(["agent", &flag]).unwrap();
        let line = CommandLine::from_matches(&matches);
        let config = load_given(line, |_| Ok(()), &machine()).unwrap().0.config;
        assert_eq!(config.bootstrap_expect.is_some(), name != "client.hcl");
        assert_eq!(config.without_effect, [""; 0], "{name}");
        assert!(!config.retry_join.is_empty(), "{name}");
    }
}

#[test]
fn manifests_join_by_a_name_that_one_starting_server_has() {
    let read = |name| fs::read_to_string(path("container").join(name)).unwrap();
    let compose = read("compose.yaml");
    let sources = compose
        .lines()
        .filter_map(|it| it.split_once("-retry-join="));
    assert_eq!(sources.map(|it| it.1).collect::<Vec<_>>(), ["servers"]);
    let (shared, _) = compose.split_once("\nservices:").unwrap();
    assert!(shared.contains("aliases: [servers]"));
    let kubernetes = read("kubernetes.yaml");
    let headless = kubernetes
        .split("---")
        .find(|it| it.contains("clusterIP: None"));
    assert!(headless.unwrap().contains("publishNotReadyAddresses: true"));
}
