//! Keeps the generated parts of the pages up to date. `UPDATE=1` in the environment writes them.

use std::fs;
use std::path::Path;
use std::sync::{Mutex, PoisonError};

const END: &str = "<!-- end of what is made -->\n";

/// Serializes access to the pages, because two tests update the same one.
static PAGES: Mutex<()> = Mutex::new(());

/// Compares the part of a page that is made from `source` with the expected text, or writes it.
pub fn check_page(page: &str, source: &str, wanted: &str) {
    let _one_at_a_time = PAGES.lock().unwrap_or_else(PoisonError::into_inner);
    let path = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("../../docs")
        .join(page);
    let begin = format!("<!-- made from {source} -->\n");
    let text = fs::read_to_string(&path).unwrap();
    let (before, rest) = text.split_once(&begin).unwrap();
    let (found, after) = rest.split_once(END).unwrap();
    if std::env::var_os("UPDATE").is_some() {
        fs::write(&path, format!("{before}{begin}{wanted}{END}{after}")).unwrap();
        return;
    }
    assert_eq!(
        found, wanted,
        "run the test again with UPDATE=1 in the environment"
    );
}
