//! Settings for sending metrics.

use super::field::Plain as _;
use super::needs::DOGSTATSD;
use super::reader::Reader;

settings! {
    /// Host and port of a statsd server, which gets the metrics every 10 s. They are also at
    /// /v1/agent/metrics.
    "telemetry.statsd_address" => telemetry.statsd = |it| it.parse(host_and_port);

    /// Host and port, or unix:///path, of a DogStatsD server such as Datadog's agent.
    "telemetry.dogstatsd_addr" => telemetry.dogstatsd = |it| it.parse(host_and_port);

    /// Tags added to every metric sent to DogStatsD, each as name:value.
    "telemetry.dogstatsd_tags" => telemetry.dogstatsd_tags, needs(&[DOGSTATSD]);

    /// The prefix of the Consul-compatible metric names.
    "telemetry.metrics_prefix" => telemetry.metrics_prefix = |it| it.parse_required(prefix),
        default("consul");

    /// Leave the host name out of the names of gauges in JSON and for statsd.
    "telemetry.disable_hostname" => telemetry.disable_hostname, default("false");

    /// Metric name prefixes, each preceded by + to allow or - to block. The longest match wins.
    "telemetry.prefix_filter" => telemetry.prefix_filter = filters, reloaded;

    /// Allow metrics that match no prefix_filter.
    "telemetry.filter_default" => telemetry.filter_default, default("true"), reloaded;
}

fn filters(it: &mut Reader<'_>) -> Option<Vec<String>> {
    let mut rules = Vec::<String>::read(it)?;
    for rule in rules.extract_if(.., |rule| !rule.starts_with(['+', '-'])) {
        it.report.warn(format!(
            "telemetry.prefix_filter: {rule:?} is ignored; it must start with + or -"
        ));
    }
    Some(rules)
}

fn host_and_port(text: &str) -> Result<String, &'static str> {
    if text.starts_with("unix:///") {
        return Ok(text.to_owned());
    }
    // As in Go, an address without a host, such as `:8125`, means localhost.
    if text.starts_with(':') && text.matches(':').count() == 1 {
        return host_and_port(&format!("127.0.0.1{text}"));
    }
    let parts = text.rsplit_once(':');
    let is_valid = parts.is_some_and(|(host, port)| {
        !host.is_empty() && !host.contains(['/', ' ']) && port.parse::<u16>().is_ok()
    });
    if is_valid {
        Ok(text.to_owned())
    } else {
        Err("must be a host and a port, as in 127.0.0.1:8125")
    }
}

fn prefix(text: &str) -> Result<String, &'static str> {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
    if text.chars().all(is_plain) && !text.starts_with(|c: char| c.is_ascii_digit()) {
        Ok(text.to_owned())
    } else {
        Err("may contain only letters, digits, ., - and _, and must not start with a digit")
    }
}
