"""Recomputes each account's state from its history, and compares it with what the application saw.

The checker does no I/O and shares no code with the workers.
"""

import json
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from temporalio.api.common.v1 import Payloads
from temporalio.api.enums.v1 import EventType, WorkflowTaskFailedCause
from temporalio.api.history.v1 import HistoryEvent

History = Sequence[HistoryEvent]
State = dict[str, list[str]]

CHILD_FAILED = "child failed"
CLOSE = "close:"


@dataclass
class Call:
    """One request of a client. Times are monotonic seconds; `acknowledged` is None without a response.

    The response to a start is its run id.
    """

    workflow_id: str
    method: str
    argument: Any
    sent: float
    acknowledged: float | None = None
    response: Any = None
    error: str | None = None
    request_id: str = ""


@dataclass(frozen=True)
class Violation:
    kind: str
    workflow_id: str
    detail: str


@dataclass
class Recomputed:
    """What a history implies."""

    state: State = field(default_factory=lambda: {"signals": [], "updates": [], "results": []})
    # The workflow's input, followed by its signals.
    operations: list[str] = field(default_factory=list)

    def work(self) -> list[str]:
        """Returns the operations that must each yield one result, in order."""
        return [operation for operation in until_close(self.operations) if not operation.startswith(("note:", CLOSE))]


def until_close(operations: list[str]) -> list[str]:
    return operations[: operations.index(CLOSE) + 1] if CLOSE in operations else operations


def decode(payloads: Payloads) -> Any:
    return json.loads(payloads.payloads[0].data)


def recompute(history: History) -> Recomputed:
    found = Recomputed()
    signals, updates, results = (found.state[name] for name in ("signals", "updates", "results"))
    for event in history:
        match event.event_type:
            case EventType.EVENT_TYPE_WORKFLOW_EXECUTION_STARTED:
                found.operations += decode(event.workflow_execution_started_event_attributes.input)
            case EventType.EVENT_TYPE_WORKFLOW_EXECUTION_SIGNALED:
                signals.append(decode(event.workflow_execution_signaled_event_attributes.input))
                found.operations.append(signals[-1])
            case EventType.EVENT_TYPE_WORKFLOW_EXECUTION_UPDATE_ACCEPTED:
                updates.append(_update_key(history, event))
            case EventType.EVENT_TYPE_ACTIVITY_TASK_COMPLETED:
                results.append(decode(event.activity_task_completed_event_attributes.result))
            case EventType.EVENT_TYPE_MARKER_RECORDED:
                # Every SDK stores a local activity's result under this key.
                details = event.marker_recorded_event_attributes.details
                if "result" in details and details["result"].payloads:
                    results.append(decode(details["result"]))
            case EventType.EVENT_TYPE_CHILD_WORKFLOW_EXECUTION_COMPLETED:
                results += decode(event.child_workflow_execution_completed_event_attributes.result)["results"]
            # The lost branch's child can return with the same workflow id.
            case EventType.EVENT_TYPE_START_CHILD_WORKFLOW_EXECUTION_FAILED | EventType.EVENT_TYPE_CHILD_WORKFLOW_EXECUTION_TERMINATED:
                results.append(CHILD_FAILED)
    return found


def _update_key(history: History, event: HistoryEvent) -> str:
    accepted = event.workflow_execution_update_accepted_event_attributes
    request = accepted.accepted_request
    if not request.input.args.payloads:
        # A reapplied update has its request in the event that admitted it.
        admitted = (other.workflow_execution_update_admitted_event_attributes.request for other in history)
        request = next(other for other in admitted if other.meta.update_id == accepted.protocol_instance_id)
    return str(decode(request.input.args))


def is_idle(history: History) -> bool:
    """True if the workflow has processed all of its events and waits for a signal."""
    found = recompute(history)
    return len(found.state["results"]) >= len(found.work()) and history[-1].event_type in (
        EventType.EVENT_TYPE_WORKFLOW_TASK_COMPLETED,
        EventType.EVENT_TYPE_MARKER_RECORDED,
        EventType.EVENT_TYPE_WORKFLOW_EXECUTION_UPDATE_COMPLETED,
    )


def count_lost_events(before: History, final: History) -> int:
    """Counts the events of `before` that are not on the final branch."""
    kept = {(event.event_id, event.version, event.event_time.ToNanoseconds()) for event in final}
    return sum((event.event_id, event.version, event.event_time.ToNanoseconds()) not in kept for event in before)


