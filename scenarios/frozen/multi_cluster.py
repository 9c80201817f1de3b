"""The state of namespaces and replication that every release can store.

| namespace | kind |
| --- | --- |
| `orders` | global, active in west |
| `remote` | global, active in east |
| `local` | only in west |
| `clash` | global; east has a local namespace of that name, so its tasks become dead letters |
"""

import asyncio
import time
from functools import partial

from scenarios.frozen.format1 import STARTED, delete
from scenarios.frozen.sample import NEVER, Sample, Workflow, event
from scenarios.frozen.server import SampleCluster, wait_until
from scenarios.harness.cluster import Json
from scenarios.harness.pair import Pair


def register(cluster: SampleCluster, name: str, active: str = "") -> None:
    """Registers a namespace, which is global if it has an active cluster."""
    request: Json = {
        "namespace": name,
        "workflowExecutionRetentionPeriod": NEVER,
        "data": {"team": "shop"},
    }
    if active:
        clusters = [{"clusterName": "west"}, {"clusterName": "east"}]
        request |= {"isGlobalNamespace": True, "activeClusterName": active, "clusters": clusters}
    cluster.call("RegisterNamespace", request)


def failover_request(namespace: str, to: str) -> Json:
    """Returns the UpdateNamespace request of a forced failover."""
    return {"namespace": namespace, "replicationConfig": {"activeClusterName": to}}


def wait_until_active(cluster: SampleCluster, namespace: str, active: str) -> None:
    """Waits until all services of the cluster see the namespace active in `active`."""

    def active_cluster() -> object:
        return cluster.call("DescribeNamespace", {"namespace": namespace})["replicationConfig"][
            "activeClusterName"
        ]

    wait_until(f"namespace {namespace} in {cluster.name}", lambda: active_cluster() == active)
    time.sleep(1)


def wait_until_replicated(workflow: Workflow) -> None:
    """Waits until both clusters have the same events."""
    west, east = workflow.sample.west, workflow.sample.east
    wait_until(
        f"replication of {workflow.name}", lambda: workflow.history(west) == workflow.history(east)
    )


def connect(sample: Sample) -> None:
    """Connects the clusters and registers the namespaces."""
    asyncio.run(Pair(sample.west, sample.east).connect_clusters())
    register(sample.west, "local")
    for name, active in (("orders", "west"), ("remote", "east")):
        register(sample.west, name, active)
        wait_until_active(sample.east, name, active)


def conflicts(sample: Sample) -> None:
    """Lets both clusters write in turn while the other is down. Leaves `orders` active in west."""
    west, east = sample.west, sample.east
    diverged = Workflow(sample, "diverged").start().decide()
    twice = Workflow(sample, "started-twice")
    wait_until_replicated(diverged)
    east.kill()
    diverged.signal("west")
    twice.start()
    west.kill()
    east.start_and_connect()
    east.call("UpdateNamespace", failover_request("orders", "east"))
    wait_until_active(east, "orders", "east")
    diverged.cluster = twice.cluster = east
    diverged.signal("east")
    twice.start()
    west.start_and_connect()
    wait_until("the reapplied signal", lambda: str(diverged.history(east)).count("signalName") == 2)
    wait_until_replicated(diverged)
    wait_until_replicated(twice)
    west.call("UpdateNamespace", failover_request("orders", "west"))
    for cluster in (west, east):
        wait_until_active(cluster, "orders", "west")
    signals = [
        {"workflowExecutionSignaledEventAttributes": {"signalName": n}} for n in ("west", "east")
    ]
    diverged.later_complete({"history": {"events": signals}})
    twice.later_complete(STARTED)


def dead_letters(sample: Sample) -> None:
    """Fills the namespace and history dead-letter queues of east. The test replays both."""
    east = sample.east
    register(east, "clash")
    register(sample.west, "clash", "west")
    wait_until_active(sample.west, "clash", "west")
    workflow = Workflow(sample, "dead-letter", "clash").start()
    queues = ["--kind namespace --source-cluster west", "--source-cluster west"]
    for queue in queues:
        wait_until("a dead letter", partial(east.command, f"dlq read {queue}"))
        sample.stored.append(
            {"on": "east", "command": f"dlq read {queue}", "response": [{"message_id": 1}]}
        )
    sample.work.append({"on": "east", "call": "DeleteNamespace", "request": {"namespace": "clash"}})
    for queue in queues:
        sample.work.append({"on": "east", "command": f"dlq replay {queue}"})
        sample.finished.append({"on": "east", "command": f"dlq read {queue}", "response": []})
    workflow.later_complete(STARTED)


def standby_run(sample: Sample) -> None:
    """Writes a run that is active in east. The test completes it in west after a switchover."""
    sample.work.append(
        {
            "on": "east",
            "command": "namespace switchover --namespace remote --to west --max-pause 25s",
        }
    )
    step = {"on": "west", "read": "DescribeNamespace", "request": {"namespace": "remote"}}
    sample.work.append({**step, "response": {"replicationConfig": {"activeClusterName": "west"}}})
    workflow = Workflow(sample, "standby", "remote")
    workflow.cluster = sample.east
    sample.later(
        "RespondActivityTaskCompleted", workflow.start().schedule_activity().token("Activity")
    )
    workflow.later_complete(event("ACTIVITY_TASK_COMPLETED"))
    wait_until_replicated(workflow)


def unsent_work(sample: Sample) -> None:
    """Writes tasks that west cannot finish while east is down."""
    delete(Workflow(sample, "deleted-unsent").start())
    sample.west.call(
        "UpdateNamespace", {"namespace": "orders", "updateInfo": {"description": "unsent"}}
    )
    step = {"on": "east", "read": "DescribeNamespace", "request": {"namespace": "orders"}}
    sample.finished.append({**step, "response": {"namespaceInfo": {"description": "unsent"}}})
