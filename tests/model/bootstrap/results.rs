//! Cached results: each run is searched once, however many tests use it.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use super::runs::{LARGE, SMALL};
use super::search::{Searched, search};
use super::world::Setup;

type Results = BTreeMap<&'static str, Arc<OnceLock<Searched>>>;

/// Search results by run name.
static RESULTS: Mutex<Results> = Mutex::new(BTreeMap::new());

/// The setup of a run.
fn setup(name: &str) -> (&'static str, &'static Setup) {
    let mut runs = SMALL.iter().chain(&LARGE);
    let found = runs.find(|run| run.0 == name);
    let (name, setup) = found.unwrap_or_else(|| panic!("no run is called {name}"));
    (name, setup)
}

/// Searches a run, prints its state count, and asserts that there is no violation or stuck state.
pub(super) fn holds(name: &str) -> Arc<OnceLock<Searched>> {
    let (name, setup) = setup(name);
    let cell = {
        let mut results = RESULTS.lock().unwrap_or_else(PoisonError::into_inner);
        Arc::clone(results.entry(name).or_default())
    };
    let searched = cell.get_or_init(|| {
        let began = std::time::Instant::now();
        let searched = search(setup);
        println!(
            "{:>9} states, {:>6} ms: {name}",
            searched.states,
            began.elapsed().as_millis()
        );
        searched
    });
    assert_eq!(searched.broken, None, "{name}");
    assert_eq!(searched.stuck, None, "{name}");
    cell
}
