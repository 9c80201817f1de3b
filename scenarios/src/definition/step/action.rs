//! Every action that a step can have. The reference of the drill format is generated from it.

use std::collections::BTreeMap;

use serde::Deserialize;

use super::{BufferedSignalsStep, Line, MoveStep, OverloadStep, words::*};
use crate::definition::Span;

/// The action of a step. Each is finished before the next begins, while the load goes on.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(tag = "do", rename_all = "snake_case", deny_unknown_fields)]
pub enum Action {
    /// Runs the workload.
    Run {
        /// Duration.
        #[serde(rename = "for")]
        length: Span,
        /// Operator commands that run concurrently, about one per second, in random order (from the
        /// seed in a simulation). Any exit code is accepted.
        #[serde(default)]
        meanwhile: Vec<Line>,
        /// Whether a simulation injects no faults, and runs on until every write is replicated.
        #[serde(default)]
        calm: bool,
    },
    /// Runs `meridian namespace switchover`, which moves the namespace without data loss.
    Switchover {
        /// The cluster that becomes active.
        to: String,
        /// Maximum write pause before the switchover rolls back.
        max_pause: Span,
        /// Cluster that receives the command. If unset, the target.
        ask: Option<String>,
        /// Expected outcome.
        #[serde(default)]
        ends: Ends,
        /// Another step, which starts when the switchover reports the phase `at`. The switchover
        /// continues concurrently.
        meanwhile: Option<Box<Action>>,
        /// Phase at which `meanwhile` starts. Set both keys or neither.
        at: Option<SwitchoverStep>,
    },
    /// Starts a switchover and kills a cluster during it. Short for `switchover` with
    /// `ends = "any"` and a `kill` as `meanwhile`.
    InterruptSwitchover {
        /// The target cluster.
        to: String,
        /// The longest write pause, as in `switchover`.
        max_pause: Span,
        /// The cluster whose processes are killed with SIGKILL.
        kill: String,
        /// The switchover step at which they are killed.
        at: SwitchoverStep,
    },
    /// Runs `meridian namespace move`, which takes the namespace to other clusters. Simulation only.
    Move(MoveStep),
    /// Runs any operator command.
    Command {
        /// Cluster that receives the command.
        cluster: String,
        /// Arguments after `meridian`. `{east}` expands to the address at which the cluster reaches
        /// east, and `{@east}` to the operator's address for east, which partitions do not affect.
        line: String,
        /// Expected outcome.
        #[serde(default)]
        ends: Ends,
        /// Texts that the output must contain.
        #[serde(default)]
        says: Vec<String>,
        /// How long it is retried until its outcome and output match. If unset, it runs once.
        within: Option<Span>,
    },
    /// Runs one of several steps, chosen at random (from the seed in a simulation).
    OneOf {
        /// Steps to choose from.
        actions: Vec<Action>,
    },
    /// Holds workflow tasks open, signals their workflows, switches over, and kills the old active
    /// cluster with SIGKILL as soon as the switchover is done. The target must have every
    /// acknowledged signal once.
    BufferedSignals(BufferedSignalsStep),
    /// Starts workflows and a batch operation that signals them.
    StartBatch {
        /// Cluster to call.
        cluster: String,
        /// Number of workflows.
        workflows: usize,
        /// Workflows signalled per second.
        per_second: f32,
    },
    /// Waits for the batch operation, and checks that each workflow received its signal once.
    ExpectBatch {
        /// The cluster whose histories are read.
        cluster: String,
        /// Timeout.
        within: Span,
    },
    /// Stops a cluster, deletes its database, then starts and reconnects it.
    Wipe {
        /// The cluster.
        cluster: String,
    },
    /// Corrupts workflow rows in the SQLite files of both clusters, which are killed and restarted
    /// for it.
    Poison {
        /// The active cluster.
        from: String,
        /// The standby cluster, which misses the tasks that cannot be sent.
        to: String,
        /// Number of additional workflows whose replicas cannot apply a change. The short form uses
        /// one fiftieth.
        #[serde(default)]
        crowd: u32,
    },
    /// Checks that the task of every corrupt row was moved to the dead-letter queue and reported,
    /// and that other work continues.
    ExpectSetAside {
        /// The active cluster.
        from: String,
        /// The standby cluster.
        to: String,
    },
    /// Repairs the rows that `poison` corrupted, replays the dead-letter queues, and waits until no
    /// runs are missing.
    Mend {
        /// The active cluster.
        from: String,
        /// The standby cluster.
        to: String,
    },
    /// Forces a failover without involving the old active cluster.
    Failover {
        /// The cluster that becomes active.
        to: String,
        /// How the failover is requested.
        #[serde(default)]
        by: Way,
        /// Expected outcome.
        #[serde(default)]
        ends: Ends,
    },
    /// Holds the namespace's replication tasks in every cluster, as if its replication lagged. Other
    /// namespaces, and changes of the namespace's settings, still replicate.
    PauseReplication {
        /// Time after which replication resumes by itself, at most 5 minutes.
        at_most: Span,
    },
    /// Ends `pause_replication`. The held tasks are then sent.
    ResumeReplication {},
    /// Checks that a dry run of a forced failover counts the runs in which a third cluster is ahead
    /// of the target. The drill must have no concurrent writes, and no schedules, because
    /// visibility does not list their runs.
    ExpectThird {
        /// The target cluster, which receives the command.
        to: String,
        /// The cluster that is ahead.
        third: String,
        /// Timeout.
        within: Span,
    },
    /// Kills processes with SIGKILL.
    Kill {
        /// The cluster.
        cluster: String,
        /// Kill only processes that run this service. If unset, any process.
        service: Option<String>,
        /// Number of processes to kill. If unset, all.
        count: Option<usize>,
    },
    /// Starts every process of a cluster that is not running.
    Start {
        /// The cluster.
        cluster: String,
    },
    /// Suspends processes, as a stalled machine would.
    Freeze {
        /// The cluster.
        cluster: String,
        /// Suspend only the last process that runs this service. If unset, all processes.
        service: Option<String>,
    },
    /// Resumes frozen processes.
    Thaw {
        /// The cluster.
        cluster: String,
    },
    /// Restarts the processes of a cluster one at a time, as in a rolling upgrade.
    Restart {
        /// The cluster.
        cluster: String,
    },
    /// Blocks traffic between clusters. Connections hang or break.
    Partition {
        /// Block only traffic from this cluster. If unset, from all.
        from: Option<String>,
        /// Block only traffic to this cluster. If unset, to all.
        to: Option<String>,
        /// Whether the reverse direction is blocked too.
        #[serde(default)]
        both_ways: bool,
    },
    /// Adds latency to every link between clusters.
    Delay {
        /// One-way latency.
        by: Span,
        /// Maximum random extra latency per chunk of data.
        jitter: Option<Span>,
        /// Chunks per thousand that are lost and retransmitted, which delays the following chunks.
        #[serde(default)]
        lost_per_mille: u16,
        /// Chunks per thousand that arrive truncated and close their connection, like corruption
        /// that TLS detects.
        #[serde(default)]
        torn_per_mille: u16,
    },
    /// Restores all links between clusters, and to the witness.
    Heal {},
    /// Disturbs the witness of `world.witness`.
    Witness {
        /// What happens.
        fault: WitnessFault,
        /// The cluster whose link is affected. If unset, all.
        cluster: Option<String>,
    },
    /// As soon as any cluster reports `armed`, kills the active cluster and checks that the standby
    /// takes over. Passes without a kill if none does. Simulation only.
    KillIfArmed {
        /// How long to poll the status. If unset, each cluster is asked once.
        within: Option<Span>,
    },
    /// Breaks the connections between clusters, which forces new handshakes.
    Reconnect {
        /// Number of repetitions.
        #[serde(default = "once")]
        times: u32,
        /// Interval between repetitions.
        every: Option<Span>,
        /// Maximum ratio of received to applied replication tasks during the step.
        received_per_applied_max: Option<f64>,
    },
    /// Adds a search attribute and starts a few workflows that set it.
    AddAttribute {
        /// Cluster to call.
        cluster: String,
        /// Name of the attribute.
        name: String,
    },
    /// Checks that every cluster lists and counts the workflows of `add_attribute` by that attribute.
    ExpectAttribute {
        /// Name of the attribute.
        name: String,
        /// Timeout.
        within: Span,
    },
    /// Starts one idle workflow for each combination of `rows` and `damage`, and damages that row
    /// of it in a running cluster. Checks that the periodic verification finds each damaged row, and
    /// that it is repaired: automatically on a standby, and by `RepairRun` on the active cluster.
    /// Requires one process per cluster. Simulation only.
    DamageRows {
        /// The cluster whose database is damaged.
        cluster: String,
        /// Kinds of rows.
        rows: Vec<StoredRow>,
        /// Kinds of damage.
        damage: Vec<Damage>,
        /// Maximum time until all damage is found, and again until it is repaired.
        within: Span,
    },
    /// Restarts a cluster with an empty visibility store. Simulation only.
    LoseLists {
        /// The cluster.
        cluster: String,
    },
    /// Creates dead letters, kills their cluster during the replay, and restarts it. Checks that
    /// each task was applied or is still in the queue. Requires SQLite.
    CrashInReplay {
        /// Cluster that holds the dead letters.
        cluster: String,
        /// Their source cluster.
        from: String,
    },
    /// Checks that a server logged a text, to confirm that the situation under test occurred.
    ExpectLogged {
        /// Part of the log line.
        text: String,
        /// Exact number of such lines. If unset, at least one.
        times: Option<usize>,
    },
    /// Shifts the wall clocks of a cluster. Without `ahead` or `behind`, resets them. Simulation
    /// only.
    SetClock {
        /// The cluster.
        cluster: String,
        /// Offset into the future.
        ahead: Option<Span>,
        /// Offset into the past.
        behind: Option<Span>,
    },
    /// Makes database calls of a cluster fail or hang. Simulation only.
    HurtStore {
        /// The cluster.
        cluster: String,
        /// Fraction of calls that fail, from 0 to 1. A failed call may or may not take effect.
        #[serde(default)]
        fails: f64,
        /// Latency added to every call.
        slow: Option<Span>,
        /// Kinds of calls to affect. Empty means all.
        #[serde(default)]
        calls: Vec<StoreCalls>,
    },
    /// Fills the volume of a cluster's database, which then rejects new events. Simulation only.
    FillStore {
        /// The cluster.
        cluster: String,
    },
    /// Makes every database call of one process time out. Simulation only.
    CutStore {
        /// The cluster.
        cluster: String,
        /// Selects the last process that runs this service.
        service: String,
    },
    /// Silences the open connections between the clusters and to the witness, without a reset. New connections work. Simulation only.
    LoseConnections {},
    /// Ends the faults of `hurt_store`, `fill_store` and `cut_store`.
    MendStore {
        /// The cluster.
        cluster: String,
    },
    /// Backs up the database of a running cluster.
    Backup {
        /// The cluster.
        cluster: String,
        /// Backs up again at a random moment in this time, during the next steps. Simulation only.
        within: Option<Span>,
    },
    /// Runs a copy of a cluster's database that reaches only the storage of `world.backup`, and
    /// forces the namespace active there. Checks that the backup refuses the copy, and stays current.
    RunCopy {
        /// The cluster whose database is copied.
        cluster: String,
    },
    /// Deletes objects of `world.backup`, and lengthens its retention so that no base is due. Checks
    /// that the status soon reports only times that can be restored, including the present.
    LoseBackupObjects {
        /// Fraction of the objects, from 0 to 1. The newest segment is always among them.
        share: f64,
    },
    /// Restarts a cluster from its `backup`, marked as restored.
    Restore {
        /// The cluster.
        cluster: String,
    },
    /// Restarts a cluster from its `backup` without marking it as restored. Simulation only.
    RestoreUntold {
        /// The cluster.
        cluster: String,
    },
    /// Replaces the database under the running processes of a cluster. The old database first
    /// rejects commits for a second, so replication drains. Simulation only.
    ReplaceDatabase {
        /// The cluster.
        cluster: String,
        /// The replacement.
        with: Replacement,
    },
    /// Stops a cluster, marks its database as restored, and starts it.
    DeclareRestored {
        /// The cluster.
        cluster: String,
    },
    /// Stops a cluster, checks that it refuses to start under another name, and restarts it.
    Rename {
        /// The cluster.
        cluster: String,
        /// The other name.
        to: String,
    },
    /// Replaces the live settings of all clusters, including those of `world.settings`. Clusters
    /// reload them within a second.
    Settings {
        /// The complete new settings, by name.
        to: BTreeMap<String, toml::Value>,
    },
    /// Updates the namespace.
    UpdateNamespace {
        /// Cluster to call.
        cluster: String,
        /// New list of the namespace's clusters. Empty means unchanged.
        #[serde(default)]
        clusters: Vec<String>,
        /// Whether to promote the namespace to a global namespace.
        #[serde(default)]
        promote: bool,
        /// New retention period. If unset, unchanged.
        retention: Option<Span>,
    },
    /// Replaces the certificate files of a cluster without a restart.
    RotateCertificates {
        /// The cluster.
        cluster: String,
        /// The replacement.
        with: Certificates,
    },
    /// Replaces the token signing key and the tokens of all clusters, and checks that the old key
    /// is rejected.
    RotateTokens {},
    /// Rotates the gossip key of a cluster, as an operator would.
    ChangeGossipKey {
        /// The cluster.
        cluster: String,
    },
    /// Waits until the clusters have the same histories.
    WaitConverged {
        /// Timeout.
        within: Span,
    },
    /// Checks that all clusters agree on the active cluster and that writes are not paused.
    ExpectActive {
        /// Expected active cluster. If unset, any.
        cluster: Option<String>,
        /// Timeout.
        within: Span,
    },
    /// Checks that a frontend rejects a client with an untrusted certificate.
    ExpectRefused {
        /// Cluster to call.
        cluster: String,
        /// The certificate that the client presents.
        certificate: Untrusted,
    },
    /// Starts workflows at a multiple of the cluster's capacity, and checks that work completes.
    Overload(OverloadStep),
    /// Starts workflows that each wait for one timer. The durations are spread evenly.
    StartTimers {
        /// Cluster to call.
        cluster: String,
        /// Number of workflows.
        count: u32,
        /// The shortest timer.
        shortest: Span,
        /// The longest timer.
        longest: Span,
    },
    /// Starts or extends the giant run, a single run with a very long history.
    GrowGiant {
        /// Cluster to call.
        cluster: String,
        /// Number of workflow tasks to add. Each adds 100 events, 95 kB and 20 pending activities.
        tasks: u32,
    },
    /// Waits until a cluster has replicated the giant run, and checks that clusters show only
    /// states that the run really had.
    WatchGiant {
        /// Cluster to wait for.
        cluster: String,
        /// How much of the run the cluster must have.
        has: Share,
        /// Timeout.
        within: Span,
    },
    /// Completes one activity of the giant run and closes the run.
    EndGiant {
        /// Cluster to call.
        cluster: String,
    },
    /// Checks that writes across the shards replicate from one cluster to another.
    ExpectStreams {
        /// Cluster to write to.
        from: String,
        /// Cluster to read from.
        to: String,
        /// Maximum time from the start of the step until the last write arrives.
        within: Span,
    },
    /// Stops the database server abruptly, as a crash would. Requires PostgreSQL or MySQL.
    StopStore {},
    /// Restarts the database server. Requires PostgreSQL or MySQL.
    StartStore {},
    /// Checks whether a new write replicates from one cluster to another.
    ExpectReplication {
        /// Cluster to write to.
        from: String,
        /// Cluster to read from.
        to: String,
        /// Expected result.
        flow: Flow,
        /// How long to wait for the write.
        within: Span,
    },
}

fn once() -> u32 {
    1
}
