//! How much memory this process may use.

use std::path::Path;

use rustix::process::{Resource, getrlimit};

/// The limit to count on if the system tells none, as macOS without resource limits does.
const ASSUMED: usize = 4 << 30;

/// The smallest of the machine's memory, the limits of the process's control groups, and its own
/// resource limits, in bytes.
pub(crate) fn memory_limit() -> usize {
    let own = [Resource::Data, Resource::As].map(|it| getrlimit(it).current);
    let own = own.into_iter().filter_map(|it| usize::try_from(it?).ok());
    let all = own.chain(limits_below(Path::new("/")));
    all.min().unwrap_or(ASSUMED)
}

/// The limits in the files of Linux.
fn limits_below(root: &Path) -> Vec<usize> {
    let read = |path: &Path| std::fs::read_to_string(root.join(path)).unwrap_or_default();
    let (machine, groups) = (
        read("proc/meminfo".as_ref()),
        read("proc/self/cgroup".as_ref()),
    );
    let total = machine.lines().find_map(|it| it.strip_prefix("MemTotal:"));
    let kib = total.and_then(|it| it.trim().strip_suffix(" kB")?.parse::<usize>().ok());
    let mut all = Vec::from_iter(kib.map(|it| it.saturating_mul(1_024)));
    for line in groups.lines() {
        let (mount, file, group) = match line.splitn(3, ':').collect::<Vec<_>>()[..] {
            [_, "", group] => ("sys/fs/cgroup", "memory.max", group),
            [_, "memory", group] => ("sys/fs/cgroup/memory", "memory.limit_in_bytes", group),
            _ => continue,
        };
        // The limit of a slice or a pod applies to all groups below it.
        for group in Path::new(group.trim_start_matches('/')).ancestors() {
            let limit = read(&Path::new(mount).join(group).join(file));
            all.extend(limit.trim().parse::<usize>().ok());
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_of_the_machine_and_of_every_enclosing_group_count() {
        let root = tempfile::tempdir().unwrap();
        for (path, text) in [
            ("proc/meminfo", "MemTotal:        4 kB\nMemFree: 1 kB\n"),
            (
                "proc/self/cgroup",
                "4:memory:/docker/abc\n3:cpu:/\n0::/system.slice/quorate.service\n",
            ),
            ("sys/fs/cgroup/memory/memory.limit_in_bytes", "3000\n"),
            (
                "sys/fs/cgroup/system.slice/quorate.service/memory.max",
                "max\n",
            ),
            ("sys/fs/cgroup/system.slice/memory.max", "2000\n"),
        ] {
            let path = root.path().join(path);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, text).unwrap();
        }
        assert_eq!(limits_below(root.path()), [4096, 3000, 2000]);
    }
}
