"""Judges each response that a stock client received by the client's own record of its calls."""

from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

# The writes that a response must show. An update can run before a signal of the same workflow task.
VISIBLE_WRITES = {"update": ["update"], "query": ["signal", "update"], "result": ["signal", "update"]}


@dataclass
class StockCall:
    """Each write to a workflow has its own argument. The times are Unix times, like those in the logs."""

    method: str
    argument: str
    sent: float
    ended: float | None = None
    value: Any = None
    error: str | None = None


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
