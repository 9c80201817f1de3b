"""The state that format 3 adds.

The parts of earlier formats also write its digests, checksums, callback keys and settings stamps.
"""

from scenarios.frozen.multi_cluster import register, wait_until_active
from scenarios.frozen.sample import Sample
from scenarios.frozen.server import wait_until


def deleted_namespace(sample: Sample) -> None:
    """Writes the tombstone of a global namespace in both clusters. The test reuses its name."""
    west, east = sample.west, sample.east
    selector = {"namespace": "retired"}
    register(west, "retired", "west")
    wait_until_active(east, "retired", "west")
    west.call("DeleteNamespace", selector)
    wait_until("the deletion", lambda: "retired" not in str(east.call("ListNamespaces", {})))
    for name in ("west", "east"):
        step = {"on": name, "call": "DescribeNamespace", "request": selector}
        sample.stored.append({**step, "error": "NotFound"})
    command = "namespace register --namespace retired --clusters west,east"
    sample.work.append({"on": "west", "command": command})
    sample.finished.append({"on": "east", "read": "DescribeNamespace", "request": selector})


def verification(sample: Sample) -> None:
    """Writes a verification result. The test checks the stored digests and checksums."""
    command = "verify --namespace remote --full"
    wait_until("a verification result", lambda: sample.east.command(command))
    sample.work.append({"on": "west", "command": command})
