//! The tests of this module, one file per source file.

mod answer;
mod bound;
mod consent;
mod decide;
mod door;
mod ledger;
mod tally;
mod waiting;
