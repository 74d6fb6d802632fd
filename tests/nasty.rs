//! Runs the fuzzer's corpus of difficult config strings as an ordinary test.

use std::fs;
use std::path::Path;

#[path = "fuzz/oracle.rs"]
mod oracle;

#[test]
fn fuzz_corpus_satisfies_grammar_invariants() {
    let corpus = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fuzz/corpus/query");
    let mut count = 0;
    for file in fs::read_dir(corpus).unwrap() {
        let nasty = fs::read(file.unwrap().path()).unwrap();
        // Strings that are cut anywhere are difficult too.
        let cuts = if nasty.len() < 1_000 { 20 } else { 3 };
        for end in (0..=nasty.len()).rev().take(cuts) {
            oracle::holds(&nasty[..end]);
        }
        count += 1;
    }
    assert!(count > 40, "the corpus has {count} files");
}
