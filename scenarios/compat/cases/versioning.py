"""Worker Versioning: deployments, rollouts, overrides, inheritance and the deprecated RPCs."""

import asyncio
import contextlib
from typing import Any

from temporalio.common import VersioningBehavior, WorkerDeploymentVersion
from temporalio.worker import Worker, WorkerDeploymentConfig

from scenarios.compat.cases.cli import PROGRAM, _say
from scenarios.compat.cases.sdk import WORKER_OPTIONS, w
from scenarios.compat.steps import (
    Steps,
    application_failure,
    case,
    command,
    complete,
    payload,
    payloads,
)

Json = dict[str, Any]

COMMANDS = """
worker deployment describe --name {q}
worker deployment set-current-version --deployment-name {q} --build-id a --yes
workflow start --type Basket --task-queue {q} -w {q}
workflow query -w {q} --name content
worker deployment set-ramping-version --deployment-name {q} --build-id b --percentage 25 --yes
worker deployment describe --name {q}
worker deployment set-ramping-version --deployment-name {q} --build-id b --delete --yes
workflow update-options -w {q} --versioning-override-behavior pinned --versioning-override-deployment-name {q} --versioning-override-build-id b
workflow query -w {q} --name content
workflow signal -w {q} --name finish
workflow result -w {q}
worker deployment manager-identity set --deployment-name {q} --manager-identity controller --yes
worker deployment manager-identity unset --deployment-name {q} --yes
worker deployment delete-version --deployment-name {q} --build-id a
worker deployment delete --name {q}
"""


def version(t: Steps, build: str) -> Json:
    return {"deploymentName": t.name, "buildId": build}


def worker(t: Steps, build: str) -> Json:
    options = {**version(t, build), "workerVersioningMode": "WORKER_VERSIONING_MODE_VERSIONED"}
    return {"deploymentOptions": options}


def pinned(t: Steps, build: str) -> Json:
    return {"pinned": {"behavior": "PINNED_OVERRIDE_BEHAVIOR_PINNED", "version": version(t, build)}}


async def task_queue_count(t: Steps, build: str) -> int:
    answer = await t.call("DescribeWorkerDeploymentVersion", quiet=True, deploymentVersion=version(t, build))
    return len((answer or {}).get("versionTaskQueues", []))


async def deploy(t: Steps, *, activities: bool = False) -> None:
    """Registers the versions a and b by polling, and makes a current."""
    polls = [t.task, t.activity] if activities else [t.task]
    for build in "ab":
        while await task_queue_count(t, build) < len(polls):
            await asyncio.gather(*(poll(quiet=True, wait=4, **worker(t, build)) for poll in polls))
    await set_current(t, "a")


async def propagated(t: Steps) -> None:
    """Temporal sends a change of routing to the task queues in the background."""
    await t.until(lambda answer: answer["workerDeploymentInfo"]["routingConfigUpdateState"].endswith("COMPLETED"),
                  "DescribeWorkerDeployment", deploymentName=t.name)
    t.record.pop()


def name_target(t: Steps, build: str) -> None:
    """Adds the requested build to the last recorded call, for `intended.toml`. Only for calls that change the routing."""
    t.record[-1]["call"] += f" to {build or 'unversioned'}"


async def set_current(t: Steps, build: str, **more: Any) -> None:
    await t.call("SetWorkerDeploymentCurrentVersion", deploymentName=t.name, buildId=build, **more)
    name_target(t, build)
    await propagated(t)


async def set_ramp(t: Steps, build: str, percentage: float, **more: Any) -> None:
    await t.call("SetWorkerDeploymentRampingVersion", deploymentName=t.name, buildId=build, percentage=percentage, **more)
    name_target(t, build)
    await propagated(t)


async def turn(t: Steps, build: str, behavior: str, *commands: Json) -> None:
    task = await t.task(**worker(t, build))
    await t.done(task, *commands, versioningBehavior="VERSIONING_BEHAVIOR_" + behavior, **worker(t, build))


async def override(t: Steps, value: Json | None) -> None:
    await t.call("UpdateWorkflowExecutionOptions", workflowExecution={"workflowId": t.name},
                 workflowExecutionOptions={"versioningOverride": value}, updateMask="versioningOverride")


