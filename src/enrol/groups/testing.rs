//! The settings of a server, for the tests of groups.

use quorate_config::{Config, check_files};

pub(super) fn server(settings: &str) -> Config {
    let dir = tempfile::tempdir().unwrap();
    let text = format!("server = true\ndata_dir = \"/none\"\n{settings}");
    std::fs::write(dir.path().join("a.hcl"), text).unwrap();
    let (config, _warnings) = check_files(&[dir.path().to_owned()], None, |_| Ok(())).unwrap();
    config
}
