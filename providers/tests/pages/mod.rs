//! Generates the crate's pages, and checks that the files are up to date.

mod catalog;
mod features;
mod keys;
mod operator;

/// Compares the README's text between two marks with `wanted`, or with `UPDATE` set replaces it.
fn update_readme(begin: &str, end: &str, wanted: &str) {
    // Several tests rewrite this file.
    static TURN: std::sync::Mutex<()> = std::sync::Mutex::new(());
    let _turn = TURN.lock();
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/README.md");
    let text = std::fs::read_to_string(path).unwrap();
    let (before, rest) = text.split_once(begin).expect("the README has the table");
    let (found, after) = rest.split_once(end).expect("the table has an end");
    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(path, format!("{before}{begin}{wanted}{end}{after}")).unwrap();
        return;
    }
    let hint = "the README's table is old: UPDATE=1 cargo test --lib pages";
    assert_eq!(found, wanted, "{hint}");
}
