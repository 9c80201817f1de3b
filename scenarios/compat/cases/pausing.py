"""Workflows that are paused: what waits, what goes on, and what others make of them."""

import asyncio

from scenarios.compat.cases.activities import schedule as activity
from scenarios.compat.cases.ending import change
from scenarios.compat.cases.schedules import info_when, schedule
from scenarios.compat.steps import case, command


async def pause(t, workflow_id=None, **more):
    await t.call("PauseWorkflowExecution", **{"workflowId": workflow_id or t.name, "reason": "look", "requestId": "pause", **more})


async def unpause(t, workflow_id=None, **more):
    await t.call("UnpauseWorkflowExecution", **{"workflowId": workflow_id or t.name, "reason": "fine", "requestId": "unpause", **more})


@case
async def paused_run_keeps_what_comes(t):
    await t.start()
    await t.turn()
    for field in ["identity", "reason", "requestId"]:
        await pause(t, **{field: "x" * 1001})
        await unpause(t, **{field: "x" * 1001})
    await pause(t)
    await pause(t)
    await pause(t, requestId="other")
    await t.found(f"WorkflowId = '{t.name}' AND ExecutionStatus = 'Paused' AND CloseTime IS NULL")
    await t.signal("one")
    await t.call("SignalWithStartWorkflowExecution", **t.starting(signalName="two"))
    await t.call("RequestCancelWorkflowExecution", workflowExecution={"workflowId": t.name})
    await t.call("QueryWorkflow", **t.execution(), query={"queryType": "state"})
    await t.call("UpdateWorkflowExecution", **change(t))
    await t.describe()
    await unpause(t)
    await t.describe()
    await t.turn(command("CancelWorkflowExecution"))
    await t.closed()


@case
async def paused_run_still_ends(t):
    for how, more in [("terminated", {}), ("run", {"workflowRunTimeout": "3s"}), ("execution", {"workflowExecutionTimeout": "3s"})]:
        name = f"{t.name}-{how}"
        await t.start(workflowId=name, **more)
        await pause(t, name)
        if not more:
            await t.call("TerminateWorkflowExecution", workflowExecution={"workflowId": name})
        await t.until(lambda answer: "closeTime" in answer["workflowExecutionInfo"], "DescribeWorkflowExecution", **t.execution(name))
        await t.history(name)


@case
async def paused_run_and_paused_activity(t):
    await t.start()
    await t.turn(activity(t))
    await t.call("PauseActivity", **t.execution(), id="a", reason="own")
    await pause(t)
    await t.describe()
    await unpause(t)
    await t.describe()


@case
async def paused_run_is_in_the_way_of_its_schedule(t):
    about, skipped = {"scheduleId": t.name}, 0

    async def is_skipped():
        nonlocal skipped
        skipped += 1
        await t.call("PatchSchedule", **about, patch={"triggerImmediately": {"overlapPolicy": "SCHEDULE_OVERLAP_POLICY_SKIP"}})
        info = await info_when(t, lambda info: int(info.get("overlapSkipped", 0)) == skipped)
        t.note("skipped, and started", [info["overlapSkipped"], info["actionCount"]])

    await t.call("CreateSchedule", **schedule(t), initialPatch={"triggerImmediately": {}})
    task = await t.task(quiet=True)
    name = task["workflowExecution"]["workflowId"]
    await t.done(task, command("ContinueAsNewWorkflowExecution"))
    await t.done(await t.task(quiet=True))
    await pause(t, name)
    await is_skipped()
    # Temporal refreshes a schedule in the background after DescribeSchedule. A refresh that overlaps
    # the reset sees only the terminated run, and no call reports when it has ended.
    await asyncio.sleep(5)
    await t.call("ResetWorkflowExecution", workflowExecution={"workflowId": name}, workflowTaskFinishEventId=4, requestId="r")
    await pause(t, name, requestId="again")
    await is_skipped()
