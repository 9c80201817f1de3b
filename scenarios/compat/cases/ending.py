"""What clients and operators do to runs: updates, cancellation, termination, reset, deletion, pauses."""

import uuid

from scenarios.compat.cases.starting import answer_updates
from scenarios.compat.steps import application_failure, case, command, complete, fields, payload, payloads

STAGE = "UPDATE_WORKFLOW_EXECUTION_LIFECYCLE_STAGE_"


def change(t, name="u", stage="COMPLETED", workflow_id=None, **more) -> dict:
    return {
        "workflowExecution": {"workflowId": workflow_id or t.name}, "waitPolicy": {"lifecycleStage": STAGE + stage},
        "request": {"meta": {"updateId": name, "identity": "hand"}, "input": {"name": "change", "args": payloads(1), "header": fields(h="h")}}, **more,
    }


@case
async def updates(t):
    await t.start()
    await t.turn()
    called = t.later("UpdateWorkflowExecution", **change(t, "first"))
    await answer_updates(t, await t.task())
    await called
    called = t.later("UpdateWorkflowExecution", **change(t, "refused"))
    await answer_updates(t, await t.task(), reject=True)
    await called
    called = t.later("UpdateWorkflowExecution", **change(t, "accepted", "ACCEPTED"))
    await answer_updates(t, await t.task(), accept_only=True)
    await called
    await t.call("UpdateWorkflowExecution", **change(t, "first"))
    about = {"updateRef": {"workflowExecution": {"workflowId": t.name}, "updateId": "first"}}
    await t.call("PollWorkflowExecutionUpdate", **about, waitPolicy={"lifecycleStage": STAGE + "COMPLETED"})
    await t.call("PollWorkflowExecutionUpdate", **about)
    await t.call("PollWorkflowExecutionUpdate", updateRef={**about["updateRef"], "updateId": "unknown"})
    await t.signal("end")
    await t.turn(complete())
    await t.closed()
    await t.call("PollWorkflowExecutionUpdate", updateRef={**about["updateRef"], "updateId": "accepted"})
    await t.call("UpdateWorkflowExecution", **change(t, "late"))
    await t.call("UpdateWorkflowExecution", **change(t, "x", workflow_id="nobody"))
    unnamed = {"meta": {"updateId": "x"}, "input": {}}
    for wrong in [
        {"workflowExecution": {}}, {"workflowExecution": {"workflowId": t.name, "runId": "x"}}, {"request": {}}, {"request": unnamed},
        {"request": {"meta": {"updateId": "x" * 1001}, "input": {"name": "n"}}}, {"waitPolicy": {"lifecycleStage": STAGE + "ADMITTED"}},
        {"firstExecutionRunId": "11111111-1111-4111-8111-111111111111"},
    ]:
        await t.call("UpdateWorkflowExecution", **{**change(t), **wrong})
    await t.call("PollWorkflowExecutionUpdate")


@case
async def cancel(t):
    run = await t.start()
    about = {"workflowExecution": {"workflowId": t.name}}
    await t.call("RequestCancelWorkflowExecution", **about, requestId="one", reason="why", links=[{"batchJob": {"jobId": "job"}}])
    await t.call("RequestCancelWorkflowExecution", **about, requestId="one")
    await t.call("RequestCancelWorkflowExecution", **about, requestId="two")
    await t.describe()
    await t.turn(command("CancelWorkflowExecution", details=payloads("bye")))
    await t.closed()
    await t.call("RequestCancelWorkflowExecution", **about)
    for wrong in [{}, {"workflowId": "nobody"}, {"workflowId": t.name, "runId": "x"}]:
        await t.call("RequestCancelWorkflowExecution", workflowExecution=wrong)
    await t.call("RequestCancelWorkflowExecution", **about, firstExecutionRunId="11111111-1111-4111-8111-111111111111")
    await t.call("RequestCancelWorkflowExecution", **about, firstExecutionRunId=run)


@case
async def terminate(t):
    run = await t.start()
    about = {"workflowExecution": {"workflowId": t.name}}
    task = await t.task()
    await t.signal("buffered")
    await t.call("TerminateWorkflowExecution", **about, firstExecutionRunId="11111111-1111-4111-8111-111111111111")
    await t.call("TerminateWorkflowExecution", **about, reason="why", details=payloads("d"), firstExecutionRunId=run, links=[{"batchJob": {"jobId": "job"}}])
    await t.closed()
    await t.call("TerminateWorkflowExecution", **about)
    for wrong in [{}, {"workflowId": "nobody"}, {"workflowId": t.name, "runId": "x"}]:
        await t.call("TerminateWorkflowExecution", workflowExecution=wrong)


