//! The command line of the benchmark.

use std::time::Duration;

use clap::{Args, ValueEnum};
use cluster_cli_connection::{ClientFlags, DEFAULT_ADDRESS, DEFAULT_NAMESPACE, Flag};

use crate::script::{Script, Step};

/// Measures a Temporal-compatible server through its public API.
#[derive(Args, Clone, Debug)]
pub struct BenchArgs {
    /// Frontend to send load to, as HOST:PORT. Repeat for several frontends of one cluster.
    #[arg(long, default_value = DEFAULT_ADDRESS, env = "TEMPORAL_ADDRESS")]
    pub address: Vec<Flag>,
    /// Namespace to use. It must already exist.
    #[arg(long, short, default_value = DEFAULT_NAMESPACE, env = "TEMPORAL_NAMESPACE")]
    pub namespace: Flag,
    /// Comma-separated workloads to run, in order.
    #[arg(
        long,
        short,
        value_enum,
        value_delimiter = ',',
        default_value = "w1",
        ignore_case = true
    )]
    pub workload: Vec<Workload>,
    /// Closed loop: number of concurrent workflows.
    #[arg(long, default_value_t = 64)]
    pub in_flight: usize,
    /// Open loop: workflows to start per second, on a fixed schedule. Latency is measured from the
    /// scheduled start time.
    #[arg(long, conflicts_with = "in_flight")]
    pub rate: Option<f64>,
    /// Duration of the measurement.
    #[arg(long, default_value = "20s", value_parser = proto_ids::duration_argument)]
    pub duration: Duration,
    /// Duration of the warm-up, which is not measured.
    #[arg(long, default_value = "5s", value_parser = proto_ids::duration_argument)]
    pub warmup: Duration,
    /// Stop measuring early once this many workflows have finished.
    #[arg(long)]
    pub workflows: Option<u64>,
    /// HTTP/2 connections to open.
    #[arg(long, default_value_t = 4)]
    pub connections: usize,
    /// Number of workflow task pollers. Half of them poll the sticky queue.
    #[arg(long, default_value_t = 32)]
    pub workflow_pollers: usize,
    /// Number of activity task pollers.
    #[arg(long, default_value_t = 16)]
    pub activity_pollers: usize,
    /// Disable sticky queues, so that the server sends the full history with every workflow task.
    #[arg(long)]
    pub no_sticky: bool,
    /// Request eager activity execution.
    #[arg(long)]
    pub eager: bool,
    /// Size of each workflow's input in bytes.
    #[arg(long, default_value_t = 256)]
    pub input_bytes: usize,
    /// Size of each workflow's result in bytes.
    #[arg(long, default_value_t = 64)]
    pub result_bytes: usize,
    /// W3 and W4: activities per workflow.
    #[arg(long, default_value_t = 10)]
    pub activities: u32,
    /// W5: signals sent to each workflow.
    #[arg(long, default_value_t = 20)]
    pub signals: u32,
    /// W6: sequential updates per workflow.
    #[arg(long, default_value_t = 20)]
    pub updates: u32,
    /// W6: sequential queries per workflow.
    #[arg(long, default_value_t = 20)]
    pub queries: u32,
    /// W7: timers per workflow, with durations spread evenly over --timer-range.
    #[arg(long, default_value_t = 10)]
    pub timers: u32,
    /// W7: shortest and longest timer in milliseconds.
    #[arg(long, num_args = 2, value_names = ["MIN", "MAX"], default_values_t = [10, 100])]
    pub timer_range: Vec<u64>,
    /// W8: runs per chain. Servers allow one run per second unless
    /// history.workflowIdReuseMinimalInterval is 0.
    #[arg(long, default_value_t = 1_000)]
    pub runs: usize,
    /// W8: number of schedules. Servers allow 30 starts per second unless
    /// worker.schedulerNamespaceStartWorkflowRPS is raised.
    #[arg(long, default_value_t = 1_000)]
    pub schedules: u32,
    /// W8: how often each schedule starts a workflow.
    #[arg(long, default_value = "1s", value_parser = proto_ids::duration_argument)]
    pub every: Duration,
    /// W11: number of namespaces. They are registered as NAMESPACE-0, NAMESPACE-1 and so on, and
    /// are not deleted afterwards.
    #[arg(long, default_value_t = 1_000)]
    pub namespaces: usize,
    /// W11: total number of task queues, each with one workflow task poller and one activity
    /// poller.
    #[arg(long, default_value_t = 10_000)]
    pub queues: usize,
    /// List workflows with this visibility query during the load. Repeat to alternate between
    /// queries.
    #[arg(long, value_name = "FILTER")]
    pub list: Vec<String>,
    /// List requests per second.
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    pub list_rate: u32,
    /// R1: a frontend of the cluster that writes are replicated to.
    #[arg(long)]
    pub standby_address: Option<String>,
    /// Check the history of one in this many workflows; 0 for none.
    #[arg(long, default_value_t = 200)]
    pub verify_every: u64,
    /// Report CPU and memory use of this process and its children. Can be repeated.
    #[arg(long, value_delimiter = ',')]
    pub pid: Vec<u32>,
    /// The server's Prometheus endpoint, such as http://127.0.0.1:9090/metrics.
    #[arg(long)]
    pub metrics_url: Option<String>,
    /// Profile, credentials and TLS.
    #[command(flatten)]
    pub client: ClientFlags,
    /// Output format.
    #[arg(long, short, value_enum, default_value = "table")]
    pub output: Output,
}

