"""Attempts that end badly, of workflow tasks and of activities, and what comes between them."""

import asyncio

from scenarios.compat.cases.activities import schedule
from scenarios.compat.steps import alone, application_failure, case, command, complete, payloads

BEAT = {"returnNewWorkflowTask": True, "forceCreateNewWorkflowTask": True}


def sticky(t, timeout: str) -> dict:
    queue = {"name": t.name + "-sticky", "kind": "TASK_QUEUE_KIND_STICKY", "normalName": t.name}
    return {"workerTaskQueue": queue, "scheduleToStartTimeout": timeout}


async def be_seen(t, queue: dict):
    """A sticky queue counts while its worker has polled it lately."""
    # A server rejects a poll that has less than two seconds left.
    await t.wait_for(lambda answer: True, "PollWorkflowTaskQueue", taskQueue=queue, wait=2.5)


async def fail_activity(t, task: dict, failure: dict | None = None, **more):
    await t.call("RespondActivityTaskFailed", taskToken=task["taskToken"], failure=failure or application_failure("no"), **more)


@case
async def signals_and_termination_meet_every_kind_of_attempt(t):
    for failures in [0, 1]:
        for order in ["signal poll", "poll signal", "poll signal fail"]:
            await t.start()
            for step in ["poll", "fail"] * failures + order.split():
                if step == "poll":
                    task = await t.task()
                else:
                    await (t.signal("news") if step == "signal" else t.fail(task))
            await t.terminate()
            await t.history()


@case
async def tasks_that_cannot_end_as_they_want(t):
    await t.start()
    await t.fail(await t.task())
    task = await t.task()
    await t.signal("unhandled")
    await t.done(task, command("ContinueAsNewWorkflowExecution"))
    await t.turn()
    await t.signal("go")
    task = await t.task()
    await t.signal("buffered")
    await t.fail(task, "GRPC_MESSAGE_TOO_LARGE")
    await t.closed()


@case
async def tasks_that_are_dropped_come_again(t):
    await t.start(workflowTaskTimeout="2s")
    answer = {"workflowTask": await t.task()}
    for name in ["one", "two"]:
        answer = await t.done(answer["workflowTask"], command("RecordMarker", markerName=name), **BEAT)
    await t.turn(complete())
    await t.start()
    await t.turn(schedule(t, startToCloseTimeout="2s", retryPolicy={"initialInterval": "0.1s"}))
    await t.activity()
    for number in range(10):
        task = await t.activity()
        await t.call("RespondActivityTaskCompleted", taskToken=task["taskToken"], result=payloads(number))
        await t.done(await t.quietly(), schedule(t, f"a{number}") if number < 9 else complete())
    await t.closed()


@case
async def sticky_task_times_out_and_others_fail(t):
    await t.start()
    attributes = sticky(t, "2s")
    await t.turn(stickyAttributes=attributes)
    await be_seen(t, attributes["workerTaskQueue"])
    await t.signal("one")
    # A reset that overtakes the dispatch would send the task to the normal queue without a timeout.
    await t.has_event("WORKFLOW_TASK_TIMED_OUT")
    await t.call("ResetStickyTaskQueue", **t.execution())
    for attempt in range(5):
        task = await t.task()
        if attempt == 2:
            await t.signal("two")
        await t.fail(task)
    await t.turn(complete())
    await t.closed()


@case
async def sticky_worker_is_waited_for_until_it_is_gone(t):
    async def ask():
        asked = t.later("QueryWorkflow", **t.execution(), query={"queryType": "q"})
        task = await t.task()
        await t.call("RespondQueryTaskCompleted", taskToken=task["taskToken"], completedType="QUERY_RESULT_TYPE_ANSWERED")
        await asked

    await t.start()
    soon, late = sticky(t, "1s"), sticky(t, "60s")
    await t.turn(stickyAttributes=soon)
    await be_seen(t, soon["workerTaskQueue"])
    await t.signal("waits")
    await t.turn(stickyAttributes=soon)
    await ask()
    await t.signal("again")
    await t.turn(stickyAttributes=late)
    await asyncio.sleep(11)  # ten seconds without a poll are what makes a worker gone
    await t.signal("does not wait")
    await t.turn(stickyAttributes=late)
    await ask()


