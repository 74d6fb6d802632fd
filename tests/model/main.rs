//! Exhaustive searches over the pure modules: the real code, every interleaving up to a bound.

#![expect(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    clippy::print_stdout,
    reason = "a test panics after an unexpected result, and prints numbers"
)]
#![expect(
    unreachable_pub,
    reason = "the included files of the product export their items"
)]

mod bootstrap;
mod enrolment;
mod join;
mod machines;
mod peers;
mod restore;

// `enrolment` includes files of the product, which find its stand-ins under these names.
extern crate self as quorate_config;
extern crate self as quorate_state;
use enrolment::stand_ins::TokenRule;