@case
async def reset(t):
    await t.start(memo=fields(note="kept"))
    await t.turn(command("StartTimer", timerId="t", startToFireTimeout="100s"))
    await t.signal("one", 1)
    await t.turn()
    await t.signal("two", 2)
    await t.call("RequestCancelWorkflowExecution", workflowExecution={"workflowId": t.name})
    about = {"workflowExecution": {"workflowId": t.name}, "reason": "why"}
    for point in ["0", "1", "2", "3", "5", "99"]:
        await t.call("ResetWorkflowExecution", **about, workflowTaskFinishEventId=point, requestId="r" + point)
        await t.history()
    await t.turn()
    await t.signal("three", 3)
    await t.turn(complete())
    for more in [
        {}, {"resetReapplyType": "RESET_REAPPLY_TYPE_NONE"}, {"resetReapplyExcludeTypes": ["RESET_REAPPLY_EXCLUDE_TYPE_SIGNAL"]},
        {"resetReapplyType": "RESET_REAPPLY_TYPE_SIGNAL", "resetReapplyExcludeTypes": ["RESET_REAPPLY_EXCLUDE_TYPE_SIGNAL"]},
    ]:
        await t.call("ResetWorkflowExecution", **about, workflowTaskFinishEventId="4", requestId=str(uuid.uuid4()), **more)
        await t.history()
    await t.describe()
    for run in list(t.runs):
        await t.history(run_id=run)
    for wrong in [{}, {"workflowId": "nobody"}, {"workflowId": t.name, "runId": "x"}]:
        await t.call("ResetWorkflowExecution", workflowExecution=wrong, workflowTaskFinishEventId="4", requestId="x")


@case
async def reset_with_operations(t):
    await t.start()
    await t.turn()
    await t.reset(4, postResetOperations=[{}])
    await t.reset(4, postResetOperations=[{"signalWorkflow": {"signalName": "after", "input": payloads("x")}}])
    answer = await t.call("GetWorkflowExecutionHistory", quiet=True, **t.execution())
    signals = [event.get("workflowExecutionSignaledEventAttributes") for event in answer["history"]["events"]]
    t.note("signals", [t._equal(signal) for signal in signals if signal])


@case
async def delete(t):
    run = await t.start()
    about = {"workflowExecution": {"workflowId": t.name, "runId": run}}
    await t.call("DeleteWorkflowExecution", **about)
    await t.until_refused("DescribeWorkflowExecution", **t.execution(run_id=run))
    await t.history(run_id=run)
    await t.call("DeleteWorkflowExecution", **about)
    for wrong in [{}, {"workflowId": "nobody"}, {"workflowId": t.name, "runId": "x"}]:
        await t.call("DeleteWorkflowExecution", workflowExecution=wrong)


@case
async def pause(t):
    await t.start()
    for rpc in ["PauseWorkflowExecution", "UnpauseWorkflowExecution"]:
        await t.call(rpc, workflowId=t.name, reason="look", requestId="r")
        await t.call(rpc, workflowId="nobody", reason="look", requestId="r")
    await t.describe()


@case
async def options(t):
    await t.start()
    about = {"workflowExecution": {"workflowId": t.name}}
    await t.call("UpdateWorkflowExecutionOptions", **about, workflowExecutionOptions={"priority": {"priorityKey": 4}}, updateMask="priority")
    await t.describe()
    await t.call("UpdateWorkflowExecutionOptions", **about, workflowExecutionOptions={}, updateMask="priority")
    await t.call("UpdateWorkflowExecutionOptions", **about, workflowExecutionOptions={}, updateMask="nonsense")
    await t.call("UpdateWorkflowExecutionOptions", **about, workflowExecutionOptions={})
    await t.call("UpdateWorkflowExecutionOptions", updateMask="priority")
    await t.call("UpdateWorkflowExecutionOptions", workflowExecution={"workflowId": "nobody"}, workflowExecutionOptions={}, updateMask="priority")
    await t.history()
