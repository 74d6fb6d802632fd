//! Reaches this machine's agent through its administrator's socket, which works even without servers.

use quorate_config::Config;
use quorate_http::Client;

use crate::cli::connect::admin_socket;

/// `None` if the agent does not listen there.
pub(super) fn client(config: &Config) -> Option<Client> {
    Client::new(Some(&admin_socket(config.data_dir.as_ref()?)?), None).ok()
}
