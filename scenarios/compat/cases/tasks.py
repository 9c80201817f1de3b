"""Workflow tasks: queries, failures of tasks, timeouts, sticky queues, and commands that are refused."""

import asyncio

from scenarios.compat.cases.attempts import be_seen
from scenarios.compat.steps import alone, application_failure, case, command, complete, fields, payload, payloads


@case
async def signals(t):
    await t.start()
    await t.signal("first", 1, "two", header=fields(trace="id"), links=[{"batchJob": {"jobId": "job"}}])
    await t.signal("again", requestId="same")
    await t.signal("again", requestId="same")
    task = await t.task()
    await t.signal("buffered")
    await t.done(task, complete())
    await t.turn(complete())
    await t.closed()
    await t.signal("late")
    await t.signal("x", workflow_id="nobody")
    await t.signal("")
    await t.signal("x" * 1001)
    await t.signal("x", workflow_id="x" * 1001)
    await t.signal("x", workflow_id="")
    await t.signal("x", workflowExecution={"workflowId": t.name, "runId": "nonsense"})
    await t.signal("x", workflowExecution={"workflowId": t.name, "runId": "11111111-1111-4111-8111-111111111111"})


@case
async def timers(t):
    await t.start()
    timer = {"timerId": "a", "startToFireTimeout": "0.1s"}
    await t.turn(
        command("StartTimer", userMetadata={"summary": payload("short")}, **timer), command("StartTimer", timerId="b", startToFireTimeout="100s"))
    await t.turn(command("CancelTimer", timerId="b"), command("StartTimer", timerId="c", startToFireTimeout="100s"))
    await t.signal("wake")
    await t.describe()
    await t.turn(command("CancelTimer", timerId="c"), complete())
    await t.closed()


@case
async def markers_and_properties(t):
    await t.start(memo=fields(a="a", b="b"), searchAttributes={"indexedFields": {"Word": payload("blue")}})
    await t.turn(
        command("RecordMarker", markerName="m", details={"d": payloads("x")}, header=fields(h="h"), failure=application_failure("f")),
        command("ModifyWorkflowProperties", upsertedMemo=fields(b=None, c="c")),
        command("UpsertWorkflowSearchAttributes", searchAttributes={"indexedFields": {"Word": payload(None), "Number": payload(3)}}))
    await t.describe()
    await t.signal("go")
    await t.turn(complete())
    await t.closed()


