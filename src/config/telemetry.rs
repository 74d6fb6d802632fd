//! The settings for sending metrics.

/// Settings that control which metrics are reported, and where they are sent.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TelemetryConfig {
    /// Host and port of a statsd server.
    pub statsd: Option<String>,
    /// Host and port of a statsd server that supports tags, such as Datadog's agent.
    pub dogstatsd: Option<String>,
    /// Tags for every value that is sent to the `dogstatsd` server, each as `name:value`.
    pub dogstatsd_tags: Vec<String>,
    /// The prefix for Consul-compatible metric names.
    pub metrics_prefix: String,
    /// Whether to leave the machine's host name out of the names of gauges.
    pub disable_hostname: bool,
    /// Prefixes of metric names, each preceded by `+` to allow or `-` to block such metrics.
    pub prefix_filter: Vec<String>,
    /// Whether metrics that match no filter are allowed.
    pub filter_default: bool,
}

impl TelemetryConfig {
    /// Prepends `metrics_prefix` to the name of a metric.
    pub fn name(&self, name: &str) -> String {
        match self.metrics_prefix.as_str() {
            "" => name.to_owned(),
            prefix => format!("{prefix}.{name}"),
        }
    }

    /// Whether a metric passes `prefix_filter`. The longest matching prefix decides. If that prefix
    /// is both allowed and blocked, the metric is blocked.
    pub fn allows(&self, name: &str) -> bool {
        let matching = self.prefix_filter.iter().filter_map(|rule| {
            let (sign, prefix) = rule.split_at_checked(1)?;
            name.starts_with(prefix)
                .then_some((prefix.len(), sign == "-"))
        });
        matching
            .max()
            .map_or(self.filter_default, |(_, is_blocked)| !is_blocked)
    }
}
