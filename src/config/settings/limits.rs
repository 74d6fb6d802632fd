//! Settings for the rate of requests, and for the audit log.

use quorate_base::telemetry::AuditSink;
use quorate_base::types::Loose;
use serde_json::{Value, json};

use super::Kind;
use super::field::Field;
use super::needs::{AUDIT, CLIENT, RATE_MODE, REQUEST_RATE, RPC_RATE, SERVER};
use super::reader::Reader;
use crate::Mode;
use crate::limits::{AuditConfig, Rate, RateMode};

settings! {
    /// On a client: how many requests a second it sends to the servers. Further ones get 429. -1
    /// means no limit.
    "limits.rpc_rate" => rates.rpc_rate = rate, default("-1"), reloaded, needs(&[CLIENT]);

    /// How many requests a client may send in one burst.
    "limits.rpc_max_burst" => rates.rpc_max_burst = |it| it.limit::<u32>(), default("1000"), reloaded,
        needs(&[RPC_RATE]);

    /// On a server: how to treat requests that exceed read_rate or write_rate. With disabled, they
    /// are served. With permissive, they are served but counted as over the limit. With enforcing,
    /// they are refused with 429.
    "limits.request_limits.mode" => rates.mode = |it| it.parse(mode), default("disabled"), reloaded,
        needs(&[SERVER, REQUEST_RATE]);

    /// How many reads a second the server answers for all callers together. -1 means no limit.
    "limits.request_limits.read_rate" => rates.read_rate = rate, default("-1"), reloaded,
        needs(&[SERVER, RATE_MODE]);

    /// Like read_rate, for writes.
    "limits.request_limits.write_rate" => rates.write_rate = rate, default("-1"), reloaded,
        needs(&[SERVER, RATE_MODE]);

    /// On a server: write a line to the audit log for each write and each refusal.
    "audit.enabled" => audit.enabled = is_audited, default("false"), needs(&[SERVER]);

    /// The audit log's file, as a named block with path, rotate_bytes, rotate_duration and
    /// rotate_max_files. By default it is audit/audit.json in the data directory.
    "audit.sink" => audit.sink = sink, nested, needs(&[SERVER, AUDIT]);
}

impl Field for AuditSink {
    const KIND: Kind = Kind::Map;

    fn show(&self) -> Value {
        json!({ "path": self.path })
    }
}

/// Zero and negative numbers mean no limit.
fn rate(it: &mut Reader<'_>) -> Option<Rate> {
    let is_unlimited = it
        .text()?
        .trim()
        .parse::<f64>()
        .is_ok_and(|rate| rate <= 0.0);
    if is_unlimited {
        None
    } else {
        it.parse(str::parse)
    }
}

fn mode(word: &str) -> Result<RateMode, &'static str> {
    RateMode::from_word(word).ok_or("is not disabled, permissive or enforcing")
}

fn is_audited(it: &mut Reader<'_>) -> Option<bool> {
    let (is_on, is_server) = (it.value()?.to_bool()?, it.config.mode == Mode::Server);
    Some(is_on && is_server)
}

fn sink(it: &mut Reader<'_>) -> Option<AuditSink> {
    let block = it.value()?;
    if !it.config.audit.enabled {
        return None;
    }
    let parsed = parse_sink(&serde_json::to_value(block).unwrap_or_default());
    it.accept(block, parsed.map_err(|why| format!("is invalid: {why}")))?
}

fn parse_sink(named: &Value) -> Result<Option<AuditSink>, Box<dyn std::error::Error>> {
    let mut all = Loose::new(json!({ "sink": named }))?.named_objects("sink")?;
    let Some((_, mut sink)) = all.pop() else {
        return Ok(None);
    };
    let (path, default) = (sink.text("path")?, AuditConfig::ROTATION);
    if !all.is_empty() {
        return Err("give exactly one named sink".into());
    }
    for (name, only) in [
        ("type", "file"),
        ("format", "json"),
        ("delivery_guarantee", "best-effort"),
    ] {
        if !["", only].contains(&sink.text(name)?.as_str()) {
            return Err(format!("{name} can only be {only}").into());
        }
    }
    let max_age = sink.duration("rotate_duration")?.filter(|it| !it.is_zero());
    // A number without a unit counts nanoseconds, so each line would rotate an older one away.
    if max_age.is_some_and(|it| it.as_secs() == 0) {
        return Err("rotate_duration is below one second; give a unit, as in \"24h\"".into());
    }
    let kept = sink.number::<usize>("rotate_max_files")?;
    let rotation = quorate_base::telemetry::Rotation {
        max_bytes: sink.number("rotate_bytes")?.unwrap_or(default.max_bytes),
        max_age: max_age.unwrap_or(default.max_age),
        kept: kept.or(default.kept).filter(|it| *it > 0),
    };
    // Consul's field for the file's permissions. The file is always 0640.
    sink.take("mode");
    if let Some(unknown) = sink.left().next() {
        return Err(format!("{unknown} is no field of a sink").into());
    }
    Ok(Some(AuditSink {
        path: path.into(),
        rotation,
    }))
}