@case
@alone
async def commands_that_are_refused(t):
    activity = {"activityId": "a", "activityType": {"name": "A"}, "taskQueue": {"name": t.name}, "startToCloseTimeout": "5s"}
    child = {"workflowId": t.name + "-c", "workflowType": {"name": "C"}, "taskQueue": {"name": t.name}}
    signal = {"execution": {"workflowId": "w"}, "signalName": "s"}
    timer = command("StartTimer", timerId="t", startToFireTimeout="1s")
    for number, commands in enumerate([
        [{"commandType": "COMMAND_TYPE_UNSPECIFIED"}], [{"commandType": "COMMAND_TYPE_START_TIMER"}],
        [command("StartTimer", startToFireTimeout="1s")],
        [command("StartTimer", timerId="x" * 1001, startToFireTimeout="1s")], [command("StartTimer", timerId="t", startToFireTimeout="-1s")],
        [timer, timer], [command("CancelTimer")], [command("CancelTimer", timerId="unknown")],
        [command("ScheduleActivityTask", **{**activity, "activityId": ""})], [command("ScheduleActivityTask", **{**activity, "activityType": {}})],
        [command("ScheduleActivityTask", **{**activity, "startToCloseTimeout": "0s"})],
        [command("ScheduleActivityTask", **{**activity, "startToCloseTimeout": "-1s"})],
        [command("ScheduleActivityTask", **activity, heartbeatTimeout="-1s")],
        [command("ScheduleActivityTask", **activity, retryPolicy={"backoffCoefficient": 0.1})],
        [command("ScheduleActivityTask", **activity, retryPolicy={"maximumAttempts": -1})],
        [command("ScheduleActivityTask", **activity), command("ScheduleActivityTask", **activity)],
        [command("ScheduleActivityTask", **{**activity, "taskQueue": {"name": "/_sys/x"}})],
        [command("RequestCancelActivityTask")], [command("RequestCancelActivityTask", scheduledEventId="99")],
        [command("RecordMarker")], [command("UpsertWorkflowSearchAttributes")],
        [command("UpsertWorkflowSearchAttributes", searchAttributes={"indexedFields": {"Unheard": payload("x")}})],
        [command("UpsertWorkflowSearchAttributes", searchAttributes={"indexedFields": {"Number": payload("x")}})],
        [command("ModifyWorkflowProperties")],
        [command("StartChildWorkflowExecution", **{**child, "workflowId": ""})],
        [command("StartChildWorkflowExecution", **{**child, "workflowType": {}})],
        [command("StartChildWorkflowExecution", **child, namespace="nowhere")],
        [command("StartChildWorkflowExecution", **child, workflowRunTimeout="-1s")],
        [command("StartChildWorkflowExecution", **child, cronSchedule="x")],
        [command("StartChildWorkflowExecution", **child, searchAttributes={"indexedFields": {"Unheard": payload("x")}})],
        [command("SignalExternalWorkflowExecution")], [command("SignalExternalWorkflowExecution", **{**signal, "signalName": ""})],
        [command("SignalExternalWorkflowExecution", **{**signal, "execution": {}})],
        [command("SignalExternalWorkflowExecution", **{**signal, "execution": {"workflowId": "w", "runId": "x"}})],
        [command("SignalExternalWorkflowExecution", **signal, namespace="nowhere")],
        [command("RequestCancelExternalWorkflowExecution")], [command("RequestCancelExternalWorkflowExecution", workflowId="w", runId="x")],
        [command("FailWorkflowExecution")], [complete(), complete()], [complete(), timer],
        [command("ContinueAsNewWorkflowExecution", workflowRunTimeout="-1s")],
        [command("ContinueAsNewWorkflowExecution", workflowType={"name": "x" * 1001})],
        [command("ContinueAsNewWorkflowExecution", retryPolicy={"maximumAttempts": -1})],
        [command("ProtocolMessage", messageId="unknown")], [command("ProtocolMessage")],
        [command("CancelWorkflowExecution")],
    ]):
        name = f"{t.name}-{number}"
        await t.call("StartWorkflowExecution", quiet=True, **t.starting(workflowId=name, taskQueue={"name": name}))
        await t.done(await t.call("PollWorkflowTaskQueue", quiet=True, taskQueue={"name": name}), *commands)
        await t.history(name)


@case
async def workflow_tasks_fail_and_time_out(t):
    async def timed_out():
        await t.wait_for(lambda answer: answer["pendingWorkflowTask"]["state"].endswith("SCHEDULED"), "DescribeWorkflowExecution", **t.execution())

    await t.start(workflowTaskTimeout="4s")
    task = await t.task()
    failed = {"cause": "WORKFLOW_TASK_FAILED_CAUSE_WORKFLOW_WORKER_UNHANDLED_FAILURE", "failure": application_failure("broken")}
    await t.call("RespondWorkflowTaskFailed", taskToken=task["taskToken"], **failed)
    await t.call("RespondWorkflowTaskFailed", taskToken=task["taskToken"], **failed)
    task = await t.task()
    await t.call("RespondWorkflowTaskFailed", taskToken=task["taskToken"], **failed)
    task = await t.task()
    await t.describe()
    await t.signal("meanwhile")
    await timed_out()
    await t.done(task)
    await t.turn()
    await t.signal("again")
    task = await t.task()
    await timed_out()
    await t.has_event("WORKFLOW_TASK_TIMED_OUT")
    await t.turn(complete())
    await t.closed()
    await t.done(task)


@case
async def workflow_task_heartbeats(t):
    await t.start()
    task = await t.task()
    answer = await t.done(task, returnNewWorkflowTask=True, forceCreateNewWorkflowTask=True)
    answer = await t.done(answer["workflowTask"], command("RecordMarker", markerName="m"), returnNewWorkflowTask=True)
    await t.signal("go")
    await t.turn(complete(), returnNewWorkflowTask=True)
    await t.closed()


