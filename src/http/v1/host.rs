//! `/v1/agent/host`: the machine on which the agent runs, in Consul's format.

use procfs_core::{CpuInfo, FromRead as _, Meminfo, Uptime};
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

/// Memory statistics in bytes.
fn memory() -> Option<Value> {
    let memory = Meminfo::from_file("/proc/meminfo").ok()?;
    Some(json!({
        "total": memory.mem_total,
        "available": memory.mem_available,
        "free": memory.mem_free,
        "buffers": memory.buffers,
        "cached": memory.cached,
        "swapTotal": memory.swap_total,
        "swapFree": memory.swap_free,
    }))
}

fn processors() -> Option<Vec<Value>> {
    let cpus = CpuInfo::from_file("/proc/cpuinfo").ok()?;
    let describe = |number| json!({"cpu": number, "modelName": cpus.model_name(number)});
    Some((0..cpus.num_cores()).map(describe).collect())
}

fn system() -> Value {
    let names = rustix::system::uname();
    let uptime = Uptime::from_file("/proc/uptime").ok();
    json!({
        "hostname": names.nodename().to_string_lossy(),
        "uptime": uptime.map(|uptime| uptime.uptime_duration().as_secs()),
        "os": std::env::consts::OS,
        "kernelVersion": names.release().to_string_lossy(),
        "kernelArch": std::env::consts::ARCH,
    })
}
