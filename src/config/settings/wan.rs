//! Settings for other datacenters.
//!
//! Earlier versions accepted these settings without effect, so no value of the right type may keep
//! an agent from starting.

use std::time::Duration;

use serde_json::json;

use super::needs::{SERVER, WAN_PORT};
use super::reader::{Reader, duration};
use crate::network::parse_network;
use crate::{JoinSource, Mode, Texts, mask};

/// Minimum `reconnect_timeout_wan`, as for `reconnect_timeout`.
const RECONNECT_MIN: Duration = Duration::from_hours(8);

settings! {
    /// Quorate does not listen on this port, which Consul uses for WAN gossip. If a WAN join
    /// address has this port or no port, Quorate connects to ports.server instead. Set -1 or 0 to close
    /// this server to other datacenters.
    "ports.serf_wan" => wan.port = port,
        flag("serf-wan-port"), default("8302"),
        show(|c| json!(c.wan.port.map_or(-1, i32::from)));

    /// Servers of other datacenters to link with: addresses, DNS names, or `provider=... key=value`
    /// strings. Only for servers. May be repeated.
    "retry_join_wan" => wan.retry_join = sources, flag("retry-join-wan"),
        needs(&[SERVER, WAN_PORT]);

    /// Alias for retry_join_wan. May be repeated.
    "start_join_wan" => wan.start_join = sources, flag("join-wan"), needs(&[SERVER, WAN_PORT]);

    /// Maximum delay between attempts for each retry_join_wan entry. Early retries come sooner.
    "retry_interval_wan" => wan.retry_interval = positive,
        flag("retry-interval-wan"), default("30s");

    /// How long a datacenter stays listed while none of its servers answers. At least 8h.
    "reconnect_timeout_wan" => wan.reconnect_timeout = |it| Some(positive(it)?.max(RECONNECT_MIN)),
        default("72h");

    /// Like serf_lan_allowed_cidrs, for the servers of other datacenters.
    "serf_wan_allowed_cidrs" => wan.allowed = |reader| reader.list(parse_network),
        flag("serf-wan-allowed-cidrs"), weaker_if_empty;

    /// In HTTP and DNS, show the wan addresses of nodes and services in other datacenters.
    "translate_wan_addrs" => wan.translates, default("false");
}

/// Zero leaves the default, and so does an invalid duration, with a warning.
fn positive(it: &mut Reader<'_>) -> Option<Duration> {
    let (key, read) = (it.setting.key, duration(it.text()?));
    if let Err(why) = &read {
        it.report.warn(format!("{key} is ignored: it {why}"));
    }
    read.ok().filter(|time| !time.is_zero())
}

/// Reads a list of sources, and leaves out with a warning those that cannot be used.
fn sources(it: &mut Reader<'_>) -> Option<Texts> {
    let (key, mut sources) = (it.setting.key, Vec::new());
    for value in it.elements()? {
        let text = value.as_str().unwrap_or_default().trim();
        if text.is_empty() || it.config.mode != Mode::Server || it.config.wan.port.is_none() {
            continue;
        }
        match expand(it, text) {
            Ok(more) => sources.extend(more),
            Err(why) => {
                let shown = mask::query(text);
                let why = mask::phrase(&why, text);
                it.report.warn(format!("{key} {shown:?} is ignored: {why}"));
            }
        }
    }
    Some(Texts::new(sources))
}

fn expand(it: &mut Reader<'_>, text: &str) -> Result<Vec<String>, String> {
    if JoinSource::is_query(text) {
        JoinSource::parse(text).map_err(|error| format!("it {}", error.why))?;
        return super::cloud::check_query(it, text).map(|()| vec![text.to_owned()]);
    }
    let expanded = it.machine.expand(text).map_err(|why| format!("it {why}"))?;
    let checked = |address: &str| match JoinSource::parse(address) {
        Ok(_) => Ok(address.to_owned()),
        Err(error) => Err(format!("it {}", error.why)),
    };
    expanded.split_whitespace().map(checked).collect()
}

/// Reads `ports.serf_wan`. A number that is no port, such as -1, turns the link off.
fn port(reader: &mut Reader<'_>) -> Option<u16> {
    let number = u16::try_from(reader.value()?.to_i128()?).ok();
    number.filter(|port| *port > 0)
}
