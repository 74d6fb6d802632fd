//! Consul's settings for the rate of requests, and for the audit log.

use std::fmt;
use std::path::Path;
use std::str::FromStr;
use std::time::Duration;

use quorate_base::telemetry::{AuditSink, Rotation};

use super::macros::words;

/// `limits.rpc_rate` and `limits.request_limits`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct RateConfig {
    pub rpc_rate: Option<Rate>,
    pub rpc_max_burst: u32,
    pub mode: RateMode,
    pub read_rate: Option<Rate>,
    pub write_rate: Option<Rate>,
}

words! {
    /// What a server does with a request beyond `limits.request_limits`.
    #[derive(Default)]
    RateMode {
        #[default]
        Disabled = "disabled",
        /// Counts it, and answers it.
        Permissive = "permissive",
        Enforcing = "enforcing",
    }
}

/// A number of requests per second, from one an hour to a thousand million.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Rate(f64);

/// It is never NaN.
impl Eq for Rate {}

impl Rate {
    /// The time between two requests.
    pub fn interval(self) -> Duration {
        Duration::from_secs_f64(self.0.recip())
    }
}

impl FromStr for Rate {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let rate = text.trim().parse::<f64>().ok().filter(|it| *it > 0.0);
        let rate = rate.ok_or("is not a number of requests per second; -1 means no limit")?;
        Ok(Self(rate.clamp(1.0 / 3_600.0, 1e9)))
    }
}

impl fmt::Display for Rate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The block `audit`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AuditConfig {
    pub(crate) enabled: bool,
    pub(crate) sink: Option<AuditSink>,
}

impl AuditConfig {
    /// Where a server with this data directory writes its audit log, if it does.
    pub fn sink(&self, data_dir: Option<&Path>) -> Option<AuditSink> {
        let sink = self.sink.as_ref();
        let path = sink
            .map(|it| it.path.clone())
            .filter(|it| it != Path::new(""));
        let path = path.or_else(|| Some(data_dir?.join("audit/audit.json")))?;
        let rotation = sink.map_or(Self::ROTATION, |it| it.rotation);
        self.enabled.then_some(AuditSink { path, rotation })
    }

    /// Unless the sink says otherwise, a runaway program cannot fill the disk with its refusals.
    pub(super) const ROTATION: Rotation = Rotation {
        max_bytes: 64 << 20,
        max_age: Duration::from_hours(24),
        kept: Some(15),
    };
}
