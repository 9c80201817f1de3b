"""Calls that must see an earlier acknowledged write.

Temporal Server usually has the write by then, but does not guarantee it. So these cases wait for the write on
Temporal Server, and do not wait on Meridian.
"""

import asyncio
import base64
import json
import time
from collections.abc import Callable
from typing import Any

from scenarios.compat.cases.schedules import schedule
from scenarios.compat.steps import Steps, case, command

Response = dict[str, Any]

ALLOW_ALL = {"overlapPolicy": "SCHEDULE_OVERLAP_POLICY_ALLOW_ALL"}
# Meridian's DescribeSchedule waits this long for the actions in flight.
ACTION_WAIT_SECONDS = 1


def has_count(count: int) -> Callable[[Response], bool]:
    return lambda response: int(response.get("count", 0)) == count


@case
async def fresh_runs_are_in_a_batch_job(t: Steps) -> None:
    # A namespace runs one job at a time.
    t.namespace = await t.another_namespace()
    names = [f"order-{number}" for number in range(3)]
    query = "WorkflowType = 'Hand'"
    for name in names:
        await t.start(workflowId=name)
    if t.is_temporal:
        await t.wait_for(has_count(len(names)), "CountWorkflowExecutions", query=query)
    await t.call("StartBatchOperation", jobId="job", reason="why", visibilityQuery=query, terminationOperation={"identity": "ann"})
    await t.until(lambda response: "closeTime" in response, "DescribeBatchOperation", seconds=60, jobId="job")
    for name in names:
        described = await t.call("DescribeWorkflowExecution", quiet=True, **t.execution(name))
        t.note(f"status of {name}", described["workflowExecutionInfo"]["status"])


@case
async def fresh_successor_is_counted_as_running(t: Steps) -> None:
    chain = f"TaskQueue = '{t.name}'"
    running = f"{chain} AND ExecutionStatus = 'Running'"
    await t.start()
    await t.wait_for(has_count(1), "CountWorkflowExecutions", query=running)
    for runs in range(2, 7):
        await t.done(await t.quietly(), command("ContinueAsNewWorkflowExecution"))
        if t.is_temporal:
            await t.wait_for(has_count(runs), "CountWorkflowExecutions", query=chain)
        # The counts span the time in which visibility replaces the closed run with its successor.
        is_always_counted, is_replaced = True, False
        while not is_replaced:
            response = await t.call("CountWorkflowExecutions", quiet=True, query=f"{chain} GROUP BY ExecutionStatus")
            counts = {status_of(group): int(group["count"]) for group in response["groups"]}
            is_always_counted &= "Running" in counts
            is_replaced = counts == {"Running": 1, "ContinuedAsNew": runs - 1}
            await asyncio.sleep(0.01)
        t.note("every count had a running workflow", is_always_counted)
    await t.terminate()


def status_of(group: Response) -> str:
    return json.loads(base64.b64decode(group["groupValues"][0]["data"]))


async def note_actions(t: Steps, count: int) -> None:
    """Describes the case's schedule after a patch that brings it to `count` actions."""
    while True:
        began = time.monotonic()
        info = (await t.call("DescribeSchedule", quiet=True, scheduleId=t.name))["info"]
        may_be_behind = t.is_temporal or time.monotonic() - began >= ACTION_WAIT_SECONDS
        if int(info.get("actionCount", 0)) >= count or not may_be_behind:
            break
        await asyncio.sleep(0.1)
    t.note("action count", info.get("actionCount"))
    t.note("recent actions with a run", sum("runId" in action["startWorkflowResult"] for action in info.get("recentActions", [])))


@case
async def fresh_trigger_is_described(t: Steps) -> None:
    await t.call("CreateSchedule", **schedule(t, state={"paused": True}))
    await t.call("PatchSchedule", scheduleId=t.name, patch={"triggerImmediately": ALLOW_ALL})
    await note_actions(t, 1)
    await t.call("DeleteSchedule", scheduleId=t.name)


@case
async def fresh_backfill_is_described(t: Steps) -> None:
    await t.call("CreateSchedule", **schedule(t, {"interval": [{"interval": "3600s"}]}, state={"paused": True}))
    hours = {"startTime": "2020-01-01T00:30:00Z", "endTime": "2020-01-01T03:30:00Z", **ALLOW_ALL}
    await t.call("PatchSchedule", scheduleId=t.name, patch={"backfillRequest": [hours]})
    await note_actions(t, 3)
    await t.call("DeleteSchedule", scheduleId=t.name)
