//! The episodes of a random drill with automatic failover.
//!
//! No operator acts, so no sequence of faults may lose a write. Each episode ends with everything
//! repaired and armed again, whichever cluster is then active.

use cluster_runtime::Random;

use super::grey::GreyFault;

const CLUSTERS: [&str; 2] = ["west", "east"];
/// Below and above the times after which a cluster continues alone or takes over.
const RUN_MS: [u64; 5] = [500, 2_000, 3_500, 5_000, 8_000];
/// One-way latencies of the links between the clusters, and to the witness.
const LATENCY_MS: [u64; 3] = [0, 20, 80];

/// The first steps of the drill.
pub(super) const ENABLE: &str = r#"do = "command", cluster = "west", line = "auto enable --namespace drill --min-interval 0s", within = "120s""#;
const REARM: [&str; 2] = [
    r#"do = "expect_active", within = "90s""#,
    r#"do = "command", cluster = "west", line = "auto status --namespace drill", within = "120s""#,
];

#[derive(Clone, Debug, PartialEq)]
pub(super) struct Episode {
    /// Up to three faults that pile up, each with its cluster and the time until the next.
    faults: Vec<(Fault, &'static str, u64)>,
    latency_ms: u64,
    status_test: Option<StatusTest>,
}

/// When the episode kills the active cluster if any status says `armed`.
#[derive(Clone, Copy, Debug, PartialEq)]
enum StatusTest {
    /// While the faults last.
    DuringFaults,
    /// At the first such status after the repairs.
    AfterRepairs,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Fault {
    Kill,
    Freeze,
    Partition,
    OneWayPartition,
    /// From the other cluster and from the witness.
    Isolation,
    /// A value of the step `witness`.
    Witness(&'static str),
    FlappingWitness,
    Grey(GreyFault),
}

impl Episode {
    pub(super) fn draw(random: &Random) -> Self {
        use Fault::*;
        let faults = [
            Kill,
            Kill,
            Freeze,
            Partition,
            OneWayPartition,
            Isolation,
            Witness("cut"),
            Witness("lose_responses"),
            Witness("reconnect"),
            Witness("empty"),
            Witness("restore"),
            FlappingWitness,
        ];
        let draw = |_| {
            (
                pick(random, &faults),
                pick(random, &CLUSTERS),
                pick(random, &RUN_MS),
            )
        };
        let status_tests = [
            None,
            Some(StatusTest::DuringFaults),
            Some(StatusTest::AfterRepairs),
        ];
        Self {
            faults: (0..=random.number() % 3).map(draw).collect(),
            latency_ms: pick(random, &LATENCY_MS),
            status_test: pick(random, &status_tests),
        }
    }

    /// Replaces the first fault with a grey one, on which the others then pile up.
    pub(super) fn begin_with_grey_fault(&mut self, random: &Random) {
        let (fault, _, run_ms) = &mut self.faults[0];
        *fault = Fault::Grey(pick(random, &GreyFault::ALL));
        // Hosts withdraw, and shards count as unserved, later than a cluster counts as dead.
        *run_ms *= 2;
        // A database or link that fails at random can do so just after a correct `armed`.
        self.status_test = self.status_test.map(|_| StatusTest::AfterRepairs);
    }

    pub(super) fn has_grey_fault(&self) -> bool {
        matches!(self.faults[0], (Fault::Grey(_), ..))
    }

    pub(super) fn steps(&self) -> Vec<String> {
        let ms = self.latency_ms;
        let latency = (0 < ms).then(|| format!(r#"do = "delay", by = "{ms}ms""#));
        let heal = r#"do = "heal""#.to_owned();
        let mut steps = Vec::new();
        let mut repairs = vec![heal.clone()];
        repairs.extend(latency.clone());
        if self
            .faults
            .iter()
            .any(|(fault, ..)| *fault == Fault::Witness("restore"))
        {
            // Heartbeats reveal only a backup that is older than the last two of them.
            steps.push(r#"do = "witness", fault = "backup""#.to_owned());
            steps.push(run(2_000) + ", calm = true");
        }
        // After the calm run, which waits for a moment at which no write is in flight.
        steps.extend(latency);
        let mut stopped = Vec::new();
        for &(fault, cluster, run_ms) in &self.faults {
            let on_cluster = |action: &str| format!(r#"do = "{action}", cluster = "{cluster}""#);
            let witness = |fault: &str| format!(r#"{}, fault = "{fault}""#, on_cluster("witness"));
            let partition = r#"do = "partition""#.to_owned();
            match fault {
                Fault::Kill | Fault::Freeze if stopped.contains(&cluster) => {}
                Fault::Kill | Fault::Freeze => {
                    let is_kill = fault == Fault::Kill;
                    steps.push(on_cluster(if is_kill { "kill" } else { "freeze" }));
                    repairs.push(on_cluster(if is_kill { "start" } else { "thaw" }));
                    stopped.push(cluster);
                }
                Fault::Grey(fault) => {
                    steps.extend(fault.steps(cluster));
                    repairs.extend(fault.repair(cluster));
                }
                Fault::Partition => steps.push(partition),
                Fault::OneWayPartition => steps.push(format!(r#"{partition}, from = "{cluster}""#)),
                Fault::Isolation => steps.extend([partition, witness("cut")]),
                Fault::Witness(fault) => steps.push(witness(fault)),
                Fault::FlappingWitness => {
                    for _ in 0..2 {
                        steps.extend([witness("cut"), run(1_000), witness("reconnect"), run(500)]);
                    }
                }
            }
            steps.push(run(run_ms));
        }
        if let Some(test) = self.status_test {
            let kill = r#"do = "kill_if_armed""#;
            match test {
                StatusTest::DuringFaults => steps.push(kill.to_owned()),
                StatusTest::AfterRepairs => repairs.push(format!(r#"{kill}, within = "120s""#)),
            }
            repairs.extend(CLUSTERS.map(|name| format!(r#"do = "start", cluster = "{name}""#)));
        }
        [steps, repairs, REARM.map(str::to_owned).into(), vec![heal]].concat()
    }
}

fn run(ms: u64) -> String {
    format!(r#"do = "run", for = "{ms}ms""#)
}

pub(super) fn pick<T: Copy>(random: &Random, values: &[T]) -> T {
    values[(random.number() % values.len() as u64) as usize]
}
