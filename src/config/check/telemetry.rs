//! Checks the settings for sending metrics.

use super::Checker;
use super::value::plain_text;
use crate::config::TelemetryConfig;

impl Checker<'_> {
    pub(super) fn telemetry(&mut self) -> TelemetryConfig {
        let tags = self.elements("telemetry.dogstatsd_tags");
        let filters = self.elements("telemetry.prefix_filter");
        for rule in filters
            .iter()
            .filter(|rule| !plain_text(rule).starts_with(['+', '-']))
        {
            self.report.warn(format!(
                "telemetry.prefix_filter: {:?} is ignored; begin it with + or -",
                plain_text(rule)
            ));
        }
        TelemetryConfig {
            statsd: self.parse("telemetry.statsd_address", host_and_port),
            dogstatsd: self.parse("telemetry.dogstatsd_addr", host_and_port),
            dogstatsd_tags: tags.iter().map(plain_text).collect(),
            metrics_prefix: self
                .parse("telemetry.metrics_prefix", prefix)
                .unwrap_or_default(),
            disable_hostname: self.get("telemetry.disable_hostname"),
            prefix_filter: filters
                .iter()
                .map(plain_text)
                .filter(|rule| rule.starts_with(['+', '-']))
                .collect(),
            filter_default: self.get("telemetry.filter_default"),
        }
    }
}

fn host_and_port(text: &str) -> Result<String, &'static str> {
    if text.starts_with("unix:///") {
        return Ok(text.to_owned());
    }
    // In Go, an empty host is this machine.
    if text.starts_with(':') && text.matches(':').count() == 1 {
        return host_and_port(&format!("127.0.0.1{text}"));
    }
    let parts = text.rsplit_once(':');
    let is_good = parts.is_some_and(|(host, port)| {
        !host.is_empty() && !host.contains(['/', ' ']) && port.parse::<u16>().is_ok()
    });
    if is_good {
        Ok(text.to_owned())
    } else {
        Err("has to be a host and a port, as in 127.0.0.1:8125")
    }
}

fn prefix(text: &str) -> Result<String, &'static str> {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
    if text.chars().all(is_plain) && !text.starts_with(|c: char| c.is_ascii_digit()) {
        Ok(text.to_owned())
    } else {
        Err("may have only letters, digits, dots, dashes and underscores, and no digit first")
    }
}
