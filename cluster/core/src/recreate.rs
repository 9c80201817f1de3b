//! Makes a new run from the events of one that was ended or deleted by mistake.
//!
//! To workers and other clusters, the new run is a reset of the old one. Unlike a reset, it can
//! continue after any event, and it shares no stored history, because the old run may be gone.

use std::{collections::BTreeMap, time::Duration};

use proto_ids::{EventId, RunId, RunKey, Timestamp};
use proto_messages::{
    temporal::api::history::v1::{ActivityTaskStartedEventAttributes, HistoryEvent},
    time::{duration_from_proto, duration_to_proto, to_proto},
};

use crate::{
    BranchToken, DecisionContext, EventBatch, MutableState, NewRun, Refusal, Reset, Task, TaskKind,
    component::activity,
    decision::Decision,
    event::Attributes,
    reset::{reapply, reset_failure, write_reset_event},
};

/// The input of [`MutableState::recreate`].
#[derive(Clone, Debug, Default)]
pub struct Recreation {
    /// The run that was ended or deleted.
    pub old_key: RunKey,
    /// The id of the new run.
    pub new_run_id: RunId,
    /// The history of the new run. If it closes the run, nothing is added.
    pub kept: Vec<EventBatch>,
    /// The old run's later events. Requests and the results of activities, children and Nexus
    /// operations are reapplied.
    pub later: Vec<HistoryEvent>,
    /// For the event that records the reset.
    pub reason: String,
    /// The operator.
    pub identity: String,
}

impl MutableState {
    /// Returns the new run with its whole history. Its tasks only replicate the added events.
    pub fn recreate(wanted: Recreation, ctx: &DecisionContext<'_>) -> Result<NewRun, Refusal> {
        let Recreation {
            old_key,
            new_run_id,
            mut kept,
            later,
            reason,
            identity,
        } = wanted;
        let key = RunKey {
            run_id: new_run_id.clone(),
            ..old_key
        };
        let branch = BranchToken {
            tree_id: new_run_id.to_string(),
            branch_id: ctx.seed.uuid(0),
            ancestors: Vec::new(),
        };
        let mut run = Self::empty(key.clone(), branch.clone());
        for batch in &kept {
            run.apply(batch, ctx.limits).map_err(Refusal::Corrupt)?;
        }
        if !run.has_worker() || ctx.version < run.last_version() {
            let text = "it is no workflow, or its events have a later failover version";
            return Err(Refusal::Invalid(text.to_owned()));
        }
        if !run.is_running() {
            return Ok(NewRun {
                mutable_state: run,
                events: kept,
                tasks: Vec::new(),
            });
        }
        let reset = Reset {
            new_run_id,
            reason,
            identity,
            ..Reset::default()
        };
        let transition = if run.execution_info.first_workflow_task_scheduled {
            let mut decision = Decision::new(&mut run, ctx);
            write_reset_event(&mut decision, &kept, &old_key.run_id, &reset)?;
            reapply_all(&mut decision, later, &reset)?;
            activity::fail_started(&mut decision, |details| {
                reset_failure(&reset.reason, details)
            })?;
            activity::end_canceled(&mut decision)?;
            decision.schedule_workflow_task()?;
            decision.finish()
        } else {
            // A reset would end the delay of a start, or the wait for a cron schedule.
            let delay = run.start.execution_time.since(run.own_time(ctx.now));
            run = Self::empty(key, branch);
            let mut decision = Decision::new(&mut run, ctx);
            start_again(&mut decision, std::mem::take(&mut kept), ctx.now, delay)?;
            reapply_all(&mut decision, later, &reset)?;
            if delay.is_zero() && !decision.ms.is_paused() {
                decision.add_workflow_task_scheduled_event()?;
            }
            decision.finish()
        };
        run.assert_invariants("after a recreation");
        kept.extend(transition.events);
        let sends_events = |task: &Task| matches!(task.kind, TaskKind::ReplicateHistory { .. });
        Ok(NewRun {
            mutable_state: run,
            events: kept,
            tasks: transition.tasks.into_iter().filter(sends_events).collect(),
        })
    }
}

/// Writes the events of a run that no worker has seen as new ones.
fn start_again(
    decision: &mut Decision<'_>,
    batches: Vec<EventBatch>,
    now: Timestamp,
    delay: Duration,
) -> Result<(), Refusal> {
    for old in batches.into_iter().flat_map(|batch| batch.events) {
        let Some(mut attributes) = old.attributes else {
            continue;
        };
        if let Attributes::WorkflowExecutionStartedEventAttributes(a) = &mut attributes {
            a.original_execution_run_id = decision.ms.key.run_id.to_string();
            a.first_workflow_task_backoff = Some(duration_to_proto(delay));
            if let Some(expiration) = &mut a.workflow_execution_expiration_time {
                let timeout = duration_from_proto(a.workflow_execution_timeout.as_ref());
                *expiration = to_proto(now.plus(timeout));
            }
        }
        decision.write_event(HistoryEvent {
            links: old.links,
            user_metadata: old.user_metadata,
            worker_may_ignore: old.worker_may_ignore,
            ..decision.event(attributes)
        })?;
    }
    Ok(())
}

fn reapply_all(
    decision: &mut Decision<'_>,
    events: Vec<HistoryEvent>,
    reset: &Reset,
) -> Result<(), Refusal> {
    let mut starts = BTreeMap::<i64, ActivityTaskStartedEventAttributes>::new();
    for mut event in events {
        let (scheduled, started) = match &mut event.attributes {
            Some(Attributes::ActivityTaskStartedEventAttributes(a)) => {
                starts.insert(a.scheduled_event_id, a.clone());
                continue;
            }
            Some(Attributes::ActivityTaskCompletedEventAttributes(a)) => {
                (a.scheduled_event_id, &mut a.started_event_id)
            }
            Some(Attributes::ActivityTaskFailedEventAttributes(a)) => {
                (a.scheduled_event_id, &mut a.started_event_id)
            }
            _ => {
                reapply(decision, event, true, reset)?;
                continue;
            }
        };
        let Some(activity) = decision.ms.activities.get(&EventId::new(scheduled)) else {
            continue;
        };
        *started = match starts.remove(&scheduled) {
            _ if activity.started_event_id != EventId::default() => activity.started_event_id,
            Some(start) => decision.write(Attributes::ActivityTaskStartedEventAttributes(start))?,
            None => continue,
        }
        .get();
        if let Some(result) = event.attributes {
            decision.write(result)?;
        }
    }
    Ok(())
}