@case
async def sticky_queue(t):
    await t.start()
    sticky = {"workerTaskQueue": {"name": "sticky", "kind": "TASK_QUEUE_KIND_STICKY", "normalName": t.name}, "scheduleToStartTimeout": "3s"}
    await t.turn(stickyAttributes=sticky)
    # Nothing goes to a sticky queue on which nobody waits.
    await be_seen(t, sticky["workerTaskQueue"])
    polled = t.later("PollWorkflowTaskQueue", taskQueue=sticky["workerTaskQueue"])
    await t.signal("one")
    await t.done(await polled, stickyAttributes=sticky)
    await t.describe()
    await t.signal("two")
    await t.task()
    await t.call("ResetStickyTaskQueue", execution={"workflowId": t.name})
    await t.history()
    await t.call("ResetStickyTaskQueue", execution={"workflowId": "nobody"})


@case
async def queries(t):
    async def ask(name="q", workflow_id=t.name, **more):
        asked = t.later("QueryWorkflow", execution={"workflowId": workflow_id}, query={"queryType": name, "queryArgs": payloads(1)}, **more)
        await asyncio.sleep(0.3)  # so that it is there before the next poll
        return asked

    async def answer(**result):
        task = await t.task()
        await t.call("RespondQueryTaskCompleted", taskToken=task["taskToken"], **result)

    await t.start()
    await t.turn()
    asked = await ask()
    await answer(completedType="QUERY_RESULT_TYPE_ANSWERED", queryResult=payloads("yes"))
    await asked
    asked = await ask()
    await answer(completedType="QUERY_RESULT_TYPE_FAILED", errorMessage="no such query", failure=application_failure("no such query"))
    await asked
    await t.signal("go")
    task = await t.task()
    asked = await ask()
    answered = await t.done(task, returnNewWorkflowTask=True)
    if task := answered and answered.get("workflowTask"):
        results = {key: {"resultType": "QUERY_RESULT_TYPE_ANSWERED", "answer": payloads("in task")} for key in task.get("queries", {})}
        await t.done(task, queryResults=results)
    else:
        await answer(completedType="QUERY_RESULT_TYPE_ANSWERED", queryResult=payloads("alone"))
    await asked
    await t.signal("end")
    await t.turn(complete())
    asked = await ask()
    await answer(completedType="QUERY_RESULT_TYPE_ANSWERED", queryResult=payloads("closed"))
    await asked
    await (await ask(queryRejectCondition="QUERY_REJECT_CONDITION_NOT_OPEN"))
    await (await ask(queryRejectCondition="QUERY_REJECT_CONDITION_NOT_COMPLETED_CLEANLY", wait=1))
    await (await ask(workflow_id="nobody"))
    await (await ask(workflow_id=""))
    await t.call("QueryWorkflow", execution={"workflowId": t.name})
    await t.call("QueryWorkflow", execution={"workflowId": t.name, "runId": "x"}, query={"queryType": "q"})
    await t.call("RespondQueryTaskCompleted", taskToken="bm9uc2Vuc2U=")
    await t.history()


@case
async def tokens_that_are_unknown(t):
    await t.start()
    task = await t.task()
    await t.call("TerminateWorkflowExecution", workflowExecution={"workflowId": t.name})
    await t.done(task)
    for token in ["", "bm9uc2Vuc2U="]:
        await t.done({"taskToken": token})
        for rpc in [
            "RespondWorkflowTaskFailed", "RespondActivityTaskCompleted", "RespondActivityTaskFailed", "RespondActivityTaskCanceled",
            "RecordActivityTaskHeartbeat",
        ]:
            await t.call(rpc, taskToken=token)


@case
async def polls_that_are_refused(t):
    for rpc in ["PollWorkflowTaskQueue", "PollActivityTaskQueue"]:
        for queue in [{}, {"name": "x" * 1001}, {"name": "/_sys/x"}, {"name": "s", "kind": "TASK_QUEUE_KIND_STICKY"}]:
            await t.call(rpc, taskQueue=queue, wait=3)
        await t.call(rpc, taskQueue={"name": t.name}, identity="x" * 1001, wait=3)
        await t.call(rpc, taskQueue={"name": t.name}, namespace="nowhere", wait=3)
        await t.call(rpc, taskQueue={"name": t.name}, wait=1)
