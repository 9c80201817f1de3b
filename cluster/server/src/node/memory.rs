//! The memory budget of a process, and the cache and buffer sizes that follow from it.
//!
//! The caches follow the budget, and the buffers only shrink with it. It is not a limit that the process enforces.

use std::path::Path;

use cluster_rpc::ServeOptions;
use cluster_shard::ShardsOptions;

const MIB: usize = 1 << 20;
/// The smallest supported budget. Smaller buffers could not hold the largest messages.
const BUDGET_MIN: usize = 256 * MIB;
/// cgroup v1 reports "no limit" as a number above this.
const UNLIMITED: u64 = 1 << 62;

/// The memory that a process sizes itself for.
#[derive(Clone, Copy, Debug, Default)]
pub(super) enum MemoryBudget {
    /// The configured budget, or the container's limit, in bytes.
    Limited(usize),
    /// The process shares a machine with this many bytes.
    Shared(usize),
    /// Every size is the default.
    #[default]
    Unknown,
}

impl MemoryBudget {
    /// Takes the configured budget, or else the container's limit, and logs the resulting sizes.
    pub(super) fn detect(configured_mib: Option<u32>) -> Self {
        let (bytes, source) = match configured_mib {
            Some(mib) => (Some(u64::from(mib) << 20), "global.memoryBudgetMiB"),
            None => (cgroup_limit(Path::new("/")), "cgroup"),
        };
        let bytes = bytes.and_then(|bytes| usize::try_from(bytes).ok());
        if let Some(bytes) = bytes.filter(|bytes| *bytes < BUDGET_MIN) {
            tracing::warn!(
                source,
                budget_mib = bytes / MIB,
                minimum_mib = BUDGET_MIN / MIB,
                "the memory budget is below the minimum; using the sizes for the minimum"
            );
        }
        let budget = match bytes {
            Some(bytes) => Self::Limited(bytes.max(BUDGET_MIN)),
            None => machine_bytes(Path::new("/")).map_or(Self::Unknown, Self::Shared),
        };
        let shards = budget.shards(ShardsOptions::default());
        tracing::info!(
            source = bytes.map(|_| source),
            budget_mib = bytes.map(|bytes| bytes.max(BUDGET_MIN) / MIB),
            run_cache_mib = shards.cache_bytes / MIB,
            event_cache_mib = shards.event_cache_bytes / MIB,
            commit_queue_mib = shards.lane_capacity_bytes / MIB,
            held_per_port_mib = budget.public_port().held_bytes_max / MIB,
            "sized caches and buffers"
        );
        budget
    }

    /// Sizes the caches, commit lanes and task workers.
    ///
    /// Each worker can hold a run beyond the cache's limit. Timers that are due together belong to
    /// different runs more often than transfer tasks do.
    pub(super) fn shards(self, options: ShardsOptions) -> ShardsOptions {
        ShardsOptions {
            cache_bytes: self.cache(8, options.cache_bytes),
            event_cache_bytes: self.cache(32, options.event_cache_bytes),
            lane_capacity_bytes: self.share(16 * options.lanes.max(1), options.lane_capacity_bytes),
            transfer_workers: self.share(4 * MIB, options.transfer_workers),
            timer_workers: self.share(16 * MIB, options.timer_workers),
            ..options
        }
    }

    /// Returns the options of a port for clients, peers or metrics.
    pub(super) fn public_port(self) -> ServeOptions {
        self.port(8, ServeOptions::public())
    }

    /// Returns the options of a port between services, whose messages are larger.
    pub(super) fn internal_port(self) -> ServeOptions {
        self.port(2, ServeOptions::internal())
    }

    fn port(self, divisor: usize, options: ServeOptions) -> ServeOptions {
        ServeOptions {
            held_bytes_max: self.share(divisor, options.held_bytes_max),
            ..options
        }
    }

    fn share(self, divisor: usize, default: usize) -> usize {
        match self {
            Self::Limited(budget) => default.min(budget / divisor),
            Self::Shared(_) | Self::Unknown => default,
        }
    }

    fn cache(self, divisor: usize, default: usize) -> usize {
        match self {
            Self::Limited(budget) => budget / divisor,
            // The database and other processes may run there too, so a quarter counts as the budget.
            Self::Shared(machine) => default.max(machine / 4 / divisor),
            Self::Unknown => default,
        }
    }
}

/// Returns the machine's memory, on Linux.
fn machine_bytes(root: &Path) -> Option<usize> {
    let text = std::fs::read_to_string(root.join("proc/meminfo")).ok()?;
    let total = text
        .lines()
        .find_map(|line| line.strip_prefix("MemTotal:"))?;
    let kib: usize = total.strip_suffix("kB")?.trim().parse().ok()?;
    kib.checked_mul(1 << 10)
}

