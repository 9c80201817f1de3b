//! Draws the outline of a drill from a seed, and writes it as a drill file.
//!
//! Each episode starts and ends with every cluster running, connected, and agreeing on the active
//! cluster. It names clusters by their offset from the active one. So any subset of the episodes is
//! a valid drill, which is what shrinking needs. Only the ending may lose a cluster for good.

mod script;

use cluster_runtime::Random;

use self::script::Script;
use super::{
    Shape,
    automatic::{self, pick},
    grey,
    moves::Moves,
};

/// In the order of their failover versions.
const CLUSTERS: [&str; 4] = ["west", "east", "north", "south"];
/// The seeds from here on draw a move to another pair, and no other seed does.
pub(super) const MOVE_SEEDS: u64 = 1 << 62;
const EPISODES_MAX: u64 = 5;
/// The duration of a `run` step, shortest first. The short form of a drill raises less to 500 ms.
const RUN_MS: [u64; 4] = [500, 1_000, 3_000, 5_000];

const ALWAYS_COLLECT: &str = "settings = { \"history.replicationCollectionMinRate\" = 0 }\n";

/// The keys of the workload, each with its possible values, smallest first.
const WORKLOAD: [(&str, &[&str]); 13] = [
    ("orders_per_second", &["1.0", "2.0", "4.0"]),
    ("order_timers", &[r#"["500ms"]"#, r#"["500ms", "2s"]"#]),
    ("carts", &["1", "3"]),
    ("cart_signals_per_second", &["1.0", "6.0"]),
    ("updates_per_second", &["0.0", "2.0"]),
    ("interventions_per_second", &["0.0", "1.0"]),
    ("mix", &[r#"["echo"]"#, r#"["deletion"]"#, "[]", "[]"]),
    ("mix_per_second", &["0.4", "2.0"]),
    ("schedules", &["0", "0", "1"]),
    ("shared_order_every", &["0", "2"]),
    ("heartbeats", &["false", "false", "true"]),
    ("all_rpcs", &["false", "false", "false", "true"]),
    ("clients_stay", &["false", "true", "true"]),
];

/// The values that replace the drawn ones if a cluster never returns. A parent would wait
/// indefinitely for a child that was lost with it, and no checker excuses its last settings.
const WORKLOAD_WITH_LOSS: [(&str, &str); 2] = [("mix", r#"["echo"]"#), ("all_rpcs", "false")];

/// The same for a move, which stops for the Nexus endpoint of these calls.
const WORKLOAD_WITH_MOVES: [(&str, &str); 1] = [("all_rpcs", "false")];

const BACKUP_FAULTS: [Option<&str>; 8] = [
    None,
    None,
    None,
    None,
    Some(r#"do = "run_copy", cluster = "west""#),
    Some(r#"do = "run_copy", cluster = "east""#),
    Some(r#"do = "lose_backup_objects", share = 0.2"#),
    Some(r#"do = "lose_backup_objects", share = 1.0"#),
];

/// A drill in a form that can be reduced.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Outline {
    seed: u64,
    clusters: usize,
    shards: u32,
    /// The value of each key of [`WORKLOAD`].
    workload: [&'static str; WORKLOAD.len()],
    episodes: Vec<Episode>,
    /// Applies only to three clusters.
    ending: Option<Ending>,
    /// Applies only to two clusters without a restore. No failover may then lose a write.
    is_sync: bool,
    /// Episodes with automatic failover, for two synchronous clusters.
    automatic: Vec<automatic::Episode>,
    /// They need four clusters, and replace all episodes.
    moves: Option<Moves>,
    /// Whether standbys collect a run's batches, as they do under a higher load.
    collects: bool,
    has_backup: bool,
    /// Applies only with a backup. It precedes the episodes.
    backup_fault: Option<&'static str>,
    /// Whether the workload has a task queue with concurrency limits.
    has_limits: bool,
}

/// The active cluster reaches only one standby, and then dies and never returns.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Ending {
    /// The offsets of the standby that falls behind, and of the one that is forced active.
    behind: usize,
    target: usize,
    /// How long the workload runs before the cluster dies, and after the failover.
    run_ms: [u64; 2],
}

#[derive(Clone, Debug, PartialEq)]
struct Episode {
    kind: EpisodeKind,
    /// Selects one of the standbys.
    standby: usize,
    /// How long the workload runs before the fault, during it, and after a failover.
    run_ms: [u64; 3],
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum EpisodeKind {
    /// The active cluster fails, and a standby is forced active.
    Failover {
        fault: Fault,
        /// The value of the step's key `by`.
        by: &'static str,
        /// Whether both standbys of three clusters are forced active, in the order of their versions.
        is_double: bool,
    },
    /// A cluster fails and returns without a failover.
    Outage {
        fault: Fault,
        of_active: bool,
    },
    Switchover,
    /// A cluster is restored from a backup. If it was active, a standby is forced active.
    Restore {
        of_active: bool,
    },
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Fault {
    Kill,
    /// No cluster reaches another.
    Partition,
    /// The other clusters still reach each other.
    Isolation,
    /// The cluster accepts writes that it cannot replicate, and then dies.
    PartitionThenKill,
    /// The cluster keeps running, and every link is slow.
    SlowLinks,
    /// The cluster keeps running, and cannot reach the one that is this many places after it.
    CutLink(usize),
    /// Like `CutLink`, and then it dies, so only one standby has its last writes.
    CutLinkThenKill(usize),
}

impl Outline {
    /// Returns the same outline for the same seed.
    pub(super) fn draw(seed: u64) -> Self {
        // The simulator derives its other choices from the seed in other ways.
        let random = &Random::seeded(seed.rotate_left(16) ^ 0x5eed);
        // The ledger's checker skips a drill with a restore, so most drills have none.
        let may_restore = pick(random, &[true, false, false, false]);
        let episodes = 0..=random.number() % EPISODES_MAX;
        let mut outline = Self {
            seed,
            clusters: pick(random, &[2, 3]),
            shards: pick(random, &[1, 2, 8]),
            workload: WORKLOAD.map(|(_, values)| pick(random, values)),
            episodes: episodes
                .map(|_| Episode::draw(random, may_restore))
                .collect(),
            // The ledger's checker skips these drills too.
            ending: pick(random, &[true, false, false, false]).then(|| Ending {
                behind: pick(random, &[1, 2]),
                target: pick(random, &[1, 2]),
                run_ms: [(); 2].map(|()| pick(random, &RUN_MS)),
            }),
            is_sync: pick(random, &[true, false]) && !may_restore,
            automatic: Vec::new(),
            moves: None,
            collects: false,
            has_backup: false,
            backup_fault: None,
            has_limits: false,
        };
        if random.number().is_multiple_of(6) {
            let replaced = outline.episodes.drain(..).take(3);
            outline.automatic = replaced.map(|_| automatic::Episode::draw(random)).collect();
            (outline.clusters, outline.is_sync) = (2, true);
            if pick(random, &[false, true]) {
                for episode in &mut outline.automatic {
                    episode.begin_with_grey_fault(random);
                }
            }
        }
        outline.collects = pick(random, &[true, false]) && outline.automatic.is_empty();
        outline.has_backup = pick(random, &[true, false, false]);
        outline.backup_fault = pick(random, &BACKUP_FAULTS);
        if MOVE_SEEDS <= seed {
            let moves = Moves::draw(random);
            (outline.clusters, outline.is_sync) = (CLUSTERS.len(), moves.is_sync());
            (outline.episodes, outline.automatic) = (Vec::new(), Vec::new());
            (outline.moves, outline.backup_fault) = (Some(moves), None);
        }
        outline.has_limits = pick(random, &[true, false, false]);
        outline
    }

    pub(super) fn has(&self, shape: Shape) -> bool {
        match shape {
            Shape::Witness => !self.automatic.is_empty(),
            Shape::Grey => self
                .automatic
                .iter()
                .any(automatic::Episode::has_grey_fault),
            Shape::ThreeClusters => self.clusters == 3,
            Shape::Move => self.moves.is_some(),
            Shape::Backup => self.has_backup,
            Shape::Limits => self.has_limits,
        }
    }

    /// Reduces the outline until `still_fails` rejects every further reduction.
    pub(super) fn shrink(mut self, mut still_fails: impl FnMut(&Self) -> bool) -> Self {
        let mut reductions = self.reductions();
        let (mut next, mut untried) = (0, reductions.len());
        while untried > 0 {
            next %= reductions.len();
            if still_fails(&reductions[next]) {
                self = reductions.swap_remove(next);
                reductions = self.reductions();
                untried = reductions.len();
            } else {
                (next, untried) = (next + 1, untried - 1);
            }
        }
        self
    }

    /// Returns the outlines that are smaller in one respect, the largest reductions first.
    fn reductions(&self) -> Vec<Self> {
        let mut all = Vec::new();
        let mut add = |change: &dyn Fn(&mut Self)| {
            let mut smaller = self.clone();
            change(&mut smaller);
            all.extend((smaller.text() != self.text()).then_some(smaller));
        };
        for index in (0..self.episodes.len()).rev() {
            add(&|outline| _ = outline.episodes.remove(index));
        }
        for index in (0..self.automatic.len()).rev() {
            add(&|outline| _ = outline.automatic.remove(index));
        }
        for smaller in self.moves.iter().flat_map(Moves::reductions) {
            add(&|outline| outline.moves = Some(smaller.clone()));
        }
        add(&|outline| outline.ending = None);
        if self.moves.is_none() {
            add(&|outline| outline.is_sync = !outline.automatic.is_empty());
        }
        add(&|outline| outline.collects = false);
        add(&|outline| outline.has_limits = false);
        add(&|outline| outline.backup_fault = None);
        add(&|outline| outline.has_backup = false);
        add(&|outline| outline.clusters -= usize::from(outline.clusters == 3));
        add(&|outline| outline.shards = 1);
        for (index, (_, values)) in WORKLOAD.iter().enumerate() {
            add(&|outline| outline.workload[index] = values[0]);
        }
        for index in 0..self.episodes.len() {
            let shortest = self.episodes[index].run_ms.map(|ms| ms.min(RUN_MS[0]));
            add(&|outline| outline.episodes[index].run_ms = shortest);
        }
        all
    }

    /// Returns the drill file. It allows loss only if it forces an asynchronous failover.
    pub(super) fn text(&self) -> String {
        let mut script = Script {
            clusters: &CLUSTERS[..self.clusters],
            active: 0,
            steps: Vec::new(),
            has_failover: false,
            is_sync: self.is_sync && self.clusters != 3,
        };
        script.wait_for_guarantee();
        let has_witness =
            !self.automatic.is_empty() || self.moves.as_ref().is_some_and(Moves::is_armed);
        (script.steps).extend(has_witness.then(|| automatic::ENABLE.to_owned()));
        script.run(RUN_MS[1]);
        let backup_fault = self.backup_fault.filter(|_| self.has_backup);
        script.steps.extend(backup_fault.map(str::to_owned));
        (script.steps).extend(self.automatic.iter().flat_map(automatic::Episode::steps));
        for episode in &self.episodes {
            script.add_episode(episode);
        }
        script
            .steps
            .extend(self.moves.iter().flat_map(Moves::steps));
        let ending = self.ending.filter(|_| self.clusters == 3);
        let survivors = ending.map(|ending| script.add_ending(ending));
        script.run(RUN_MS[1]);
        let loss = match script.has_failover && !script.is_sync {
            true => "accounted_for",
            false => "none",
        };
        let workload = WORKLOAD.iter().zip(self.workload);
        let workload = workload.map(|((key, _), drawn)| {
            let with_loss = WORKLOAD_WITH_LOSS.iter().filter(|_| ending.is_some());
            let with_moves = WORKLOAD_WITH_MOVES.iter().filter(|_| self.moves.is_some());
            let value = with_loss
                .chain(with_moves)
                .find(|(name, _)| name == key)
                .map_or(drawn, |(_, v)| v);
            format!("{key} = {value}\n")
        });
        // Clients that stay with the lost cluster would retry indefinitely.
        let workload = workload.chain(survivors.map(|names| format!("clients = {names:?}\n")));
        let workload = workload.chain(has_witness.then(|| "effects = true\n".to_owned()));
        let workload = workload.chain(self.has_limits.then(|| "concurrency = true\n".to_owned()));
        let steps = script.steps.iter().map(|step| format!("  {{ {step} }},\n"));
        format!(
            "name = \"random\"\n\
             title = \"The random drill of seed {seed}\"\n\
             summary = \"Generated by `meridian drill random --seed {seed}`.\"\n\
             steps = [\n{steps}]\n\n\
             [limits]\nloss = \"{loss}\"\nconverge = \"180s\"\n\n\
             [world]\nclusters = {clusters:?}\nshards = {shards}\n{homes}{witness}{backup}{settings}{hosts}\n\
             [workload]\n{workload}\n\
             [short]\ntime = 1.0\nrate = 1.0\n",
            seed = self.seed,
            steps = steps.collect::<String>(),
            clusters = script.clusters,
            shards = self.shards,
            homes = if self.moves.is_some() {
                "namespace_in = [\"west\", \"east\"]\n"
            } else {
                ""
            },
            witness = if has_witness { "witness = true\n" } else { "" },
            backup = if self.has_backup {
                "backup = true\n"
            } else {
                ""
            },
            settings = if self.collects { ALWAYS_COLLECT } else { "" },
            hosts = if self.has(Shape::Grey) {
                grey::WORLD
            } else {
                ""
            },
            workload = workload.collect::<String>(),
        )
    }
}

impl Fault {
    fn kills_later(self) -> bool {
        matches!(self, Self::PartitionThenKill | Self::CutLinkThenKill(_))
    }
}

impl Episode {
    fn draw(random: &Random, may_restore: bool) -> Self {
        let offset = pick(random, &[1, 2]);
        let faults = [
            Fault::Kill,
            Fault::Partition,
            Fault::Isolation,
            Fault::PartitionThenKill,
            Fault::SlowLinks,
            Fault::CutLink(offset),
            Fault::CutLinkThenKill(offset),
        ];
        let fault = pick(random, &faults);
        let of_active = pick(random, &[false, true]);
        let kind = match random.number() % 10 {
            0..4 if may_restore => EpisodeKind::Restore { of_active },
            0..7 => EpisodeKind::Failover {
                fault,
                by: pick(random, &["api", "command"]),
                is_double: pick(random, &[false, false, true]),
            },
            7 => EpisodeKind::Outage { fault, of_active },
            _ => EpisodeKind::Switchover,
        };
        Self {
            kind,
            standby: pick(random, &[0, 1]),
            // Without a run before it, a fault interrupts the recovery from the previous episode.
            run_ms: [&[0, 0, 500, 3_000], &RUN_MS, &RUN_MS].map(|values| pick(random, values)),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::definition::{Action, Drill, Loss};

    #[test]
    fn shrinking_keeps_only_what_the_failure_needs() {
        let fails = |outline: &Outline| {
            let text = outline.text();
            text.contains(r#"do = "restore""#) && text.contains("carts = 3")
        };
        let outlines = (0..1_000).map(Outline::draw).filter(fails);
        let largest = outlines.max_by_key(|outline| outline.text().len());
        let shrunk = largest.expect("a failing seed").shrink(fails);
        assert!(fails(&shrunk));
        assert_eq!(
            (shrunk.episodes.len(), shrunk.clusters, shrunk.shards),
            (1, 2, 1)
        );
        let values = WORKLOAD.iter().zip(shrunk.workload);
        let raised = values.filter(|((_, values), value)| values[0] != *value);
        assert_eq!(raised.count(), 1);
    }

    #[test]
    fn every_outline_and_reduction_is_a_valid_drill() {
        let mut actions = BTreeSet::new();
        for seed in (0..100)
            .chain(MOVE_SEEDS..MOVE_SEEDS + 20)
            .chain([u64::MAX])
        {
            let outline = Outline::draw(seed);
            assert_eq!(outline, Outline::draw(seed));
            for outline in outline.reductions().iter().chain([&outline]) {
                let text = outline.text();
                let drill = Drill::parse(&text).unwrap_or_else(|e| panic!("{e:#}\n{text}"));
                let mut steps = drill.steps.iter();
                let is_forced = steps.any(|step| matches!(step.action, Action::Failover { .. }));
                let is_sync = text.contains("--durability sync");
                assert_eq!(
                    drill.limits.loss == Loss::AccountedFor,
                    is_forced && !is_sync
                );
                actions.extend((is_forced && is_sync).then(|| "sync".to_owned()));
                let steps = text.lines().filter_map(|line| line.split_once("do = \""));
                actions.extend(steps.filter_map(|(_, s)| s.split('"').next().map(str::to_owned)));
            }
        }
        for action in [
            "partition",
            "kill",
            "delay",
            "restore",
            "switchover",
            "failover",
            "update_namespace",
            "sync",
            "witness",
            "kill_if_armed",
            "run_copy",
            "lose_backup_objects",
            "move",
        ] {
            assert!(actions.contains(action), "no seed draws {action}");
        }
    }
}
