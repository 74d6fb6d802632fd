//! Checks the settings of autopilot, and `server_rejoin_age_max`.

use std::time::Duration;

use super::Checker;
use super::value::COUNT_MAX;
use crate::types::AutopilotConfig;

/// The lowest `server_rejoin_age_max`, as in Consul.
const REJOIN_AGE_MIN: Duration = Duration::from_hours(6);

impl Checker<'_> {
    pub(super) fn autopilot(&mut self) -> AutopilotConfig {
        AutopilotConfig {
            cleanup_dead_servers: self.get("autopilot.cleanup_dead_servers"),
            last_contact_threshold: self.get("autopilot.last_contact_threshold"),
            max_trailing_logs: self.number("autopilot.max_trailing_logs", 0..=COUNT_MAX),
            min_quorum: self.number("autopilot.min_quorum", 0..=COUNT_MAX),
            server_stabilization_time: self.get("autopilot.server_stabilization_time"),
            ..AutopilotConfig::default()
        }
    }

    pub(super) fn rejoin_age(&mut self) -> Duration {
        let age = self.parse("server_rejoin_age_max", |text| {
            let age = crate::config::parse_duration(text)
                .map_err(|why| format!("is an invalid duration: {why}"))?;
            if age < REJOIN_AGE_MIN {
                let why =
                    "cannot be less than 6h: servers that stop for a while would not come back";
                return Err(why.to_owned());
            }
            Ok(age)
        });
        age.unwrap_or_default()
    }
}