def check(histories: Mapping[str, History], calls: Sequence[Call], failed_over: float) -> list[Violation]:
    """Checks the final histories, and the calls sent after `failed_over`. Earlier calls may be lost."""
    violations = []
    for workflow_id, history in histories.items():
        own = [call for call in calls if call.workflow_id == workflow_id and call.sent >= failed_over and call.acknowledged]
        if history:
            found = [*_check_results(workflow_id, history), *_check_outcome(history), *_check_calls(history, own)]
        else:
            found = [("lost-write", f"{call.method} was acknowledged, but the workflow is missing") for call in own]
        violations += [Violation(kind, workflow_id, detail) for kind, detail in found]
    return violations


def _check_results(workflow_id: str, history: History) -> Iterator[tuple[str, str]]:
    """Each activity, local activity and child returns its own name, so a result shows its origin."""
    for event in history:
        if event.event_type == EventType.EVENT_TYPE_ACTIVITY_TASK_COMPLETED:
            completed = event.activity_task_completed_event_attributes
            scheduled = history[completed.scheduled_event_id - 1].activity_task_scheduled_event_attributes
            name = f"{scheduled.activity_type.name}:{workflow_id}:{decode(scheduled.input)}"
            if not (result := decode(completed.result)).startswith(f"{name}:"):
                yield "foreign-result", f"activity {name} completed with {result} in event {event.event_id}"
                return
    found = recompute(history)
    for operation, result in zip(found.work(), found.state["results"], strict=False):
        kind, key = operation.split(":")
        expected = (f"charge:{workflow_id}.{key}:{key}:", CHILD_FAILED) if kind == "child" else f"{kind}:{workflow_id}:{key}:"
        if not result.startswith(expected):
            yield "wrong-command", f"the next operation was {operation}, but the history has the result {result}"
            return


def _check_outcome(history: History) -> Iterator[tuple[str, str]]:
    for event in history:
        failed = event.workflow_task_failed_event_attributes
        if failed.cause == WorkflowTaskFailedCause.WORKFLOW_TASK_FAILED_CAUSE_NON_DETERMINISTIC_ERROR:
            yield "non-determinism", f"event {event.event_id}: {failed.failure.message}"
            break
    last = history[-1]
    if last.event_type != EventType.EVENT_TYPE_WORKFLOW_EXECUTION_COMPLETED:
        yield "not-completed", f"the history ends with event {last.event_id}, {EventType.Name(last.event_type)}"
        return
    found = recompute(history)
    result = decode(last.workflow_execution_completed_event_attributes.result)
    if _at_close(result) != _at_close(found.state):
        yield "wrong-result", f"returned {result}, but the history implies {found.state}"
    elif len(found.work()) != len(found.state["results"]):
        yield "wrong-command", f"the operations {found.work()} have the results {found.state['results']}"


def _at_close(state: State) -> State:
    """SDKs differ in whether a handler sees a signal that follows the close in the same task."""
    return {**state, "signals": until_close(state["signals"])}


def _check_calls(history: History, calls: Sequence[Call]) -> Iterator[tuple[str, str]]:
    final = recompute(history).state
    lists = {"signal": "signals", "update": "updates"}
    writes = [call for call in calls if call.method in lists]
    for write in writes:
        if write.argument not in final[lists[write.method]]:
            yield "lost-write", f"{write.method} {write.argument} was acknowledged, but is not in the history"
    for call in calls:
        if call.method not in ("query", "update"):
            continue
        kind, seen = f"wrong-{call.method}", call.response
        # A workflow only appends, so each state that it has had is a prefix of the final state.
        if any(seen[name] != values[: len(seen[name])] for name, values in final.items()):
            yield kind, f"returned {seen}, which is not a prefix of the history's {final}"
        elif call.method == "update" and seen["updates"][-1:] != [call.argument]:
            yield kind, f"update {call.argument} returned the result of another update: {seen}"
        elif call.method == "query":
            earlier = (write for write in writes if write.acknowledged and write.acknowledged < call.sent)
            if missing := [write.argument for write in earlier if write.argument not in seen[lists[write.method]]]:
                yield kind, f"returned {seen}, without the acknowledged {missing}"
