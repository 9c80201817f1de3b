//! CancelTimer: a timer that fired into the buffer is cancelled all the same, and its event taken back.

use proto_messages::temporal::api::{
    command::v1::CancelTimerCommandAttributes,
    enums::v1::WorkflowTaskFailedCause as Cause,
    history::v1::{HistoryEvent, TimerCanceledEventAttributes},
};

use crate::{
    Refusal,
    command::{Check, CommandError, Write},
    event::Attributes,
};

const BAD: Cause = Cause::BadCancelTimerAttributes;

pub(super) fn check<'a>(
    a: &'a CancelTimerCommandAttributes,
    cx: &mut Check<'a>,
) -> Result<(), CommandError> {
    if a.timer_id.is_empty() {
        return Err(CommandError::new(
            BAD,
            "TimerId is not set on CancelTimerCommand.",
        ));
    }
    cx.length(BAD, "TimerId", &a.timer_id)?;
    if !has_timer(cx, &a.timer_id) {
        let touched = cx.timer.timers.contains_key(a.timer_id.as_str());
        if touched || fired(&cx.ms.buffered, &a.timer_id).is_none() {
            return Err(CommandError::new(
                BAD,
                format!("timer {} is not running.", a.timer_id),
            ));
        }
        cx.buffered_taken += 1;
    }
    cx.timer.timers.insert(&a.timer_id, false);
    Ok(())
}

/// Whether a timer runs, after the commands so far.
pub(super) fn has_timer(cx: &Check<'_>, timer_id: &str) -> bool {
    match cx.timer.timers.get(timer_id) {
        Some(running) => *running,
        None => cx.ms.timers.contains_key(timer_id),
    }
}

/// Where in the buffer a timer's firing waits.
pub(super) fn fired(buffered: &[HistoryEvent], timer_id: &str) -> Option<usize> {
    buffered.iter().position(|e| {
        matches!(&e.attributes,
            Some(Attributes::TimerFiredEventAttributes(a)) if a.timer_id == timer_id)
    })
}

pub(super) fn write(
    a: CancelTimerCommandAttributes,
    cx: &mut Write<'_, '_>,
) -> Result<(), Refusal> {
    let ms = &mut *cx.decision.ms;
    let started_event_id = match ms.timers.get(&a.timer_id) {
        Some(timer) => timer.started_event_id.get(),
        None => {
            let taken = fired(&ms.buffered, &a.timer_id);
            let taken = taken.map(|index| cx.decision.take_back_buffered(index));
            match taken.and_then(|e| e.attributes) {
                Some(Attributes::TimerFiredEventAttributes(a)) => a.started_event_id,
                _ => 0,
            }
        }
    };
    cx.write(Attributes::TimerCanceledEventAttributes(
        TimerCanceledEventAttributes {
            timer_id: a.timer_id,
            started_event_id,
            workflow_task_completed_event_id: cx.completed,
            identity: cx.identity.to_owned(),
        },
    ))
    .map(|_| ())
}
