"""Judges each response that a stock client received by the client's own record of its calls."""

from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

# The writes that a response must show. An update can run before a signal of the same workflow task.
VISIBLE_WRITES = {"update": ["update"], "query": ["signal", "update"], "result": ["signal", "update"]}
LAST_EVENTS = ["workflowExecutionCompletedEventAttributes", "workflowExecutionContinuedAsNewEventAttributes"]


@dataclass
class StockCall:
    """Each write to a workflow has its own argument. The times are Unix times, like those in the logs."""

    method: str
    argument: str
    sent: float
    ended: float | None = None
    value: Any = None
    error: str | None = None
    # The name of the gRPC status, if the method "rpc" has failed.
    code: str | None = None


def check_call(call: StockCall, record: list[StockCall]) -> Iterator[str]:
    """Yields the violations of a call that has just ended.

    `record` has the workflow's calls so far. Except for the wait for the result, they are sequential.
    """
    assert call.ended is not None
    if call.error is not None:
        yield f"{call.method} failed after {call.ended - call.sent:.1f} s: {call.error}"
        return
    for method in VISIBLE_WRITES.get(call.method, []):
        applied = Counter(call.value[f"{method}s"])
        for write in (write for write in record if write.method == method):
            count = applied.pop(write.argument, 0)
            if count > 1:
                yield f"{method} {write.argument} was applied {count} times"
            if count == 0 and write.ended is not None and write.error is None:
                yield f"{method} {write.argument} was acknowledged, but is missing from the {call.method}"
        for argument in applied:
            yield f"{method} {argument} was applied, but never sent"


def check_history(events: list[dict[str, Any]]) -> Iterator[str]:
    """Yields the violations of the events that a client has read by following a run to its end."""
    ids = [int(event["eventId"]) for event in events]
    if ids != list(range(1, len(ids) + 1)):
        yield f"the history's reader received the events {ids}"
    if not events or not any(key in events[-1] for key in LAST_EVENTS):
        yield "the history's reader ended before the run did"
