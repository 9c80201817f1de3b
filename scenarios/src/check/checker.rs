//! Stable ids of the checkers. Reports and `scenarios/mutants.toml` use them, so an id never
//! changes; the title of a checker may.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The checker that produced a result.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Checker {
    /// Every acknowledged write is in the surviving history or in a retained losing branch.
    AcknowledgedWrites,
    /// The ledger lists every acknowledged write that a forced failover took from the history.
    Ledger,
    /// A rollback of one database destroys no intact history in another cluster.
    IntactHistories,
    /// A workflow id has at most one open run.
    OneOpenRun,
    /// All clusters hold equal histories.
    EqualHistories,
    /// All clusters describe equal workflows, activities, schedules and namespace settings.
    EqualState,
    /// No acknowledged change of a setting or schedule is undone by an earlier change.
    Settings,
    /// A termination ends no unrelated run.
    Terminations,
    /// The standing verification reports no difference between equal clusters.
    Verification,
    /// Every timer fires once, and not early.
    Timers,
    /// Every workflow closes.
    StuckWorkflows,
    /// Histories are well formed and contain each signal once.
    HistoryShape,
    /// The next attempt of an activity receives every acknowledged heartbeat.
    Heartbeats,
    /// No task times out although its worker lives (`workload.running`).
    RunningWorkflows,
    /// Each call through a gateway has one effect (`workload.effects`).
    Effects,
    /// A task queue keeps its concurrency limits, and frees every slot (`workload.concurrency`).
    ConcurrencyLimits,
    /// Every Nexus operation completes once.
    NexusOperations,
    /// A query reflects the writes that were acknowledged before it.
    Queries,
    /// Without loss, no activity completes again after its completion was acknowledged.
    RepeatedActivities,
    /// Workflow and activity results follow from the surviving history.
    Results,
    /// A schedule starts one workflow for each scheduled time.
    Schedules,
    /// Parents, children and successor runs refer to each other.
    Families,
    /// List and count requests return exactly the existing runs.
    Visibility,
    /// The persisted state alone is enough to recover, and all queues drain at the end.
    StoredState,
    /// A restore from the namespace's backup has the histories as of its time (`world.backup`).
    Backups,
    /// No history branch lost a conflict (`limits.no_branches`).
    NoBranches,
    /// No start or signal failed (`limits.no_failed_calls`), or few did in a live drill.
    NoFailedCalls,
    /// A measured duration is within its limit.
    TimeLimit,
    /// A step of the drill had the expected result.
    Step,
    /// No simulated process panicked.
    Panic,
    /// No task spins while simulated time stands still.
    Watchdog,
}

impl fmt::Display for Checker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}
