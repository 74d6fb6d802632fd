//! Generates the crate's pages, and checks that the files are up to date.

mod catalog;
mod keys;
mod operator;
