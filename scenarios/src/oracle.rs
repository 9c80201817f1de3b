//! Remembers every call that clients and workers made: when, to which cluster, and how it ended. The
//! judges believe this record and nothing a server says about itself. It is kept in memory and written
//! as one JSON object per line, so that a run can be judged again later.

use std::{
    fs::File,
    io::{BufWriter, Write},
    path::Path,
    sync::Arc,
    time::Duration,
};

use anyhow::Context;
use parking_lot::Mutex;
use proto_ids::WorkflowId;
use serde::{Deserialize, Serialize};
use tonic::{Code, Status};

use crate::timeline::RunClock;

/// A call that changes something and was made by a client or a worker.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "op", rename_all = "snake_case")]
pub enum Op {
    /// A workflow was started.
    Start,
    /// A workflow was signalled; names of signals are unique in a run of a drill.
    Signal {
        /// The signal's name.
        name: String,
    },
    /// A workflow was asked to cancel; reasons are unique in a run of a drill.
    Cancel {
        /// The reason given.
        reason: String,
    },
    /// A workflow was terminated; reasons are unique in a run of a drill.
    Terminate {
        /// The reason given.
        reason: String,
    },
    /// A workflow was reset.
    Reset {
        /// The run that goes on.
        new_run_id: String,
    },
    /// A run was deleted, or was gone already.
    Delete,
    /// A workflow's worker told how many signals it has seen.
    Query {
        /// How many.
        signals: u64,
    },
    /// A schedule was changed; its id stands in place of a workflow's.
    Schedule {
        /// How.
        change: ScheduleOp,
    },
    /// An update was accepted; ids are unique in a run of a drill.
    AcceptUpdate {
        /// The update's id.
        update_id: String,
    },
    /// The result of an update was delivered.
    CompleteUpdate {
        /// The update's id.
        update_id: String,
        /// The result, which differs when the update is carried out again.
        result: String,
    },
    /// A workflow task was answered.
    WorkflowTask {
        /// The task's started event.
        started_event_id: i64,
        /// Whether the answer closed the run.
        closing: bool,
    },
    /// An activity was completed.
    Activity {
        /// Its id in the run.
        activity_id: String,
    },
    /// An activity reported how far it is; numbers rise within a run.
    Heartbeat {
        /// The progress that was reported.
        number: u64,
        /// When its activity was scheduled, in Unix milliseconds.
        #[serde(default)]
        scheduled_ms: i64,
    },
    /// An attempt of an activity began.
    Attempt {
        /// The last number that it was told of; 0 for none.
        found: u64,
        /// When its activity was scheduled, in Unix milliseconds.
        #[serde(default)]
        scheduled_ms: i64,
    },
    /// An attempt of a task queue with concurrency limits was completed. It began with the call.
    LimitedAttempt {
        /// Empty for none.
        fairness_key: String,
        /// How long it ran before its worker sent the result.
        ran_ms: u64,
        /// The namespace's version, unless it changed meanwhile.
        failover_version: Option<i64>,
    },
    /// That task queue was described after its last workflow had closed.
    SlotsLeft {
        /// Unset if the call failed.
        in_use: Option<u64>,
    },
    /// A request whose effect is not looked up in a history. The call's workflow id is its target.
    Request {
        /// The protobuf package and the name of the RPC.
        rpc: String,
        /// The value that it writes, if a checker reads that back.
        setting: Option<Setting>,
    },
    /// A call of the application behind a gateway, or what that application has seen.
    Effect {
        /// Which.
        effect: Effect,
    },
}

/// A record of the application behind a gateway. A call's name is unique.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Effect {
    /// It made a call, once.
    Called {
        /// The call's name.
        call: String,
    },
    /// Its worker charged the payment that a call has sent.
    Charged {
        /// The call's name.
        call: String,
    },
    /// A call failed, and a cluster that had taken over did not have its workflow.
    Absent {
        /// The call's name.
        call: String,
    },
    /// It read the result of a run.
    Returned {
        /// The result.
        result: String,
    },
}

/// A value that a request writes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Setting {
    /// The kind of object.
    pub kind: SettingKind,
    /// The object's name.
    pub name: String,
    /// The new value, or `None` if the object is removed.
    pub value: Option<String>,
}

/// The kinds of objects whose changes are read back.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SettingKind {
    /// A key of the namespace's data.
    NamespaceData,
    /// A custom search attribute.
    SearchAttribute,
    /// A workflow rule.
    WorkflowRule,
    /// The rate limit of an activity task queue.
    TaskQueueLimit,
    /// A Worker Deployment. Its value is the build ID of its current version.
    CurrentVersion,
    /// A schedule. Its value is its note.
    Schedule,
}

