"""Nexus operations of workflows, with the handler played by hand."""

import asyncio
import base64
import json

from scenarios.compat.steps import Steps, application_failure, case, command, complete, payload, payloads


def endpoint_of(t: Steps) -> str:
    return f"{t.namespace}-{t.name}".replace("_", "-")


async def create_endpoint(t: Steps) -> None:
    """Creates the endpoint that leads to the case's queue."""
    await t.call("CreateNexusEndpoint", quiet=True, spec={"name": endpoint_of(t), "target": {"worker": {"namespace": t.namespace, "taskQueue": t.name}}})
    # Until every service of a Temporal Server has heard of it.
    await asyncio.sleep(2)


async def scheduled(t, **more) -> None:
    """Starts a workflow that schedules an operation, whose handler is on the case's queue."""
    await create_endpoint(t)
    await t.start(workflowRunTimeout="80s")
    await t.turn(command("ScheduleNexusOperation", endpoint=endpoint_of(t), service="bank", operation="pay", **more))


async def asked(t) -> tuple[str, dict]:
    """The next Nexus task: its token and its request, of which what says nothing of clocks and programs is recorded."""
    task = await t.call("PollNexusTaskQueue", quiet=True, taskQueue={"name": t.name})
    request = task["request"]
    start = request.get("startOperation", {})
    t.note("asked", t._equal({
        **request, "header": {name: value for name, value in request["header"].items() if name == "tenant"},
        "timeouts": sorted(name for name in request["header"] if name in ["request-timeout", "operation-timeout"]),
        "startOperation": start and start | {"callbackHeader": sorted(start["callbackHeader"])}}))
    return task["taskToken"], start


async def answer(t, **response) -> dict:
    token, start = await asked(t)
    await t.call("RespondNexusTaskCompleted", taskToken=token, response=response)
    return start


async def refuse(t, kind: str) -> None:
    token, _ = await asked(t)
    failure = {"message": "not now", "nexusHandlerFailureInfo": {"type": kind}, "cause": application_failure("because")}
    await t.call("RespondNexusTaskFailed", taskToken=token, failure=failure)


async def handled_by_workflow(t, **more) -> str:
    """Schedules an operation that a workflow stands behind; the id of that one, and of its queue."""
    await scheduled(t, **more)
    token, start = await asked(t)
    handler = t.name + "-handler"
    callback = {"nexus": {"url": start["callback"], "header": start["callbackHeader"]}}
    run = await t.start(workflowId=handler, taskQueue={"name": handler}, completionCallbacks=[callback])
    link = {
        "url": f"temporal:///namespaces/{t.namespace}/workflows/{handler}/{run}/history?eventID=1&eventType=WorkflowExecutionStarted&referenceType=EventReference",
        "type": "temporal.api.common.v1.Link.WorkflowEvent"}
    await t.call("RespondNexusTaskCompleted", taskToken=token, response={"startOperation": {"asyncSuccess": {"operationToken": "running", "links": [link]}}})
    await t.has_event("NEXUS_OPERATION_STARTED")
    return handler


@case
async def operation_ends_at_once(t):
    await scheduled(t, input=payload(12), nexusHeader={"Tenant": "7"}, scheduleToCloseTimeout="500s", startToCloseTimeout="100s")
    await answer(t, startOperation={"syncSuccess": {"payload": payload("paid")}})
    await t.has_event("NEXUS_OPERATION_COMPLETED")


@case
async def operation_without_input_or_result(t):
    await scheduled(t)
    await answer(t, startOperation={"syncSuccess": {}})
    await t.has_event("NEXUS_OPERATION_COMPLETED")


@case
async def operation_is_refused_for_now_and_for_good(t):
    await scheduled(t)
    await refuse(t, "UNAVAILABLE")
    await t.until(lambda answer: answer["pendingNexusOperations"][0].get("attempt"), "DescribeWorkflowExecution", **t.execution())
    await refuse(t, "BAD_REQUEST")
    await t.has_event("NEXUS_OPERATION_FAILED")


@case
async def operation_fails(t):
    await scheduled(t)
    await answer(t, startOperation={"failure": application_failure("no funds") | {"cause": application_failure("none at all")}})
    await t.has_event("NEXUS_OPERATION_FAILED")


@case
async def operation_of_an_older_worker_is_canceled(t):
    await scheduled(t)
    details = base64.b64encode(json.dumps({"applicationFailureInfo": {"type": "Planned"}}).encode()).decode()
    failure = {"message": "given up", "metadata": {"type": "temporal.api.failure.v1.Failure"}, "details": details}
    await answer(t, startOperation={"operationError": {"operationState": "canceled", "failure": failure}})
    await t.has_event("NEXUS_OPERATION_CANCELED")


@case
async def operation_ends_with_its_workflow(t):
    handler = await handled_by_workflow(t)
    await t.describe()
    await t.turn(complete("paid"), queue=handler)
    await t.has_event("NEXUS_OPERATION_COMPLETED")


@case
async def operation_is_canceled_with_its_workflow(t):
    handler = await handled_by_workflow(t)
    await t.turn(command("RequestCancelNexusOperation", scheduledEventId=5))
    await answer(t, cancelOperation={})
    await t.has_event("NEXUS_OPERATION_CANCEL_REQUEST_COMPLETED")
    await t.describe()
    await t.turn(command("CancelWorkflowExecution", details=payloads("why")), queue=handler)
    await t.has_event("NEXUS_OPERATION_CANCELED")


@case
async def operation_is_not_canceled_and_times_out(t):
    await handled_by_workflow(t, startToCloseTimeout="6s")
    await t.turn(command("RequestCancelNexusOperation", scheduledEventId=5))
    await refuse(t, "NOT_IMPLEMENTED")
    await t.has_event("NEXUS_OPERATION_TIMED_OUT")


@case
async def operation_of_no_endpoint(t):
    await t.start()
    await t.turn(command("ScheduleNexusOperation", endpoint="nowhere", service="bank", operation="pay"))
    await t.history()
    await t.call("RespondNexusTaskCompleted", taskToken="", response={"cancelOperation": {}})
