//! No comment or page cites a working paper that is not in the repository.

use std::fs;
use std::path::Path;

use regex_lite::Regex;

use super::walk;

/// Words that such a citation contains. Looking for them first keeps the test fast.
const WORDS: [&str; 5] = ["reference", "study", "design", "hazard", "shared/"];

fn pattern() -> Regex {
    let forms = [
        r"\b(agent|providers?) reference\b",
        r"\b(raft|gossip|demand|providers?) study\b",
        r"\bdesign(, section|,? \d|\.md)",
        r"\bhazards? [A-Z]\d",
        r"\.\./shared/",
    ];
    // A citation may continue on the next line of a comment.
    Regex::new(&forms.join("|").replace(' ', r"[\s/!#]+")).unwrap()
}

fn citations(pattern: &Regex, text: &str) -> Vec<String> {
    let places = WORDS.iter().flat_map(|word| text.match_indices(word));
    let found = places.filter_map(|(at, _)| {
        let near = &text.as_bytes()[at.saturating_sub(40)..text.len().min(at + 40)];
        Some(
            pattern
                .find(&String::from_utf8_lossy(near))?
                .as_str()
                .to_owned(),
        )
    });
    found.collect()
}

#[test]
fn nothing_cites_a_document_outside_the_repository() {
    let (root, pattern) = (Path::new(env!("CARGO_MANIFEST_DIR")), pattern());
    let mut wrong = Vec::new();
    let mut check = |path: &Path| {
        if let (Ok(text), false) = (fs::read_to_string(path), path.ends_with(file!())) {
            let found = citations(&pattern, &text).into_iter();
            wrong.extend(found.map(|found| format!("{}: {found}", path.display())));
        }
    };
    for folder in ["config", "docs", "examples", "providers", "src", "tests"] {
        walk(&root.join(folder), &mut check);
    }
    for entry in fs::read_dir(root).unwrap() {
        check(&entry.unwrap().path());
    }
    assert!(wrong.is_empty(), "\n{}", wrong.join("\n"));
}

#[test]
fn citations_are_found_and_ordinary_words_are_not() {
    for (text, found) in [
        ("(agent\n    /// reference, 2.9)", 1),
        ("(design, section 5)", 1),
        ("see the raft study", 1),
        ("by design, a reference is shared", 0),
    ] {
        assert_eq!(citations(&pattern(), text).len(), found, "{text}");
    }
}
