"""The clients' record of their writes, and what follows from it. Times are Unix times."""

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from itertools import pairwise

# The clients write several times a second, so a longer gap means that they could not.
GAP_SECONDS_MAX = 1


@dataclass
class Write:
    """A signal, with a key of its own."""

    workflow_id: str
    key: str
    sent: float
    acknowledged: float | None = None
    error: str | None = None


def gaps(times: Iterable[float | None], began: float, ended: float) -> list[float]:
    """Returns the lengths of the parts into which the times divide a period."""
    inside = sorted(time for time in times if time is not None and began < time < ended)
    return [later - earlier for earlier, later in pairwise([began, *inside, ended])]


def longest_pause(writes: list[Write], began: float, ended: float) -> float:
    """Judges each workflow alone, because writes to working shards would hide a dead one."""
    workflow_ids = {write.workflow_id for write in writes}
    return max(max(gaps((write.acknowledged for write in writes if write.workflow_id == one), began, ended)) for one in workflow_ids)


def writable_share(writes: list[Write], began: float, ended: float) -> float:
    lengths = gaps((write.acknowledged for write in writes), began, ended)
    return sum(length for length in lengths if length <= GAP_SECONDS_MAX) / (ended - began)


def check_results(writes: list[Write], results: Mapping[str, list[str]]) -> Iterator[str]:
    """Yields the violations. `results` has the keys that each workflow returned."""
    applied = Counter((workflow_id, key) for workflow_id, keys in results.items() for key in keys)
    for write in writes:
        count = applied[write.workflow_id, write.key]
        if count == 0 and write.acknowledged is not None:
            yield f"{write.workflow_id} lost the acknowledged signal {write.key}"
        if count > 1:
            yield f"{write.workflow_id} received signal {write.key} {count} times"
