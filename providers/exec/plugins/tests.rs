//! Plug-ins with mistakes, as shell scripts. None is loaded, since other tests would then see it.

use std::time::Duration;

use tempfile::TempDir;

use super::plugin::Plugin;
use crate::common::error::causes;
use crate::common::resolve;
use crate::{Environment, FakeDns, Io, Limits, Lookup, Query, SystemExec};

const HEAD: &str = r#"#!/bin/sh
[ "$1" = describe ] && exec echo '{"protocol": 1, "finds": "", "environment": ["RACK_TOKEN", "LOGIN"],
    "keys": [{"name": "pin", "doc": "", "secret": true, "required": true}]}'
list() { exec echo '{"protocol": 1, "status": "complete", "instances": ['"$1"']}'; }
"#;

/// A folder with `script` as the program `rack`.
fn install(script: &str) -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("text"), script).unwrap();
    // A file that this process has written could still be open in another test's child.
    let mut install = std::process::Command::new("install");
    install.args(["text", "rack"]).current_dir(&folder);
    assert!(install.status().unwrap().success());
    folder
}

struct Rack {
    plugin: Plugin,
    query: Query,
    io: Io,
    limits: Limits,
    _folder: TempDir,
}

impl Rack {
    fn new(body: &str) -> Self {
        let folder = install(&format!("{HEAD}{body}\n"));
        let plugin = Plugin::describe("rack", &folder.path().join("rack")).unwrap();
        let variables = Environment::fixed([("RACK_TOKEN", "hush-1"), ("LOGIN", "hush-2")]);
        Self {
            query: Query::parse_among(r#"provider=rack pin="a/b+c=""#, &[&plugin]).unwrap(),
            plugin,
            io: Io::new(variables, FakeDns::default()).with_exec(SystemExec),
            limits: Limits::default(),
            _folder: folder,
        }
    }

    fn lookup(&self) -> Lookup<'_> {
        Lookup {
            query: &self.query,
            io: &self.io,
            limits: &self.limits,
        }
    }
}

#[tokio::test]
async fn failure_quotes_its_cause_without_secrets() {
    for (body, wanted) in [
        (
            "echo a%2Fb%2Bc%3D $RACK_TOKEN $LOGIN >&2; exit 1",
            "message: **** **** ****",
        ),
        ("echo using $LOGIN; list", "`using ****`"),
        ("(list); echo finished", "`finished`"),
        ("true", "the output is empty"),
        (
            "echo asking as $LOGIN >&2; tail -f /dev/null",
            "message: asking as ****",
        ),
    ] {
        let mut rack = Rack::new(body);
        rack.limits.deadline = Duration::from_secs(5);
        let error = resolve::run(&rack.plugin, rack.lookup()).await.unwrap_err();
        assert!(causes(&error).contains(wanted), "{error}");
        assert!(!format!("{error:?}").contains("hush"), "{error:?}");
    }
}

#[test]
fn mistakes_in_the_file_are_named() {
    let folder = install("#!/usr/bin/env sh\r\n");
    let program = folder.path().join("rack");
    let error = Plugin::describe("rack", &program).unwrap_err();
    assert!(error.to_string().contains("CRLF"), "{error}");
    std::fs::rename(program, folder.path().join("quorate-provider-rack.py")).unwrap();
    let hint = super::hint(folder.path(), "provider=rack").unwrap();
    assert!(hint.contains("rack.py (rename it"), "{hint}");
}

#[tokio::test]
async fn conformance_checks_the_rules_of_the_manual() {
    let manual = include_str!("../../plugins.md");
    for (refusal, wanted) in [("exit 1", 0), ("list", 2)] {
        let rack = Rack::new(&format!(
            r#"case "$(cat) $RACK_TOKEN" in
                *wrong*) {refusal};;
                *999*) exit 1;;
                *pin*) list '"10.0.0.1"';;
                *) exit 1;;
            esac"#
        ));
        let verdicts = super::check::verdicts(&rack.plugin, rack.lookup()).await;
        let broken = verdicts.iter().filter(|(_, verdict)| verdict.is_err());
        assert_eq!(broken.count(), wanted, "{verdicts:?}");
        for (rule, _) in verdicts {
            let rule = rule.replace("pin", "KEY").replace("RACK_TOKEN", "KEY");
            assert!(manual.contains(&format!("| {rule} |")), "{rule}");
        }
    }
}
