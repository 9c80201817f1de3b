"""Completion callbacks of standalone activities, which end the Nexus operations that an activity handles."""

from typing import Any

from scenarios.compat.cases.nexus import asked, scheduled
from scenarios.compat.cases.standalone import start
from scenarios.compat.steps import Steps, application_failure, case, payloads

ATTACH: dict[str, Any] = {
    "idConflictPolicy": "ACTIVITY_ID_CONFLICT_POLICY_USE_EXISTING",
    "onConflictOptions": {"attachRequestId": True, "attachCompletionCallbacks": True}}


async def note_callbacks(t: Steps, state: str) -> None:
    answer = await t.until(lambda answer: all(entry["info"]["state"].endswith(state) for entry in answer["callbacks"]),
                           "DescribeActivityExecution", activityId=t.name)
    t.record.pop()
    t.note("callbacks", [[entry["trigger"], entry["info"]["state"], entry["info"].get("attempt")] for entry in answer["callbacks"]])


async def handled_by_activity(t: Steps, *, is_started: bool = True, **more: Any) -> None:
    """Schedules an operation, and gives its callback to the case's activity."""
    await scheduled(t)
    token, request = await asked(t)
    callback = {"nexus": {"url": request["callback"], "header": request["callbackHeader"]}}
    await start(t, completionCallbacks=[callback], **{"retryPolicy": {"maximumAttempts": 1}, **more})
    await note_callbacks(t, "STANDBY")
    if is_started:
        await t.call("RespondNexusTaskCompleted", taskToken=token, response={"startOperation": {"asyncSuccess": {"operationToken": "running"}}})
        await t.has_event("NEXUS_OPERATION_STARTED")


@case
async def operation_backed_by_an_activity_completes_before_its_start(t: Steps) -> None:
    await handled_by_activity(t, is_started=False)
    await t.call("RespondActivityTaskCompletedById", activityId=t.name, result=payloads("clean", "dropped"))
    await t.has_event("NEXUS_OPERATION_COMPLETED")
    await note_callbacks(t, "SUCCEEDED")


@case
async def operation_backed_by_an_activity_that_exists_fails(t: Steps) -> None:
    await start(t, retryPolicy={"maximumAttempts": 1})
    await handled_by_activity(t, **ATTACH)
    task = await t.activity(quiet=True)
    await t.call("RespondActivityTaskFailed", taskToken=task["taskToken"], failure=application_failure("no soap"))
    await t.has_event("NEXUS_OPERATION_FAILED")


@case
async def operation_backed_by_an_activity_is_canceled(t: Steps) -> None:
    await handled_by_activity(t)
    await t.call("RequestCancelActivityExecution", activityId=t.name, reason="why")
    await t.has_event("NEXUS_OPERATION_CANCELED")


@case
async def operation_backed_by_an_activity_is_terminated(t: Steps) -> None:
    await handled_by_activity(t)
    await t.call("TerminateActivityExecution", activityId=t.name, reason="why")
    await t.has_event("NEXUS_OPERATION_FAILED")


@case
async def operation_backed_by_an_activity_times_out(t: Steps) -> None:
    await handled_by_activity(t, startToCloseTimeout="1s")
    await t.activity(quiet=True)
    await t.has_event("NEXUS_OPERATION_FAILED")
