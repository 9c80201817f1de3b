//! Which spill queue a task belongs in.

use std::time::Duration;

use cluster_core::{TaskKind, task::Timeout};
use proto_ids::{NamespaceId, TaskId};

use crate::{scheduler::TaskClass, task::QueuedTask};

/// Each level of delay is this many times as long as the one before.
const DELAY_FACTOR: u32 = 8;
const LEVEL_MAX: u8 = 3;

/// Names a spill queue of a shard.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SpillKey {
    /// The namespace of all its tasks.
    pub namespace_id: NamespaceId,
    /// Why they are there.
    pub kind: SpillKind,
}

/// Tasks that must not wait for each other have different queues.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum SpillKind {
    /// Transfer tasks that wait for their turn.
    Transfer,
    /// Timer tasks that wait for their turn.
    Timer,
    /// Calls of other systems that wait for their turn.
    Outbound,
    /// Deletions of expired runs that wait for their turn.
    Retention,
    /// Visibility tasks that wait for their turn.
    Visibility,
    /// Ledger tasks that wait for their turn.
    Ledger,
    /// Ledger tasks that are attempted again after the shortest delay. Apart from other tasks, so that
    /// the names of the queues show whether the ledger has work left.
    LedgerRetry,
    /// Tasks that are attempted again after the delay of this level. One delay for all keeps the
    /// queue in order of time.
    Delayed(u8),
}

/// Whether a task may leave the outbox and the timer rows for a spill queue.
///
/// A scan of those rows looks for the timeouts of started workflow tasks, which workers' slots bound.
pub fn may_spill(task: &QueuedTask) -> bool {
    let is_stored = task.task_id != TaskId::default();
    is_stored
        && !matches!(
            task.task.kind,
            TaskKind::WorkflowTaskTimeout {
                timeout: Timeout::StartToClose,
                ..
            }
        )
}

impl SpillKey {
    /// The queue's name in the store.
    pub fn name(&self) -> String {
        format!("{}/{}", self.kind.name(), self.namespace_id)
    }

    /// The inverse of [`Self::name`].
    pub fn parse(name: &str) -> Option<Self> {
        use SpillKind::*;
        let (kind, namespace_id) = name.split_once('/')?;
        let kinds = [
            Transfer,
            Timer,
            Outbound,
            Retention,
            Visibility,
            Ledger,
            LedgerRetry,
        ]
        .into_iter();
        let mut kinds = kinds.chain((0..=LEVEL_MAX).map(Delayed));
        Some(Self {
            kind: kinds.find(|known| known.name() == kind)?,
            namespace_id: namespace_id.into(),
        })
    }
}

impl SpillKind {
    /// The queue for a task that finds its class full.
    pub fn of(class: TaskClass) -> Self {
        match class {
            TaskClass::Transfer | TaskClass::SynchronousTransfer => Self::Transfer,
            TaskClass::Timer | TaskClass::SynchronousTimer => Self::Timer,
            TaskClass::Outbound => Self::Outbound,
            TaskClass::Retention => Self::Retention,
            TaskClass::Ledger => Self::Ledger,
        }
    }

    /// The queue with the longest delay up to `pause`, or else with the shortest, which is `unit`.
    pub fn pausing(pause: Duration, unit: Duration) -> Self {
        let mut kinds = (1..=LEVEL_MAX).rev().map(Self::Delayed);
        (kinds.find(|kind| kind.delay(unit) <= pause)).unwrap_or(Self::Delayed(0))
    }

    /// The queue for a task that has been parked for `age`. Older tasks are checked more rarely.
    pub fn parked(age: Duration, unit: Duration) -> Self {
        Self::pausing(age.saturating_mul(DELAY_FACTOR), unit)
    }

    /// How long its pages stay in the store, if the shortest delay is `unit`.
    pub fn delay(self, unit: Duration) -> Duration {
        match self {
            Self::Delayed(level) => unit.saturating_mul(DELAY_FACTOR.pow(level.into())),
            Self::LedgerRetry => unit,
            _ => Duration::ZERO,
        }
    }

    fn name(self) -> String {
        match self {
            Self::Transfer => "transfer".to_owned(),
            Self::Timer => "timer".to_owned(),
            Self::Outbound => "outbound".to_owned(),
            Self::Retention => "retention".to_owned(),
            Self::Visibility => "visibility".to_owned(),
            Self::Ledger => "ledger".to_owned(),
            Self::LedgerRetry => "delayed-ledger".to_owned(),
            Self::Delayed(level) => format!("delayed-{level}"),
        }
    }
}
