//! Exhaustive searches over the pure modules: the real code, every interleaving up to a bound.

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
mod rotation;
