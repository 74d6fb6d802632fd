//! Checks the documentation where a program can: names of tests, links and figures.

use std::collections::BTreeSet;
use std::path::Path;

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
        let text = std::fs::read_to_string(root.join("src/docs").join(page)).unwrap();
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
fn the_readme_repeats_only_figures_of_the_benchmarks_page() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let read = |path: &str| std::fs::read_to_string(root.join(path)).unwrap();
    let (readme, page) = (read("README.md"), read("src/docs/benchmarks.md"));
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
    let steps = commands.map(|line| line.split('#').next().unwrap().trim());
    let steps: Vec<_> = steps
        .map(|it| format!("\nstep loopback_only {it}\n"))
        .collect();
    assert_eq!(steps.len(), 2);
    for step in steps {
        assert!(include_str!("../.ci/run").contains(&step), "{step}");
    }
}

#[test]
fn every_file_that_the_readme_links_exists() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let readme = std::fs::read_to_string(root.join("README.md")).unwrap();
    let links: Vec<&str> = readme
        .split("](")
        .skip(1)
        .filter_map(|rest| rest.split(')').next())
        .collect();
    assert!(links.len() > 10, "{links:?}");
    for link in links {
        assert!(root.join(link).exists(), "README.md links {link}");
    }
}
