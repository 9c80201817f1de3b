"""What lists find of runs that change, tokens in the wrong place, and what is told of workers and their queues."""

from datetime import datetime, timedelta, timezone

from scenarios.compat.steps import case, command, complete, fields, payload


@case
async def lists_follow_changes(t):
    attributes = {"Word": payload(t.name), "Number": payload(1), "Tags": payload(["a"])}
    await t.start(memo=fields(a="a", b="b"), searchAttributes={"indexedFields": attributes})
    await t.found(f"Word = '{t.name}' AND Tags = 'a'")
    await t.turn(
        command("ModifyWorkflowProperties", upsertedMemo=fields(b=None, c="c")),
        command("UpsertWorkflowSearchAttributes", searchAttributes={"indexedFields": {"Number": payload(None), "Tags": payload([])}}))
    await t.found(f"Word = '{t.name}' AND Number IS NULL AND Tags IS NULL AND BuildIds = 'unversioned'")
    await t.describe()
    await t.call("TerminateWorkflowExecution", workflowExecution={"workflowId": t.name})
    await t.found(f"Word = '{t.name}' AND ExecutionStatus = 'Terminated'")
    for status in ["TERMINATED", "COMPLETED"]:
        closed = await t.call("ListClosedWorkflowExecutions", quiet=True, statusFilter={"status": "WORKFLOW_EXECUTION_STATUS_" + status})
        t.note(status, t.name in [run["execution"]["workflowId"] for run in closed.get("executions", [])])


@case
async def lists_by_execution_time(t):
    soon = (datetime.now(timezone.utc) + timedelta(minutes=10)).isoformat()
    for name, more in [("now", {}), ("delayed", {"workflowStartDelay": "3600s"}), ("cron", {"cronSchedule": "@every 1h"})]:
        await t.start(workflowId=f"{t.name}-{name}", **more)
        run = (await t.found(f"WorkflowId = '{t.name}-{name}'"))["executions"][0]
        waits = datetime.fromisoformat(run["executionTime"]) - datetime.fromisoformat(run["startTime"])
        t.note("minutes until it begins", round(waits.total_seconds() / 60))
    for comparison in "<>":
        await t.call("CountWorkflowExecutions", query=f"TaskQueue = '{t.name}' AND ExecutionTime {comparison} '{soon}'")


@case
async def lists_by_family(t):
    child = t.name.ljust(1000, "x")
    await t.start()
    await t.turn(command("StartChildWorkflowExecution", workflowId=child, workflowType={"name": "Child"}, taskQueue={"name": t.name + "-child"}))
    await t.found(f"ParentWorkflowId = '{t.name}' AND WorkflowId = '{child}'")
    await t.until(lambda answer: int(answer.get("count", 0)) == 2, "CountWorkflowExecutions", query=f"RootWorkflowId = '{t.name}'")
    await t.found(f"RootWorkflowId = '{t.name}' AND ParentWorkflowId IS NULL")


@case
async def history_is_waited_for_and_read_backwards_over_resets(t):
    await t.start()
    await t.turn()
    last = {**t.execution(), "historyEventFilterType": "HISTORY_EVENT_FILTER_TYPE_CLOSE_EVENT", "waitNewEvent": True}
    empty = await t.call("GetWorkflowExecutionHistory", wait=5, **last)
    waiting = t.later("GetWorkflowExecutionHistory", **last, nextPageToken=empty["nextPageToken"])
    await t.signal("go")
    await t.turn(complete())
    await waiting
    for point in [8, 11]:
        await t.call("ResetWorkflowExecution", workflowExecution={"workflowId": t.name}, workflowTaskFinishEventId=point, requestId=f"r{point}")
        await t.done(await t.task(quiet=True))
    events, page = [], {"nextPageToken": ""}
    while "nextPageToken" in page:
        page = await t.call("GetWorkflowExecutionHistoryReverse", quiet=True, **t.execution(), maximumPageSize=2, nextPageToken=page["nextPageToken"])
        events += [f"{event['eventId']} {event['eventType']}" for event in page["history"].get("events", [])]
    t.note("from the end", events)


@case
async def tokens_in_another_namespace(t):
    other = await t.another_namespace()
    for namespace in [t.namespace, other]:
        await t.start(namespace=namespace)
        await t.signal("one", namespace=namespace)
        await t.signal("two", namespace=namespace)
    for rpc in ["GetWorkflowExecutionHistory", "GetWorkflowExecutionHistoryReverse"]:
        page = await t.call(rpc, quiet=True, **t.execution(), maximumPageSize=1)
        await t.call(rpc, **t.execution(), namespace=other, nextPageToken=page["nextPageToken"])
    await t.done(await t.task(), namespace=other)


@case
async def namespaces_as_a_frontend_remembers_them(t):
    name = await t.another_namespace()
    told = await t.call("DescribeNamespace", namespace=name, weakConsistency=True)
    await t.call("DescribeNamespace", namespace="", id=told["namespaceInfo"]["id"], weakConsistency=True)
    await t.call("DescribeNamespace", namespace="nowhere", weakConsistency=True)
    await t.call("DescribeNamespace", namespace="", id="11111111-1111-4111-8111-111111111111", weakConsistency=True)


@case
async def task_queue_has_fairness_weights(t):
    queue = {"taskQueue": t.name, "taskQueueType": "TASK_QUEUE_TYPE_ACTIVITY"}
    rate = {"rateLimit": {"requestsPerSecond": 2}, "reason": "why"}
    await t.call("UpdateTaskQueueConfig", **queue, updateFairnessKeyRateLimitDefault=rate, setFairnessWeightOverrides={"a": 2, "b": 3})
    await t.call("UpdateTaskQueueConfig", **queue, unsetFairnessWeightOverrides=["a"])
    await t.call("UpdateTaskQueueConfig", **queue, setFairnessWeightOverrides={f"k{number}": 1 for number in range(1000)})
    await t.call("DescribeTaskQueue", **{**queue, "taskQueue": {"name": t.name}}, reportConfig=True)


@case
async def task_queue_reports_its_rate_limit(t):
    kind = {"taskQueueType": "TASK_QUEUE_TYPE_ACTIVITY"}
    await t.call("UpdateTaskQueueConfig", taskQueue=t.name, **kind, updateQueueRateLimit={"rateLimit": {"requestsPerSecond": 2}})
    described = await t.wait_for(
        lambda answer: answer["effectiveRateLimit"]["requestsPerSecond"] == 2,
        "DescribeTaskQueue", taskQueue={"name": t.name}, **kind, includeTaskQueueStatus=True)
    t.note("rate in the status", described["taskQueueStatus"]["ratePerSecond"])


@case
async def commands_to_workers_and_rules_by_hand(t):
    for rpc in ["FetchWorkerConfig", "UpdateWorkerConfig", "TriggerWorkflowRule"]:
        await t.call(rpc)
        t.note("its words", t.record[-1]["error"]["message"])
        await t.call(rpc, namespace="nowhere")
