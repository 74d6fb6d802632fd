//! Checks the documentation where a program can: names of tests, links, figures and length.

use std::collections::BTreeSet;
use std::path::Path;

/// Reads a file, given its path in the repository.
fn read(path: &str) -> String {
    std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join(path)).unwrap()
}

/// The paths of the pages in a folder, without those in its subfolders.
fn pages_in(folder: &str) -> Vec<String> {
    let entries = std::fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join(folder)).unwrap();
    entries
        .map(|entry| entry.unwrap().path())
        .filter(|path| path.extension().is_some_and(|extension| extension == "md"))
        .map(|path| format!("{folder}/{}", path.file_name().unwrap().display()))
        .collect()
}

/// The operators' manual, apart from the README.
fn operators_pages() -> Vec<String> {
    let pages = [pages_in("docs"), pages_in("providers")].concat();
    assert!(pages.len() > 30, "{pages:?}");
    pages
}

/// The book and the packages contain only what the README leads to.
#[test]
fn every_page_is_in_a_table_of_contents() {
    let readme = read("README.md");
    let (_, contents) = readme.split_once("## Documentation").unwrap();
    let mut missing = operators_pages();
    missing.retain(|page| !contents.contains(&format!("]({page})")));

    let index = read("docs/internals/README.md");
    missing.extend(pages_in("docs/internals").into_iter().filter(|page| {
        let name = page.rsplit('/').next().unwrap();
        name != "README.md" && !index.contains(&format!("]({name})"))
    }));
    assert_eq!(missing, [""; 0]);
}

/// Adds the names of all functions below a directory.
fn functions_in(dir: &Path, names: &mut BTreeSet<String>) {
    for entry in std::fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            functions_in(&path, names);
        } else if path.extension().is_some_and(|ext| ext == "rs") {
            let text = std::fs::read_to_string(&path).unwrap();
            let after = text.split("fn ").skip(1);
            let name = |rest: &str| rest.split(['(', '<']).next().map(str::to_owned);
            names.extend(after.filter_map(name));
        }
    }
}

#[test]
fn every_test_that_a_page_names_exists() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut names = BTreeSet::new();
    for dir in ["src", "tests", "providers"] {
        functions_in(&root.join(dir), &mut names);
    }
    let mut checked = 0;
    for page in ["one-cluster.md", "scenarios.md"] {
        let text = std::fs::read_to_string(root.join("docs/internals").join(page)).unwrap();
        // Every second part is between backticks. A name with several underscores is that of a
        // test.
        for quoted in text.split('`').skip(1).step_by(2) {
            let is_test = quoted.matches('_').count() >= 4
                && quoted
                    .chars()
                    .all(|c| c == '_' || c.is_ascii_alphanumeric());
            if is_test {
                checked += 1;
                assert!(
                    names.contains(quoted),
                    "{page} names {quoted}, which is not there"
                );
            }
        }
    }
    assert!(checked > 50, "{checked}");
}

#[test]
fn each_rule_of_backups_names_a_property_that_is_checked() {
    let checks =
        read("tests/model/restore/takeovers.rs") + &read("tests/simulation/src/rehearsal/forks.rs");
    check_rules(
        "docs/internals/backups.md",
        "## What checks the rules",
        5,
        &checks,
    );
}

#[test]
fn each_rule_of_enrolment_names_a_property_that_is_checked() {
    let checks = read("tests/model/enrolment/histories.rs");
    let page = "docs/internals/enrolment.md";
    check_rules(page, "## Life of a node", 3, &checks);
}

/// Checks that the section with this heading has `count` rules, and that `checks` has their properties.
fn check_rules(page: &str, heading: &str, count: usize, checks: &str) {
    let page = read(page);
    let (_, section) = page.split_once(heading).unwrap();
    let lines = section.lines().take_while(|line| !line.starts_with("## "));
    let rules: Vec<_> = lines
        .filter(|line| line.starts_with(|first: char| first.is_ascii_digit()))
        .collect();
    assert_eq!(rules.len(), count);
    for rule in rules {
        let (_, names) = rule.rsplit_once(" (`").unwrap();
        for name in names.trim_end_matches("`)").split("`, `") {
            let is_checked = ["Property", "Check"]
                .iter()
                .any(|kind| checks.contains(&format!("{kind}::{name}")));
            assert!(is_checked, "{name}");
        }
    }
}

#[test]
fn readme_repeats_only_figures_of_the_benchmarks_page() {
    let (readme, page) = (read("README.md"), read("docs/benchmarks.md"));
    let figures = readme.split("## Speed").nth(1).unwrap();
    let figures = figures.split("\n## ").next().unwrap();
    let rows: Vec<&str> = figures
        .lines()
        .filter(|line| line.contains(" s "))
        .collect();
    assert!(rows.len() >= 3, "{rows:?}");
    for row in rows {
        assert!(page.contains(row), "benchmarks.md has no row {row}");
    }
}

#[test]
fn ci_runs_the_commands_of_the_readme() {
    let lines = include_str!("../README.md").lines();
    let commands = lines.filter(|line| line.starts_with("cargo ")).take(2);
    let commands: Vec<_> = commands
        .map(|line| line.split('#').next().unwrap().trim())
        .collect();
    assert_eq!(commands.len(), 2);
    let steps = include_str!("../.ci/steps").replace(" --no-fail-fast", "");
    for command in commands {
        assert!(
            steps.contains(&format!(" step loopback_only {command}\n")),
            "{command}"
        );
    }
}

/// The anchors of a page's headings, as GitHub derives them.
fn anchors(page: &str) -> Vec<String> {
    let headings = page.lines().filter(|line| line.starts_with('#'));
    let is_kept = |c: &char| c.is_alphanumeric() || " -_".contains(*c);
    let anchor = |line: &str| {
        let kept: String = line.chars().filter(is_kept).collect();
        kept.trim().to_lowercase().replace(' ', "-")
    };
    headings.map(anchor).collect()
}

#[test]
fn links_between_pages_resolve() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let folders = [
        ".",
        "docs",
        "docs/internals",
        "docs/internals/adr",
        "providers",
    ];
    let files = folders
        .iter()
        .flat_map(|dir| std::fs::read_dir(root.join(dir)).unwrap());
    let files = files.map(|entry| entry.unwrap().path());
    let (mut checked, mut dead) = (0, Vec::new());
    for page in files.filter(|path| path.extension().is_some_and(|extension| extension == "md")) {
        let text = std::fs::read_to_string(&page).unwrap();
        let links = text
            .split("](")
            .skip(1)
            .filter_map(|rest| rest.split(')').next());
        for link in links.filter(|link| !link.contains("://")) {
            let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
            let target = if file.is_empty() {
                page.clone()
            } else {
                page.with_file_name(file)
            };
            let has_anchor = |text: String| anchors(&text).iter().any(|found| found == anchor);
            if !target.exists()
                || !(anchor.is_empty() || std::fs::read_to_string(target).is_ok_and(has_anchor))
            {
                dead.push(format!("{}: {link}", page.display()));
            }
            checked += 1;
        }
    }
    assert!(checked > 80, "{checked}");
    assert_eq!(dead, [""; 0]);
}
