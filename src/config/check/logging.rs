//! Checks the settings of the log.

use std::time::Duration;

use super::Checker;
use super::value::COUNT_MAX;
use crate::config::LogLevel;
use crate::telemetry::{Facility, Rotation};

/// The largest log file. Chosen: more than any disk for logs has.
const ROTATE_BYTES_MAX: i64 = 1 << 44;

impl Checker<'_> {
    /// `ERR` is another spelling that Consul accepts.
    pub(super) fn log_level(&mut self) -> LogLevel {
        let level = self.parse("log_level", |text| {
            let word = if text.eq_ignore_ascii_case("err") {
                LogLevel::Error.as_str()
            } else {
                text
            };
            let why = "is no log level; valid log levels are: [TRACE DEBUG INFO WARN ERROR]";
            LogLevel::from_word(word).ok_or(why)
        });
        level.unwrap_or(LogLevel::Info)
    }

    /// As in Consul, 0 keeps all old files, and a negative number keeps none.
    pub(super) fn log_rotation(&mut self) -> Rotation {
        let kept: i64 = self.number("log_rotate_max_files", -COUNT_MAX..=COUNT_MAX);
        let max_age = match self.get("log_rotate_duration") {
            Duration::ZERO => Rotation::default().max_age,
            age => age,
        };
        Rotation {
            max_bytes: self.number("log_rotate_bytes", 0..=ROTATE_BYTES_MAX),
            max_age,
            kept: (kept != 0).then(|| usize::try_from(kept).unwrap_or_default()),
        }
    }

    pub(super) fn syslog_facility(&mut self) -> Facility {
        let facility = self.parse("syslog_facility", |word| {
            Facility::from_word(word).ok_or("is no facility; take one such as LOCAL0 or DAEMON")
        });
        facility.unwrap_or_default()
    }
}