@case
async def queries_that_no_worker_can_answer(t):
    ask = {**t.execution(), "query": {"queryType": "q"}}
    await t.start(taskQueue={"name": t.name + "-nobody"})
    await t.terminate()
    await t.call("QueryWorkflow", **ask)
    await t.start()
    await t.turn()
    await t.signal("go")
    for _ in range(3):
        await t.fail(await t.task())
    await t.call("QueryWorkflow", **ask)


@case
async def query_waits_for_the_first_task_and_fails_with_it(t):
    await t.start()
    asked = t.later("QueryWorkflow", **t.execution(), query={"queryType": "q"})
    await asyncio.sleep(3)  # nothing tells that a query waits
    task = await t.call("PollWorkflowTaskQueue", quiet=True, taskQueue={"name": t.name})
    failed = {"resultType": "QUERY_RESULT_TYPE_FAILED", "errorMessage": "bad", "failure": application_failure("bad")}
    await t.done(task, queryResults=dict.fromkeys(task["queries"], failed))
    await asked


@case
@alone
async def query_task_has_its_history_in_pages(t):
    await t.start()
    answer = {"workflowTask": await t.quietly()}
    for _ in range(300):
        token = answer["workflowTask"]["taskToken"]
        answer = await t.call("RespondWorkflowTaskCompleted", quiet=True, taskToken=token, **BEAT)
        await t.call("SignalWorkflowExecution", quiet=True, workflowExecution={"workflowId": t.name}, signalName="s")
    await t.done(answer["workflowTask"])
    await t.done(await t.quietly())
    asked = t.later("QueryWorkflow", **t.execution(), query={"queryType": "q"})
    page = task = await t.quietly()
    events = page["history"]["events"]
    while token := page.get("nextPageToken"):
        page = await t.call("GetWorkflowExecutionHistory", quiet=True, **t.execution(), nextPageToken=token)
        events += page["history"].get("events", [])
    t.note("is in pages", "nextPageToken" in task)
    t.note("events", [int(event["eventId"]) for event in events])
    await t.call("RespondQueryTaskCompleted", taskToken=task["taskToken"], completedType="QUERY_RESULT_TYPE_ANSWERED")
    await asked


@case
async def kinds_of_failures_are_retried_or_not(t):
    await t.start()
    kinds = [
        None, {"serverFailureInfo": {}}, {"serverFailureInfo": {"nonRetryable": True}}, {"canceledFailureInfo": {}}, {"terminatedFailureInfo": {}},
        *({"timeoutFailureInfo": {"timeoutType": "TIMEOUT_TYPE_" + kind}} for kind in ["START_TO_CLOSE", "HEARTBEAT", "SCHEDULE_TO_START"]),
    ]
    task = await t.quietly()
    for number, kind in enumerate([*kinds, None]):
        name = f"a{number}"
        task = (await t.call("RespondWorkflowTaskCompleted", quiet=True, taskToken=task["taskToken"], **BEAT, commands=[
            schedule(t, name, retryPolicy={"initialInterval": "0.01s", "maximumAttempts": 2})]))["workflowTask"]
        while (await t.call("DescribeWorkflowExecution", quiet=True, **t.execution())).get("pendingActivities"):
            token = (await t.call("PollActivityTaskQueue", quiet=True, taskQueue={"name": t.name}))["taskToken"]
            # A worker's failure is an application's or none; by id it may be of any kind.
            if number >= len(kinds) or await t.call("RespondActivityTaskFailed", taskToken=token, failure=kind) is None:
                await t.call("RespondActivityTaskFailedById", workflowId=t.name, activityId=name, failure=kind)
    await t.done(task)
    await t.history()


