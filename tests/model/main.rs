//! Exhaustive searches over the pure modules: the real code, every interleaving up to a bound.

#![expect(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    clippy::print_stdout,
    reason = "a test panics after an unexpected result, and prints numbers"
)]

mod bootstrap;
mod enrolment;
mod join;
mod machines;
mod peers;
mod restore;

// For the product's code that `enrolment` and `restore` include.
use enrolment::stand_ins::{config, state};
use quorate::types;
