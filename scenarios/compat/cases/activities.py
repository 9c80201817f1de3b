"""Activities: attempts, timeouts, heartbeats, cancellation, answers by id, and what operators do to them."""

import asyncio

from scenarios.compat.steps import alone, application_failure, case, command, complete, fields, payload, payloads


def schedule(t, name="a", **more) -> dict:
    attributes = {
        "activityId": name, "activityType": {"name": "Work"}, "taskQueue": {"name": t.name}, "startToCloseTimeout": "30s",
        "input": payloads(name), **more,
    }
    return command("ScheduleActivityTask", **attributes)


async def activity_is_pending(t):
    return await t.until(lambda answer: answer.get("pendingActivities"), "DescribeWorkflowExecution", **t.execution())


@case
async def activity_is_retried(t):
    await t.start()
    policy = {"initialInterval": "0.1s", "maximumAttempts": 3, "nonRetryableErrorTypes": ["Fatal"]}
    summary = {"userMetadata": {"summary": payload("short")}}
    await t.turn(schedule(t, header=fields(h="h"), retryPolicy=policy, priority={"priorityKey": 1}, **summary))
    await t.describe()
    task = await t.activity()
    await t.describe()
    await t.call("RespondActivityTaskFailed", taskToken=task["taskToken"], failure=application_failure("once"), lastHeartbeatDetails=payloads(5))
    task = await t.activity()
    await t.describe()
    await t.call("RespondActivityTaskFailed", taskToken=task["taskToken"], failure=application_failure("at last", "Fatal"))
    await t.call("RespondActivityTaskFailed", taskToken=task["taskToken"], failure=application_failure("at last", "Fatal"))
    await t.turn(schedule(t, "b"))
    task = await t.activity()
    await t.call("RespondActivityTaskFailed", taskToken=task["taskToken"], failure=application_failure("later", nextRetryDelay="50s"))
    await t.describe()
    await t.signal("end")
    await t.turn(complete())
    await t.closed()


@case
async def activity_defaults(t):
    await t.start(workflowRunTimeout="100s")
    await t.turn(
        schedule(t, "a", startToCloseTimeout="200s", heartbeatTimeout="300s"),
        schedule(t, "b", startToCloseTimeout="0s", scheduleToCloseTimeout="10s", scheduleToStartTimeout="20s"),
        schedule(t, "c", taskQueue={}), schedule(t, "d", retryPolicy={"initialInterval": "2s"}))
    await t.history()
    await t.call("TerminateWorkflowExecution", workflowExecution={"workflowId": t.name})


@case
async def activity_times_out(t):
    await t.start()
    once = {"maximumAttempts": 1}
    await t.turn(schedule(t, taskQueue={"name": "nobody"}, scheduleToStartTimeout="0.5s"))
    await t.turn(schedule(t, "b", startToCloseTimeout="2s", retryPolicy=once))
    task = await t.activity()
    await t.turn(schedule(t, "c", heartbeatTimeout="4s", retryPolicy=once))
    await t.call("RespondActivityTaskCompleted", taskToken=task["taskToken"])
    task = await t.activity()
    await t.call("RecordActivityTaskHeartbeat", taskToken=task["taskToken"], details=payloads("half"))
    await t.turn(schedule(t, "d", scheduleToCloseTimeout="4s", startToCloseTimeout="30s"))
    await t.activity()
    await t.turn(schedule(t, "e", scheduleToCloseTimeout="30s", startToCloseTimeout="2s", retryPolicy={"initialInterval": "0.1s", "maximumAttempts": 2}))
    await t.activity()
    await t.activity()
    await t.turn(schedule(t, "f", scheduleToCloseTimeout="5s", retryPolicy={"initialInterval": "20s"}))
    task = await t.activity()
    await t.call("RespondActivityTaskFailed", taskToken=task["taskToken"], failure=application_failure("once"))
    await t.turn(complete())
    await t.closed()


@case
async def activity_is_cancelled(t):
    await t.start()
    await t.turn(schedule(t, heartbeatTimeout="20s"), schedule(t, "b", taskQueue={"name": "nobody"}))
    task = await t.activity()
    await t.call("RespondActivityTaskCanceled", taskToken=task["taskToken"])
    await t.call("RecordActivityTaskHeartbeat", taskToken=task["taskToken"], details=payloads(1))
    await t.signal("cancel")
    await t.turn(command("RequestCancelActivityTask", scheduledEventId="5"), command("RequestCancelActivityTask", scheduledEventId="6"))
    await t.describe()
    await t.call("RecordActivityTaskHeartbeat", taskToken=task["taskToken"], details=payloads(2))
    await t.call("RespondActivityTaskCanceled", taskToken=task["taskToken"], details=payloads("bye"))
    await t.turn(complete())
    await t.closed()


@case
async def activity_is_answered_by_id(t):
    await t.start()
    await t.turn(schedule(t), schedule(t, "b"), schedule(t, "c"), schedule(t, "d", taskQueue={"name": "nobody"}))
    for _ in range(3):
        await t.call("PollActivityTaskQueue", quiet=True, taskQueue={"name": t.name})
    about = {"workflowId": t.name}
    await t.call("RecordActivityTaskHeartbeatById", **about, activityId="a", details=payloads(1))
    await t.call("RespondActivityTaskCompletedById", **about, activityId="a", result=payloads("done"))
    await t.call("RespondActivityTaskFailedById", **about, activityId="b", failure=application_failure("no", nonRetryable=True))
    await t.call("RespondActivityTaskCanceledById", **about, activityId="c")
    await t.call("RespondActivityTaskCompletedById", **about, activityId="d", result=payloads("early"))
    for wrong in [{"activityId": "a"}, {"activityId": ""}, {"workflowId": ""}, {"workflowId": "nobody"}, {"runId": "x"}, {"namespace": "nowhere"}]:
        for rpc in [
            "RecordActivityTaskHeartbeatById", "RespondActivityTaskCompletedById", "RespondActivityTaskFailedById",
            "RespondActivityTaskCanceledById",
        ]:
            await t.call(rpc, **{**about, "activityId": "z", **wrong})
    await t.history()


