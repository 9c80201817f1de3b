"""Resets: where a run can go back to, what it is given again, and what becomes of other runs and of children."""

import asyncio

from scenarios.compat.cases.activities import schedule
from scenarios.compat.cases.chains import CONFLICT, CONTINUE, FAIL, PACE
from scenarios.compat.cases.families import child
from scenarios.compat.cases.starting import answer_updates
from scenarios.compat.cases.updating import admitted
from scenarios.compat.steps import case, complete

TYPE, EXCLUDE = "RESET_REAPPLY_TYPE_", "RESET_REAPPLY_EXCLUDE_TYPE_"


@case
async def resets_go_back_to_any_part_of_a_task(t):
    run = await t.start(workflowRunTimeout="100s")
    await t.turn(schedule(t), schedule(t, "b", taskQueue={"name": t.name + "-b"}))
    await t.activity()
    await t.signal("schedules")
    await t.signal("comes between")
    await t.turn()
    for point in range(4, 13):
        await t.reset(point, run)
        await t.history()
    await t.reset(11, run)
    await t.activity(t.name + "-b")
    await t.activity()


@case
async def resets_give_again_what_they_are_asked_to(t):
    choices = [
        {}, *({"resetReapplyType": TYPE + kind} for kind in ["ALL_ELIGIBLE", "SIGNAL", "NONE"]),
        *({"resetReapplyExcludeTypes": [EXCLUDE + kind for kind in kinds]} for kinds in [["SIGNAL"], ["UPDATE"], ["SIGNAL", "UPDATE"]]),
        {"resetReapplyType": TYPE + "SIGNAL", "resetReapplyExcludeTypes": [EXCLUDE + "SIGNAL"]},
    ]
    for choice in choices:
        await t.start(workflowIdConflictPolicy=CONFLICT + "TERMINATE_EXISTING")
        await t.done(await t.quietly())
        called = await admitted(t, "u")
        await answer_updates(t, await t.quietly())
        await called
        await t.signal("written")
        await t.quietly()
        await t.signal("buffered")
        await t.reset(4, **choice)
        await t.history()


@case
async def resets_of_runs_that_have_closed(t):
    late = await t.start(workflowRunTimeout="5s")
    await t.turn()
    await t.closed()
    await t.reset(4)
    await t.turn(FAIL)
    failed = (await t.describe())["workflowExecutionInfo"]["execution"]["runId"]
    await t.start()
    for base in [failed, failed, late]:
        await t.reset(4, base, resetReapplyType=TYPE + "NONE")
        await t.terminate()
        await t.start()
    for run in list(t.runs):
        await t.describe(run_id=run)


@case
async def resets_of_a_run_that_was_continued(t):
    first = await t.start()
    for build in ["one", "two"]:
        await t.turn(workerVersionStamp={"buildId": build})
        await t.signal(build)
        await asyncio.sleep(PACE)
        await t.turn(CONTINUE, workerVersionStamp={"buildId": build})
    last = (await t.describe())["workflowExecutionInfo"]["execution"]
    await t.turn(workerVersionStamp={"buildId": "three"})
    await t.signal("three")
    await t.turn(workerVersionStamp={"buildId": "four"})
    await t.reset(8, resetReapplyType=TYPE + "NONE")
    await t.describe()
    priority = {"workflowExecutionOptions": {"priority": {"priorityKey": 1}}, "updateMask": "priority"}
    await t.reset(4, first, postResetOperations=[{"updateWorkflowOptions": priority}])
    await t.history()
    await t.describe(run_id=last["runId"])


@case
async def resets_when_the_current_run_was_deleted(t):
    first = await t.start()
    await t.turn(complete())
    second = await t.start()
    await t.call("DeleteWorkflowExecution", workflowExecution={"workflowId": t.name, "runId": second})
    await t.until_refused("DescribeWorkflowExecution", **t.execution(run_id=second))
    await t.reset(4, first)
    await t.describe()
    await t.describe(run_id=first)


@case
async def resets_bring_the_ends_of_children_again(t):
    await t.start()
    for name in ["completes", "terminated", "runs"]:
        await t.turn(child(t, name))
    task = await t.turn()
    await t.turn(complete("result"), queue=t.name + "-completes")
    await t.turn()
    await t.terminate(t.name + "-terminated")
    await t.turn(child(t, "cut-off", parentClosePolicy="PARENT_CLOSE_POLICY_ABANDON"))
    await t.turn()
    await t.wait_for_task(t.name + "-cut-off")
    await t.reset(int(task["startedEventId"]) + 1)
    await t.turn()
    await t.turn(complete("later"), queue=t.name + "-runs")
    await t.turn(child(t, "new"))
    await t.turn()
    for name in ["completes", "cut-off"]:
        await t.describe(f"{t.name}-{name}")


@case
async def resets_start_children_again(t):
    await t.start()
    await t.turn(child(t))
    await t.turn()
    await t.turn(complete(), queue=t.name + "-child")
    await t.turn(complete())
    await t.reset(4)
    await t.turn(child(t))
    await t.turn()
    await t.wait_for_task(t.name + "-child")
    await t.describe(t.name + "-child")