impl Setting {
    /// The value of an object of which only the existence is checked.
    pub const PRESENT: &str = "present";

    /// Describes a write of `value`.
    pub fn new(kind: SettingKind, name: &str, value: &str) -> Self {
        Self {
            value: Some(value.to_owned()),
            ..Self::removed(kind, name)
        }
    }

    /// Describes a removal.
    pub fn removed(kind: SettingKind, name: &str) -> Self {
        Self {
            kind,
            name: name.to_owned(),
            value: None,
        }
    }
}

/// A change of a schedule that starts a workflow each second.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ScheduleOp {
    /// It was created.
    Create,
    /// It was paused.
    Pause,
    /// It was told to go on.
    Unpause,
    /// It was told to make up for moments.
    Backfill {
        /// The first, in seconds since the epoch.
        first: i64,
        /// The last.
        last: i64,
    },
    /// It was deleted.
    Delete,
}

impl ScheduleOp {
    /// A short name for reports.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Create => "creation",
            Self::Pause => "pause",
            Self::Unpause => "end of pause",
            Self::Backfill { .. } => "backfill",
            Self::Delete => "deletion",
        }
    }
}

impl Op {
    /// A short name for reports.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Start => "start",
            Self::Signal { .. } => "signal",
            Self::Cancel { .. } => "cancel",
            Self::Terminate { .. } => "terminate",
            Self::Reset { .. } => "reset",
            Self::Delete => "delete",
            Self::Effect { .. } => "effect",
            Self::Query { .. } => "query",
            Self::Schedule { .. } => "change of schedule",
            Self::AcceptUpdate { .. } => "acceptance of update",
            Self::CompleteUpdate { .. } => "result of update",
            Self::WorkflowTask { .. } => "workflow task",
            Self::Activity { .. } => "activity",
            Self::Heartbeat { .. } => "heartbeat",
            Self::Attempt { .. } | Self::LimitedAttempt { .. } => "attempt",
            Self::SlotsLeft { .. } => "description of slots",
            Self::Request { .. } => "request",
        }
    }
}

/// One call and its end.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Call {
    /// When it ended, in milliseconds of the run.
    pub at_ms: u64,
    /// How long it took.
    pub took_ms: u64,
    /// The cluster whose frontend was called.
    pub cluster: String,
    /// The request.
    #[serde(flatten)]
    pub op: Op,
    /// The workflow.
    pub workflow_id: String,
    /// The run, where the caller knows it.
    pub run_id: String,
    /// The error's code and text; absent when the server acknowledged.
    pub error: Option<String>,
}

impl Call {
    /// Whether the server promised the write.
    pub fn acknowledged(&self) -> bool {
        self.error.is_none()
    }

    /// Whether it asks to delete a run of this id, which may stand for a standalone activity or a
    /// Nexus operation.
    pub fn deletes(&self, workflow_id: &str) -> bool {
        let prefix = match &self.op {
            Op::Delete => "",
            Op::Request { rpc, .. } if rpc.ends_with(".DeleteActivityExecution") => {
                WorkflowId::ACTIVITY_PREFIX
            }
            Op::Request { rpc, .. } if rpc.ends_with(".DeleteNexusOperationExecution") => {
                WorkflowId::OPERATION_PREFIX
            }
            _ => return false,
        };
        workflow_id.strip_prefix(prefix) == Some(&self.workflow_id)
    }

    /// Returns when the request was sent, in milliseconds of the run.
    pub fn sent_ms(&self) -> u64 {
        self.at_ms.saturating_sub(self.took_ms)
    }

    /// The call in a few words.
    pub fn describe(&self) -> String {
        let detail = match &self.op {
            Op::Start | Op::Delete | Op::LimitedAttempt { .. } | Op::SlotsLeft { .. } => {
                String::new()
            }
            Op::Query { signals } => format!(" reporting {signals} signals"),
            Op::Schedule { change } => format!(" ({})", change.name()),
            Op::Signal { name } => format!(" {name:?}"),
            Op::Cancel { reason } | Op::Terminate { reason } => format!(" {reason:?}"),
            Op::Reset { new_run_id } => format!(" to run {new_run_id}"),
            Op::AcceptUpdate { update_id } => format!(" {update_id}"),
            Op::CompleteUpdate { update_id, result } => format!(" {update_id}, {result}"),
            Op::WorkflowTask {
                started_event_id, ..
            } => format!(" started by event {started_event_id}"),
            Op::Activity { activity_id } => format!(" {activity_id}"),
            Op::Heartbeat { number, .. } => format!(" {number}"),
            Op::Attempt { found, .. } => format!(" with heartbeat {found}"),
            Op::Effect { effect } => format!(" ({effect:?})"),
            Op::Request { rpc, .. } => format!(" {}", rpc.rsplit('.').next().unwrap_or(rpc)),
        };
        format!(
            "{}{detail} of {} run {} acknowledged by {} at {:.3} s",
            self.op.name(),
            self.workflow_id,
            if self.run_id.is_empty() {
                "(current)"
            } else {
                &self.run_id
            },
            self.cluster,
            self.at_ms as f64 / 1000.0
        )
    }
}

