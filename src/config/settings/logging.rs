//! Settings of the log.

use quorate_base::telemetry::{Facility, Level};
use serde_json::{Value, json};

use super::needs::{LOG_FILE, SYSLOG};
use super::reader::{COUNT_MAX, Reader};
use crate::Config;

/// Upper bound for the `log_rotate_bytes` setting: 16 TiB. No disk for logs will hold that much.
const ROTATE_BYTES_MAX: i64 = 1 << 44;

settings! {
    /// Lowest level that is logged: TRACE, DEBUG, INFO, WARN or ERROR. Defaults to DEBUG with -dev.
    "log_level" => log_level = |it| it.parse(level),
        flag("log-level"), default("INFO"), reloaded, dev("DEBUG");

    /// Log one JSON object per line.
    "log_json" => log_json, flag("log-json"), default("false");

    /// Log to this file in addition to standard output. If the path is a directory or ends with a
    /// slash, the file is named consul.log.
    "log_file" => log_file, flag("log-file");

    /// Size in bytes at which log_file is rotated. 0 means no limit.
    "log_rotate_bytes" => log_rotation.max_bytes = |it| it.number::<u64>(0..=ROTATE_BYTES_MAX),
        flag("log-rotate-bytes"), default("0"), needs(&[LOG_FILE]);

    /// Time after which log_file is rotated.
    "log_rotate_duration" => log_rotation.max_age,
        flag("log-rotate-duration"), default("24h"), zero_is_default, needs(&[LOG_FILE]);

    /// How many old log files are kept. 0 keeps all, and -1 keeps none.
    "log_rotate_max_files" => log_rotation.kept = kept_files,
        flag("log-rotate-max-files"), default("0"), show(show_kept_files), needs(&[LOG_FILE]);

    /// Log to syslog too.
    "enable_syslog" => enable_syslog, flag("syslog"), default("false");

    /// Syslog facility: LOCAL0 to LOCAL7, DAEMON, USER and so on.
    "syslog_facility" => syslog_facility = |it| it.parse(facility), default("LOCAL0"),
        needs(&[SYSLOG]);
}

/// Consul also accepts `ERR` for `ERROR`.
fn level(word: &str) -> Result<Level, &'static str> {
    const INVALID: &str = "is not a log level; valid log levels are: [TRACE DEBUG INFO WARN ERROR]";
    word.parse().or(Err(INVALID))
}

/// Reads `log_rotate_max_files`, the number of old log files to keep. As in Consul, 0 keeps all of
/// them and a negative number keeps none. Returns `None` for no limit.
fn kept_files(it: &mut Reader<'_>) -> Option<usize> {
    let kept: i64 = it.number(-COUNT_MAX..=COUNT_MAX)?;
    (kept != 0).then(|| usize::try_from(kept).unwrap_or_default())
}

fn show_kept_files(config: &Config) -> Value {
    match config.log_rotation.kept {
        None => json!(0),
        Some(0) => json!(-1),
        Some(kept) => json!(kept),
    }
}

fn facility(word: &str) -> Result<Facility, &'static str> {
    Facility::from_word(word).ok_or("is not a syslog facility; use one such as LOCAL0 or DAEMON")
}
