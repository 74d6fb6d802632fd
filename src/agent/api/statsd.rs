//! Sends the values of `/v1/agent/metrics` to statsd or Datadog, as gauges.

use std::sync::Arc;
use std::time::Duration;

use serde_json::Value;
use tokio::net::UdpSocket;
use tokio::time::{MissedTickBehavior, interval};
use tracing::warn;

use crate::config::TelemetryConfig;
use crate::definition::Question;
use crate::host::Refused;
use crate::http::Api;

/// The interval, as in Consul.
const EVERY: Duration = Duration::from_secs(10);
/// The largest datagram, in bytes; it fits into one packet on every network.
const DATAGRAM_BYTES: usize = 1_400;

/// Sends for ever. Returns immediately if no server is configured.
pub(crate) async fn run(api: Api, to: Arc<TelemetryConfig>) {
    if to.statsd.is_none() && to.dogstatsd.is_none() {
        return;
    }
    let question = Question {
        path: "/v1/agent/metrics",
        rest: String::new(),
        params: Vec::new(),
    };
    let mut ticks = interval(EVERY);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut failed = Refused::default();
    loop {
        ticks.tick().await;
        let Ok((_, metrics)) = api.ask(&question, 0).await else {
            continue;
        };
        let plain = to.statsd.iter().map(|addr| (addr, lines(&metrics, None)));
        let tagged = to.dogstatsd.iter();
        let tagged = tagged.map(|addr| (addr, lines(&metrics, Some(&to.dogstatsd_tags))));
        for (addr, lines) in plain.chain(tagged) {
            if let Err(error) = send(addr, &lines).await
                && let Some(count) = failed.tell()
            {
                warn!(target: "agent", addr, %error, count, "metrics not sent");
            }
        }
    }
}

/// Sends lines, as many in a datagram as fit. The host name is resolved each time, because its
/// address may change.
async fn send(addr: &str, lines: &[String]) -> std::io::Result<()> {
    let found = tokio::net::lookup_host(addr).await?.next();
    let to = found.ok_or_else(|| std::io::Error::other("the name has no address"))?;
    let any = if to.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" };
    let socket = UdpSocket::bind(any).await?;
    socket.connect(to).await?;
    let mut datagram = String::new();
    for line in lines {
        if !datagram.is_empty() && datagram.len() + line.len() > DATAGRAM_BYTES {
            socket.send(datagram.as_bytes()).await?;
            datagram.clear();
        }
        datagram.push_str(line);
    }
    socket.send(datagram.as_bytes()).await.map(drop)
}

/// One line for each value. Labels are written as tags if the server supports them, otherwise as
/// part of the name, as in Consul.
fn lines(metrics: &Value, tags: Option<&[String]>) -> Vec<String> {
    let gauges = metrics.get("Gauges").and_then(Value::as_array);
    let line = |gauge: &Value| {
        let mut name = gauge.get("Name")?.as_str()?.to_owned();
        let value = gauge.get("Value")?.as_f64()?;
        let labels = gauge.get("Labels").and_then(Value::as_object);
        let labels = labels.into_iter().flatten();
        let labels = labels.filter_map(|(name, value)| Some((name, value.as_str()?)));
        let mut after = String::new();
        if let Some(tags) = tags {
            let labels = labels.map(|(name, value)| format!("{name}:{value}"));
            let all: Vec<String> = labels.chain(tags.iter().cloned()).collect();
            if !all.is_empty() {
                after = format!("|#{}", all.join(","));
            }
        } else {
            for (_, value) in labels {
                name = format!("{name}.{value}");
            }
        }
        let name = name.replace([':', ' ', '|'], "_");
        Some(format!("{name}:{value}|g{after}\n"))
    };
    gauges.into_iter().flatten().filter_map(line).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[tokio::test]
    async fn values_are_sent_in_datagrams_that_are_not_cut() {
        let server = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        let gauge = json!({"Name": "quorate.why", "Value": 1.0, "Labels": {"code": "leads"}});
        let metrics = json!({"Gauges": vec![gauge; 100]});
        let (plain, tags) = (lines(&metrics, None), ["env:prod".to_owned()]);
        assert_eq!(plain[0], "quorate.why.leads:1|g\n");
        let tagged = lines(&metrics, Some(&tags));
        assert_eq!(tagged[0], "quorate.why:1|g|#code:leads,env:prod\n");
        let addr = server.local_addr().unwrap().to_string();
        send(&addr, &plain).await.unwrap();
        let (mut got, mut buffer) = (String::new(), [0; 2_000]);
        while got.len() < plain.concat().len() {
            let len = server.recv(&mut buffer).await.unwrap();
            assert!(len <= DATAGRAM_BYTES && buffer[..len].ends_with(b"|g\n"));
            got.push_str(std::str::from_utf8(&buffer[..len]).unwrap());
        }
        assert_eq!(got, plain.concat());
    }
}
