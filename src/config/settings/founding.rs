//! Settings of the bootstrap.

use serde_json::json;

use super::setting::Group::Founding;
use super::setting::{Kind, Setting};
use crate::config::Mode;

/// This group's rows in the table of settings.
pub(super) const ROWS: &[Setting] = &[
    Setting::new(
        "server",
        Kind::Switch,
        Founding,
        |c| json!(c.mode == Mode::Server),
        "Run as a server, which stores the state and takes part in consensus. Without it, the \
         agent is a client.",
    )
    .flag("server")
    .default("false"),
    Setting::new(
        "bootstrap_expect",
        Kind::Integer,
        Founding,
        |c| json!(c.bootstrap_expect.unwrap_or_default()),
        "Number of servers that create the cluster together, the same on each of them. 0: this \
         server creates no cluster and waits to be added to one. 1: this server creates a cluster \
         alone, after every address in retry_join has answered; -bootstrap does not wait for \
         silent addresses.",
    )
    .flag("bootstrap-expect")
    .default("0"),
    Setting::new(
        "bootstrap",
        Kind::Switch,
        Founding,
        |c| json!(c.bootstrap),
        "Create a cluster alone. Set it on one server of a cluster only.",
    )
    .flag("bootstrap")
    .default("false"),
    Setting::new(
        "bootstrap_safety",
        Kind::Text,
        Founding,
        |c| json!(c.bootstrap_safety.as_str()),
        "What is needed to create a cluster: majority (more than half of all possible servers \
         agree), strict (in addition every listed address answers and no member is down), or open \
         (as in Consul: servers that don't answer are ignored).",
    )
    .flag("bootstrap-safety")
    .default("majority"),
];
