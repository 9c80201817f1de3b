"""Operator requests to standalone activities: retries, and the states that reject a request."""

from typing import Any

from scenarios.compat.cases.standalone import start
from scenarios.compat.steps import Steps, application_failure, case

SLOW_RETRIES = {"initialInterval": "300s"}
KINDS = ["Pause", "Update", "Unpause", "Reset"]


async def operate(t: Steps, kind: str, request_id: str, timeout: str = "50s") -> None:
    if kind != "Update":
        await t.call(kind + "ActivityExecution", activityId=t.name, requestId=request_id)
        return
    answer = await t.call("UpdateActivityExecutionOptions", activityId=t.name, requestId=request_id,
                          activityOptions={"startToCloseTimeout": timeout}, updateMask="startToCloseTimeout")
    t.note("timeout", answer and answer["activityOptions"]["startToCloseTimeout"])


async def note_state(t: Steps) -> None:
    info = (await t.call("DescribeActivityExecution", quiet=True, activityId=t.name))["info"]
    state = {name: info.get(name) for name in ["status", "runState", "attempt", "startToCloseTimeout"]}
    t.note("state", {**state, "backsOff": "nextAttemptScheduleTime" in info})


async def fail(t: Steps, task: dict[str, Any], **more: Any) -> None:
    await t.call("RespondActivityTaskFailed", taskToken=task["taskToken"], failure=application_failure("no", **more))


@case
async def operator_requests_are_retried(t: Steps) -> None:
    await start(t, retryPolicy=SLOW_RETRIES)
    for kind in KINDS:
        await operate(t, kind, "first")
    await fail(t, await t.activity(quiet=True))
    for kind in KINDS:
        await operate(t, kind, "first", timeout="40s")
        await note_state(t)
    await t.call("TerminateActivityExecution", activityId=t.name)
    for request_id in ["first", "second"]:
        for kind in KINDS:
            await operate(t, kind, request_id)


@case
async def operator_requests_are_retried_after_completion(t: Steps) -> None:
    await start(t)
    task = await t.activity(quiet=True)
    await operate(t, "Pause", "first")
    await t.call("RespondActivityTaskCompleted", taskToken=task["taskToken"])
    for request_id in ["first", "second"]:
        await operate(t, "Pause", request_id)


@case
async def operator_requests_reset_a_running_attempt(t: Steps) -> None:
    await start(t, retryPolicy=SLOW_RETRIES)
    task = await t.activity(quiet=True)
    for is_final in [False, True]:
        await operate(t, "Reset", f"reset-{is_final}")
        for kind in KINDS:
            await operate(t, kind, "during the reset")
        await fail(t, task, nonRetryable=is_final)
        await note_state(t)
        task = await t.activity(quiet=True, wait=10)
        t.note("attempt", task["attempt"])


@case
async def operator_requests_are_rejected(t: Steps) -> None:
    await start(t)
    await operate(t, "Unpause", "not paused")
    await t.activity(quiet=True)
    await t.call("RequestCancelActivityExecution", activityId=t.name)
    for kind in KINDS:
        await operate(t, kind, "after the cancellation")
    await note_state(t)
