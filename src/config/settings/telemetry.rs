//! Settings for sending metrics.

use serde_json::json;

use super::setting::Group::Logging;
use super::setting::{Kind, Setting};

/// This group's rows in the table of settings.
pub(super) const ROWS: &[Setting] = &[
    Setting::new(
        "telemetry.statsd_address",
        Kind::Text,
        Logging,
        |c| json!(c.telemetry.statsd),
        "Host and port of a statsd server, which gets the metrics every 10 s. They are also at \
         /v1/agent/metrics.",
    ),
    Setting::new(
        "telemetry.dogstatsd_addr",
        Kind::Text,
        Logging,
        |c| json!(c.telemetry.dogstatsd),
        "The same for a server that supports tags, such as Datadog's agent; also unix:///path.",
    ),
    Setting::new(
        "telemetry.dogstatsd_tags",
        Kind::List,
        Logging,
        |c| json!(c.telemetry.dogstatsd_tags),
        "Tags for every value that is sent there, each name:value.",
    ),
    Setting::new(
        "telemetry.metrics_prefix",
        Kind::Text,
        Logging,
        |c| json!(c.telemetry.metrics_prefix),
        "The first part of the names of metrics that Consul has too.",
    )
    .default("consul"),
    Setting::new(
        "telemetry.disable_hostname",
        Kind::Switch,
        Logging,
        |c| json!(c.telemetry.disable_hostname),
        "Leave the host name out of the names of gauges in JSON and for statsd.",
    )
    .default("false"),
    Setting::new(
        "telemetry.prefix_filter",
        Kind::List,
        Logging,
        |c| json!(c.telemetry.prefix_filter),
        "Beginnings of names of metrics, after + to allow or - to block. The longest match wins.",
    ),
    Setting::new(
        "telemetry.filter_default",
        Kind::Switch,
        Logging,
        |c| json!(c.telemetry.filter_default),
        "Allow metrics that match no prefix_filter.",
    )
    .default("true"),
];
