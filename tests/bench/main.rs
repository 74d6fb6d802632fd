//! The benchmarks with real agents: `cargo bench --bench agents -- NAME [OPTIONS]`. They are one program, so
//! that the tests' support code is compiled only once. Each module describes its options.

mod acl;
mod client;
mod cure;
mod fleet;
mod formation;
mod herd;
mod life;
mod load;
mod rows;
mod scale;
mod servers;
#[path = "../support/mod.rs"]
#[expect(
    dead_code,
    unused_imports,
    reason = "the tests use more of it than the benchmarks"
)]
mod support;
mod waits;

fn main() {
    match std::env::args().nth(1).as_deref() {
        Some("cure") => cure::main(),
        Some("fleet") => fleet::main(),
        Some("formation") => formation::main(),
        Some("herd") => herd::main(),
        Some("life") => life::main(),
        Some("load") => load::main(),
        Some("scale") => scale::main(),
        _ => println!("Name a benchmark: cure, fleet, formation, herd, life, load or scale."),
    }
}
