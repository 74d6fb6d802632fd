//! All integration tests in one binary, so that only one has to be linked.
//!
//! A test's top module says what it needs. `cargo test` leaves out the tests marked `#[ignore]`, and
//! `cargo test --test main -- --ignored MODULE::` runs those of one module:
//!
//! | module | its ignored tests need |
//! |---|---|
//! | `agents` | more than ten seconds |
//! | `long` | minutes, and root for `long::churn` |
//! | `root` | root, and most of them `ip` |
//! | `stand_ins` | the programs that `just stand-ins` installs |
//! | `released` | the program of an earlier release |

#![expect(
    clippy::string_slice,
    reason = "a test panics after an unexpected result"
)]

mod agents;
mod arrows;
mod codes;
mod long;
mod nasty;
mod readme;
mod released;
mod root;
mod stand_ins;
mod support;