/// How results are printed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Output {
    /// Human-readable tables.
    #[value(alias = "text")]
    Table,
    /// One JSON document.
    Json,
}

/// The parameters of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Workload {
    /// W1: start, one workflow task, complete.
    #[value(name = "w1", alias = "simple")]
    Simple,
    /// W2: one activity.
    #[value(name = "w2", alias = "activity")]
    OneActivity,
    /// W3: sequential activities.
    #[value(name = "w3", alias = "sequence")]
    Sequence,
    /// W3 with eager activities. Fails unless the server dispatches all of them eagerly.
    #[value(name = "w3-eager")]
    EagerSequence,
    /// W3 with local activities, all in one workflow task.
    #[value(name = "w3-local")]
    LocalSequence,
    /// W4: concurrent activities, all scheduled by one workflow task.
    #[value(name = "w4", alias = "fan-out")]
    FanOut,
    /// W5: signals to a waiting workflow.
    #[value(name = "w5", alias = "signals")]
    Signals,
    /// W6: updates, each accepted and completed.
    #[value(name = "w6", alias = "updates")]
    Updates,
    /// W6: queries of a run that is cached in its worker.
    #[value(name = "w6-queries", alias = "queries")]
    Queries,
    /// W7: timers.
    #[value(name = "w7", alias = "timers")]
    Timers,
    /// W8: continue-as-new chains; each run counts as one workflow.
    #[value(name = "w8", alias = "chain")]
    Chain,
    /// W8: workflows started by schedules.
    #[value(name = "w8-schedules", alias = "schedules")]
    Schedules,
    /// W11: one activity, in many namespaces and task queues; compare with W2 and --no-sticky.
    #[value(name = "w11", alias = "breadth")]
    Breadth,
    /// Only starts runs, with a start delay of a year. Each stays open with a stored timer.
    #[value(name = "sleepers")]
    Sleepers,
    /// R1: time until a write is visible on the standby cluster.
    #[value(name = "r1", alias = "replication")]
    ReplicationLag,
}

