//! Settings of the log.

use serde_json::json;

use super::setting::Group::Logging;
use super::setting::{Kind, Setting};
use super::shown;

/// This group's rows in the table of settings.
pub(super) const ROWS: &[Setting] = &[
    Setting::new(
        "log_level",
        Kind::Text,
        Logging,
        |c| json!(c.log_level.as_str()),
        "Lowest level that is logged: TRACE, DEBUG, INFO, WARN or ERROR. With -dev, DEBUG.",
    )
    .flag("log-level")
    .default("INFO")
    .reloaded(),
    Setting::new(
        "log_json",
        Kind::Switch,
        Logging,
        |c| json!(c.log_json),
        "Log one JSON object per line.",
    )
    .flag("log-json")
    .default("false"),
    Setting::new(
        "log_file",
        Kind::Text,
        Logging,
        |c| json!(c.log_file),
        "Log to this file in addition to standard output. For a folder, with a slash at its end, \
         the file is consul.log.",
    )
    .flag("log-file"),
    Setting::new(
        "log_rotate_bytes",
        Kind::Integer,
        Logging,
        |c| json!(c.log_rotation.max_bytes),
        "Size in bytes at which a new log_file is started. 0: no limit.",
    )
    .flag("log-rotate-bytes")
    .default("0"),
    Setting::new(
        "log_rotate_duration",
        Kind::Duration,
        Logging,
        |c| shown(c.log_rotation.max_age),
        "Time after which a new log_file is started.",
    )
    .flag("log-rotate-duration")
    .default("24h"),
    Setting::new(
        "log_rotate_max_files",
        Kind::Integer,
        Logging,
        |c| match c.log_rotation.kept {
            None => json!(0),
            Some(0) => json!(-1),
            Some(kept) => json!(kept),
        },
        "How many old log files are kept. 0: all. -1: none.",
    )
    .flag("log-rotate-max-files")
    .default("0"),
    Setting::new(
        "enable_syslog",
        Kind::Switch,
        Logging,
        |c| json!(c.enable_syslog),
        "Log to syslog too.",
    )
    .flag("syslog")
    .default("false"),
    Setting::new(
        "syslog_facility",
        Kind::Text,
        Logging,
        |c| json!(c.syslog_facility.as_str()),
        "Syslog facility: LOCAL0 to LOCAL7, DAEMON, USER and so on.",
    )
    .default("LOCAL0"),
];