@case
async def versioning_rollout(t: Steps) -> None:
    await t.call("DescribeWorkerDeployment", deploymentName=t.name)
    await deploy(t)
    await set_current(t, "unknown")
    await set_current(t, "b", conflictToken="c3RhbGU=")
    for build, percentage in [("a", 5), ("b", 101), ("", 5), ("b", 10)]:
        await set_ramp(t, build, percentage)
    await t.call("SetWorkerDeploymentRampingVersion", **version(t, "b"), percentage=10)
    await t.call("DescribeWorkerDeployment", deploymentName=t.name)
    await t.call("DescribeWorkerDeploymentVersion", deploymentVersion=version(t, "b"))
    t.note("routing", t._equal((await t.call("DescribeTaskQueue", quiet=True, taskQueue={"name": t.name}))["versioningInfo"]))
    await t.call("SetWorkerDeploymentManager", deploymentName=t.name, managerIdentity="controller")
    await set_current(t, "b")
    await set_current(t, "b", identity="controller")
    await t.until(lambda answer: "drainageInfo" in answer["workerDeploymentVersionInfo"],
                  "DescribeWorkerDeploymentVersion", deploymentVersion=version(t, "a"))
    for build, skip in [("a", False), ("a", True), ("b", True), ("unknown", False)]:
        await t.call("DeleteWorkerDeploymentVersion", deploymentVersion=version(t, build), skipDrainage=skip, identity="controller")
    await t.call("DeleteWorkerDeployment", deploymentName=t.name)


@case
async def versioning_without_pollers(t: Steps) -> None:
    named = {"deploymentVersion": version(t, "a")}
    for name in ["", "a.b", "a:b", "__a", "a" * 500]:
        await t.call("CreateWorkerDeployment", deploymentName=name)
    await t.call("CreateWorkerDeploymentVersion", **named)
    for request in ["one", "one", "two"]:
        await t.call("CreateWorkerDeployment", deploymentName=t.name, requestId=request)
        await t.call("CreateWorkerDeploymentVersion", requestId=request, **named)
    await t.call("UpdateWorkerDeploymentVersionMetadata", upsertEntries={"x": payload(1), "y": payload(2)}, **named)
    await t.call("UpdateWorkerDeploymentVersionMetadata", removeEntries=["x"], **named)
    await t.call("DescribeWorkerDeploymentVersion", **named)
    for rpc in ["Update", "Validate"]:
        groups = {"all": {"scalingGroup": {"provider": {"type": "unknown"}}}}
        await t.call(rpc + "WorkerDeploymentVersionComputeConfig", computeConfigScalingGroups=groups, **named)
    await t.call("DeleteWorkerDeploymentVersion", **named)
    await t.call("DeleteWorkerDeployment", deploymentName=t.name)
    await t.until_refused("DescribeWorkerDeployment", deploymentName=t.name)


@case
async def versioning_ramps_the_same_workflows(t: Steps) -> None:
    await deploy(t)
    await set_ramp(t, "b", 50)
    for number in range(12):
        await t.start(workflowId=f"ramped-{number}")
    ramped = set()
    for _ in range(6):  # so many of these IDs hash into the ramp
        task = await t.task(quiet=True, **worker(t, "b"))
        ramped.add(task["workflowExecution"]["workflowId"])
        await t.done(task, complete(), quiet=True, versioningBehavior="VERSIONING_BEHAVIOR_PINNED", **worker(t, "b"))
    t.note("ramped", sorted(ramped))


@case
async def versioning_pinned_chain(t: Steps) -> None:
    await deploy(t)
    await t.start()
    await turn(t, "a", "PINNED")
    await t.describe()
    await set_current(t, "b")
    await t.signal("declines the upgrade")
    await turn(t, "a", "PINNED", command("ContinueAsNewWorkflowExecution", retryPolicy={"maximumAttempts": 2}))
    await turn(t, "a", "PINNED", command("FailWorkflowExecution", failure=application_failure("retried")))
    upgrade = "CONTINUE_AS_NEW_VERSIONING_BEHAVIOR_AUTO_UPGRADE"
    await turn(t, "a", "PINNED", command("ContinueAsNewWorkflowExecution", initialVersioningBehavior=upgrade))
    await turn(t, "b", "PINNED", complete())
    await t.closed()


