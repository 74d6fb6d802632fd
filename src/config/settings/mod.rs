//! The table of settings, which defines all of them. Files, flags, defaults, the check for unknown
//! names, `--help`, the pages about settings and compatibility, and `describe` are generated from
//! it.
//!
//! Names, flags and defaults are Consul's, except `bootstrap_safety`, `encrypt_accept` and
//! `ui_config.label`. The table has every setting that Consul 1.21 accepts, with what happens to it
//! here.

mod addresses;
mod consensus;
mod consul;
mod consul_access;
mod consul_mesh;
mod dns;
mod founding;
mod http;
mod identity;
mod joining;
mod leaving;
mod logging;
mod services;
mod setting;
mod telemetry;
mod trust;

pub use setting::{Group, Kind, Setting, Verdict};

use serde_json::{Value, json};

use crate::types::duration;

/// The groups, in the order of `--help`.
const CHAPTERS: &[&[Setting]] = &[
    identity::ROWS,
    founding::ROWS,
    joining::ROWS,
    trust::ROWS,
    addresses::ROWS,
    http::ROWS,
    dns::ROWS,
    services::ROWS,
    consensus::ROWS,
    leaving::ROWS,
    logging::ROWS,
    telemetry::ROWS,
    consul::ROWS,
    consul_access::ROWS,
    consul_mesh::ROWS,
];

static TABLE: [Setting; count()] = joined();

/// Every setting, by group. Settings of Consul that have no effect here come last.
pub const SETTINGS: &[Setting] = &TABLE;

#[expect(
    clippy::indexing_slicing,
    reason = "runs in the compiler, which has no iterators there"
)]
const fn count() -> usize {
    let (mut chapter, mut count) = (0, 0);
    while chapter < CHAPTERS.len() {
        count += CHAPTERS[chapter].len();
        chapter += 1;
    }
    count
}

#[expect(
    clippy::indexing_slicing,
    reason = "runs in the compiler, which has no iterators there"
)]
#[expect(clippy::large_stack_arrays, reason = "runs in the compiler")]
const fn joined() -> [Setting; count()] {
    let mut table = [CHAPTERS[0][0]; count()];
    let (mut chapter, mut at) = (0, 0);
    while chapter < CHAPTERS.len() {
        let mut row = 0;
        while row < CHAPTERS[chapter].len() {
            table[at] = CHAPTERS[chapter][row];
            row += 1;
            at += 1;
        }
        chapter += 1;
    }
    table
}

/// The defaults that `-dev` changes, as they would be written in a file; the same as in Consul.
pub(super) const DEV: &[(&str, &str)] = &[
    ("server", "true"),
    ("bind_addr", "127.0.0.1"),
    ("ui_config.enabled", "true"),
    ("performance.raft_multiplier", "1"),
    ("log_level", "DEBUG"),
    ("enable_debug", "true"),
];

/// The setting with this name in files.
pub(super) fn by_key(key: &str) -> Option<&'static Setting> {
    SETTINGS.iter().find(|setting| setting.key == key)
}

/// The setting that formerly had this name.
pub(super) fn by_former(name: &str) -> Option<&'static Setting> {
    let mut settings = SETTINGS.iter();
    settings.find(|setting| setting.former.contains(&name))
}

/// Whether a name in files is that of a block with settings.
pub(super) fn is_block(key: &str) -> bool {
    SETTINGS.iter().any(|setting| {
        let rest = setting.key.strip_prefix(key);
        rest.is_some_and(|rest| rest.starts_with('.'))
    })
}

/// A duration as it is written in files.
fn shown(time: std::time::Duration) -> Value {
    json!(duration::format_short(time))
}
