//! All integration tests in one binary, so that only one has to be linked.

#![expect(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    clippy::string_slice,
    clippy::print_stdout,
    reason = "a test panics after an unexpected result, and prints numbers"
)]

mod agents;
mod arrows;
mod codes;
mod nasty;
mod readme;
mod released;
mod support;