@case
async def versioning_pinned_child(t: Steps) -> None:
    await deploy(t)
    await t.start(versioningOverride=pinned(t, "b"))
    child = t.name + "-child"
    await turn(t, "b", "AUTO_UPGRADE", command("StartChildWorkflowExecution", workflowId=child, workflowType={"name": "Hand"}))
    await t.has_event("WORKFLOW_TASK_SCHEDULED", child)
    await t.describe(child)


@case
async def versioning_activity_moves_its_workflow(t: Steps) -> None:
    await deploy(t, activities=True)
    await t.start()
    await turn(t, "a", "AUTO_UPGRADE", command(
        "ScheduleActivityTask", activityId="1", activityType={"name": "Hand"}, taskQueue={"name": t.name}, startToCloseTimeout="60s"))
    await set_current(t, "b")
    polled = t.later("PollActivityTaskQueue", taskQueue={"name": t.name}, **worker(t, "b"))
    await turn(t, "b", "AUTO_UPGRADE")
    await t.call("RespondActivityTaskCompleted", taskToken=(await polled)["taskToken"], result=payloads(1))
    await turn(t, "b", "AUTO_UPGRADE", complete())
    await t.closed()


@case
async def versioning_overrides(t: Steps) -> None:
    await deploy(t)
    await t.start(versioningOverride=pinned(t, "unknown"))
    await t.start()
    for value in [pinned(t, "unknown"), {"pinned": {"behavior": "PINNED_OVERRIDE_BEHAVIOR_PINNED"}}, {"autoUpgrade": False}, pinned(t, "b")]:
        await override(t, value)
    await turn(t, "b", "AUTO_UPGRADE")
    await t.describe()
    await override(t, None)
    await t.signal("follows the current version")
    await turn(t, "a", "AUTO_UPGRADE")
    await t.describe()


@case
async def versioning_overrides_by_reset_and_batch(t: Steps) -> None:
    t.namespace = await t.another_namespace()  # a namespace runs one batch at a time
    await deploy(t)
    await t.start()
    await turn(t, "a", "PINNED")
    options = {"workflowExecutionOptions": {"versioningOverride": pinned(t, "b")}, "updateMask": "versioningOverride"}
    await t.reset(4, postResetOperations=[{"updateWorkflowOptions": options}])
    task = await t.task(quiet=True, **worker(t, "b"))
    await t.done(task, versioningBehavior="VERSIONING_BEHAVIOR_PINNED", **worker(t, "b"))
    await t.signal("waits for b until the batch moves it")
    options["workflowExecutionOptions"] = {"versioningOverride": pinned(t, "a")}
    await t.call("StartBatchOperation", jobId="move", reason="move", executions=[{"workflowId": t.name}],
                 updateWorkflowOptionsOperation=options)
    task = await t.task(quiet=True, wait=40, **worker(t, "a"))
    await t.done(task, complete(), versioningBehavior="VERSIONING_BEHAVIOR_PINNED", **worker(t, "a"))


@case
async def versioning_deprecated(t: Steps) -> None:
    for rpc in ["UpdateWorkerBuildIdCompatibility", "GetWorkerBuildIdCompatibility", "UpdateWorkerVersioningRules",
                "GetWorkerVersioningRules", "GetWorkerTaskReachability", "DescribeDeployment", "ListDeployments",
                "GetDeploymentReachability", "GetCurrentDeployment", "SetCurrentDeployment"]:
        await t.call(rpc)
    await t.task({"name": "sticky", "kind": "TASK_QUEUE_KIND_STICKY"}, **worker(t, "a"))
    await t.task(**worker(t, ""))


@case
async def cli_versioning(t: Steps) -> None:
    if PROGRAM is None:
        return
    async with contextlib.AsyncExitStack() as workers:
        for build in "ab":
            config = WorkerDeploymentConfig(WorkerDeploymentVersion(t.name, build), True, VersioningBehavior.PINNED)
            await workers.enter_async_context(Worker(t.client, task_queue=t.name, workflows=[w.Basket], deployment_config=config, **WORKER_OPTIONS))
            while not await task_queue_count(t, build):
                await asyncio.sleep(0.2)
        for line in COMMANDS.strip().format(q=t.name).splitlines():
            await _say(t, line, "text")
            await propagated(t)