@case
async def last_attempt_tells_of_those_before(t):
    await t.start()
    quickly = {"initialInterval": "0.1s", "backoffCoefficient": 1}
    for attempts in [2, 3]:
        await t.turn(schedule(t, f"a{attempts}", startToCloseTimeout="2s", retryPolicy={**quickly, "maximumAttempts": attempts}))
        await fail_activity(t, await t.activity())
        for _ in range(attempts - 1):
            await t.activity()
    await t.turn(schedule(t, "endless", scheduleToCloseTimeout="6s", retryPolicy=quickly))
    for _ in range(2):
        await fail_activity(t, await t.activity())
    await t.turn(schedule(t, "large", retryPolicy={**quickly, "maximumAttempts": 2}))
    large = application_failure("x" * 5000)
    for _ in range(2):
        task = await t.call("PollActivityTaskQueue", quiet=True, taskQueue={"name": t.name})
        await fail_activity(t, task, large)
    events = (await t.quietly())["history"]["events"]
    before, last = events[-4]["activityTaskStartedEventAttributes"], events[-3]["activityTaskFailedEventAttributes"]
    t.note("what was kept between attempts", before["lastFailure"]["message"])
    assert last["failure"] == large


@case
async def activity_tells_when_it_is_tried_again(t):
    async def tell():
        [told] = (await t.describe())["pendingActivities"]
        t.note("waits", [round(float(told.get("currentRetryInterval", "0s")[:-1])), "nextAttemptScheduleTime" in told])

    await t.start()
    await t.turn(schedule(t, retryPolicy={"initialInterval": "3s"}))
    task = await t.activity(identity="")
    await t.call("RecordActivityTaskHeartbeat", taskToken=task["taskToken"], identity="beats", details=payloads("half"))
    await tell()
    await fail_activity(t, task)
    await tell()
    task = await t.activity()
    await fail_activity(t, task, application_failure("no", nextRetryDelay="50s"))
    await tell()
    await t.call("PauseActivity", **t.execution(), id="a")
    await tell()
    await t.call("ResetActivity", **t.execution(), id="a")
    task = await t.activity()
    await t.signal("cancel")
    await t.turn(command("RequestCancelActivityTask", scheduledEventId="5"))
    await fail_activity(t, task, application_failure("no", nonRetryable=True))
    await t.history()


@case
async def activity_is_operated_under_its_newer_names(t):
    async def operate(what: str, **more):
        rpc = "UpdateActivityExecutionOptions" if what == "Update" else what + "ActivityExecution"
        await t.call(rpc, workflowId=t.name, activityId="a", **more)
        await t.describe()

    await t.start()
    await t.turn(schedule(t, retryPolicy={"initialInterval": "100s"}))
    await operate("Unpause")
    task = await t.activity()
    for request in ["one", "one", "two"]:
        await operate("Pause", requestId=request)
    await fail_activity(t, task, lastHeartbeatDetails=payloads("half"))
    options = {"activityOptions": {"startToCloseTimeout": "9s"}, "updateMask": "startToCloseTimeout"}
    await operate("Update", **options)
    await operate("Update", **options, restoreOriginal=True)
    await operate("Reset", keepPaused=True)
    await operate("Unpause")
    task = await t.activity()
    await operate("Reset", keepPaused=True)
    await operate("Pause")
    await fail_activity(t, task)
    await t.describe()
    await t.call("UnpauseActivity", **t.execution(), id="a", resetAttempts=True, resetHeartbeat=True, jitter="1s")
    task = await t.activity()
    await operate("Reset")
    await t.terminate()
    await t.call("RespondActivityTaskCompleted", taskToken=task["taskToken"])
    await t.closed()


@case
async def paused_activity_completes_or_times_out_afterwards(t):
    await t.start()
    await t.turn(schedule(t))
    task = await t.activity()
    await t.call("PauseActivity", **t.execution(), id="a")
    await t.call("RespondActivityTaskCompleted", taskToken=task["taskToken"])
    await t.turn(schedule(t, "b", scheduleToCloseTimeout="7s", retryPolicy={"initialInterval": "3s"}))
    await fail_activity(t, await t.activity())
    await t.call("PauseActivity", **t.execution(), id="b")
    await asyncio.sleep(8)  # its deadline passes
    await t.describe()
    await t.call("ResetActivity", **t.execution(), id="b")
    await t.turn(complete())
