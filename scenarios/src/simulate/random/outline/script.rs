//! Turns the episodes of an outline into the steps of a drill file.

use super::{Ending, Episode, EpisodeKind, Fault};

/// The runs that lost their ids to a removed cluster's runs are terminated within 30 s.
const ZOMBIES_END_MS: u64 = 35_000;

/// The steps of a drill so far.
pub(super) struct Script {
    pub clusters: &'static [&'static str],
    pub active: usize,
    pub steps: Vec<String>,
    pub has_failover: bool,
    pub is_sync: bool,
}

impl Script {
    pub fn add_episode(&mut self, episode: &Episode) {
        let [before_ms, during_ms, after_ms] = episode.run_ms;
        let count = self.clusters.len();
        let active = self.active;
        let standby = (active + 1 + episode.standby % (count - 1)) % count;
        let select = |of_active| if of_active { active } else { standby };
        self.run(before_ms);
        match episode.kind {
            EpisodeKind::Failover {
                fault,
                by,
                is_double,
            } => {
                self.inject(fault, active, during_ms);
                let targets = match is_double {
                    true => (1..count).map(|offset| (active + offset) % count).collect(),
                    false => vec![standby],
                };
                for target in targets {
                    self.fail_over(target, by, after_ms);
                    // A command refuses to continue if another failover arrives during its checks.
                    if is_double && by == "command" && fault == Fault::SlowLinks {
                        let name = self.clusters[target];
                        self.add("expect_active", &[("cluster", name), ("within", "90s")]);
                    }
                }
                self.repair(fault, active);
            }
            EpisodeKind::Outage { fault, of_active } => {
                self.inject(fault, select(of_active), during_ms);
                self.repair(fault, select(of_active));
            }
            EpisodeKind::Switchover => {
                self.wait_until_ready(standby);
                let to = self.clusters[standby];
                self.add("switchover", &[("to", to), ("max_pause", "10s")]);
                self.active = standby;
            }
            EpisodeKind::Restore { of_active } => {
                self.restore(select(of_active), standby, during_ms, after_ms);
            }
        }
        let active = self.clusters[self.active];
        self.add("expect_active", &[("cluster", active), ("within", "90s")]);
        self.wait_for_guarantee();
    }

    /// Also turns synchronous replication on.
    pub fn wait_for_guarantee(&mut self) {
        if self.is_sync {
            let line = "namespace update --durability sync --namespace drill";
            let active = self.clusters[self.active];
            self.add(
                "command",
                &[("cluster", active), ("line", line), ("within", "120s")],
            );
        }
    }

    /// Returns the survivors.
    pub fn add_ending(&mut self, ending: Ending) -> [&'static str; 2] {
        let (clusters, active) = (self.clusters, self.active);
        let index = |offset| (active + offset) % clusters.len();
        let [lost, behind, target] =
            [0, ending.behind, ending.target].map(|at| clusters[index(at)]);
        // A partial target would be refused, and an earlier episode's writes could be lost.
        self.wait_until_ready(index(1));
        self.wait_until_ready(index(2));
        self.cut_link(lost, behind);
        self.run(ending.run_ms[0]);
        self.add("kill", &[("cluster", lost)]);
        self.fail_over(index(ending.target), "api", ending.run_ms[1]);
        let survivors = [1, 2].map(|offset| clusters[index(offset)]);
        self.steps.push(format!(
            r#"do = "update_namespace", cluster = "{target}", clusters = {survivors:?}"#
        ));
        let line = format!("cluster remove --name {lost}");
        for cluster in survivors {
            let keys = [("cluster", cluster), ("line", &*line), ("within", "60s")];
            self.add("command", &keys);
        }
        self.run(ZOMBIES_END_MS);
        survivors
    }

    fn inject(&mut self, fault: Fault, cluster: usize, run_ms: u64) {
        let name = self.clusters[cluster];
        match fault {
            Fault::Kill => self.add("kill", &[("cluster", name)]),
            Fault::Partition | Fault::PartitionThenKill => self.add("partition", &[]),
            Fault::Isolation => {
                let step = format!(r#"do = "partition", from = "{name}", both_ways = true"#);
                self.steps.push(step);
            }
            Fault::SlowLinks => self.add("delay", &[("by", "400ms")]),
            Fault::CutLink(offset) | Fault::CutLinkThenKill(offset) => {
                let count = self.clusters.len();
                let other = self.clusters[(cluster + offset.min(count - 1)) % count];
                self.cut_link(name, other);
            }
        }
        self.run(run_ms);
        if fault.kills_later() {
            self.add("kill", &[("cluster", name)]);
        }
    }

    fn cut_link(&mut self, one: &str, other: &str) {
        let step = format!(r#"do = "partition", from = "{one}", to = "{other}", both_ways = true"#);
        self.steps.push(step);
    }

    fn repair(&mut self, fault: Fault, cluster: usize) {
        if fault == Fault::Kill || fault.kills_later() {
            self.add("start", &[("cluster", self.clusters[cluster])]);
        }
        if fault != Fault::Kill {
            self.add("heal", &[]);
        }
    }

    fn fail_over(&mut self, target: usize, by: &str, run_ms: u64) {
        self.add("failover", &[("to", self.clusters[target]), ("by", by)]);
        (self.active, self.has_failover) = (target, true);
        self.run(run_ms);
    }

    /// Restores `cluster` when the other clusters have all of its writes, so that no acknowledged
    /// write may disappear.
    fn restore(&mut self, cluster: usize, standby: usize, during_ms: u64, after_ms: u64) {
        let name = self.clusters[cluster];
        self.add("backup", &[("cluster", name)]);
        self.run(during_ms);
        self.wait_until_ready(standby);
        let step = r#"do = "run", for = "1s", calm = true"#;
        self.steps.push(step.to_owned());
        self.add("restore", &[("cluster", name)]);
        self.run(after_ms);
        if cluster == self.active {
            self.fail_over(standby, "command", after_ms);
        }
        self.wait_until_ready(cluster);
    }

    /// Waits until a switchover to `target` would pass its checks.
    fn wait_until_ready(&mut self, target: usize) {
        let to = self.clusters[target];
        let line = format!("namespace switchover --to {to} --dry-run --namespace drill");
        let active = self.clusters[self.active];
        let keys = [("cluster", active), ("line", &*line), ("within", "120s")];
        self.add("command", &keys);
    }

    pub fn run(&mut self, ms: u64) {
        if ms != 0 {
            self.add("run", &[("for", &format!("{ms}ms"))]);
        }
    }

    fn add(&mut self, action: &str, keys: &[(&str, &str)]) {
        let keys = keys
            .iter()
            .map(|(key, value)| format!(", {key} = {value:?}"));
        let keys: String = keys.collect();
        self.steps.push(format!("do = {action:?}{keys}"));
    }
}