@case
async def eager_activity(t):
    await t.start()
    task = await t.task()
    answer = await t.done(task, schedule(t, requestEagerExecution=True), schedule(t, "b", requestEagerExecution=True, taskQueue={"name": "other"}))
    for activity in answer.get("activityTasks", []):
        await t.call("RespondActivityTaskCompleted", taskToken=activity["taskToken"])
    await t.history()


@case
async def activity_is_operated(t):
    await t.start()
    await t.turn(schedule(t, retryPolicy={"initialInterval": "0.1s"}), schedule(t, "b", taskQueue={"name": "nobody"}))
    about = {"execution": {"workflowId": t.name}}
    task = await t.activity()
    await t.call("PauseActivity", **about, id="a", reason="look")
    await t.describe()
    await t.call("PauseActivity", **about, id="a", reason="twice")
    await t.call("RecordActivityTaskHeartbeat", taskToken=task["taskToken"], details=payloads(1))
    await t.call("RespondActivityTaskFailed", taskToken=task["taskToken"], failure=application_failure("once"))
    await t.describe()
    changes = {"startToCloseTimeout": "9s", "retryPolicy": {"maximumAttempts": 7}, "taskQueue": {"name": "elsewhere"}}
    await t.call("UpdateActivityOptions", **about, id="a", activityOptions=changes, updateMask="startToCloseTimeout,retryPolicy.maximumAttempts")
    # Of several activities Temporal answers with the options of any.
    t.note("by type", bool(await t.call("UpdateActivityOptions", quiet=True, **about, type="Work", activityOptions=changes, updateMask="heartbeatTimeout,priority")))
    await t.call("UpdateActivityOptions", **about, id="a", activityOptions=changes, updateMask="nonsense")
    await t.call("UpdateActivityOptions", **about, id="a", restoreOriginal=True)
    await t.call("UnpauseActivity", **about, id="a", resetAttempts=True)
    await t.call("UnpauseActivity", **about, id="a")
    task = await t.activity()
    await t.call("ResetActivity", **about, id="a", resetHeartbeat=True)
    await t.describe()
    await t.call("PauseActivity", **about, type="Work")
    await t.call("ResetActivity", **about, matchAll=True, keepPaused=True)
    await t.call("UnpauseActivity", **about, unpauseAll=True)
    await t.describe()
    for rpc in ["PauseActivity", "UnpauseActivity", "ResetActivity", "UpdateActivityOptions"]:
        mask = {"updateMask": "startToCloseTimeout", "activityOptions": {}} if rpc == "UpdateActivityOptions" else {}
        await t.call(rpc, **about, **mask)
        await t.call(rpc, **about, **mask, id="unknown")
        await t.call(rpc, **about, **mask, type="Unknown")
        await t.call(rpc, **mask, id="a")
        await t.call(rpc, **mask, id="a", execution={"workflowId": "nobody"})
    await t.call("TerminateWorkflowExecution", workflowExecution={"workflowId": t.name})
    await t.call("PauseActivity", **about, id="a")
    await t.history()


@case
@alone
async def activity_is_paused_by_rules(t):
    def rule(name: str, predicate: str) -> dict:
        return {
            "id": name, "activityStart": {"predicate": predicate}, "visibilityQuery": f"WorkflowId = '{t.name}'",
            "actions": [{"activityPause": {}}],
        }

    await t.start()
    await t.turn(schedule(t), schedule(t, "b", taskQueue={"name": t.name + "-b"}))
    task = await t.activity()
    for spec in [None, rule("", "Attempts = 1"), rule("all", "ActivityType = 'Work'"), rule("all", "Attempts = 1")]:
        await t.call("CreateWorkflowRule", spec=spec, description="why")
    await t.call("ListWorkflowRules")
    # Temporal's history service learns of it with its next look at the namespaces.
    await asyncio.sleep(5)
    await t.call("RespondActivityTaskFailed", taskToken=task["taskToken"], failure=application_failure("once"))
    await t.activity(t.name + "-b", wait=3)
    await t.describe()
    for rpc in ["DescribeWorkflowRule", "DeleteWorkflowRule"] * 2:
        await t.call(rpc, ruleId="all")
        await t.call(rpc)


@case
async def activities_come_in_pages(t):
    await t.start()
    task = await t.task()
    await t.done(task, schedule(t, "c"), pageNumber=2)
    for number, name in [(1024, "x"), (1, "b"), (0, "a"), (1, "b")]:
        await t.done(task, schedule(t, name), pageNumber=number, intermediatePage=True)
    await t.done(task, schedule(t, "c"), pageNumber=2)
    await t.done(task, schedule(t, "d"), intermediatePage=True)
    await t.signal("again")
    await t.turn(schedule(t, "e", taskQueue={"name": "temporal-sys-per-ns-tq"}))
    await t.history()
