//! Generates the page about reason codes from the list of reasons. `UPDATE=1 cargo test codes`
//! writes it.

use std::fmt::Write as _;
use std::fs;
use std::path::PathBuf;

use quorate::types::{Reason, Stage};

/// The text before the codes: how to read them.
const BEFORE: &str = include_str!("before.md");
/// The text after the codes: causes and warnings.
const AFTER: &str = include_str!("after.md");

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
    write!(text, "\n{AFTER}").unwrap();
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
