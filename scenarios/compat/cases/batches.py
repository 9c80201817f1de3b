"""Batch jobs. A namespace runs one at a time, so each case has a namespace of its own."""

from scenarios.compat.cases.activities import schedule
from scenarios.compat.steps import case, payloads


async def job(t, name: str, query="WorkflowType = 'Hand'", **operation):
    """Runs a job to its end. The one before counts as running until lists know better."""
    targets = {"visibilityQuery": query} if query else {}
    await t.until(lambda answer: True, "StartBatchOperation", jobId=name, reason="why", **targets, **operation)
    await t.until(lambda answer: "closeTime" in answer, "DescribeBatchOperation", seconds=40, jobId=name)


async def listed(t, last: str) -> None:
    """Waits until lists have the last job, and all jobs as ended."""

    def is_whole(answer: dict) -> bool:
        jobs = answer.get("operationInfo", [])
        return any(each["jobId"] == last for each in jobs) and all("closeTime" in each for each in jobs)

    await t.until(is_whole, "ListBatchOperations")


@case
async def batches_on_workflows(t):
    stranger = {"namespace": t.namespace, **t.execution()}
    await t.start()
    t.namespace = await t.another_namespace()
    names = [t.name, "paused"]
    for name in names:
        await t.start(workflowId=name)
    await t.call("PauseWorkflowExecution", workflowId="paused", requestId="p")
    await t.found("ExecutionStatus = 'Paused'")
    await t.until(lambda answer: int(answer.get("count", 0)) == 2, "CountWorkflowExecutions")
    for name in ["signal", "the same signal"]:
        await job(t, name, signalOperation={"signal": "go", "input": payloads(1), "identity": "ann"})
    options = {"workflowExecutionOptions": {"priority": {"priorityKey": 2}}, "updateMask": "priority", "identity": "ann"}
    await job(t, "options", None, executions=[{"workflowId": t.name}], updateWorkflowOptionsOperation=options)
    await job(t, "cancel", cancellationOperation={"identity": "ann"})
    await job(t, "terminate", terminationOperation={"identity": "ann"})
    for name in names:
        await t.history(name)
    await t.call("DescribeWorkflowExecution", **stranger)
    await job(t, "nothing", "WorkflowType = 'None'", terminationOperation={"identity": "ann"})
    await job(t, "delete", deletionOperation={"identity": "ann"})
    await listed(t, "delete")


@case
async def batches_on_activities(t):
    t.namespace = await t.another_namespace()
    await t.start()
    await t.turn(schedule(t), schedule(t, "b", activityType={"name": "Other"}))
    for name in "ab":
        await t.call("PauseActivity", **t.execution(), id=name)
    # The unpause job finds its workflows by this attribute.
    await t.until(lambda answer: answer.get("count"), "CountWorkflowExecutions", query="TemporalPauseInfo = 'property:activityType=Other'")
    changes = {"activityOptions": {"startToCloseTimeout": "9s"}, "updateMask": "startToCloseTimeout"}
    for name, operation in [
        ("options", {"updateActivityOptionsOperation": {"type": "Work", **changes}}),
        ("unpause", {"unpauseActivitiesOperation": {"type": "Other"}}),
        ("reset", {"resetActivitiesOperation": {"matchAll": True, "restoreOriginalOptions": True}}),
    ]:
        await job(t, name, **operation)
        described = await t.call("DescribeWorkflowExecution", quiet=True, **t.execution())
        pending = {each["activityId"]: [each.get("paused"), each["activityOptions"]["startToCloseTimeout"]] for each in described["pendingActivities"]}
        t.note("paused, and timeout", pending)
    await listed(t, "reset")
    for wrong in [
        {"unpauseActivitiesOperation": {}}, {"resetActivitiesOperation": {}},
        {"updateActivityOptionsOperation": {"type": "Work", "restoreOriginal": True, **changes}},
    ]:
        await t.call("StartBatchOperation", jobId="wrong", reason="why", visibilityQuery="WorkflowType = 'Hand'", **wrong)
