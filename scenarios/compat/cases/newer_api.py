"""Fields of API 1.64. Temporal 1.32 ignores them, so these cases run only on Meridian and assert their own results."""

from scenarios.compat.cases import standalone
from scenarios.compat.cases.chains import FAIL
from scenarios.compat.cases.ending import change
from scenarios.compat.cases.schedules import schedule
from scenarios.compat.cases.starting import answer_updates
from scenarios.compat.cases.versioning import Json
from scenarios.compat.steps import Steps, case, command, complete

FIELD = "propagatedNexusSerializationContext"
CONTEXT = {"endpoint": "bank", "service": "accounts", "operation": "open"}
WITH_CONTEXT: Json = {FIELD: CONTEXT}


def expect_error(t: Steps, code: str) -> None:
    """The comparison requires this code of the last call, and OK of every call without one."""
    t.record[-1]["expected"] = code


async def close_run(t: Steps, closing: Json) -> None:
    """Checks that the worker and the description of the current run have the context."""
    task = await t.task()
    assert task["history"]["events"][0]["workflowExecutionStartedEventAttributes"][FIELD] == CONTEXT
    assert (await t.describe())["workflowExtendedInfo"][FIELD] == CONTEXT
    await t.done(task, closing)


@case
async def newer_context_follows_retry_continue_as_new_and_reset(t: Steps) -> None:
    await t.start(retryPolicy={"initialInterval": "1s"}, **WITH_CONTEXT)
    await close_run(t, FAIL)
    await close_run(t, command("ContinueAsNewWorkflowExecution"))
    await close_run(t, complete())
    await t.reset(4)
    await close_run(t, complete("opened"))
    close_event = "HISTORY_EVENT_FILTER_TYPE_CLOSE_EVENT"
    result = await t.call("GetWorkflowExecutionHistory", **t.execution(), historyEventFilterType=close_event)
    assert result[FIELD] == CONTEXT


@case
async def newer_context_of_an_update_is_its_first_callers(t: Steps) -> None:
    await t.start()
    await t.turn()
    for name in ["rejected", "completed"]:
        request = change(t, name)
        request["request"] |= WITH_CONTEXT
        called = t.later("UpdateWorkflowExecution", **request)
        await answer_updates(t, await t.task(), reject=name == "rejected")
        assert (await called)[FIELD] == CONTEXT
    request["request"][FIELD] = {"endpoint": "other"}
    repeated = await t.call("UpdateWorkflowExecution", **request)
    polled = await t.call("PollWorkflowExecutionUpdate", updateRef=repeated["updateRef"])
    assert repeated[FIELD] == polled[FIELD] == CONTEXT


@case
async def newer_context_of_a_standalone_activity(t: Steps) -> None:
    await standalone.start(t, **WITH_CONTEXT)
    task = await t.activity()
    await t.call("RespondActivityTaskCompleted", taskToken=task["taskToken"])
    result = await t.call("PollActivityExecution", activityId=t.name)
    described = await standalone.describe(t)
    assert task[FIELD] == result[FIELD] == described["info"][FIELD] == CONTEXT


@case
async def newer_context_has_a_length_limit(t: Steps) -> None:
    too_long: Json = {FIELD: {"service": "s" * 2000}}
    await t.start(**too_long)
    expect_error(t, "INVALID_ARGUMENT")
    await standalone.start(t, **too_long)
    expect_error(t, "INVALID_ARGUMENT")


@case
async def newer_options_are_rejected(t: Steps) -> None:
    poll: Json = {"taskQueue": {"name": t.name}, "sessionOptions": {"multiSession": {}}}
    requests: dict[str, Json] = {
        "CreateSchedule": schedule(t) | {"initialPatch": {"timeSkippingConfig": {"enabled": True}}},
        "PollWorkflowTaskQueue": poll,
        "PollActivityTaskQueue": poll,
    }
    for rpc, request in requests.items():
        await t.call(rpc, **request)
        expect_error(t, "UNIMPLEMENTED")
    await t.start(timeSkippingStatePropagation={"initialSkippedDuration": "1s"})
    expect_error(t, "INVALID_ARGUMENT")

    await t.start()
    activity = command(
        "ScheduleActivityTask",
        activityId="a",
        activityType={"name": "Wash"},
        taskQueue={"name": t.name},
        startToCloseTimeout="60s",
        sessionOptions={"workflowSession": {}},
    )
    await t.turn(activity)
    expect_error(t, "INVALID_ARGUMENT")
