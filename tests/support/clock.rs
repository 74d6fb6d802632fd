//! Skews one agent's wall clock with a preloaded library that overrides libc functions.

use std::path::{Path, PathBuf};

use super::{World, preload};

/// The library.
#[derive(Debug)]
pub(crate) struct Clock(PathBuf);

impl Clock {
    /// Compiles the library.
    pub(crate) fn new(world: &World) -> Self {
        Self(preload::compile(world, "wrong_clock"))
    }

    /// The environment of an agent whose clock is this many seconds fast.
    pub(crate) fn env(&self, ahead: i64) -> Vec<(String, String)> {
        vec![
            (
                preload::VARIABLE.to_owned(),
                self.0.to_str().unwrap().to_owned(),
            ),
            ("QUORATE_CLOCK_AHEAD".to_owned(), ahead.to_string()),
        ]
    }

    /// Like [`Self::env`], but also creates the file `is_wrong`. Deleting it corrects the clock.
    pub(crate) fn env_while(&self, ahead: i64, is_wrong: &Path) -> Vec<(String, String)> {
        std::fs::write(is_wrong, "").unwrap();
        let mut env = self.env(ahead);
        let path = is_wrong.to_str().unwrap().to_owned();
        env.push(("QUORATE_CLOCK_WRONG".to_owned(), path));
        env
    }
}
