//! Exhaustive searches over the pure modules: the real code, every interleaving up to a bound.

mod bootstrap;
mod join;
mod machines;
mod peers;
mod restore;
