"""Situations that users of Temporal have reported: deletions, priorities, limits and rollouts."""

import asyncio

from scenarios.compat.cases.activities import schedule
from scenarios.compat.cases.batches import job
from scenarios.compat.cases.chains import CONFLICT, FAIL
from scenarios.compat.cases.nexus import handled_by_workflow
from scenarios.compat.cases.operations import signal_with_start
from scenarios.compat.cases.versioning import (
    Json,
    deploy,
    pinned,
    set_current,
    turn,
    version,
    worker,
)
from scenarios.compat.steps import Steps, case, payload

ACTIVITY = "TASK_QUEUE_TYPE_ACTIVITY"


async def set_priority(t: Steps, workflow_id: str, key: int) -> None:
    await t.call("UpdateWorkflowExecutionOptions", workflowExecution={"workflowId": workflow_id},
                 workflowExecutionOptions={"priority": {"priorityKey": key}}, updateMask="priority")


async def wait_for_activities(t: Steps, priority: int, count: int) -> None:
    def has_backlog(answer: Json) -> bool:
        stats = answer.get("statsByPriorityKey", {}).get(str(priority), {})
        return int(stats.get("approximateBacklogCount", 0)) >= count

    await t.wait_for(has_backlog, "DescribeTaskQueue", taskQueue={"name": t.name}, taskQueueType=ACTIVITY, reportStats=True)


async def note_task_failures(t: Steps) -> None:
    history = (await t.call("GetWorkflowExecutionHistory", quiet=True, **t.execution()))["history"]
    failures = [event.get("workflowTaskFailedEventAttributes") for event in history["events"]]
    t.note("task failures", " ".join(failure["cause"] for failure in failures if failure))


@case
async def field_deleted_handler(t: Steps) -> None:
    def has_failed(answer: Json) -> bool:
        return any(event["eventType"] == "EVENT_TYPE_NEXUS_OPERATION_FAILED" for event in answer["history"]["events"])

    handler = await handled_by_workflow(t)
    await t.call("DeleteWorkflowExecution", workflowExecution={"workflowId": handler})
    answer = await t.until(has_failed, "GetWorkflowExecutionHistory", **t.execution())
    t.record.pop()
    t.note("operation", "failed" if has_failed(answer) else "waits")


@case
async def field_raised_priority_of_a_waiting_activity(t: Steps) -> None:
    for count, name in enumerate(["first", "second"], 1):
        await t.start(workflowId=f"{t.name}-{name}", priority={"priorityKey": 3})
        await t.done(await t.quietly(), schedule(t, name))
        await wait_for_activities(t, 3, count)
    await set_priority(t, f"{t.name}-second", 1)
    await wait_for_activities(t, 1, 1)
    t.note("order", " ".join([(await t.activity(quiet=True))["activityId"] for _ in range(2)]))


@case
async def field_changed_priority_in_a_retry(t: Steps) -> None:
    await t.start(priority={"priorityKey": 3}, retryPolicy={"initialInterval": "1s"})
    await set_priority(t, t.name, 1)
    await t.done(await t.quietly(), FAIL)
    started = (await t.quietly())["history"]["events"][0]["workflowExecutionStartedEventAttributes"]
    t.note("priority", started["priority"]["priorityKey"])


@case
async def field_invalid_priority_in_a_command(t: Steps) -> None:
    priorities: list[Json] = [{"priorityKey": -1}, {"fairnessWeight": -1}, {"fairnessKey": "k" * 65}]
    for priority in priorities:
        for wrong in [schedule(t, priority=priority), signal_with_start(t, priority=priority)]:
            await t.start()
            await t.done(await t.quietly(), wrong)
            await t.terminate()


@case
async def field_large_summary_on_the_system_endpoint(t: Steps) -> None:
    await t.start()
    await t.done(await t.quietly(), signal_with_start(t, userMetadata={"summary": payload("s" * 100_000)}), quiet=True)
    await note_task_failures(t)


