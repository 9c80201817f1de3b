"""The state that format 4 adds.

The parts of earlier formats also write its operations, ledger entries and loss windows.
`freeze.py` stops east gracefully, which writes its shard checkpoints.
"""

import shutil
import time
from datetime import UTC, datetime, timedelta
from functools import partial

from scenarios.frozen.format1 import SIGNALED, STARTED
from scenarios.frozen.format2 import ORDERS, accept_with_workflow
from scenarios.frozen.multi_cluster import (
    register,
    wait_until_active,
    wait_until_replicated,
)
from scenarios.frozen.sample import (
    DUE,
    DUE_SECONDS,
    NEVER,
    Sample,
    Workflow,
    command,
    payload,
    payloads,
)
from scenarios.frozen.server import SampleCluster, wait_until
from scenarios.harness.cluster import Json

SETTINGS = {"nexusoperation.enableStandalone": True}

ARCHIVE = {"state": "enabled", "enableRead": True, "provider": {"filestore": {}}}
SECTIONS = {"archival": {"history": ARCHIVE, "visibility": ARCHIVE}}

# A standby moves a waiting task to a distant timer row after two minutes, and checks every 10 s.
PARKING_SECONDS = 135

COMPLETE = command("COMPLETE_WORKFLOW_EXECUTION")


def listing(cluster: SampleCluster, words: str) -> Json:
    """Returns a step that expects the command's rows. Later releases may fill their empty fields."""
    rows = [
        {k: v for k, v in row.items() if v not in (None, "", [])} for row in cluster.command(words)
    ]
    return {"on": cluster.name, "command": words, "response": rows}


def parked_tasks(sample: Sample) -> None:
    """Writes a task that the standby west has parked. The test runs it after a switchover."""
    workflow = Workflow(sample, "parked", "remote")
    workflow.cluster = sample.east
    wait_until_replicated(workflow.start())
    time.sleep(PARKING_SECONDS)
    workflow.later_complete(STARTED)


def ledger_and_operations(sample: Sample) -> None:
    """Records the ledger entries and the operations of the failovers in `conflicts`."""
    for cluster in (sample.west, sample.east):
        for words in ("ledger export --namespace orders", "failover list --namespace orders"):
            wait_until(f"the output of `{words}`", partial(cluster.command, words))
            step = listing(cluster, words)
            sample.stored.append(step)
            sample.finished.append(step)


def idempotency_key(sample: Sample) -> None:
    """Writes a switchover with a key. The test repeats the command, which must not move again."""
    west = sample.west
    register(west, "keyed", "west")
    wait_until_active(sample.east, "keyed", "west")
    words = "namespace switchover --namespace keyed --to east --max-pause 25s"
    wait_until("a possible switchover", lambda: west.command(f"{words} --dry-run"))
    words += " --idempotency-key once"
    west.command(words)
    sample.stored.append(listing(west, "failover list --namespace keyed"))
    # Without the stored key, the command fails because east is already active.
    sample.work.append({"on": "west", "command": words})


def plans(sample: Sample) -> None:
    """Writes a plan that is paused between its two waves. The test resumes it."""
    west = sample.west
    names = ["wave-1", "wave-2"]
    for name in names:
        register(west, name, "east")
        data = {"data": {"plan": "leave-east"}}
        west.call("UpdateNamespace", {"namespace": name, "updateInfo": data})
        wait_until_active(sample.east, name, "east")
        dry_run = f"namespace switchover --namespace {name} --to west --max-pause 25s --dry-run"
        wait_until("a possible switchover", partial(sample.east.command, dry_run))
    waves = f"--select plan=leave-east --wave-size 1 --wait-between-waves {DUE}"
    west.command(f"plan create leave-east --to west --max-pause 25s {waves}")
    west.command("plan run leave-east --no-wait")
    status = "plan status leave-east"
    wait_until("the first wave", lambda: west.command(status)["moved"] == 1)
    west.command("plan pause leave-east")
    wait_until("the pause", lambda: west.command("plan list")[0]["state"] == "paused")
    sample.stored.append(listing(west, "plan list"))
    sample.work.append({"on": "west", "command": "plan resume leave-east"})
    sample.finished.append({"on": "west", "command": status, "response": {"moved": 2}})
    for name in names:
        step = {"on": "east", "read": "DescribeNamespace", "request": {"namespace": name}}
        active = {"replicationConfig": {"activeClusterName": "west"}}
        sample.finished.append({**step, "response": active})


def version(build: str) -> Json:
    """Returns a version of the sample's deployment."""
    return {"deploymentName": "shop", "buildId": build}


def worker(build: str) -> Json:
    """Returns the request fields that identify a worker of this version."""
    mode = {"workerVersioningMode": "WORKER_VERSIONING_MODE_VERSIONED"}
    return {"deploymentOptions": {**version(build), **mode}}


