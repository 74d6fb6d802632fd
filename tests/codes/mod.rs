//! Generates the page about reason codes from the tables of reasons and warnings.
//! `UPDATE=1 cargo test codes` writes it.

use std::fmt::Write as _;
use std::fs;
use std::path::PathBuf;

use quorate_base::types::{Reason, Stage, WarningCode};

/// The text before the codes: how to read them.
const BEFORE: &str = include_str!("before.md");
const CAUSES: &str = "These tell apart the mistakes that share a reason.";
const WARNINGS: &str = "A warning changes neither the probes nor an exit code. It begins and ends with \
    its cause, unless its entry gives a time. The log has `warning raised` and `warning cleared`. \
    A note may be intended, so only `status` and the web page show it.";

/// The chapters in their order.
const STAGES: [Stage; 5] = [
    Stage::Finding,
    Stage::Refused,
    Stage::Founding,
    Stage::Serving,
    Stage::Well,
];

fn page() -> String {
    let mut text = format!("{}\n", BEFORE.trim_end());
    for stage in STAGES {
        write!(text, "\n## {}\n\n", stage.heading()).unwrap();
        for reason in Reason::ALL.iter().filter(|reason| reason.stage() == stage) {
            let prose = reason.prose();
            let (first, rest) = prose.split_at(1);
            writeln!(
                text,
                "- `{reason}`: {}{rest}. {}",
                first.to_uppercase(),
                reason.advice()
            )
            .unwrap();
        }
    }
    let (causes, warnings) = WarningCode::MANUAL.split_first().unwrap();
    write!(text, "\n## Causes\n\n{CAUSES}\n\n{}", list(causes.1)).unwrap();
    write!(text, "\n## Warnings\n\n{WARNINGS}\n").unwrap();
    for (subject, entries) in warnings {
        write!(text, "\n### {subject}\n\n{}", list(entries)).unwrap();
    }
    text
}

fn list(entries: &[(WarningCode, &str)]) -> String {
    let mut text = String::new();
    for (code, entry) in entries {
        let time = match (code.raise_after().as_secs(), code.clear_after().as_secs()) {
            (0, 0) => String::new(),
            (0, kept @ 86_400..) => format!(" (for {} days)", kept / 86_400),
            (0, kept) => format!(" (for {kept} s)"),
            (delay, _) => format!(" (after {delay} s)"),
        };
        writeln!(text, "- `{}`{time}: {entry}", code.as_str()).unwrap();
    }
    text
}

#[test]
fn codes_page_is_up_to_date() {
    let path: PathBuf = [env!("CARGO_MANIFEST_DIR"), "docs", "codes.md"]
        .iter()
        .collect();
    let wanted = page();
    if std::env::var_os("UPDATE").is_some() {
        fs::write(&path, &wanted).unwrap();
    }
    let found = fs::read_to_string(&path).unwrap_or_default();
    assert_eq!(
        found, wanted,
        "run the test again with UPDATE=1 in the environment"
    );
}