/// Collects calls; clones share the record.
#[derive(Clone)]
pub struct Oracle {
    clock: RunClock,
    kept: Arc<Mutex<Kept>>,
}

struct Kept {
    calls: Vec<Call>,
    /// The positions in `calls` for which [`is_shed`] held.
    shed: Vec<usize>,
    file: Option<BufWriter<File>>,
}

impl Oracle {
    /// An empty record that is also written to `file`.
    pub fn new(clock: RunClock, file: &Path) -> anyhow::Result<Self> {
        let created =
            File::create(file).with_context(|| format!("cannot create {}", file.display()))?;
        Ok(Self {
            clock,
            kept: Arc::new(Mutex::new(Kept {
                calls: Vec::new(),
                shed: Vec::new(),
                file: Some(BufWriter::new(created)),
            })),
        })
    }

    /// Adds a call that ended now.
    pub fn record(
        &self,
        cluster: &str,
        op: Op,
        workflow_id: &str,
        run_id: &str,
        took: Duration,
        outcome: Result<(), &Status>,
    ) {
        let call = Call {
            at_ms: self.clock.now_ms(),
            took_ms: u64::try_from(took.as_millis()).unwrap_or(u64::MAX),
            cluster: cluster.to_owned(),
            op,
            workflow_id: workflow_id.to_owned(),
            run_id: run_id.to_owned(),
            error: outcome
                .err()
                .map(|s| format!("{:?}: {}", s.code(), s.message())),
        };
        let mut kept = self.kept.lock();
        if let Some(file) = &mut kept.file {
            let line = serde_json::to_string(&call).unwrap_or_default();
            if let Err(error) = writeln!(file, "{line}") {
                tracing::warn!(%error, "cannot write the call log; recording stopped");
                kept.file = None;
            }
        }
        if outcome.is_err_and(is_shed) {
            let position = kept.calls.len();
            kept.shed.push(position);
        }
        kept.calls.push(call);
    }

    /// Withdraws the acknowledgement of calls whose only copy was destroyed. Checkers then treat
    /// their outcome as unknown. The call log on disk keeps the acknowledgement.
    pub fn mark_lost(&self, lost: &[Call]) {
        let mut kept = self.kept.lock();
        for call in kept.calls.iter_mut().filter(|call| lost.contains(call)) {
            call.error = Some("DataLoss: not replicated before the disk was destroyed".to_owned());
        }
    }

    /// How many calls were acknowledged, and how many were not.
    pub fn counts(&self) -> (usize, usize) {
        let kept = self.kept.lock();
        let acknowledged = kept.calls.iter().filter(|c| c.acknowledged()).count();
        (acknowledged, kept.calls.len() - acknowledged)
    }

    /// All calls so far, in order of their ends.
    pub fn calls(&self) -> Vec<Call> {
        self.kept.lock().calls.clone()
    }

    /// The calls that a server rejected because of a limit that all namespaces share.
    pub(crate) fn shed_calls(&self) -> Vec<Call> {
        let kept = self.kept.lock();
        kept.shed.iter().map(|&at| kept.calls[at].clone()).collect()
    }

    /// Writes out what is buffered.
    pub fn flush(&self) -> anyhow::Result<()> {
        if let Some(file) = &mut self.kept.lock().file {
            file.flush().context("cannot write the call log")?;
        }
        Ok(())
    }
}

fn is_shed(status: &Status) -> bool {
    let scope = status.metadata().get("x-resource-exhausted-scope");
    match status.code() {
        Code::ResourceExhausted => scope.is_some_and(|scope| scope == "System"),
        // A host whose commits take too long returns no scope.
        Code::Unavailable => status
            .message()
            .contains("the database is not accepting writes"),
        _ => false,
    }
}

/// Whether an error leaves a call worth repeating with the same request id.
pub fn repeatable(status: &Status) -> bool {
    matches!(
        status.code(),
        Code::Unavailable
            | Code::DeadlineExceeded
            | Code::Cancelled
            | Code::Unknown
            | Code::Internal
            | Code::ResourceExhausted
            | Code::Aborted
            // A standby that does not forward; the namespace may be about to move here.
            | Code::FailedPrecondition
    )
}
