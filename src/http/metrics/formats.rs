//! Formats metrics in three ways: as Consul's JSON, as Prometheus text, and as statsd lines.

use std::fmt::Write as _;

use quorate_base::telemetry::rfc3339;
use quorate_base::telemetry::series::{INTERVAL, Kind};
use serde_json::{Value, json};

use super::{Gauge, Metrics};

impl Metrics {
    /// The response of `/v1/agent/metrics`.
    pub(crate) fn json(&self, now_ms: u64) -> Value {
        // Consul uses Go's format for the time.
        let timestamp = rfc3339(now_ms).replace('T', " ");
        let seconds = timestamp.split('.').next().unwrap_or_default();
        let gauge =
            |it: &Gauge| json!({"Name": it.host_name(), "Value": it.value, "Labels": it.labels});
        let of_kind = |kind| -> Vec<Value> {
            let recorded = self.recorded.iter().filter(|it| it.series.kind == kind);
            let shown = recorded.filter_map(|it| {
                let last = it.values.last_interval()?;
                Some(json!({
                    "Name": it.name, "Count": last.count, "Sum": last.sum,
                    "Rate": last.sum / INTERVAL.as_secs_f64(), "Min": last.min, "Max": last.max,
                    "Mean": last.mean(), "Stddev": last.deviation(), "Labels": {},
                }))
            });
            shown.collect()
        };
        json!({
            "Timestamp": format!("{seconds} +0000 UTC"),
            "Gauges": self.gauges.iter().map(gauge).collect::<Vec<_>>(),
            "Points": [],
            "Counters": of_kind(Kind::Counter),
            "Samples": of_kind(Kind::Timer),
        })
    }

    /// Prometheus' text format, version 0.0.4.
    pub(crate) fn prometheus(&self) -> String {
        let plain = |name: &str| name.replace(|c: char| !c.is_ascii_alphanumeric(), "_");
        let head = |name: &str, help, kind| format!("# HELP {name} {help}\n# TYPE {name} {kind}");
        let (mut lines, mut last) = (Vec::new(), "");
        for gauge in &self.gauges {
            let name = plain(&gauge.name);
            if gauge.name != last {
                lines.push(head(&name, gauge.help.as_str(), "gauge"));
                last = &gauge.name;
            }
            let labels = gauge.labels.iter();
            let labels: Vec<_> = labels
                .map(|(key, text)| format!("{key}={text:?}"))
                .collect();
            lines.push(if labels.is_empty() {
                format!("{name} {}", gauge.value)
            } else {
                format!("{name}{{{}}} {}", labels.join(","), gauge.value)
            });
        }
        for recorded in &self.recorded {
            let (name, values) = (plain(&recorded.name), &recorded.values);
            if recorded.series.kind == Kind::Counter {
                lines.push(head(&name, recorded.series.help, "counter"));
                lines.push(format!("{name} {}", values.total_count));
                continue;
            }
            lines.push(head(&name, recorded.series.help, "summary"));
            for (quantile, percent) in [("0.5", 50), ("0.9", 90), ("0.99", 99)] {
                let value = values.percentile(percent);
                lines.push(format!("{name}{{quantile=\"{quantile}\"}} {value}"));
            }
            lines.push(format!("{name}_sum {}", values.total_sum));
            lines.push(format!("{name}_count {}", values.total_count));
        }
        lines.join("\n") + "\n"
    }

    /// Formats the metrics as statsd lines, one per value.
    ///
    /// If the statsd server supports tags, pass the configured tags in `tags`. A gauge's labels are
    /// then sent as additional tags. If `tags` is `None`, the labels are appended to the metric
    /// name, as in Consul.
    pub fn statsd(&self, tags: Option<&[String]>) -> Vec<String> {
        let line = |name: &str, value: String, mut all: Vec<String>| {
            all.extend_from_slice(tags.unwrap_or_default());
            let name = name.replace([':', ' ', '|'], "_");
            let separator = if all.is_empty() { "" } else { "|#" };
            format!("{name}:{value}{separator}{}\n", all.join(","))
        };
        let gauges = self.gauges.iter().map(|gauge| {
            let value = format!("{}|g", gauge.value);
            if tags.is_some() {
                let labels = gauge.labels.iter();
                let labels = labels.map(|(key, text)| format!("{key}:{text}"));
                return line(&gauge.name, value, labels.collect());
            }
            let mut name = gauge.host_name().to_owned();
            for text in gauge.labels.values() {
                let _infallible = write!(name, ".{text}");
            }
            line(&name, value, Vec::new())
        });
        let recorded = self.recorded.iter().filter_map(|it| {
            let last = it.values.last_interval()?;
            let value = match it.series.kind {
                Kind::Counter => format!("{}|c", last.count),
                // Send the mean instead of every sample. With a sample rate of `1/count`, the
                // statsd server treats this one line as `count` samples.
                Kind::Timer => format!("{}|ms|@{}", last.mean(), f64::from(last.count).recip()),
            };
            Some(line(&it.name, value, Vec::new()))
        });
        gauges.chain(recorded).collect()
    }
}
