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

/// The budget in bytes, if there is one.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct MemoryBudget(Option<usize>);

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
        let budget = Self(bytes.map(|bytes| bytes.max(BUDGET_MIN)));
        let shards = budget.shards(ShardsOptions::default());
        tracing::info!(
            source = bytes.map(|_| source),
            budget_mib = budget.0.map(|bytes| bytes / MIB),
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
            cache_bytes: self.0.map_or(options.cache_bytes, |budget| budget / 8),
            event_cache_bytes: self
                .0
                .map_or(options.event_cache_bytes, |budget| budget / 32),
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
        self.0
            .map_or(default, |budget| default.min(budget / divisor))
    }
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
