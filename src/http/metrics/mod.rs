//! The agent's metrics: Quorate's own, prefixed with `quorate`, and Consul-compatible ones.
//!
//! Gauges are read at each request. Counters and timers are recorded by `telemetry`.

mod consul;
mod formats;

use std::collections::BTreeMap;

use quorate_api::node::{Node, Stats};
use quorate_autojoin::why::Report;
use quorate_base::telemetry::series::{self, Series, Values};
use quorate_base::types::{Reason, WarningCode};

/// The numeric values in these sections of the `quorate info` output are exported as gauges.
const GROUPS: [&str; 4] = ["autopilot", "backup", "raft", "serf_lan"];

/// A snapshot of the agent's metrics, without those that the configuration filters out.
#[derive(Debug)]
pub struct Metrics {
    gauges: Vec<Gauge>,
    recorded: Vec<Recorded>,
}

#[derive(Debug)]
struct Gauge {
    name: String,
    /// The gauge name including the host name, unless `disable_hostname` is set.
    with_host: Option<String>,
    value: f64,
    labels: BTreeMap<&'static str, String>,
    help: String,
}

/// A counter or timer.
#[derive(Debug)]
struct Recorded {
    name: String,
    series: &'static Series,
    values: Values,
}

impl Metrics {
    /// Reads the metrics of an agent.
    pub fn of(node: &dyn Node) -> Self {
        let (config, own) = (node.telemetry(), node.own());
        let host = quorate_base::host::host_name().filter(|_| !config.disable_hostname);
        let report = node.health().why();
        let mut gauges = own_gauges(&report, &own.stats);
        gauges.extend(warning_gauges(&report));
        gauges.extend(fleet_gauges(&own.stats));
        gauges.extend(consul::gauges(node, &own).into_iter().map(|gauge| {
            let with_host = |host: &str| config.name(&format!("{}.{}", host.trim(), gauge.name));
            Gauge {
                with_host: host.as_deref().map(with_host),
                name: config.name(&gauge.name),
                ..gauge
            }
        }));
        gauges.retain(|gauge| config.allows(&gauge.name));
        let recorded = series::ALL.iter().map(|series| Recorded {
            name: config.name(series.name),
            series,
            values: series.read(),
        });
        let recorded = recorded.filter(|it| config.allows(&it.name)).collect();
        Self { gauges, recorded }
    }
}

impl Gauge {
    fn new(name: &str, value: f64, help: &str) -> Self {
        Self {
            name: name.to_owned(),
            with_host: None,
            value,
            labels: BTreeMap::new(),
            help: help.to_owned(),
        }
    }

    fn with(mut self, label: &'static str, text: &str) -> Self {
        self.labels.insert(label, text.to_owned());
        self
    }

    /// Returns the gauge's name with the host name inserted, because some metrics sinks cannot
    /// otherwise tell which machine sent a value. With `disable_hostname`, returns the plain name.
    fn host_name(&self) -> &str {
        self.with_host.as_deref().unwrap_or(&self.name)
    }
}

/// Builds the `quorate.*` gauges.
///
/// `quorate.why` tells why the agent is or is not ready, with one series per [`Reason`]. The
/// current reason has the value 1. The other reasons are exported as 0, so that an alert can refer
/// to a reason that has not occurred yet.
fn own_gauges(report: &Report, stats: &Stats) -> Vec<Gauge> {
    let flag = |is_so: bool| if is_so { 1.0 } else { 0.0 };
    let reasons = Reason::ALL.iter().map(|reason| {
        let value = flag(*reason == report.readiness.reason);
        gauge("why", value, "1 for the current reason code").with("code", reason.code())
    });
    let mut all: Vec<Gauge> = reasons.collect();
    let held = report.held.as_secs_f64();
    let [live, ready, formed] = [report.is_live, report.is_ready(), report.is_formed].map(flag);
    all.extend([
        gauge("why_seconds", held, "Seconds since the reason code changed"),
        gauge("live", live, "1 if the main loop is running"),
        gauge("ready", ready, "1 if the agent serves requests"),
        gauge("formed", formed, "1 if the agent is in a cluster"),
    ]);
    for (group, values) in stats
        .iter()
        .filter(|(group, _)| GROUPS.contains(&group.as_str()))
    {
        for (name, text) in values {
            if let Ok(value) = text.parse() {
                let about = format!("The value of {group}.{name} in `quorate info`");
                all.push(gauge(&format!("{group}.{name}"), value, &about));
            }
        }
    }
    all
}

/// Builds `quorate.warning`, with one series per code like `quorate.why`.
fn warning_gauges(report: &Report) -> impl Iterator<Item = Gauge> {
    let codes = WarningCode::ALL.iter().filter(|code| !code.is_note());
    codes.map(|code| {
        let is_cause = report.cause() == Some(*code);
        let value = u8::from(is_cause || report.warnings.contains_key(code)).into();
        gauge("warning", value, "1 for each current warning or cause").with("code", code.as_str())
    })
}

/// Builds `quorate.fleet.warning` on the leader, with a series for each code that an agent reports.
fn fleet_gauges(stats: &Stats) -> impl Iterator<Item = Gauge> {
    stats
        .get("fleet")
        .into_iter()
        .flatten()
        .map(|(code, count)| {
            let help = "The number of agents that report a code, or whose state is unknown";
            gauge("fleet.warning", count.parse().unwrap_or_default(), help).with("code", code)
        })
}

fn gauge(name: &str, value: f64, help: &str) -> Gauge {
    Gauge::new(&format!("quorate.{name}"), value, help)
}
