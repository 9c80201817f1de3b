//! The moves of a random drill, from west and east to north and south, and back.
//!
//! Each is interrupted in one phase, and then completed or undone. No operator forces a failover, so
//! no write may be lost.

use cluster_runtime::Random;

use super::automatic::pick;

const CLUSTERS: [&str; 4] = ["west", "east", "north", "south"];
/// The last two follow only if the old clusters keep nothing.
const PHASES: [&str; 9] = [
    "copy",
    "forecast",
    "hold",
    "drain",
    "flip",
    "switched",
    "protected",
    "removed",
    "dropped",
];
/// Below and above the times after which a cluster continues alone or takes over.
const RUN_MS: [u64; 3] = [500, 3_000, 8_000];

#[derive(Clone, Debug, PartialEq)]
pub(super) struct Moves {
    protection: Protection,
    legs: Vec<Leg>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Protection {
    Asynchronous,
    Synchronous,
    Automatic,
}

/// A move away from the clusters that have the namespace.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Leg {
    phase: &'static str,
    fault: Fault,
    cluster: &'static str,
    run_ms: u64,
    /// Whether it kills the active cluster during the fault, if any status says `armed`.
    tests_status: bool,
    is_undone: bool,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Fault {
    /// Only the command is killed.
    None,
    Kill,
    Freeze,
    Isolation,
}

impl Moves {
    pub(super) fn draw(random: &Random) -> Self {
        use Protection::*;
        let protection = pick(random, &[Asynchronous, Synchronous, Automatic, Automatic]);
        let leg = |_| {
            let is_undone = pick(random, &[false, false, true]);
            let phases = if is_undone { &PHASES[..7] } else { &PHASES[..] };
            Leg {
                phase: pick(random, phases),
                fault: pick(
                    random,
                    &[
                        Fault::None,
                        Fault::Kill,
                        Fault::Kill,
                        Fault::Kill,
                        Fault::Freeze,
                        Fault::Isolation,
                    ],
                ),
                cluster: pick(random, &CLUSTERS),
                run_ms: pick(random, &RUN_MS),
                tests_status: pick(random, &[false, true]) && protection == Automatic,
                is_undone,
            }
        };
        Self {
            protection,
            legs: (0..=random.number() % 2).map(leg).collect(),
        }
    }

    pub(super) fn is_sync(&self) -> bool {
        self.protection != Protection::Asynchronous
    }

    pub(super) fn is_armed(&self) -> bool {
        self.protection == Protection::Automatic
    }

    pub(super) fn reductions(&self) -> Vec<Self> {
        let without = |index| {
            let mut smaller = self.clone();
            smaller.legs.remove(index);
            smaller
        };
        (0..self.legs.len()).rev().map(without).collect()
    }

    pub(super) fn steps(&self) -> Vec<String> {
        let (mut from, mut to) = CLUSTERS.split_at(2);
        let mut steps = Vec::new();
        for leg in &self.legs {
            steps.extend(leg.steps(to));
            if !leg.is_undone {
                (from, to) = (to, from);
            }
        }
        steps
    }
}

impl Leg {
    fn steps(&self, to: &[&str]) -> Vec<String> {
        let cluster = self.cluster;
        let on_cluster = |action: &str| format!(r#"do = "{action}", cluster = "{cluster}""#);
        let (fault, repair) = match self.fault {
            Fault::None => (None, None),
            Fault::Kill => (Some(on_cluster("kill")), Some(on_cluster("start"))),
            Fault::Freeze => (Some(on_cluster("freeze")), Some(on_cluster("thaw"))),
            Fault::Isolation => (
                Some(format!(
                    r#"do = "partition", from = "{cluster}", both_ways = true"#
                )),
                Some(r#"do = "heal""#.to_owned()),
            ),
        };
        let moving =
            |keep_for: &str| format!(r#"do = "move", to = {to:?}, keep_for = "{keep_for}""#);
        // A move can be undone only while the old clusters keep their copies.
        let mut interrupted = moving(if self.is_undone { "1h" } else { "0s" });
        interrupted += &format!(r#", at = "{}""#, self.phase);
        interrupted.extend(fault.map(|fault| format!(", meanwhile = {{ {fault} }}")));
        let mut steps = vec![
            interrupted,
            format!(r#"do = "run", for = "{}ms""#, self.run_ms),
        ];
        steps.extend(
            self.tests_status
                .then(|| r#"do = "kill_if_armed""#.to_owned()),
        );
        steps.extend(repair);
        if self.tests_status {
            steps.extend(CLUSTERS.map(|name| format!(r#"do = "start", cluster = "{name}""#)));
        }
        steps.push(format!("{}, back = {}", moving("0s"), self.is_undone));
        steps
    }
}