@case
async def field_batch_reset_of_a_missing_workflow(t: Steps) -> None:
    t.namespace = await t.another_namespace()
    await t.start()
    await t.done(await t.quietly())
    await t.start(workflowId="unstarted")
    executions = [{"workflowId": name} for name in [t.name, "unstarted", "missing"]]
    await job(t, "first task", None, executions=executions, resetOperation={"options": {"firstWorkflowTask": {}}})
    await job(t, "task id", None, executions=executions[2:], resetOperation={"options": {"workflowTaskId": 4}})


@case
async def field_deployment_of_an_unversioned_worker(t: Steps) -> None:
    options = {**version(t, "a"), "workerVersioningMode": "WORKER_VERSIONING_MODE_UNVERSIONED"}
    await t.start()
    await t.done(await t.quietly())
    await t.signal("for the worker with a deployment")
    await t.done(await t.task(quiet=True, deploymentOptions=options), deploymentOptions=options)
    await t.until(lambda answer: answer.get("count"), "CountWorkflowExecutions", query=f"TemporalWorkerDeployment = '{t.name}'")


@case
async def field_unknown_version_in_a_start_that_uses_the_open_run(t: Steps) -> None:
    await t.start()
    await t.start(workflowIdConflictPolicy=CONFLICT + "USE_EXISTING", versioningOverride=pinned(t, "unknown"))


@case
async def field_drainage_check_has_a_time(t: Steps) -> None:
    def was_checked(answer: Json) -> bool:
        info = answer["workerDeploymentVersionInfo"].get("drainageInfo", {})
        return bool(info.get("lastCheckedTime") != info.get("lastChangedTime"))

    await deploy(t)
    await t.start()
    await turn(t, "a", "PINNED")
    await set_current(t, "b")
    answer = await t.wait_for(was_checked, "DescribeWorkerDeploymentVersion", seconds=60, deploymentVersion=version(t, "a"))
    t.note("status", answer["workerDeploymentVersionInfo"]["status"])


async def note_rate_limits(t: Steps, behavior: str) -> None:
    await deploy(t, activities=True)
    await t.call("UpdateTaskQueueConfig", quiet=True, taskQueue=t.name, taskQueueType=ACTIVITY,
                 updateQueueRateLimit={"rateLimit": {"requestsPerSecond": 0.5}})
    await t.wait_for(lambda answer: answer["effectiveRateLimit"].get("rateLimitSource") == "RATE_LIMIT_SOURCE_API",
                     "DescribeTaskQueue", taskQueue={"name": t.name}, taskQueueType=ACTIVITY, reportConfig=True)
    await t.start()
    await turn(t, "a", behavior, *(schedule(t, str(number)) for number in range(12)))
    await asyncio.gather(*(t.activity(quiet=True, **worker(t, "a")) for _ in range(4)))
    queue = await t.call("DescribeTaskQueue", quiet=True, taskQueue={"name": t.name}, taskQueueType=ACTIVITY, reportStats=True)
    t.note("queue is limited", queue["stats"].get("rateLimitingActive", False))
    for build in "ab":
        answer = await t.call("DescribeWorkerDeploymentVersion", quiet=True, deploymentVersion=version(t, build), reportTaskQueueStats=True)
        t.note(f"{build} is limited", {each["type"]: each["stats"].get("rateLimitingActive", False) for each in answer["versionTaskQueues"]})


@case
async def field_rate_limit_of_a_pinned_version(t: Steps) -> None:
    await note_rate_limits(t, "PINNED")


@case
async def field_rate_limit_of_the_current_version(t: Steps) -> None:
    await note_rate_limits(t, "AUTO_UPGRADE")


@case
async def field_reasons_to_continue_as_new_in_a_retried_task(t: Steps) -> None:
    await t.start()
    for _ in range(3):
        await t.signal("large", "s" * 1_500_000, quiet=True)
    await t.fail(await t.quietly())
    await t.done(await t.quietly())
    history = (await t.call("GetWorkflowExecutionHistoryReverse", quiet=True, maximumPageSize=3, **t.execution()))["history"]
    t.note("reasons", history["events"][1]["workflowTaskStartedEventAttributes"].get("suggestContinueAsNewReasons"))
