//! Plug-ins with mistakes, as shell scripts. None is loaded, since other tests would then see it.

use std::time::Duration;

use tempfile::TempDir;

use super::plugin::Plugin;
use crate::error::chain;
use crate::resolve;
use crate::{
    Environment, FakeDns, Io, Limits, Lookup, MachineId, Machines as _, Provider as _, Query,
    SystemExec,
};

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
        Self::of(&format!("{HEAD}{body}\n"))
    }

    /// A plug-in with all calls, whose `body` can use `say STATUS FIELDS`.
    fn complete(body: &str) -> Self {
        let head = HEAD.replace(
            r#""finds""#,
            r#""calls": ["place", "states", "notices", "later"], "finds""#,
        );
        let say = r#"say() { exec echo '{"protocol": 1, "status": "'$1'", '"$2}"; }"#;
        Self::of(&format!("{head}{say}\n{body}\n"))
    }

    fn of(script: &str) -> Self {
        let folder = install(script);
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
        assert!(chain(&error).contains(wanted), "{error}");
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

#[tokio::test]
async fn stopped_machines_are_dropped_unless_they_are_asked_for() {
    let mut rack = Rack::complete(r#"say complete '"instances": [], "stopped": ["9"]'"#);
    for wanted in [Some("is stopped"), None] {
        let answer = resolve::run(&rack.plugin, rack.lookup()).await.unwrap();
        let (instance, _) = &answer.seen[0];
        assert_eq!(instance.id.as_deref(), Some("9"));
        assert_eq!(instance.dropped.as_deref(), wanted);
        assert_eq!(instance.phase, crate::Phase::Stopped);
        assert!(answer.contacts.is_empty() && answer.gaps.is_empty());
        rack.io = rack.io.with_stopped_machines();
    }
}

#[tokio::test]
async fn plugin_can_list_starting_machines() {
    let rack =
        Rack::complete(r#"say complete '"instances": [], "stopped": ["8"], "starting": ["9"]'"#);
    let answer = resolve::run(&rack.plugin, rack.lookup()).await.unwrap();
    let [starting] = answer
        .starting(&crate::Notes::default())
        .try_into()
        .unwrap();
    assert_eq!(starting.instance.label(), "9");
}

#[test]
fn only_a_plugin_with_calls_knows_about_machines() {
    assert!(Rack::new("").plugin.machines().is_none());
    assert!(Rack::complete("").plugin.machines().is_some());
}

#[tokio::test]
async fn machine_is_unknown_if_it_is_unnamed_in_another_scope_or_absent_from_a_part() {
    let machines = [("", "1"), ("", "2"), ("", "3"), ("", "4"), ("other", "2")];
    let machines = machines.map(|(scope, id)| MachineId {
        scope: scope.to_owned(),
        id: id.to_owned(),
    });
    for (status, wanted) in [
        ("complete", [true, true, true, false, false]),
        ("partial", [true, true, false, false, false]),
    ] {
        let rack = Rack::complete(&format!(
            r#"say {status} '"states": {{"1": "exists", "2": "terminated", "3": "absent"}}'"#
        ));
        let answers = rack.plugin.states(rack.lookup(), &machines[0], &machines);
        let known: Vec<_> = answers.await.unwrap().iter().map(Result::is_ok).collect();
        assert_eq!(known, wanted, "{status}");
    }
}

#[tokio::test]
async fn conformance_finds_the_mistakes_in_the_optional_calls() {
    let manual = include_str!("../../plugins.md");
    for (mistake, wanted) in [
        ("never) true", None),
        (r#"place*) say complete '"id": ""'"#, Some("`place`")),
        ("notices*) list", Some("`notices`")),
        ("states*) list", Some("`states`")),
        ("states*) echo $RACK_TOKEN >&2", Some("prints no secret")),
        (
            r#"states*wrong*) say complete '"states": {"7": "absent"}'"#,
            Some("makes no machine gone"),
        ),
    ] {
        let rack = Rack::complete(&format!(
            r#"request="$1 $(cat)"
            case $request in {mistake};; esac
            case $request in
                place*) say complete '"id": "7"';;
                notices*) say complete '"notices": [{{"what": "", "ends_in_seconds": -1}}]';;
                states*) say complete '"states": {{"7": "exists", "999999999": "absent"}}';;
                *999*) exit 1;;
                *pin*) list '"10.0.0.1"';;
            esac"#
        ));
        for (rule, verdict) in super::check::verdicts(&rack.plugin, rack.lookup()).await {
            let is_broken =
                wanted.is_some_and(|words| rule.contains(words)) && !rule.contains("RACK_TOKEN");
            assert_eq!(verdict.is_err(), is_broken, "{mistake}: {rule}");
            let rule = rule.replace("pin", "KEY").replace("RACK_TOKEN", "KEY");
            assert!(manual.contains(&format!("| {rule} |")), "{rule}");
        }
    }
}
