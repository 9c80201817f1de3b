//! Deliberate defects, by which simulated drills are tested: drills that catch none of them prove nothing. Only builds
//! with debug assertions have them; in all others [`is`] is false at compile time.
//!
//! Each is a single wrong decision in the place that makes the right one, and is named after what it gets wrong.

use std::time::Duration;

/// How much too early [`Mutant::TimerEarly`] fires.
pub const EARLY: Duration = Duration::from_millis(500);

/// Whether this thread runs with the defect.
#[cfg(not(debug_assertions))]
#[inline(always)]
pub const fn is(_: Mutant) -> bool {
    false
}

/// Whether this thread runs with the defect.
#[cfg(debug_assertions)]
pub fn is(mutant: Mutant) -> bool {
    OF_THREAD.get() == Some(mutant)
}

#[cfg(debug_assertions)]
thread_local! {
    static OF_THREAD: std::cell::Cell<Option<Mutant>> = const { std::cell::Cell::new(None) };
}

macro_rules! mutants {
    ($($(#[doc = $doc:literal])+ $name:ident = $text:literal,)+) => {
        /// A deliberate defect.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Mutant {
            $($(#[doc = $doc])+ $name,)+
        }

        impl Mutant {
            /// All of them.
            pub const ALL: &'static [Self] = &[$(Self::$name,)+];

            /// Its name on the command line.
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$name => $text,)+
                }
            }

            /// What it does wrong.
            pub const fn summary(self) -> &'static str {
                match self {
                    $(Self::$name => concat!($($doc),+).trim_ascii(),)+
                }
            }
        }
    };
}

