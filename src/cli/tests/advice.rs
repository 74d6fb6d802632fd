//! Every command, flag and setting that a message quotes is valid. The messages are read from the
//! sources, so a new one is tested without being listed.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs;
use std::path::Path;

use clap::Command;
use clap::error::ErrorKind;
use quorate_config::settings;
use quorate_config::testing::RULE_FIELDS;
use regex_lite::Regex;

use super::pages::leaves;
use super::run_alone;
use crate::cli::dashes::from_go_style;

/// Adds the lines of code below `path`, outside comments and tests. A continued string is one line.
fn collect(path: &Path, found: &mut BTreeSet<String>) {
    if path
        .file_name()
        .unwrap()
        .to_string_lossy()
        .starts_with("test")
    {
        return;
    }
    if path.is_dir() {
        for entry in fs::read_dir(path).unwrap() {
            collect(&entry.unwrap().path(), found);
        }
    } else if path.extension().is_some_and(|extension| extension == "rs") {
        let text = fs::read_to_string(path).unwrap();
        let lines = text.lines().take_while(|line| *line != "mod tests {");
        let lines = lines.map(str::trim).filter(|line| !line.starts_with("//"));
        let code = lines.collect::<Vec<_>>().join("\n").replace("\\\n", "");
        found.extend(code.lines().map(str::to_owned));
    }
}

/// The quotes that match `pattern`, with `VALUE` for each argument of a format string.
fn quotes(folders: &[&str], pattern: &str) -> Vec<String> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut lines = BTreeSet::new();
    for folder in folders {
        collect(&root.join(folder), &mut lines);
    }
    let all: BTreeSet<String> = lines
        .iter()
        .flat_map(|line| line.split('`').skip(1).step_by(2))
        .map(|quote| quote.replace("\\\"", "\""))
        .collect();
    let exempt = fs::read_to_string(root.join("src/cli/tests/not-advice.txt")).unwrap();
    let argument = Regex::new(r"\{[\w:?.]*\}").unwrap();
    let pattern = Regex::new(pattern).unwrap();
    let found: Vec<String> = all
        .iter()
        .map(|quote| argument.replace_all(quote, "VALUE"))
        .map(|quote| quote.replace("{{", "{").replace("}}", "}"))
        .filter(|quote| pattern.is_match(quote) && exempt.lines().all(|line| line != quote))
        .collect();
    assert!(found.len() >= 4, "{found:?}");
    found
}

/// A message may leave out arguments, and has placeholders in capitals.
fn is_command(root: &mut Command, quote: &str) -> bool {
    let quote = quote.replace("=SIZE", "=1GiB");
    let (words, errors) = from_go_style(root, quote.split(' ').map(OsString::from));
    let error = root.try_get_matches_from_mut(words).err();
    errors.is_empty()
        && error.is_none_or(|error| match error.kind() {
            ErrorKind::DisplayHelp
            | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand
            | ErrorKind::MissingSubcommand
            | ErrorKind::MissingRequiredArgument => true,
            ErrorKind::InvalidValue | ErrorKind::ValueValidation => {
                quote.contains(char::is_uppercase)
            }
            _ => false,
        })
}

#[test]
fn advised_commands_are_parsed() {
    let mut root = crate::cli::command();
    let mut wrong = quotes(&["src", "providers"], "^quorate ");
    wrong.retain(|quote| !is_command(&mut root, quote));
    assert_eq!(wrong, [""; 0]);
}

/// `quorate reset` works wherever the data directory is, and a `mv` or `rm` does not.
#[test]
fn no_message_or_page_advises_to_move_or_empty_a_data_directory() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut lines = BTreeSet::new();
    collect(&root.join("src"), &mut lines);
    lines.retain(|line| line.contains('"'));
    for entry in fs::read_dir(root.join("docs")).unwrap() {
        let page = fs::read_to_string(entry.unwrap().path()).unwrap_or_default();
        lines.extend(page.lines().map(str::to_owned));
    }
    let moves = r"\bmove\b[^.;]* aside\b|\bmove\b[^.;]* directory( \S+)? away\b";
    let empties = r"\b(empty|wipe|clear) (its|their|the|that|this server's) (data )?director";
    let prose = Regex::new(&format!("(?i){moves}|{empties}")).unwrap();
    lines.retain(|line| prose.is_match(line));
    assert_eq!(lines, BTreeSet::new());
}

#[test]
fn advised_flags_exist() {
    let root = crate::cli::command();
    let commands = leaves("", &root);
    let arguments = commands
        .iter()
        .flat_map(|(_, command)| command.get_arguments());
    let flags: BTreeSet<_> = arguments.filter_map(clap::Arg::get_long).collect();
    let mut wrong = quotes(&["src"], "^--?[a-z]{2}");
    wrong.retain(|quote| {
        let name = quote.trim_start_matches('-').split(['=', ' ']).next();
        !flags.contains(name.unwrap())
    });
    assert_eq!(wrong, [""; 0]);
}

#[test]
fn advised_settings_exist() {
    let keys = settings::all().map(|setting| setting.key);
    let keys = keys.chain(RULE_FIELDS.iter().map(|(field, _)| *field));
    let keys: Vec<_> = keys.map(|key| format!(".{key}.")).collect();
    let mut wrong = quotes(&["src"], "^[a-z]+([._][a-z0-9]+)+($| = )");
    // A message may name a block, or a setting without its block.
    wrong.retain(|quote| {
        let part = format!(".{}.", quote.split(' ').next().unwrap());
        !keys.iter().any(|key| key.contains(&part))
    });
    assert_eq!(wrong, [""; 0]);
}

#[tokio::test]
async fn advised_values_are_valid_in_a_file_or_in_a_rule() {
    let dir = tempfile::tempdir().unwrap();
    let server = r#"server = true data_dir = "/none" secure_join { secret_file = "/none" }"#;
    fs::write(dir.path().join("a.hcl"), server).unwrap();
    let rule = r#"platform = "aws" account = "123456789012" role = "web""#;
    let mut wrong = Vec::new();
    for quote in quotes(&["src"], "^[a-z][^A-Z]* = [^A-Z]+$") {
        let mut is_valid = false;
        for text in [
            &quote,
            &format!("secure_join {{ rules {{ {rule} {quote} }} }}"),
        ] {
            fs::write(dir.path().join("b.hcl"), text).unwrap();
            let ran = run_alone(&["validate", dir.path().to_str().unwrap()]).await;
            is_valid |= ran.code == 0;
        }
        if !is_valid {
            wrong.push(quote);
        }
    }
    assert_eq!(wrong, [""; 0]);
}
