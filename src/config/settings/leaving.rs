//! Settings for leaving and stopping.

use std::time::Duration;

use super::field::Plain as _;
use super::reader::{Reader, duration};
use crate::Mode;

/// Minimum `server_rejoin_age_max`, as in Consul.
const REJOIN_AGE_MIN: Duration = Duration::from_hours(6);

settings! {
    /// How long a leaving or stopping server continues to answer open requests.
    "performance.leave_drain_time" => leave_drain_time, default("5s");

    /// Leave the cluster on SIGTERM. Defaults to true on a client and false on a server.
    "leave_on_terminate" => leave_on_terminate = |it| Some(or_in_mode(it, Mode::Client));

    /// Stay in the cluster on SIGINT. Defaults to false on a client and true on a server.
    "skip_leave_on_interrupt" => skip_leave_on_interrupt = |it| Some(or_in_mode(it, Mode::Server));

    /// A server that has been offline for longer than this refuses to start with its old data. At
    /// least 6h.
    "server_rejoin_age_max" => server_rejoin_age_max = rejoin_age, default("168h");
}

/// Reads a boolean setting whose default differs between servers and clients. The default is true
/// if the agent runs in `mode`, and false otherwise.
fn or_in_mode(it: &mut Reader<'_>, mode: Mode) -> bool {
    bool::read(it).unwrap_or(it.config.mode == mode)
}

fn rejoin_age(it: &mut Reader<'_>) -> Option<Duration> {
    const WHY: &str = "cannot be less than 6h: servers could not rejoin after a short outage";
    it.parse_required(|text| match duration(text)? {
        age if age < REJOIN_AGE_MIN => Err(WHY.to_owned()),
        age => Ok(age),
    })
}
