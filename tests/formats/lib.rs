//! Golden-file tests that pin the bytes of wire and disk formats.
//!
//! postcard identifies fields and variants by position. Reordering them would silently break both
//! stored data and messages between different versions. To catch that, the files in `tests/formats`
//! hold an encoded sample of every variant.
//!
//! Run `UPDATE=1 cargo test --lib pinned` to add samples for new variants. That command never
//! changes an existing line. Sample values are derived from field names, so a harmless rename also
//! fails the test. In that case, delete the affected lines by hand.

mod pages;
mod sampler;

use std::fmt::Write as _;
use std::path::Path;
use std::{env, fs};

use serde::Serialize;
use serde::de::DeserializeOwned;

pub use pages::check_page;
pub use sampler::samples;

/// Checks the postcard encoding of a type against its golden file.
pub fn pin<T: Serialize + DeserializeOwned>(name: &str) {
    pin_as(name, |value: T| postcard::to_allocvec(&value).unwrap());
}

/// Encodes each sample of a type with `encode`, and checks the bytes against the golden file.
pub fn pin_as<T: DeserializeOwned>(name: &str, encode: impl Fn(T) -> Vec<u8>) {
    let mut now = String::new();
    for (label, value) in samples() {
        let hex = data_encoding::HEXLOWER.encode(&encode(value));
        writeln!(now, "{label} {hex}").unwrap();
    }
    pin_lines(name, &now);
}

/// Compares `now`, which holds one encoded sample per line, with the golden file `name`.
pub fn pin_lines(name: &str, now: &str) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("{name}.txt"));
    let pinned = fs::read_to_string(&path).unwrap_or_default();
    let changed = pinned
        .lines()
        .find(|old| now.lines().all(|new| new != *old));
    assert_eq!(changed, None, "{name} is no longer compatible");
    if env::var_os("UPDATE").is_some() {
        return fs::write(path, now).unwrap();
    }
    assert!(
        now == pinned,
        "{name} has new variants: run `UPDATE=1 cargo test --lib pinned`"
    );
}
