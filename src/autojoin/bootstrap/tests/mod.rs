//! The tests of this module, one file per source file.

mod admission;
mod answer;
mod bound;
mod consent;
mod decide;
mod ledger;
mod machines;
mod succession;
mod tally;
mod unseen;
mod waiting;