impl Workload {
    /// Its name in reports.
    pub fn title(self) -> &'static str {
        match self {
            Self::Simple => "W1 simple",
            Self::OneActivity => "W2 one activity",
            Self::Sequence => "W3 sequence",
            Self::EagerSequence => "W3 eager",
            Self::LocalSequence => "W3 local",
            Self::FanOut => "W4 fan-out",
            Self::Signals => "W5 signals",
            Self::Updates => "W6 updates",
            Self::Queries => "W6 queries",
            Self::Timers => "W7 timers",
            Self::Chain => "W8 chain",
            Self::Schedules => "W8 schedules",
            Self::Breadth => "W11 breadth",
            Self::Sleepers => "Sleepers",
            Self::ReplicationLag => "R1 replication lag",
        }
    }

    /// The script of its workflows.
    pub(super) fn script(self, args: &BenchArgs) -> Script {
        let steps = match self {
            Self::Simple | Self::Schedules | Self::Sleepers => vec![],
            Self::Queries => vec![Step::Signals(1)],
            Self::Chain => vec![Step::Continue; args.runs.saturating_sub(1)],
            Self::OneActivity | Self::Breadth => vec![Step::Activities(1)],
            Self::Sequence | Self::EagerSequence => vec![Step::Activities(args.activities)],
            Self::LocalSequence => vec![Step::LocalActivities(args.activities)],
            Self::FanOut => vec![Step::FanOut(args.activities)],
            Self::Signals => vec![Step::Signals(args.signals)],
            Self::Updates => vec![Step::Updates(args.updates)],
            Self::Timers => vec![Step::Timers(args.timer_lengths())],
            // Never reached: nobody polls its queue, so that only the signals are replicated.
            Self::ReplicationLag => vec![Step::Signals(u32::MAX)],
        };
        Script {
            steps,
            eager: args.eager || self == Self::EagerSequence,
            result_bytes: args.result_bytes,
            ..Default::default()
        }
    }
}

impl BenchArgs {
    /// The frontends that receive the load.
    pub(super) fn addresses(&self) -> Vec<String> {
        self.address.iter().map(Flag::to_string).collect()
    }

    /// Refuses combinations that clap's own rules cannot name.
    pub(super) fn check(&self) -> anyhow::Result<()> {
        anyhow::ensure!(self.in_flight > 0, "--in-flight must be at least 1");
        anyhow::ensure!(
            self.rate.is_none_or(|r| r.is_finite() && r > 0.0),
            "--rate must be greater than 0"
        );
        anyhow::ensure!(
            self.timer_range[0] <= self.timer_range[1],
            "--timer-range takes MIN MAX, and MIN must not exceed MAX"
        );
        anyhow::ensure!(
            self.namespaces > 0 && self.queues > 0,
            "--namespaces and --queues must be at least 1"
        );
        anyhow::ensure!(
            !self.duration.is_zero(),
            "--duration must be greater than 0"
        );
        Ok(())
    }

    fn timer_lengths(&self) -> Vec<u64> {
        let (min, max) = (self.timer_range[0], self.timer_range[1]);
        let gaps = u64::from(self.timers.max(2) - 1);
        (0..u64::from(self.timers))
            .map(|i| min + (max - min) * i / gaps)
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Cli {
        #[command(flatten)]
        bench: BenchArgs,
    }

    #[test]
    fn a_command_line_reads() {
        let cli = Cli::try_parse_from([
            "bench",
            "--address",
            "a:1",
            "--address",
            "b:2",
            "-w",
            "W1,w7",
            "--rate",
            "100",
            "--duration",
            "500ms",
            "--timer-range",
            "10",
            "20",
            "--timers",
            "3",
            "--pid",
            "1,2",
        ]);
        let args = cli.expect("reads").bench;
        args.check().expect("consistent");
        assert_eq!(args.addresses(), ["a:1", "b:2"]);
        assert_eq!(args.workload, [Workload::Simple, Workload::Timers]);
        assert_eq!(args.duration, Duration::from_millis(500));
        assert_eq!(
            Workload::Timers.script(&args).steps,
            [Step::Timers(vec![10, 15, 20])]
        );
    }
}