/// Returns the lowest memory limit of this process's cgroup and its ancestors, for cgroup v1 or v2.
///
/// A container can have its own cgroup mounted as the root, so missing directories are skipped.
pub(crate) fn cgroup_limit(root: &Path) -> Option<u64> {
    let groups = std::fs::read_to_string(root.join("proc/self/cgroup")).ok()?;
    let limits = groups.lines().filter_map(|line| {
        let (controllers, group) = line.split_once(':')?.1.split_once(":/")?;
        let (mount, file) = match controllers {
            "" => ("sys/fs/cgroup", "memory.max"),
            "memory" => ("sys/fs/cgroup/memory", "memory.limit_in_bytes"),
            _ => return None,
        };
        let read = |group: &Path| {
            let text = std::fs::read_to_string(root.join(mount).join(group).join(file));
            text.ok()?.trim().parse::<u64>().ok()
        };
        Path::new(group).ancestors().filter_map(read).min()
    });
    limits.min().filter(|bytes| *bytes < UNLIMITED)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limit(groups: &str, files: &[(&str, &str)]) -> Option<u64> {
        let root = tempfile::tempdir().unwrap();
        let write = |path: String, text: &str| {
            let path = root.path().join(path);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, format!("{text}\n")).unwrap();
        };
        write("proc/self/cgroup".to_owned(), groups);
        for (file, text) in files {
            write(format!("sys/fs/cgroup/{file}"), text);
        }
        cgroup_limit(root.path())
    }

    #[test]
    fn the_lowest_limit_of_the_cgroup_and_its_ancestors_applies() {
        assert_eq!(limit("0::/", &[("memory.max", "500")]), Some(500));
        assert_eq!(limit("0::/", &[("memory.max", "max")]), None);
        assert_eq!(limit("0::/", &[]), None);
        let nested = [
            ("a/memory.max", "300"),
            ("a/b/memory.max", "max"),
            ("a/b/c/memory.max", "400"),
        ];
        assert_eq!(limit("0::/a/b/c", &nested), Some(300));
        let (v1, file) = (
            "5:cpu:/x\n4:memory:/docker/1f\n0::/",
            "memory/memory.limit_in_bytes",
        );
        assert_eq!(limit(v1, &[(file, "700")]), Some(700));
        assert_eq!(limit(v1, &[(file, "9223372036854771712")]), None);
        assert_eq!(
            limit(v1, &[("memory/docker/1f/memory.limit_in_bytes", "600")]),
            Some(600)
        );
    }

    #[test]
    fn the_machines_memory_is_read_in_bytes() {
        let root = tempfile::tempdir().unwrap();
        std::fs::create_dir(root.path().join("proc")).unwrap();
        assert_eq!(machine_bytes(root.path()), None);
        let text = "MemTotal:       2048 kB\nMemFree:        1024 kB\n";
        std::fs::write(root.path().join("proc/meminfo"), text).unwrap();
        assert_eq!(machine_bytes(root.path()), Some(2 * MIB));
    }

    #[test]
    fn a_small_budget_has_fewer_task_workers() {
        let workers = |mib| {
            let shards = MemoryBudget::detect(Some(mib)).shards(ShardsOptions::default());
            (shards.transfer_workers, shards.timer_workers)
        };
        assert_eq!(
            [256, 1024, 65_536].map(workers),
            [(64, 16), (128, 64), (128, 64)]
        );
    }

    #[test]
    fn caches_follow_the_budget_and_buffers_only_shrink() {
        let sizes = |budget: MemoryBudget| {
            let shards = budget.shards(ShardsOptions {
                lanes: 2,
                ..Default::default()
            });
            [
                shards.cache_bytes,
                shards.event_cache_bytes,
                shards.lane_capacity_bytes,
                budget.public_port().held_bytes_max,
                budget.internal_port().held_bytes_max,
            ]
            .map(|bytes| bytes / MIB)
        };
        let defaults = [128, 32, 64, 1024, 4096];
        assert_eq!(sizes(MemoryBudget::default()), defaults);
        assert_eq!(sizes(MemoryBudget::Shared(1024 * MIB)), defaults);
        assert_eq!(
            sizes(MemoryBudget::Shared(65_536 * MIB)),
            [2048, 512, 64, 1024, 4096]
        );
        assert_eq!(
            sizes(MemoryBudget::detect(Some(65_536))),
            [8192, 2048, 64, 1024, 4096]
        );
        assert_eq!(
            sizes(MemoryBudget::detect(Some(512))),
            [64, 16, 16, 64, 256]
        );
        assert_eq!(sizes(MemoryBudget::detect(Some(1))), [32, 8, 8, 32, 128]);
    }
}
