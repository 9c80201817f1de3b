"""Compares the server's ledger with the clients' record, the workers' record and the histories.

The checker does no I/O. An entry is one element of `entries` in `meridian ledger show --output json`.
"""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from temporalio.api.enums.v1 import EventType, TimeoutType, WorkflowTaskFailedCause
from temporalio.api.history.v1 import HistoryEvent

from scenarios.trial.checker import Call, History, Violation, decode

Entry = Mapping[str, Any]

CONFLICT_REASON = "Terminate Workflow Due To Version Conflict."
REPEATED = ("activity_ran_twice", "activity_may_run_twice")
LOCAL_ACTIVITY_EVENTS = ("marker_recorded", "workflow_task_scheduled")
REQUEST_EVENTS = ("workflow_execution_signaled", "workflow_execution_update_accepted", "workflow_execution_update_admitted")


@dataclass(frozen=True)
class Execution:
    """One start of an activity or local activity, as its worker recorded it."""

    kind: str
    workflow_id: str
    key: str
    run_id: str
    activity_id: str

    @staticmethod
    def parse(line: str) -> Execution:
        name, run_id, activity_id = line.split()
        kind, workflow_id, key = name.split(":")
        return Execution(kind, workflow_id, key, run_id, activity_id)


@dataclass(frozen=True)
class Histories:
    """The final histories. A missing run has an empty history."""

    # The current run of each workflow id.
    current: Mapping[str, History]
    # The runs that a call or an entry names, by run id.
    runs: Mapping[str, History]


def check_calls(entries: Sequence[Entry], calls: Sequence[Call], histories: Histories, old_version: int, commanded: float) -> list[Violation]:
    """Each acknowledged request must be in a history once, or be listed. The old cluster acknowledged the calls before `commanded`."""
    violations = []
    for call in calls:
        if call.acknowledged is None or call.method == "query":
            continue
        own = [entry for entry in entries if entry["workflow_id"] == call.workflow_id and _records(entry, call)]
        if call.method == "start":
            history = histories.runs.get(call.response, [])
            events = [] if _has_lost(history) else list(history[:1])
        else:
            request_id, update_id = (call.request_id, "") if call.method == "signal" else ("", call.argument)
            events = _find_request(histories.current.get(call.workflow_id, []), request_id, update_id)
        name = f"{call.method} {call.argument}"
        if len(events) > 1:
            violations.append(Violation("duplicate-write", call.workflow_id, f"{name} is in the events {[e.event_id for e in events]}"))
        elif not own and not events:
            violations.append(Violation("unlisted-write", call.workflow_id, f"{name} is neither in the history nor in the ledger"))
        elif not own and call.acknowledged < commanded and events[0].version > old_version:
            violations.append(Violation("unlisted-write", call.workflow_id, f"{name} was reapplied, but has no entry"))
    return violations


def _records(entry: Entry, call: Call) -> bool:
    if call.method == "start":
        return bool(entry["event_type"] == "workflow_execution_started" and entry["run_id"] == call.response)
    is_same = entry["request_id"] == call.request_id if call.method == "signal" else entry["update_id"] == call.argument
    return entry["event_type"] in REQUEST_EVENTS and is_same


def _find_request(history: History, request_id: str, update_id: str) -> list[HistoryEvent]:
    """Returns one event for each delivery of a signal or update."""
    if update_id:
        admitted = [e for e in history if e.workflow_execution_update_admitted_event_attributes.request.meta.update_id == update_id]
        accepted = [e for e in history if e.workflow_execution_update_accepted_event_attributes.protocol_instance_id == update_id]
        # An acceptance without a request belongs to an admission.
        return admitted + [e for e in accepted if not admitted or e.workflow_execution_update_accepted_event_attributes.HasField("accepted_request")]
    return [e for e in history if request_id and e.workflow_execution_signaled_event_attributes.request_id == request_id]


def _has_lost(history: History) -> bool:
    return bool(history) and history[-1].workflow_execution_terminated_event_attributes.reason == CONFLICT_REASON


def check_dispositions(entries: Sequence[Entry], histories: Histories) -> list[Violation]:
    return [
        Violation("wrong-disposition", entry["workflow_id"], f"{entry['event_type']} {entry['event_id']} is {entry['disposition']}, but {fault}")
        for entry in entries
        if (fault := _contradict(entry, histories))
    ]


