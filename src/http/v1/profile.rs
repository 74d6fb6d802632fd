//! Serves `/debug/pprof/`: CPU and memory profiles of this process, in a format that
//! `go tool pprof` can read.
//!
//! The values come from the kernel's per-thread and per-mapping accounting. There are no call
//! stacks, because sampling them would need unsafe code for a signal handler and an allocator.

use std::collections::BTreeMap;
use std::fs;
use std::time::Duration;

use procfs_core::process::{MMapPath, MemoryMaps, Stat};
use procfs_core::{FromRead as _, ProcResult};

use crate::server::endpoint::Context;
use crate::server::reply::{HandlerResult, Refusal, Reply};
use crate::server::request::ApiRequest;

/// Maximum duration of a CPU profile, in seconds. Matches the maximum wait of a blocking query.
const SECONDS_MAX: u64 = 600;

/// The samples of a profile. Each sample is either a thread's name and CPU time, or a memory
/// mapping's name and size. If a name repeats, pprof sums its values.
type Samples = Vec<Sample>;
type Sample = (String, u64);

/// Serves the profile that the path names.
pub(crate) async fn serve(context: Context, request: ApiRequest) -> HandlerResult {
    // Under ACLs, the permission `operator:read` takes the place of the setting.
    if !context.node.http().enable_debug && !context.authorizer().await?.is_enforced() {
        return Err(Refusal::not_found("Profiling requires enable_debug = true"));
    }
    let unreadable = |error| Refusal::failed(format!("cannot read /proc/self: {error}"));
    let profile = match request.rest.as_str() {
        "profile" => {
            let seconds = request.params.number("seconds")?.unwrap_or(30);
            if seconds > SECONDS_MAX {
                return Err(Refusal::bad(format!(
                    "seconds must be at most {SECONDS_MAX}"
                )));
            }
            let before = threads().map_err(unreadable)?;
            context
                .unless_stopping(tokio::time::sleep(Duration::from_secs(seconds)))
                .await?;
            let after = threads().map_err(unreadable)?;
            let used = after.into_iter().map(|(id, (name, nanos))| {
                (
                    name,
                    nanos.saturating_sub(before.get(&id).map_or(0, |it| it.1)),
                )
            });
            encode("cpu", "nanoseconds", &used.collect())
        }
        "heap" => {
            let smaps = tokio::fs::read("/proc/self/smaps").await;
            let samples = smaps.map_err(Into::into).and_then(|smaps| resident(&smaps));
            encode("resident", "bytes", &samples.map_err(unreadable)?)
        }
        "goroutine" => {
            let threads = threads().map_err(unreadable)?.into_values();
            let mut all: Samples = threads.map(|(name, _)| (name, 1)).collect();
            let tasks = tokio::runtime::Handle::current()
                .metrics()
                .num_alive_tasks();
            all.push((
                "async tasks".to_owned(),
                tasks.try_into().unwrap_or(u64::MAX),
            ));
            encode("running", "count", &all)
        }
        _ => {
            return Err(Refusal::not_found(
                "Unknown profile; use profile, heap or goroutine",
            ));
        }
    };
    Ok(Reply::stream("application/octet-stream", profile.into()))
}

/// Maps each thread id to the thread's name and CPU time in nanoseconds.
fn threads() -> ProcResult<BTreeMap<i32, Sample>> {
    let tasks = fs::read_dir("/proc/self/task")?.flatten();
    // Skip a thread that has exited since the directory was listed.
    let stats = tasks.filter_map(|task| Stat::from_file(task.path().join("stat")).ok());
    let sample = |stat: Stat| {
        // The times are in hundredths of a second: see proc_pid_stat(5).
        let nanos = (stat.utime + stat.stime) * 10_000_000;
        (stat.pid, (format!("thread {}", stat.comm), nanos))
    };
    Ok(stats.map(sample).collect())
}

/// The resident bytes of each memory mapping in the content of `/proc/self/smaps`.
fn resident(smaps: &[u8]) -> ProcResult<Samples> {
    let samples = MemoryMaps::from_read(smaps)?
        .into_iter()
        .filter_map(|mapping| {
            let name = match mapping.pathname {
                MMapPath::Path(path) => path.display().to_string(),
                MMapPath::Other(name) => format!("[{name}]"),
                kind => format!("[{kind:?}]").to_lowercase(),
            };
            Some((name, *mapping.extension.map.get("Rss")?))
        });
    Ok(samples.collect())
}

/// Encodes the samples as pprof's `Profile` protobuf message. Each sample gets a call stack with a
/// single frame, which carries the sample's name.
fn encode(kind: &str, unit: &str, samples: &Samples) -> Vec<u8> {
    const SAMPLE_TYPE: u8 = 1;
    const SAMPLE: u8 = 2;
    const LOCATION: u8 = 4;
    const LINE: u8 = 4;
    const FUNCTION: u8 = 5;
    const STRING: u8 = 6;
    let two = |first, second| [number(1, first), number(2, second)].concat();
    let mut profile = nested(SAMPLE_TYPE, &two(1, 2));
    for text in ["", kind, unit] {
        profile.extend(nested(STRING, text.as_bytes()));
    }
    // pprof needs a function id and a location id for each sample. For both ids, use the index of
    // the sample's name in the string table.
    for (id, (name, value)) in (3..).zip(samples) {
        let location = [number(1, id), nested(LINE, &number(1, id))].concat();
        profile.extend(nested(STRING, name.as_bytes()));
        profile.extend(nested(FUNCTION, &two(id, id)));
        profile.extend(nested(LOCATION, &location));
        profile.extend(nested(SAMPLE, &two(id, *value)));
    }
    profile
}

/// Encodes a protobuf varint field. postcard uses the same varint encoding as protobuf.
fn number(field: u8, value: u64) -> Vec<u8> {
    postcard::to_allocvec(&(field << 3, value)).unwrap_or_default()
}

/// Encodes a length-delimited protobuf field: a string or a nested message.
fn nested(field: u8, content: &[u8]) -> Vec<u8> {
    postcard::to_allocvec(&((field << 3) | 2, content)).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resident_memory_is_attributed_to_its_mapping() {
        let smaps =
            "1-2 r-xp 0 08:01 7 /bin/q\nSize: 9 kB\nRss: 2 kB\n3-4 rw-p 0 00:00 0 \nRss: 1 kB";
        let expected = [("/bin/q".into(), 2_048), ("[anonymous]".into(), 1_024)];
        assert_eq!(resident(smaps.as_bytes()).unwrap(), expected);
    }
}
