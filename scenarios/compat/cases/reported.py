"""What descriptions and errors report about workers, their versions and their backlogs."""

from google.protobuf.timestamp_pb2 import Timestamp

from scenarios.compat.cases.versioning import (
    Json,
    deploy,
    pinned,
    set_current,
    turn,
    version,
    worker,
)
from scenarios.compat.steps import Steps, case, command, complete

WORKFLOW = "TASK_QUEUE_TYPE_WORKFLOW"


def summarize(answer: Json) -> Json:
    """Returns the backlog and the pollers' builds of each version."""
    summary = {}
    for name, info in answer["versionsInfo"].items():
        for queue in info["typesInfo"].values():
            builds = [poller["deploymentOptions"]["buildId"] for poller in queue.get("pollers", [])]
            summary[name] = [queue.get("stats", {}).get("approximateBacklogCount", "0"), builds]
    return summary


@case
async def reported_backlog_of_a_version(t: Steps) -> None:
    await deploy(t)
    for number in range(3):
        await t.start(workflowId=f"{t.name}-{number}", versioningOverride=pinned(t, "b"))
    selection = {"buildIds": [f"{t.name}:a", f"{t.name}:b"], "unversioned": True}
    answer = await t.until(
        lambda answer: summarize(answer)[f"{t.name}:b"][0] == "3", "DescribeTaskQueue", taskQueue={"name": t.name},
        apiMode="DESCRIBE_TASK_QUEUE_MODE_ENHANCED", taskQueueTypes=[WORKFLOW], versions=selection, reportStats=True, reportPollers=True)
    t.record.pop()
    t.note("versions", summarize(answer))


@case
async def reported_build_of_an_unversioned_worker(t: Steps) -> None:
    options = {**version(t, "a"), "workerVersioningMode": "WORKER_VERSIONING_MODE_UNVERSIONED"}
    await t.start()
    task = await t.task(quiet=True, identity="new", deploymentOptions=options)
    await t.done(task, deploymentOptions=options)
    described = await t.call("DescribeWorkflowExecution", quiet=True, **t.execution())
    t.note("deployment of the run", described["workflowExecutionInfo"].get("workerDeploymentName"))
    await t.signal("for the older worker")
    await t.task(quiet=True, identity="old", workerVersionCapabilities={"buildId": "legacy"})
    pollers = (await t.call("DescribeTaskQueue", quiet=True, taskQueue={"name": t.name}))["pollers"]
    t.note("pollers", {p["identity"]: [p.get("deploymentOptions"), p.get("workerVersionCapabilities")] for p in pollers})


@case
async def reported_version_of_an_activity(t: Steps) -> None:
    await deploy(t, activities=True)
    await t.start()
    await turn(t, "a", "PINNED", command(
        "ScheduleActivityTask", activityId="1", activityType={"name": "Hand"}, taskQueue={"name": t.name}, startToCloseTimeout="60s"))
    await t.activity(quiet=True, **worker(t, "a"))
    pending = (await t.call("DescribeWorkflowExecution", quiet=True, **t.execution()))["pendingActivities"][0]
    t.note("version", [pending.get("lastDeploymentVersion"), pending.get("lastWorkerDeploymentVersion")])


@case
async def reported_unknown_version_in_a_signal_with_start(t: Steps) -> None:
    await t.start()
    await t.call("SignalWithStartWorkflowExecution", **t.starting(signalName="wake", versioningOverride=pinned(t, "unknown")))


@case
async def reported_backlog_of_a_sticky_queue(t: Steps) -> None:
    sticky = {"name": t.name + "-sticky", "kind": "TASK_QUEUE_KIND_STICKY", "normalName": t.name}
    ids = [f"{t.name}-{number}" for number in range(5)]
    for workflow_id in ids:
        await t.start(workflowId=workflow_id)
        await t.done(await t.quietly(), stickyAttributes={"workerTaskQueue": sticky, "scheduleToStartTimeout": "60s"})
    # A sticky queue gets tasks only after a recent poll.
    await t.task(sticky, quiet=True, wait=4)
    for workflow_id in ids:
        await t.signal("wake", workflow_id=workflow_id)
    answer = await t.until(lambda answer: answer["taskQueueStatus"].get("backlogCountHint") == "5",
                           "DescribeTaskQueue", taskQueue=sticky, includeTaskQueueStatus=True)
    t.record.pop()
    t.note("backlog", answer["taskQueueStatus"].get("backlogCountHint"))


@case
async def reported_drained_version_in_a_query(t: Steps) -> None:
    # Neither server remembers a poller that has no identity.
    for build in "ab":
        while not await t.call("DescribeWorkerDeploymentVersion", quiet=True, deploymentVersion=version(t, build)):
            await t.task(quiet=True, wait=4, identity="", **worker(t, build))
    await set_current(t, "a")
    await t.start()
    task = await t.task(quiet=True, identity="", **worker(t, "a"))
    await t.done(task, complete(), versioningBehavior="VERSIONING_BEHAVIOR_PINNED", **worker(t, "a"))
    await set_current(t, "b")
    await t.until(lambda answer: answer["workerDeploymentVersionInfo"]["status"].endswith("DRAINED"),
                  "DescribeWorkerDeploymentVersion", seconds=50, deploymentVersion=version(t, "a"))
    t.record.pop()
    # The status reaches the task queue in the background.
    for _ in range(5):
        await t.call("QueryWorkflow", wait=3, query={"queryType": "state"}, **t.execution())
        step = t.record.pop()
        if step["error"]["code"] == "FAILED_PRECONDITION":
            break
    t.record.append(step)


@case
async def reported_time_of_a_task_that_a_completion_returns(t: Steps) -> None:
    await t.start()
    task = await t.quietly()
    await t.signal("buffered")
    timer = command("StartTimer", timerId="1", startToFireTimeout="300s")
    answer = await t.done(task, timer, returnNewWorkflowTask=True, quiet=True)
    times = {}
    for event in answer["workflowTask"]["history"]["events"]:
        time = Timestamp()
        time.FromJsonString(event["eventTime"])
        times[event["eventType"]] = time.ToNanoseconds()
    t.note("is later than the command", times["EVENT_TYPE_TIMER_STARTED"] < times["EVENT_TYPE_WORKFLOW_TASK_STARTED"])
