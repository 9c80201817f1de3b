"""Checks that a failover did not harm a running workflow whose worker lived. It does no I/O."""

from temporalio.api.enums.v1 import EventType, TimeoutType, WorkflowTaskFailedCause
from temporalio.api.history.v1 import HistoryEvent

from scenarios.trial.checker import History, Violation

# The server reschedules these workflow tasks immediately.
HARMLESS_TASK_FAILURES = {
    WorkflowTaskFailedCause.WORKFLOW_TASK_FAILED_CAUSE_FAILOVER_CLOSE_COMMAND,
    WorkflowTaskFailedCause.WORKFLOW_TASK_FAILED_CAUSE_UNHANDLED_COMMAND,
}


def find_progress(history: History, progress_event: EventType.ValueType, since: float) -> float | None:
    """Returns the Unix time of the first event of this type from `since` on."""
    times = (event.event_time.ToMicroseconds() / 1e6 for event in history if event.event_type == progress_event)
    return next((time for time in times if time >= since), None)


def check_wait(workflow_id: str, history: History, *, is_worker_lost: bool = False) -> list[Violation]:
    """Checks a final history, and reports only the first harm, which causes the later ones."""
    if not history:
        return [Violation("lost-write", workflow_id, "the workflow is missing")]
    for event in history:
        if is_worker_lost and "did not reconnect" in event.activity_task_started_event_attributes.last_failure.message:
            continue
        if kind := _classify_harm(event):
            return [Violation(kind, workflow_id, _describe(event))]
    if history[-1].event_type != EventType.EVENT_TYPE_WORKFLOW_EXECUTION_COMPLETED:
        return [Violation("stuck", workflow_id, f"it did not complete after the heal; its history ends with {_describe(history[-1])}")]
    return []


def _classify_harm(event: HistoryEvent) -> str | None:
    if event.workflow_task_failed_event_attributes.cause in HARMLESS_TASK_FAILURES:
        return None
    # A sticky queue's timeout can elapse during the outage. The recovery time includes it.
    if event.workflow_task_timed_out_event_attributes.timeout_type == TimeoutType.TIMEOUT_TYPE_SCHEDULE_TO_START:
        return None
    name = EventType.Name(event.event_type)
    # An attempt that is retried leaves no event of its own.
    if name.endswith("_TIMED_OUT") or event.activity_task_started_event_attributes.last_failure.HasField("timeout_failure_info"):
        return "timed-out"
    if name.endswith(("_FAILED", "_TERMINATED", "_CANCELED")):
        return "failed"
    return None


def _describe(event: HistoryEvent) -> str:
    name = EventType.Name(event.event_type).removeprefix("EVENT_TYPE_")
    return f"event {event.event_id}, {name}, at failover version {event.version}"
