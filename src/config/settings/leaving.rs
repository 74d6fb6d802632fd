//! Settings for leaving and stopping.

use serde_json::json;

use super::setting::Group::Leaving;
use super::setting::{Kind, Setting};
use super::shown;

/// This group's rows in the table of settings.
pub(super) const ROWS: &[Setting] = &[
    Setting::new(
        "performance.leave_drain_time",
        Kind::Duration,
        Leaving,
        |c| shown(c.leave_drain_time),
        "How long a leaving or stopping server continues to answer open requests.",
    )
    .default("5s"),
    Setting::new(
        "leave_on_terminate",
        Kind::Switch,
        Leaving,
        |c| json!(c.leave_on_terminate),
        "Leave the cluster on SIGTERM. When not set, true on a client and false on a server.",
    ),
    Setting::new(
        "skip_leave_on_interrupt",
        Kind::Switch,
        Leaving,
        |c| json!(c.skip_leave_on_interrupt),
        "Stay in the cluster on SIGINT. When not set, false on a client and true on a server.",
    ),
    Setting::new(
        "server_rejoin_age_max",
        Kind::Duration,
        Leaving,
        |c| shown(c.server_rejoin_age_max),
        "A server that was stopped for longer does not start with its old data. At least 6h.",
    )
    .default("168h"),
];