def deployments(sample: Sample) -> None:
    """Writes a deployment that has moved from version a to b, and runs that started before that."""
    west, queue = sample.west, {"taskQueue": {"name": "versioned"}}
    deployment = {**ORDERS, "deploymentName": "shop"}
    override = {"pinned": {"behavior": "PINNED_OVERRIDE_BEHAVIOR_PINNED", "version": version("b")}}
    # Name, the behavior that its workers report, the first and the last build, and start options.
    runs: list[tuple[str, str, str, str, Json]] = [
        ("pinned", "PINNED", "a", "a", {}),
        ("auto-upgrade", "AUTO_UPGRADE", "a", "b", {}),
        ("override", "AUTO_UPGRADE", "b", "b", {"versioningOverride": override}),
    ]
    for name, behavior, first, last, options in runs:
        poll = west.begin_call("PollWorkflowTaskQueue", {**ORDERS, **queue, **worker(first)})
        described = {**ORDERS, "deploymentVersion": version(first)}
        wait_until("the version", partial(west.call, "DescribeWorkerDeploymentVersion", described))
        west.call("SetWorkerDeploymentCurrentVersion", {**deployment, "buildId": "a"})
        workflow = Workflow(sample, f"versioned-{name}").start(**queue, **options)
        reply: Json = {**ORDERS, "versioningBehavior": f"VERSIONING_BEHAVIOR_{behavior}"}
        token = {"taskToken": poll.result()["taskToken"]}
        west.call("RespondWorkflowTaskCompleted", {**reply, **token, **worker(first)})
        if name != "pinned":
            workflow.later_wake()
        task = {**SIGNALED, "workflowExecution": workflow.execution}
        reply |= {**worker(last), "commands": [COMPLETE]}
        sample.later_poll("Workflow", {**ORDERS, **queue, **worker(last)}, task, reply)
        workflow.ends("COMPLETED")
    west.call("SetWorkerDeploymentCurrentVersion", {**deployment, "buildId": "b"})
    # This task waits in the backlog of version a.
    Workflow(sample, "versioned-pinned").signal("first")
    routing = west.call("DescribeWorkerDeployment", deployment)["workerDeploymentInfo"][
        "routingConfig"
    ]
    for cluster in ("west", "east"):
        step = {"on": cluster, "read": "DescribeWorkerDeployment", "request": deployment}
        sample.stored.append(
            {**step, "response": {"workerDeploymentInfo": {"routingConfig": routing}}}
        )


def start_operation(sample: Sample, name: str) -> tuple[Workflow, Json]:
    """Starts a standalone Nexus operation that will succeed. Returns its handler and the task."""
    handler = Workflow(sample, name)
    target = {"worker": {**ORDERS, "taskQueue": name}}
    sample.west.call("CreateNexusEndpoint", {"spec": {"name": name, "target": target}})
    selector = {**ORDERS, "operationId": name}
    operation = {"endpoint": name, "service": "payments", "operation": "pay", "requestId": name}
    options = {"input": payload("card"), "scheduleToCloseTimeout": NEVER}
    sample.west.call("StartNexusOperationExecution", {**selector, **operation, **options})
    for cluster in ("west", "east"):
        step: Json = {"on": cluster, "read": "DescribeNexusOperationExecution"}
        step |= {"request": {**selector, "includeOutcome": True}}
        sample.finished.append({**step, "response": {"result": payload("paid")}})
    return handler, handler.take("Nexus")


def standalone_operations(sample: Sample) -> None:
    """Writes standalone Nexus operations that are completed, started and being retried."""
    west = sample.west
    success = {"response": {"startOperation": {"syncSuccess": {"payload": payload("paid")}}}}
    _, task = start_operation(sample, "operation-completed")
    west.call("RespondNexusTaskCompleted", {**ORDERS, "taskToken": task["taskToken"], **success})

    handler, task = start_operation(sample, "operation-started")
    accept_with_workflow(handler, task)
    paid = command("COMPLETE_WORKFLOW_EXECUTION", result=payloads("paid"))
    handler.later_decide(STARTED, paid).ends("COMPLETED")

    handler, task = start_operation(sample, "operation-retrying")
    error = {"errorType": "UNAVAILABLE", "failure": {"message": "busy"}}
    west.call("RespondNexusTaskFailed", {**ORDERS, "taskToken": task["taskToken"], "error": error})
    start = {"request": {"startOperation": {"payload": payload("card")}}}
    sample.later_poll("Nexus", handler.queue, start, success)
    step = {"on": "west", "read": "CountNexusOperationExecutions", "request": ORDERS}
    sample.stored.append({**step, "response": {"count": "3"}})


def archival_backlog(sample: Sample) -> None:
    """Writes a closed run whose archive folder is missing. The test provides the folder."""
    namespace = {"namespace": "archived"}
    request = {**namespace, "workflowExecutionRetentionPeriod": NEVER}
    for kind in ("history", "visibility"):
        request[f"{kind}ArchivalState"] = "ARCHIVAL_STATE_ENABLED"
        request[f"{kind}ArchivalUri"] = f"file://{sample.archive}"
    sample.west.call("RegisterNamespace", request)
    shutil.rmtree(sample.archive)
    workflow = Workflow(sample, "unarchived", "archived").start().decide(COMPLETE)
    wait_until("a failed attempt", lambda: "archival failed" in sample.west.log.read_text())
    step = {"on": "west", "read": "ListArchivedWorkflowExecutions", "request": namespace}
    sample.finished.append(
        {**step, "response": {"executions": [{"execution": workflow.execution}]}}
    )


def held_tasks(sample: Sample) -> None:
    """Writes a closed run whose replication tasks west holds until a pause ends."""
    register(sample.west, "held", "west")
    end = datetime.now(UTC) + timedelta(seconds=DUE_SECONDS)
    data = {"meridian.replicationPausedUntil": end.strftime("%Y-%m-%dT%H:%M:%SZ")}
    sample.west.call("UpdateNamespace", {"namespace": "held", "updateInfo": {"data": data}})
    wait_until_active(sample.east, "held", "west")
    Workflow(sample, "held", "held").start().decide(COMPLETE).ends("COMPLETED")
