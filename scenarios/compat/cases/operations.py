"""Standalone Nexus operations, and the system endpoint."""

import uuid
from typing import Any

from google.protobuf.json_format import MessageToDict, ParseDict
from temporalio.api.common.v1 import Payload
from temporalio.api.workflowservice import v1 as api

from scenarios.compat.cases.nexus import answer, create_endpoint, endpoint_of, refuse
from scenarios.compat.steps import (
    Steps,
    application_failure,
    case,
    command,
    complete,
    payload,
    payloads,
)


async def call(t: Steps, verb: str, **more: Any) -> Any:
    return await t.call(verb + "NexusOperationExecution", **{"operationId": t.name, **more})


async def start(t: Steps, **more: Any) -> None:
    await call(t, "Start", **{"endpoint": endpoint_of(t), "service": "bank", "operation": "pay", "input": payload(12), **more})


async def closed(t: Steps) -> None:
    await call(t, "Poll")
    await call(t, "Describe", includeInput=True, includeOutcome=True)


@case
async def operation_alone_is_retried_and_listed(t: Steps) -> None:
    await create_endpoint(t)
    await start(
        t, nexusHeader={"Tenant": "7"}, scheduleToCloseTimeout="80s", startToCloseTimeout="100s",
        userMetadata={"summary": payload("why")}, searchAttributes={"indexedFields": {"Word": payload("coin", type="Keyword")}})
    await call(t, "Describe")
    await refuse(t, "UNAVAILABLE")
    await answer(t, startOperation={"syncSuccess": {"payload": payload("paid")}})
    await closed(t)
    query = f"OperationId = '{t.name}' AND Service = 'bank' AND Operation = 'pay' AND Word = 'coin' AND ExecutionStatus = 'Completed'"
    await t.until(lambda response: response.get("operations"), "ListNexusOperationExecutions", query=query)
    await t.call("CountNexusOperationExecutions", query=f"Endpoint = '{endpoint_of(t)}' GROUP BY ExecutionStatus")
    await t.call("ListWorkflowExecutions", query="Word = 'coin'")
    await call(t, "RequestCancel")
    await call(t, "Delete")
    await t.until_refused("DescribeNexusOperationExecution", seconds=60, operationId=t.name)


@case
async def operation_alone_is_canceled_and_terminated(t: Steps) -> None:
    await create_endpoint(t)
    await start(t)
    first = await call(t, "Describe")
    changed = t.later("DescribeNexusOperationExecution", operationId=t.name, runId=first["runId"], longPollToken=first["longPollToken"])
    await answer(t, startOperation={"asyncSuccess": {"operationToken": "running"}})
    await changed
    await call(t, "Poll", waitStage="NEXUS_OPERATION_WAIT_STAGE_STARTED")
    for request_id in ["one", "one", "another"]:
        await call(t, "RequestCancel", reason="why", requestId=request_id)
    await answer(t, cancelOperation={})
    await t.until(
        lambda response: response["info"]["cancellationInfo"]["state"].endswith("SUCCEEDED"), "DescribeNexusOperationExecution", operationId=t.name)
    for request_id in ["one", "one", "another"]:
        await call(t, "Terminate", reason="enough", requestId=request_id)
    await call(t, "RequestCancel", requestId="one")
    await closed(t)


@case
async def operation_alone_fails_and_times_out(t: Steps) -> None:
    await create_endpoint(t)
    for request_id in ["one", "one", "another"]:
        await start(t, requestId=request_id)
    await start(t, idConflictPolicy="NEXUS_OPERATION_ID_CONFLICT_POLICY_USE_EXISTING")
    await answer(t, startOperation={"failure": application_failure("no funds")})
    await closed(t)
    for policy in ["REJECT_DUPLICATE", "ALLOW_DUPLICATE_FAILED_ONLY"]:
        await start(t, startToCloseTimeout="2s", idReusePolicy="NEXUS_OPERATION_ID_REUSE_POLICY_" + policy)
    await answer(t, startOperation={"asyncSuccess": {"operationToken": "running"}})
    await closed(t)


@case
async def operation_alone_with_bad_input(t: Steps) -> None:
    starts: list[dict[str, Any]] = [
        {}, {"operationId": ""}, {"endpoint": ""}, {"service": ""}, {"operation": "x" * 1001}, {"startToCloseTimeout": "-1s"},
        {"nexusHeader": {"Request-Timeout": "1s"}}, {"nexusHeader": {"a": "x" * 8192}}]
    for wrong in starts:
        await start(t, **wrong)
    for verb in ["Describe", "Poll", "RequestCancel", "Terminate", "Delete"]:
        for run_id in ["", "no uuid", str(uuid.uuid4())]:
            await call(t, verb, runId=run_id)


def signal_with_start(t: Steps, **more: Any) -> dict[str, Any]:
    target = t.name + "-target"
    fields = {"workflowId": target, "workflowType": {"name": "Hand"}, "taskQueue": {"name": target}, "signalName": "go", **more}
    request = ParseDict(fields, api.SignalWithStartWorkflowExecutionRequest())
    encoded = Payload(metadata={"encoding": b"binary/protobuf"}, data=request.SerializeToString())
    return command(
        "ScheduleNexusOperation", endpoint="__temporal_system", service="temporal.api.workflowservice.v1.WorkflowService",
        operation="SignalWithStartWorkflowExecution", input=MessageToDict(encoded))


@case
async def operation_on_the_system_endpoint(t: Steps) -> None:
    await t.start()
    task = await t.quietly()
    for number in range(2):
        attributes = {"indexedFields": {"Word": payload("system", type="Keyword")}}
        await t.done(task, signal_with_start(t, signalInput=payloads(number), searchAttributes=attributes))
        task = await t.quietly()
        event = task["history"]["events"][-3]
        result = ParseDict(event["nexusOperationCompletedEventAttributes"]["result"], Payload())
        response = api.SignalWithStartWorkflowExecutionResponse.FromString(result.data)
        t.note("completed", t._equal({"runId": response.run_id, "started": response.started, "links": event["links"]}))
    await t.done(task, complete())
    await t.history(t.name + "-target")


@case
async def operation_on_the_system_endpoint_with_bad_input(t: Steps) -> None:
    requests: list[dict[str, Any]] = [
        {"namespace": "other"}, {"requestId": "mine"}, {"signalName": ""}, {"workflowId": ""}, {"workflowRunTimeout": "-1s"},
        {"workflowIdConflictPolicy": "WORKFLOW_ID_CONFLICT_POLICY_FAIL"}]
    for number, wrong in enumerate(requests):
        name = f"{t.name}-{number}"
        await t.start(workflowId=name, taskQueue={"name": name})
        await t.done(await t.quietly(name), signal_with_start(t, **wrong))
    await t.describe(t.name + "-target")
