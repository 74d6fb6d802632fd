//! A full disk, and the syncs of directories.

use super::*;
use crate::host::faulty::Faulty;

#[test]
fn failed_write_leaves_no_file() {
    let (_root, path) = fresh();
    let dir = DataDir::open_at(Faulty::full().at(&path)).unwrap();
    assert!(dir.store("x", &1).is_err());
    assert_eq!(snapshot(&path), []);
}
