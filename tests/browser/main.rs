//! Tests of the web page in a real Chromium, which is controlled through its debugging pipe.
//!
//! Most tests use real agents. For large numbers, difficult texts and rare states, the page's
//! requests are answered by the test. Chromium is searched on the path, or named by `CHROMIUM`.

#![expect(
    clippy::unwrap_used,
    clippy::panic,
    clippy::indexing_slicing,
    clippy::expect_used,
    reason = "a test panics after an unexpected result"
)]

mod access;
mod chromium;
mod editor;
#[path = "../support/eventually.rs"]
mod eventually;
mod foreign;
mod keys;
mod links;
mod live;
mod made_up;
mod numbers;
mod proxy;
mod rest;
mod servers;
mod tab;
mod text;
mod world;
