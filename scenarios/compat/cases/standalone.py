"""Activities that clients start, without a workflow."""

import uuid

from scenarios.compat.steps import application_failure, case, payload, payloads

EVERYTHING = {"includeInput": True, "includeOutcome": True, "includeHeartbeatDetails": True, "includeLastFailure": True}


async def start(t, name: str = "", **more):
    request = {
        "activityId": t.name + name, "activityType": {"name": "Wash"}, "taskQueue": {"name": t.name + name}, "input": payloads("dishes"),
        "startToCloseTimeout": "60s", "requestId": str(uuid.uuid4()), **more}
    return await t.call("StartActivityExecution", **request)


async def describe(t, name: str = "", **more):
    return await t.call("DescribeActivityExecution", activityId=t.name + name, **EVERYTHING, **more)


async def ended(t, name: str = "") -> None:
    await t.call("PollActivityExecution", activityId=t.name + name)
    await describe(t, name)


@case
async def standalone_activity_fails_and_completes(t):
    link = {"workflowEvent": {"namespace": "n", "workflowId": "w", "runId": "r", "eventRef": {"eventId": 1, "eventType": 1}}}
    await start(
        t, heartbeatTimeout="30s", retryPolicy={"initialInterval": "4s"}, priority={"priorityKey": 2}, header={"fields": {"h": payload(1)}},
        userMetadata={"summary": payload("why")}, searchAttributes={"indexedFields": {"Word": payload("soap")}}, links=[link])
    told = await describe(t)
    changed = t.later("DescribeActivityExecution", activityId=t.name, runId=told["runId"], longPollToken=told["longPollToken"])
    task = await t.activity()
    await changed
    await t.call("RecordActivityTaskHeartbeat", taskToken=task["taskToken"], details=payloads("half"))
    await t.call("RespondActivityTaskFailed", taskToken=task["taskToken"], failure=application_failure("no"))
    await describe(t)
    again = await t.activity()
    await t.call("RespondActivityTaskCompleted", taskToken=task["taskToken"])
    await t.call("RecordActivityTaskHeartbeatById", activityId=t.name, details=payloads("most"))
    await t.call("RespondActivityTaskCompleted", taskToken=again["taskToken"], result=payloads("clean"))
    await ended(t)
    await t.call("RespondActivityTaskCompleted", taskToken=again["taskToken"])
    query = f"ActivityId = '{t.name}' AND ActivityType = 'Wash' AND Word = 'soap' AND ExecutionStatus = 'Completed'"
    await t.until(lambda answer: answer.get("executions"), "ListActivityExecutions", query=query)
    await t.call("CountActivityExecutions", query=f"TaskQueue = '{t.name}' GROUP BY ExecutionStatus")
    await t.call("ListWorkflowExecutions", query=f"TaskQueue = '{t.name}'")


@case
async def standalone_activities_are_canceled_and_terminated(t):
    for name, rpc in [("-waits", "RequestCancel"), ("-runs", "RequestCancel"), ("-ends", "Terminate")]:
        await start(t, name)
        task = name != "-waits" and await t.activity(t.name + name)
        for request_id in ["one", "one", "another"]:
            await t.call(rpc + "ActivityExecution", activityId=t.name + name, reason="why", requestId=request_id)
        if task:
            await t.call("RecordActivityTaskHeartbeat", taskToken=task["taskToken"])
            await t.call("RespondActivityTaskCanceled", taskToken=task["taskToken"], details=payloads("stopped"))
        await ended(t, name)
    await t.call("TerminateActivityExecution", activityId=t.name + "-waits")
    await t.call("PauseActivityExecution", activityId=t.name + "-waits")
    await t.call("DeleteActivityExecution", activityId=t.name + "-ends")
    await t.until_refused("DescribeActivityExecution", seconds=60, activityId=t.name + "-ends")


@case
async def standalone_activities_time_out(t):
    await start(t, "-unwanted", scheduleToStartTimeout="1s", startDelay="4s")
    await describe(t, "-unwanted")
    await start(t, "-slow", startToCloseTimeout="1s", retryPolicy={"maximumAttempts": 1})
    await t.activity(t.name + "-slow")
    await start(t, "-broken", scheduleToCloseTimeout="30s")
    await t.activity(t.name + "-broken")
    await t.call("RespondActivityTaskFailedById", activityId=t.name + "-broken", failure=application_failure("never", nonRetryable=True))
    for name in ["-unwanted", "-slow", "-broken"]:
        await ended(t, name)


@case
async def ids_of_standalone_activities(t):
    await t.start()
    await start(t, requestId="first")
    await start(t, requestId="first")
    await start(t)
    await start(t, idConflictPolicy="ACTIVITY_ID_CONFLICT_POLICY_USE_EXISTING")
    await t.call("RespondActivityTaskCompletedById", activityId=t.name)
    for policy in ["REJECT_DUPLICATE", "ALLOW_DUPLICATE_FAILED_ONLY", "ALLOW_DUPLICATE"]:
        await start(t, idReusePolicy="ACTIVITY_ID_REUSE_POLICY_" + policy)
    await describe(t, "-nobody")
    await describe(t, runId="no uuid")
    await describe(t, runId=str(uuid.uuid4()))
    for wrong in [
            {"activityId": ""}, {"activityType": {}}, {"taskQueue": {}}, {"startToCloseTimeout": "0s"}, {"startDelay": "-1s"},
            {"retryPolicy": {"backoffCoefficient": 0.5}}, {"priority": {"priorityKey": -1}}, {"onConflictOptions": {"attachRequestId": True}},
            {"searchAttributes": {"indexedFields": {"Unknown": payload(1)}}}, {"completionCallbacks": [{"nexus": {"url": "http://a"}}]}]:
        await start(t, "-wrong", **wrong)
