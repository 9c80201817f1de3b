"""The state that format 5 adds.

The parts of earlier formats also write its spill queues, change logs, deployment records, and
replication tasks for buffered events and deletion requests.
"""

from functools import partial

from scenarios.frozen.format4 import COMPLETE
from scenarios.frozen.multi_cluster import register, wait_until_active
from scenarios.frozen.sample import Sample, Workflow, event, payloads
from scenarios.frozen.server import wait_until
from scenarios.harness.cluster import Json

# A busy machine must not cause a takeover while the sample is written.
SETTINGS = {"frontend.automaticFailoverTimeout": "10m"}

ARMED = "armed"
STATUS = f"auto status --namespace {ARMED}"


def large_activity_input(sample: Sample) -> None:
    """Writes a pending activity whose input is only in history, because it exceeds 1 KiB."""
    large = payloads("card" * 300)
    workflow = Workflow(sample, "activity-large-input").start().schedule_activity(input=large)
    workflow.later_finish_activity(input=large)


def armed_namespace(sample: Sample) -> None:
    """Writes a synchronous namespace with armed automatic failover, and its register in the witness."""
    west = sample.west
    sample.witness.start()
    register(west, ARMED, "west")
    wait_until_active(sample.east, ARMED, "west")
    west.command(f"namespace update --namespace {ARMED} --durability sync")
    # Each new policy raises the register's serial. The test uses the high serial to distinguish
    # this register from one that was created because this one could not be decoded.
    for minutes in range(1, 7):
        # With `wait`, the namespace stays synchronous when east stops before west.
        policy = f"--without-standby wait --min-interval {minutes}m"
        west.command(f"auto enable --namespace {ARMED} {policy}")
    for cluster in (west, sample.east):
        wait_until(f"armed failover in {cluster.name}", partial(cluster.command, STATUS))
        status = {"namespaces": cluster.command(STATUS)["namespaces"]}
        # A restart ends the heartbeat sessions, so the clusters must arm again by themselves.
        sample.finished.append({"on": cluster.name, "command": STATUS, "response": status})
        selector = {"namespace": ARMED}
        data = cluster.call("DescribeNamespace", selector)["namespaceInfo"]["data"]
        keys = ("meridian.durability", "meridian.syncPhase", "meridian.automaticFailover")
        described = {"namespaceInfo": {"data": {key: data[key] for key in keys}}}
        step = {"on": cluster.name, "read": "DescribeNamespace", "request": selector}
        sample.stored.append({**step, "response": described})


def takeover(sample: Sample) -> None:
    """Writes a run of the armed namespace. The test kills west, and completes the run in east."""
    workflow = Workflow(sample, "taken-over", ARMED).start().schedule_activity()
    token = workflow.token("Activity")
    for cluster in (sample.west, sample.east):
        sample.expect_unchanged(cluster, "GetWorkflowExecutionHistory", workflow.selector, "history")

    def signal(cluster: str) -> Json:
        # A `read` step repeats until the cluster accepts writes. The request id makes that safe.
        request = workflow.signal_request(cluster)
        return {"on": cluster, "read": "SignalWorkflowExecution", "request": request}

    signals = [
        {"workflowExecutionSignaledEventAttributes": {"signalName": n}} for n in ("west", "east")
    ]
    sample.before_takeover.append(signal("west"))
    sample.after_takeover += [
        signal("east"),
        {"on": "east", "call": "RespondActivityTaskCompleted", "request": token},
        {
            "on": "east",
            "poll": "PollWorkflowTaskQueue",
            "request": workflow.queue,
            "response": {"history": {"events": signals}},
            "reply": "RespondWorkflowTaskCompleted",
            "with": {"commands": [COMPLETE]},
        },
        {
            "on": "east",
            "read": "GetWorkflowExecutionHistory",
            "request": workflow.selector,
            "response": event("WORKFLOW_EXECUTION_COMPLETED"),
        },
    ]