mutants! {
    /// Callers are answered before the commit they rest on is stored.
    AnswerBeforeCommit = "answer-before-commit",
    /// The store does not compare the range that a commit names, so the owner before may still write.
    FenceNotCompared = "fence-not-compared",
    /// A cluster acknowledges events before it has stored them.
    AckBeforeDurable = "ack-before-durable",
    /// An acknowledgement is taken for all there is, not for what was sent.
    AckBeyondSent = "ack-beyond-sent",
    /// A task counts as done when it begins.
    TaskDoneBeforeEffect = "task-done-before-effect",
    /// Timer rows are trimmed up to where commits arm their own, though not all before were read.
    TimersTrimmedUnread = "timers-trimmed-unread",
    /// Of two branches the one with the lower failover version wins.
    LowerVersionWins = "lower-version-wins",
    /// Runs of one workflow id are ordered by the clocks of the hosts that started them.
    RunsOrderedByClock = "runs-ordered-by-clock",
    /// Signals of a losing branch are delivered again each time they come.
    ReappliedTwice = "reapplied-twice",
    /// Signals of a losing branch are not delivered again.
    NeverReapplied = "never-reapplied",
    /// A new owner of a shard does not ask which namespaces are held back.
    HoldForgotten = "hold-forgotten",
    /// Evidence that the database went back in time is ignored.
    RollbackIgnored = "rollback-ignored",
    /// Writes resume under the old failover version after the database went back in time.
    RollbackKeepsVersion = "rollback-keeps-version",
    /// Buffered events are neither written to history nor counted before a namespace changes hands.
    BufferedNotCounted = "buffered-not-counted",
    /// A commit stores no replication task for a buffered event or a request to delete a run.
    UnwrittenNotQueued = "unwritten-not-queued",
    /// A synchronous namespace responds before its standby has confirmed the write.
    AnswerBeforeConfirmation = "answer-before-confirmation",
    /// A standby that has become active continues to confirm the writes of the old failover version.
    OldVersionConfirmed = "old-version-confirmed",
    /// The unconfirmed events of a deposed cluster extend the history of the new active cluster.
    UnconfirmedEventsKept = "unconfirmed-events-kept",
    /// A run that only a deposed cluster has is created in the new active cluster.
    UnconfirmedRunCreated = "unconfirmed-run-created",
    /// A deposed cluster has the unconfirmed requests of its losing branches reapplied.
    UnconfirmedReapplied = "unconfirmed-reapplied",
    /// A deposed cluster becomes active again before it has discarded its unconfirmed writes.
    ActiveWithUnconfirmedWrites = "active-with-unconfirmed-writes",
    /// The page token of a history is valid only in the cluster that issued it.
    PageTokenOfOneCluster = "page-token-of-one-cluster",
    /// A Nexus call keeps waiting for the cluster that its target namespace has left.
    NexusCallStays = "nexus-call-stays",
    /// A refusal that had no effect reaches the gateway as an unknown outcome.
    NotSentForgotten = "not-sent-forgotten",
    /// A stored write fails before its cluster can decide to continue without the standby.
    ConfirmationEndsEarly = "confirmation-ends-early",
    /// A run does not recognize the repeat of a gateway's call.
    ReceiptIgnored = "receipt-ignored",
    /// A task stays started although its response was withheld for a missing confirmation.
    UndeliveredStartKept = "undelivered-start-kept",
    /// Heartbeat timeouts count the time in which a synchronous namespace accepted no heartbeat.
    OutageTimesOutHeartbeats = "outage-times-out-heartbeats",
    /// An attempt keeps waiting for a worker that did not reconnect after a takeover.
    LostWorkerAwaited = "lost-worker-awaited",
    /// Frontends do not record the workers that reconnect after a takeover.
    ReconnectedWorkerIgnored = "reconnected-worker-ignored",
    /// A deletion that arrives before its run does not reject that run.
    EarlyDeletionForgotten = "early-deletion-forgotten",
    /// A response that needs no confirmation is sent without a check of the standby's version.
    DeposedClusterResponds = "deposed-cluster-responds",
    /// A standby takes over although the register does not say that it is in sync.
    TakeoverOutOfSync = "takeover-out-of-sync",
    /// The active cluster continues alone without changing the register.
    AloneWithoutRegister = "alone-without-register",
    /// The active cluster stores a new epoch because of a reading from before its last arming ended.
    ArmedOnStaleReading = "armed-on-stale-reading",
    /// The active cluster reports "armed" from the register alone, without the standby's verdict.
    StatusIgnoresStandby = "status-ignores-standby",
    /// A switchover changes the active cluster without waiting for replication to drain.
    DrainSkipped = "drain-skipped",
    /// A switchover to another pair does not wait until the former standby has lost its guarantee.
    StandbyNotDismissed = "standby-not-dismissed",
    /// A ledger is complete as soon as the old active cluster responds.
    LedgerCompleteEarly = "ledger-complete-early",
    /// A loss window starts at the last sample, although the standby is missing earlier tasks.
    WindowIgnoresBacklog = "window-ignores-backlog",
    /// The namespace settings with the higher config version replace all others, whichever cluster is active.
    SettingsReplacedWhole = "settings-replaced-whole",
    /// The state of a Worker Deployment that arrives last wins, whatever its stamp.
    DeploymentStampsIgnored = "deployment-stamps-ignored",
    /// Replicated events whose ids and versions are already stored are not compared.
    DuplicatesNotChecked = "duplicates-not-checked",
    /// New replicated events are not checked against their source's digest.
    AppendsNotChecked = "appends-not-checked",
    /// The scrub does not read the events of a branch that has a stored digest.
    ScrubTrustsDigests = "scrub-trusts-digests",
    /// The scrub does not compare the rows of a run with their checksum.
    ScrubIgnoresChecksum = "scrub-ignores-checksum",
    /// A comparison relies on the stored verification result although a shard has lost its change log.
    LostWatchTrusted = "lost-watch-trusted",
    /// A shard's new owner continues the change log without the changes that are in the outbox.
    StoredChangesIgnored = "stored-changes-ignored",
    /// Timers fire half a second early, to forgive clocks that are wrong.
    TimerEarly = "timer-early",
    /// Events that come late for a closed run open it again.
    ClosedRunReopened = "closed-run-reopened",
    /// Request ids are forgotten with the process that took them.
    RequestIdForgotten = "request-id-forgotten",
    /// A commit of unknown outcome counts as failed.
    UnknownTakenForFailure = "unknown-taken-for-failure",
    /// Of the replication tasks that a cluster has not acknowledged only the newest are kept.
    AbsentPeerTrimmed = "absent-peer-trimmed",
    /// The active cluster keeps a run that the losing cluster deleted, and does not resend it.
    KeptRunNotResent = "kept-run-not-resent",
    /// A child that only a losing branch started reports its end as that of the winning child.
    LosingChildReported = "losing-child-reported",
    /// A change of current branch resets the attempts, pauses and heartbeats of activities.
    ActivityStateDropped = "activity-state-dropped",
    /// A reapplied schedule patch repeats the triggers and backfills that already ran.
    FinishedBackfillRepeated = "finished-backfill-repeated",
    /// Terminations and cancellations of a losing branch are reapplied to unrelated runs.
    UnrelatedRunTerminated = "unrelated-run-terminated",
    /// An activity's token completes the activity that has the same event id on another branch.
    TokenCrossesBranches = "token-crosses-branches",
    /// Workers keep the runs that they have cached after the history went backwards.
    StaleCacheKept = "stale-cache-kept",
    /// A backup reports a time as restorable although changes before it are still unread.
    BackupIgnoresUnread = "backup-ignores-unread",
    /// A database that is behind the backup's log writes the backup.
    BackupAdmitsCopy = "backup-admits-copy",
    /// The writer of a backup does not record the segments that it finds missing.
    BackupIgnoresLoss = "backup-ignores-loss",
    /// A standby forgets its changes before the backup has them.
    BackupStandbyAhead = "backup-standby-ahead",
    /// A restored run reports to the callers of its original.
    CopyKeepsCallers = "copy-keeps-callers",
    /// A restore applies the parent-close policy of every closed run again.
    CopyRepeatsClose = "copy-repeats-close",
    /// A shard's new owner does not count the attempts that were started before it.
    SlotsForgotten = "slots-forgotten",
}

#[cfg(debug_assertions)]
impl Mutant {
    /// Gives this thread the defect, or none.
    pub fn set_for_thread(mutant: Option<Self>) {
        OF_THREAD.set(mutant);
    }
}
