//! `/v1/agent/host`: the machine on which the agent runs, in Consul's format.

use std::fs;

use serde_json::{Value, json};

use crate::server::endpoint::Context;
use crate::server::reply::{HandlerResult, Reply};
use crate::server::request::ApiRequest;

/// Describes this machine's memory, processors and operating system. Values that cannot be
/// determined are null.
pub(crate) async fn host(context: Context, request: ApiRequest) -> HandlerResult {
    let shown = json!({
        "Memory": memory(),
        "CPU": processors(),
        "Host": system(),
        "Disk": null,
        "CollectionTime": context.node.now_ms().saturating_mul(1_000_000),
        "Errors": null,
    });
    Reply::json(&request.params, &shown)
}

fn read(path: &str) -> Option<String> {
    fs::read_to_string(path).ok()
}

/// Memory statistics in bytes, parsed from `/proc/meminfo` lines such as `MemTotal: 24 kB`.
fn memory() -> Option<Value> {
    let text = read("/proc/meminfo")?;
    let bytes = |name: &str| {
        let line = text.lines().find_map(|line| line.strip_prefix(name))?;
        let kilobytes: u64 = line.split_whitespace().nth(1)?.parse().ok()?;
        Some(kilobytes.saturating_mul(1024))
    };
    Some(json!({
        "total": bytes("MemTotal"),
        "available": bytes("MemAvailable"),
        "free": bytes("MemFree"),
        "buffers": bytes("Buffers"),
        "cached": bytes("Cached"),
        "swapTotal": bytes("SwapTotal"),
        "swapFree": bytes("SwapFree"),
    }))
}

fn processors() -> Option<Vec<Value>> {
    let text = read("/proc/cpuinfo")?;
    let models = text
        .lines()
        .filter_map(|line| line.strip_prefix("model name")?.split_once(": "));
    let shown = (0_u32..).zip(models);
    Some(
        shown
            .map(|(number, (_, model))| json!({"cpu": number, "modelName": model}))
            .collect(),
    )
}

fn system() -> Value {
    let kernel = |name: &str| read(&format!("/proc/sys/kernel/{name}"));
    let trimmed = |text: Option<String>| text.map(|text| text.trim().to_owned());
    let uptime = read("/proc/uptime").and_then(|text| {
        let seconds = text.split('.').next()?;
        seconds.parse::<u64>().ok()
    });
    json!({
        "hostname": trimmed(kernel("hostname")),
        "uptime": uptime,
        "os": std::env::consts::OS,
        "kernelVersion": trimmed(kernel("osrelease")),
        "kernelArch": std::env::consts::ARCH,
    })
}
