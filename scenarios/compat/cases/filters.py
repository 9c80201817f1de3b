"""List filters on text, times and numbers; schedules at clock changes; malformed schedules."""

from collections.abc import Awaitable, Mapping
from datetime import UTC, datetime, timedelta
from typing import Any

from temporalio.api.workflowservice.v1 import CreateScheduleRequest
from temporalio.service import RPCError

from scenarios.compat import servers
from scenarios.compat.steps import Steps, case, payload


async def start_with_values(t: Steps, name: str, kind: str, values: Mapping[str, Any]) -> None:
    """Starts one workflow for each value of a search attribute, in a new namespace, and waits until all are listed."""
    t.namespace = f"{t.namespace}-{t.name}"
    await servers.with_namespace(t.address, t.namespace, {name: kind})
    for workflow_id, value in values.items():
        attributes = {"indexedFields": {name: payload(value)}}
        request = t.starting(workflowId=workflow_id, searchAttributes=attributes)
        await t.until(lambda answer: True, "StartWorkflowExecution", seconds=30, **request)
    await t.until(lambda answer: int(answer.get("count", 0)) == len(values), "CountWorkflowExecutions")


async def note_matches(t: Steps, *queries: str) -> None:
    """Records the workflow ids that each filter finds, or that it is rejected."""
    for query in queries:
        answer = await t.call("ListWorkflowExecutions", quiet=True, query=query)
        found = answer and sorted(run["execution"]["workflowId"] for run in answer.get("executions", []))
        t.note(query[:80], "rejected" if answer is None else found or [])


async def note_code(t: Steps, call: Awaitable[Any]) -> None:
    """Waits for a recorded call, and keeps only the status code of its error."""
    await call
    step = t.record.pop()
    t.note(step["call"], step.get("error", {}).get("code", "OK"))


async def create_schedule(t: Steps, schedule_id: str, spec: dict[str, Any]) -> None:
    workflow = {"workflowId": schedule_id, "workflowType": {"name": "Scheduled"}, "taskQueue": {"name": t.name}}
    schedule = {"spec": spec, "action": {"startWorkflow": workflow}, "state": {"paused": True}}
    await t.call("CreateSchedule", scheduleId=schedule_id, schedule=schedule, requestId="r")


@case
async def filter_text_by_phrase(t: Steps) -> None:
    first, second = "0b9c1f3e-52aa-4d10-9c77-6f1e2d3c4b5a", "7e41d0c2-52aa-4fe3-8a01-90ab12cd34ef"
    texts = {"first": first, "second": second, "class": "com.shop.Order", "name": "José Müller", "cyrillic": "мой"}
    await start_with_values(t, "Note", "TEXT", texts)
    terms = [first, "52aa", "com.other.Thing", "shop/order", "order.shop", "com.sho", "jose", "MÜLLER shop", "МОЙ", "мои"]
    await note_matches(t, *(f"Note {operator} '{term}'" for term in terms for operator in ["=", "!="]))


@case
async def filter_distant_times(t: Steps) -> None:
    times = {"first": "0001-01-01T00:00:00Z", "near": "2020-01-01T00:00:00Z", "last": "9999-12-31T23:59:59Z"}
    await start_with_values(t, "Due", "DATETIME", times)
    await note_matches(
        t, "Due > '3000-01-01T00:00:00Z'", "Due = '3000-01-01T00:00:00Z'", "Due < '1000-01-01T00:00:00Z'", "StartTime > '20300101'")
    for workflow_id, time in times.items():
        answer = await t.call("ListWorkflowExecutions", quiet=True, query=f"WorkflowId = '{workflow_id}'")
        listed = answer["executions"][0]["searchAttributes"]["indexedFields"]["Due"]
        t.note("listed unchanged", listed["data"] == payload(time)["data"])


@case
async def filter_doubles(t: Steps) -> None:
    await start_with_values(t, "Price", "DOUBLE", {"a": 1e-05, "b": 1e-04, "c": 1e21, "d": 449.49106478873813})
    await note_matches(t, "Price = 1e-05", "Price = 1.0E-4", "Price = 1e+21", "Price = 449.49106478873813")


@case
async def filter_syntax_and_size(t: Steps) -> None:
    await start_with_values(t, "Num@shop", "INT", {"four": 4, "five": 5})
    await note_matches(
        t, "Num@shop > 4.5", "Num@shop = 4.5", "Num@shop != 4.5", "Num@shop IN (4.5, 5.0)", "Num@shop BETWEEN 3.5 AND 4.5",
        "Num@shop < 1e+21", "Num@shop = 4 || Num@shop = 5 && WorkflowId = 'x'", "ExecutionStatus != 0",
        "/* first */ Num@shop = 4 -- second\n OR Num@shop = 5 # third", "Num@shop = 4 // last", "-- Num@shop = 4",
        " OR ".join(f"Num@shop = {number}" for number in range(5, 305)),
        "Num@shop IN (" + ", ".join(str(number) for number in range(5, 5005)) + ")")


@case
async def repeated_hour_of_schedules(t: Steps) -> None:
    t.namespace = await t.another_namespace()
    for zone, cron, month, day in [
        ("Europe/Berlin", "30 2 * * *", 10, 26), ("Europe/London", "30 1 * * *", 10, 26), ("Australia/Sydney", "30 2 * * *", 4, 5),
        ("America/New_York", "30 1 * * *", 11, 2),
    ]:
        await create_schedule(t, zone, {"cronString": [cron], "timezoneName": zone})
        start = datetime(2024, month, day, tzinfo=UTC)
        end = start + timedelta(days=3)
        await t.call("ListScheduleMatchingTimes", scheduleId=zone, startTime=start.isoformat(), endTime=end.isoformat())


@case
async def schedule_input_is_validated(t: Steps) -> None:
    t.namespace = await t.another_namespace()
    await create_schedule(t, "local", {"cronString": ["0 9 * * *"], "timezoneName": "Local"})
    await t.call("PatchSchedule", scheduleId="local")
    for rpc in ["ListSchedules", "CountSchedules"]:
        for query in ["WorkflowType = 'Scheduled'", "WorkflowId = 'local'", "TemporalSchedulePaused = true"]:
            await note_code(t, t.call(rpc, query=query))
    # JSON cannot express these durations.
    for field, seconds, nanos in [("interval", 60, -1), ("interval", 1, 1_000_000_000), ("phase", 1, -1)]:
        request = CreateScheduleRequest(namespace=t.namespace, schedule_id="malformed", request_id="r")
        interval = request.schedule.spec.interval.add()
        interval.interval.seconds = 60
        getattr(interval, field).seconds, getattr(interval, field).nanos = seconds, nanos
        try:
            await t.client.workflow_service.create_schedule(request)
            t.note(field, "OK")
        except RPCError as error:
            t.note(field, error.status.name)