def _contradict(entry: Entry, histories: Histories) -> str | None:
    history = histories.runs.get(entry["run_id"], [])
    own = (entry["event_id"], entry["version"], f"EVENT_TYPE_{entry['event_type'].upper()}")
    survives = not _has_lost(history) and any((e.event_id, e.version, EventType.Name(e.event_type)) == own for e in history)
    is_request = entry["event_type"] in REQUEST_EVENTS
    request = (entry["request_id"], entry["update_id"]) if is_request else ("", "")
    copies = _find_request(histories.current.get(entry["workflow_id"], []), *request)
    match entry["disposition"]:
        case "kept":
            return None if survives else "it is in no surviving history"
        case "reapplied" if entry["reapplied_event_id"] is None:
            return None if copies else "the current run does not have the request"
        case "reapplied":
            target = histories.runs.get(entry["reapplied_run_id"], [])
            is_named = any(e.event_id == entry["reapplied_event_id"] for e in _find_request(target, *request))
            return None if is_named and not _has_lost(target) else "the named event is not its surviving copy"
        case "superseded" | "discarded" if survives or copies:
            return "it is in a surviving history"
        case "superseded" if is_request:
            return "a workflow cannot repeat a caller's request"
        case "superseded" | "discarded":
            return None
    return "the ledger is complete"


def find_repeats(executions: Sequence[Execution], histories: Histories) -> list[list[Execution]]:
    """Groups the executions of each activity that ran more often than the retries in its history explain."""
    groups = defaultdict(list)
    for execution in executions:
        groups[execution.kind, execution.workflow_id, execution.key].append(execution)
    return [group for group in groups.values() if len(group) > 1 and not _is_retried(group, histories.current.get(group[0].workflow_id, []))]


def _is_retried(group: Sequence[Execution], history: History) -> bool:
    first = group[0]
    if len({execution.run_id for execution in group}) > 1:
        return False
    if first.kind == "local":
        return any(map(_is_ordinary_task_failure, history))
    for event in history:
        if event.event_type == EventType.EVENT_TYPE_ACTIVITY_TASK_STARTED:
            started = event.activity_task_started_event_attributes
            scheduled = history[started.scheduled_event_id - 1].activity_task_scheduled_event_attributes
            if (scheduled.activity_type.name, decode(scheduled.input)) == (first.kind, first.key):
                return len(group) <= started.attempt
    return False


def _is_ordinary_task_failure(event: HistoryEvent) -> bool:
    if event.event_type == EventType.EVENT_TYPE_WORKFLOW_TASK_FAILED:
        return event.workflow_task_failed_event_attributes.cause != WorkflowTaskFailedCause.WORKFLOW_TASK_FAILED_CAUSE_FAILOVER_CLOSE_COMMAND
    return event.workflow_task_timed_out_event_attributes.timeout_type == TimeoutType.TIMEOUT_TYPE_START_TO_CLOSE


def check_repeats(entries: Sequence[Entry], repeats: Sequence[Sequence[Execution]]) -> Iterator[Violation]:
    for group in repeats:
        if not any(_is_listed(execution, entries) for execution in group) and not _is_replicated_child(group, entries):
            first = group[0]
            yield Violation("unlisted-repeat", first.workflow_id, f"{first.kind}:{first.key} ran {len(group)} times, but is not listed")


def _is_listed(execution: Execution, entries: Sequence[Entry]) -> bool:
    own = [entry for entry in entries if entry["run_id"] == execution.run_id and entry["side_effect"] in REPEATED]
    # The server does not know the id of a local activity.
    if execution.kind == "local":
        return any(entry["event_type"] in LOCAL_ACTIVITY_EVENTS for entry in own)
    return any(entry["name"] == execution.activity_id for entry in own)


def _is_replicated_child(group: Sequence[Execution], entries: Sequence[Entry]) -> bool:
    """A child's activity can replicate before its parent's events. The ledger then names only the child."""
    child = group[0].workflow_id
    is_named = any(entry["side_effect"] == "call_may_repeat" and entry["name"] == child for entry in entries)
    return is_named and not any(entry["workflow_id"] == child and entry["event_type"].startswith("activity_task") for entry in entries)


def check_restored(report: Mapping[str, Any], operation_id: str) -> list[Violation]:
    """A restored database has forgotten writes, so no ledger can be complete."""
    states = [failover["state"] for failover in report["failovers"] if failover["operation_id"] == operation_id]
    if report["is_complete"] or "complete" in states:
        return [Violation("false-completeness", operation_id, "the ledger claims to be complete after a restore")]
    return []
