"""Children and other workflows: what one run does to another."""

import asyncio

from scenarios.compat.steps import application_failure, case, command, complete, fields, payload, payloads


def child(t, name="child", **more) -> dict:
    attributes = {"workflowId": f"{t.name}-{name}", "workflowType": {"name": "Child"}, "taskQueue": {"name": f"{t.name}-{name}"}, **more}
    return command("StartChildWorkflowExecution", **attributes)


@case
async def child_with_every_option(t):
    await t.start(memo=fields(parent="memo"), workflowRunTimeout="90s")
    await t.turn(child(
        t, input=payloads("in"), workflowExecutionTimeout="80s", workflowRunTimeout="70s", workflowTaskTimeout="5s", control="control",
        retryPolicy={"initialInterval": "1s", "maximumAttempts": 3}, memo=fields(note="memo"), header=fields(h="h"),
        searchAttributes={"indexedFields": {"Word": payload("blue")}}, priority={"priorityKey": 4},
        parentClosePolicy="PARENT_CLOSE_POLICY_ABANDON", workflowIdReusePolicy="WORKFLOW_ID_REUSE_POLICY_REJECT_DUPLICATE",
        userMetadata={"summary": payload("short")}))
    await t.turn()
    await t.describe()
    await t.wait_for_task(t.name + "-child")
    await t.describe(t.name + "-child")
    await t.turn(complete("result"), queue=t.name + "-child")
    await t.turn(complete())
    await t.closed(t.name + "-child")
    await t.closed()


@case
async def children_that_end_otherwise(t):
    await t.start()
    for name in ["fails", "cancelled", "terminated", "late"]:
        await t.turn(child(t, name, workflowRunTimeout="4s" if name == "late" else "60s"))
    await t.has_event("CHILD_WORKFLOW_EXECUTION_TIMED_OUT")
    await t.turn(command("FailWorkflowExecution", failure=application_failure("planned")), queue=t.name + "-fails")
    await t.has_event("CHILD_WORKFLOW_EXECUTION_FAILED")
    await t.turn(command("CancelWorkflowExecution", details=payloads("bye")), queue=t.name + "-cancelled")
    await t.has_event("CHILD_WORKFLOW_EXECUTION_CANCELED")
    await t.call("TerminateWorkflowExecution", workflowExecution={"workflowId": t.name + "-terminated"}, reason="enough")
    await t.has_event("CHILD_WORKFLOW_EXECUTION_TERMINATED")


@case
async def child_id_is_taken(t):
    await t.start(workflowId=t.name + "-child", taskQueue={"name": t.name + "-child"})
    await t.start()
    await t.turn(child(t))
    await t.turn(child(t, workflowIdReusePolicy="WORKFLOW_ID_REUSE_POLICY_TERMINATE_IF_RUNNING"))
    await t.turn()
    await t.turn(complete(), queue=t.name + "-child")
    await t.turn(child(t, workflowIdReusePolicy="WORKFLOW_ID_REUSE_POLICY_ALLOW_DUPLICATE_FAILED_ONLY"))
    await t.turn(complete())
    await t.closed()
    await t.history(t.name + "-child")


@case
async def children_when_the_parent_closes(t):
    await t.start()
    policies = {"terminated": "TERMINATE", "left": "ABANDON", "cancelled": "REQUEST_CANCEL", "default": "UNSPECIFIED"}
    for name, policy in policies.items():
        await t.turn(child(t, name, parentClosePolicy="PARENT_CLOSE_POLICY_" + policy))
        await t.wait_for_task(f"{t.name}-{name}")
    await t.turn(complete())
    await t.closed(t.name + "-terminated")
    await t.closed(t.name + "-default")
    await t.has_event("WORKFLOW_EXECUTION_CANCEL_REQUESTED", t.name + "-cancelled")
    await t.history(t.name + "-left")


@case
async def child_is_cancelled_by_the_parent(t):
    await t.start()
    await t.turn(child(t))
    await t.wait_for_task(t.name + "-child")
    await t.turn(command("RequestCancelExternalWorkflowExecution", workflowId=t.name + "-child", childWorkflowOnly=True, reason="why", control="c"))
    await t.has_event("WORKFLOW_EXECUTION_CANCEL_REQUESTED", t.name + "-child")
    await t.has_event("EXTERNAL_WORKFLOW_EXECUTION_CANCEL_REQUESTED")
    await t.turn(command("CancelWorkflowExecution"), queue=t.name + "-child")
    await t.has_event("CHILD_WORKFLOW_EXECUTION_CANCELED")
    await t.turn(complete())
    await t.closed()


@case
async def child_continues_as_new(t):
    await t.start()
    await t.turn(child(t, cronSchedule=""))
    await t.turn()
    await asyncio.sleep(1)  # a run that lived shorter is followed by one that waits
    await t.turn(command("ContinueAsNewWorkflowExecution"), queue=t.name + "-child")
    await t.turn(complete("second"), queue=t.name + "-child")
    await t.turn(complete())
    await t.closed()
    await t.history(t.name + "-child")


@case
async def other_workflows(t):
    await t.start()
    await t.start(workflowId=t.name + "-other", taskQueue={"name": t.name + "-other"})
    to = {"workflowId": t.name + "-other"}
    signal = {"execution": to, "signalName": "go", "input": payloads("x"), "header": fields(h="h"), "control": "c"}
    await t.turn(command("SignalExternalWorkflowExecution", **signal))
    await t.has_event("EXTERNAL_WORKFLOW_EXECUTION_SIGNALED")
    await t.turn(command("RequestCancelExternalWorkflowExecution", **to, reason="why"))
    await t.has_event("EXTERNAL_WORKFLOW_EXECUTION_CANCEL_REQUESTED")
    await t.turn(command("SignalExternalWorkflowExecution", **{**signal, "execution": {"workflowId": "nobody"}}))
    await t.has_event("SIGNAL_EXTERNAL_WORKFLOW_EXECUTION_FAILED")
    await t.turn(command("RequestCancelExternalWorkflowExecution", workflowId="nobody"))
    await t.has_event("REQUEST_CANCEL_EXTERNAL_WORKFLOW_EXECUTION_FAILED")
    await t.turn(command("SignalExternalWorkflowExecution", **{**signal, "execution": {"workflowId": t.name}}))
    await t.wait_for_task()
    await t.signal("end")
    await t.turn(complete())
    await t.closed()
    await t.history(t.name + "-other")
