"""The official Python SDK against a running server; see README.md beside this file."""

import argparse
import asyncio
import runpy
import time
import traceback
import uuid
from datetime import datetime, timedelta, timezone
from functools import partial
from pathlib import Path

from temporalio.api.enums.v1 import EventType
from temporalio.api.namespace.v1 import NamespaceConfig
from temporalio.api.replication.v1 import NamespaceReplicationConfig
from temporalio.api.workflowservice.v1 import (
    DescribeNamespaceRequest,
    GetWorkflowExecutionHistoryReverseRequest,
    ListNamespacesRequest,
    RegisterNamespaceRequest,
    ResetWorkflowExecutionRequest,
    UpdateNamespaceRequest,
)
from temporalio.client import (
    Client,
    Schedule,
    ScheduleActionStartWorkflow,
    ScheduleAlreadyRunningError,
    ScheduleBackfill,
    ScheduleIntervalSpec,
    ScheduleOverlapPolicy,
    ScheduleRange,
    ScheduleSpec,
    ScheduleUpdate,
    ScheduleUpdateInput,
    WithStartWorkflowOperation,
    WorkflowExecutionStatus,
    WorkflowFailureError,
    WorkflowQueryFailedError,
    WorkflowUpdateFailedError,
    WorkflowUpdateStage,
)
from temporalio.common import RetryPolicy, WorkflowIDConflictPolicy, WorkflowIDReusePolicy
from temporalio.exceptions import (
    ApplicationError,
    CancelledError,
    TerminatedError,
    TimeoutError,
    WorkflowAlreadyStartedError,
)
from temporalio.service import RPCError, RPCStatusCode
from temporalio.worker import Worker

if not __package__:
    runpy.run_path(str(Path(__file__).resolve().parents[1] / "as_module.py"))

from scenarios.harness import wait
from scenarios.python.program import run_and_exit
from scenarios.python import workflows as w

CASES = []
QUEUE = f"smoke-{uuid.uuid4().hex[:8]}"


def case(function):
    CASES.append(function)
    return function


def new_id(what: str) -> str:
    return f"{what}-{uuid.uuid4().hex[:8]}"


until = partial(wait.until, seconds=15, every=0.05)


async def failure_of(coroutine, kind=WorkflowFailureError):
    try:
        result = await coroutine
    except kind as error:
        return error
    raise AssertionError(f"expected {kind.__name__}, got {result!r}")


async def events_of(handle) -> list[str]:
    history = await handle.fetch_history()
    ids = [e.event_id for e in history.events]
    assert ids == list(range(1, len(ids) + 1)), f"event ids have gaps: {ids}"
    return [EventType.Name(e.event_type).removeprefix("EVENT_TYPE_") for e in history.events]


@case
async def hello(client: Client):
    handle = await client.start_workflow(w.Hello.run, "Python", id=new_id("hello"), task_queue=QUEUE)
    assert await handle.result() == "Hello, Python"
    names = await events_of(handle)
    assert names == [
        "WORKFLOW_EXECUTION_STARTED", "WORKFLOW_TASK_SCHEDULED", "WORKFLOW_TASK_STARTED", "WORKFLOW_TASK_COMPLETED",
        "ACTIVITY_TASK_SCHEDULED", "ACTIVITY_TASK_STARTED", "ACTIVITY_TASK_COMPLETED", "WORKFLOW_TASK_SCHEDULED",
        "WORKFLOW_TASK_STARTED", "WORKFLOW_TASK_COMPLETED", "WORKFLOW_EXECUTION_COMPLETED",
    ], names


@case
async def activity_is_retried(client: Client):
    assert await client.execute_workflow(w.Retries.run, id=new_id("retries"), task_queue=QUEUE) == 3


@case
async def activity_failures_and_timeouts(client: Client):
    expected = {
        "non-retryable": "ApplicationError:Hopeless",
        "start-to-close": "TimeoutError:1",
        "schedule-to-start": "TimeoutError:2",
        "schedule-to-close": "TimeoutError:3",
        "heartbeat": "resumed from half",
        "cancel": "cancelled politely",
    }

    async def one(what):
        run = client.execute_workflow(w.ActivityOutcomes.run, what, id=new_id(what), task_queue=QUEUE)
        return what, await run

    results = dict(await asyncio.gather(*(one(what) for what in expected)))
    # A schedule-to-close timeout may show up as start-to-close cut to the same length.
    for what, outcome in expected.items():
        got = results[what]
        assert got == outcome or (what == "schedule-to-close" and got.startswith("TimeoutError")), (what, got)


@case
async def activity_is_completed_by_id(client: Client):
    handle = await client.start_workflow(w.CompletedElsewhere.run, id=new_id("by-id"), task_queue=QUEUE)

    async def pending():
        described = await handle.describe()
        return described.raw_description.pending_activities

    await until("a pending activity", pending)
    run_id = (await handle.describe()).run_id

    async def complete():
        by_id = client.get_async_activity_handle(workflow_id=handle.id, run_id=run_id, activity_id="by-hand")
        try:
            await by_id.complete("by hand")
            return True
        except RPCError:
            return False

    await until("completion by id", complete)
    assert await handle.result() == "by hand"


@case
async def timers_fire_in_time(client: Client):
    began = time.monotonic()
    assert await client.execute_workflow(w.Timers.run, 5, id=new_id("timers"), task_queue=QUEUE) == 5
    took = time.monotonic() - began
    assert 0.25 <= took < 5, f"{took} s"


@case
async def signals_and_queries(client: Client):
    handle = await client.start_workflow(w.Basket.run, id=new_id("basket"), task_queue=QUEUE)
    for item in ["a", "b", "c"]:
        await handle.signal(w.Basket.add, item)
    assert await handle.query(w.Basket.content) == ["a", "b", "c"]
    refused = await failure_of(handle.query(w.Basket.broken), WorkflowQueryFailedError)
    assert "query refused" in str(refused)
    await handle.signal(w.Basket.finish)
    assert await handle.result() == ["a", "b", "c"]
    assert await handle.query(w.Basket.content) == ["a", "b", "c"], "query on a closed run"
    gone = await failure_of(handle.signal(w.Basket.add, "late"), RPCError)
    assert gone.status == RPCStatusCode.NOT_FOUND, gone


@case
async def updates(client: Client):
    handle = await client.start_workflow(w.Basket.run, id=new_id("updates"), task_queue=QUEUE)
    assert await handle.execute_update(w.Basket.put, "a", id="first") == 1
    assert await handle.execute_update(w.Basket.put, "another", id="first") == 1, "the same id is the same update"
    before = await events_of(handle)
    refused = await failure_of(handle.execute_update(w.Basket.put, ""), WorkflowUpdateFailedError)
    assert refused.cause.type == "Empty", refused.cause
    unknown = await failure_of(handle.execute_update("nonsense"), WorkflowUpdateFailedError)
    assert "nonsense" in str(unknown.cause), unknown.cause
    assert await events_of(handle) == before, "a rejected update leaves no event"
    accepted = await handle.start_update(w.Basket.put_wrapped, "b", wait_for_stage=WorkflowUpdateStage.ACCEPTED)
    assert await accepted.result() == "Hello, b"
    assert await handle.get_update_handle(accepted.id).result() == "Hello, b", "asked for by another client"
    await handle.signal(w.Basket.finish)
    assert await handle.result() == ["a", "Hello, b"]
    names = await events_of(handle)
    assert names.count("WORKFLOW_EXECUTION_UPDATE_ACCEPTED") == 2, names
    assert names.count("WORKFLOW_EXECUTION_UPDATE_COMPLETED") == 2, names
    assert await handle.get_update_handle("first").result() == 1, "result of an update of a closed run"


@case
async def update_with_start(client: Client):
    name = new_id("update-with-start")

    def start(policy):
        return WithStartWorkflowOperation(w.Basket.run, id=name, task_queue=QUEUE, id_conflict_policy=policy)

    for count, item in enumerate(["first", "second"], 1):
        operation = start(WorkflowIDConflictPolicy.USE_EXISTING)
        update = client.execute_update_with_start_workflow(w.Basket.put, item, start_workflow_operation=operation)
        assert await update == count
    handle = await operation.workflow_handle()
    operation = start(WorkflowIDConflictPolicy.FAIL)
    update = client.execute_update_with_start_workflow(w.Basket.put, "third", start_workflow_operation=operation)
    await failure_of(update, WorkflowAlreadyStartedError)
    await handle.signal(w.Basket.finish)
    assert await handle.result() == ["first", "second"]


@case
async def signal_with_start(client: Client):
    name = new_id("signal-with-start")
    for item in ["first", "second"]:
        handle = await client.start_workflow(
            w.Basket.run, id=name, task_queue=QUEUE, start_signal="add", start_signal_args=[item]
        )
    await handle.signal(w.Basket.finish)
    assert await client.get_workflow_handle(name).result() == ["first", "second"]


@case
async def children(client: Client):
    async def run(how):
        return await client.execute_workflow(w.Parent.run, how, id=new_id(f"parent-{how}"), task_queue=QUEUE)

    result, failed, signalled = await asyncio.gather(run("result"), run("fails"), run("signal"))
    assert (result, signalled) == ("Hello, child", "from parent"), (result, signalled)
    assert "child failed" in failed, failed


@case
async def parent_close_policies(client: Client):
    expected = {
        "terminate": WorkflowExecutionStatus.TERMINATED,
        "cancel": WorkflowExecutionStatus.CANCELED,
        "abandon": WorkflowExecutionStatus.RUNNING,
    }
    for how, status in expected.items():
        name = new_id(f"policy-{how}")
        await client.execute_workflow(w.Parent.run, how, id=name, task_queue=QUEUE)
        child = client.get_workflow_handle(f"{name}-child")

        async def reached():
            return (await child.describe()).status == status

        await until(f"child {how}", reached)
        if how == "abandon":
            await child.terminate()


@case
async def external_signal_and_cancel(client: Client):
    basket = await client.start_workflow(w.Basket.run, id=new_id("ext-basket"), task_queue=QUEUE)
    await client.execute_workflow(w.External.run, args=[basket.id, "signal"], id=new_id("ext"), task_queue=QUEUE)
    assert await basket.result() == ["from outside"]
    sleeper = await client.start_workflow(w.Sleeper.run, 60.0, id=new_id("ext-sleeper"), task_queue=QUEUE)
    await client.execute_workflow(w.External.run, args=[sleeper.id, "cancel"], id=new_id("ext"), task_queue=QUEUE)
    error = await failure_of(sleeper.result())
    assert isinstance(error.cause, CancelledError), error.cause


@case
async def continue_as_new(client: Client):
    handle = await client.start_workflow(w.Countdown.run, 3, id=new_id("countdown"), task_queue=QUEUE)
    assert await handle.result() != ""
    first = client.get_workflow_handle(handle.id, run_id=handle.first_execution_run_id)
    assert (await events_of(first))[-1] == "WORKFLOW_EXECUTION_CONTINUED_AS_NEW"


@case
async def workflow_retry(client: Client):
    policy = RetryPolicy(initial_interval=timedelta(milliseconds=50), maximum_attempts=5)
    run = client.execute_workflow(w.FailsTwice.run, id=new_id("wf-retry"), task_queue=QUEUE, retry_policy=policy)
    assert await run == 3


@case
async def cron(client: Client):
    handle = await client.start_workflow(w.Tick.run, id=new_id("cron"), task_queue=QUEUE, cron_schedule="@every 1s")

    async def third_run():
        described = await client.get_workflow_handle(handle.id).describe()
        return described.run_id != handle.first_execution_run_id

    await until("a later cron run", third_run)
    await client.get_workflow_handle(handle.id).terminate()


@case
async def schedules(client: Client):
    action = ScheduleActionStartWorkflow(w.Hello.run, "schedule", id=new_id("scheduled"), task_queue=QUEUE)
    spec = ScheduleSpec(intervals=[ScheduleIntervalSpec(every=timedelta(seconds=1))])
    handle = await client.create_schedule(new_id("schedule"), Schedule(action=action, spec=spec), memo={"kind": "smoke"})
    second = client.create_schedule(handle.id, Schedule(action=action, spec=spec))
    await failure_of(second, ScheduleAlreadyRunningError)

    async def recent(count: int):
        info = (await handle.describe()).info
        return info if info.num_actions >= count and not info.running_actions else None

    info = await until("two actions", lambda: recent(2))
    started = client.get_workflow_handle(info.recent_actions[0].action.workflow_id)
    assert await started.result() == "Hello, schedule"

    await handle.pause(note="enough")
    described = await handle.describe()
    assert described.schedule.state.paused and described.schedule.state.note == "enough"
    assert await described.memo() == {"kind": "smoke"}
    before = described.info.num_actions
    await handle.trigger(overlap=ScheduleOverlapPolicy.ALLOW_ALL)
    begin = datetime(2020, 1, 1, tzinfo=timezone.utc)
    await handle.backfill(
        ScheduleBackfill(begin, begin + timedelta(seconds=4), overlap=ScheduleOverlapPolicy.ALLOW_ALL)
    )
    await until("what was asked for while paused", lambda: recent(before + 6))

    def hourly(given: ScheduleUpdateInput) -> ScheduleUpdate:
        schedule = given.description.schedule
        schedule.spec = ScheduleSpec(cron_expressions=["0 * * * *"], time_zone_name="Europe/Berlin")
        schedule.state.paused = False
        return ScheduleUpdate(schedule=schedule)

    await handle.update(hourly)
    described = await handle.describe()
    assert described.schedule.spec.calendars[0].minute == (ScheduleRange(0, 0, 1),), described.schedule.spec
    assert [at.minute for at in described.info.next_action_times] == [0] * 10

    async def is_listed():
        return handle.id in [entry.id async for entry in await client.list_schedules()]

    await until("the schedule in the list", is_listed)
    await handle.delete()
    assert (await failure_of(handle.describe(), RPCError)).status == RPCStatusCode.NOT_FOUND


@case
async def timeouts(client: Client):
    for field in ["run_timeout", "execution_timeout"]:
        run = client.execute_workflow(
            w.Sleeper.run, 60.0, id=new_id(field), task_queue=QUEUE, **{field: timedelta(seconds=1)}
        )
        error = await failure_of(run)
        assert isinstance(error.cause, TimeoutError), (field, error.cause)


@case
async def cancel_and_terminate(client: Client):
    handle = await client.start_workflow(w.CleansUp.run, id=new_id("cancel"), task_queue=QUEUE)
    await handle.cancel()
    error = await failure_of(handle.result())
    assert isinstance(error.cause, CancelledError), error.cause
    handle = await client.start_workflow(w.Sleeper.run, 60.0, id=new_id("terminate"), task_queue=QUEUE)
    await handle.terminate("enough", reason="test")
    error = await failure_of(handle.result())
    assert isinstance(error.cause, TerminatedError), error.cause


@case
async def memo_and_upsert(client: Client):
    handle = await client.start_workflow(
        w.Upserts.run, id=new_id("memo"), task_queue=QUEUE, memo={"stage": "one", "kept": 7}
    )
    assert await handle.result() == "two"
    described = await handle.describe()
    assert await described.memo() == {"stage": "two", "kept": 7}


@case
async def local_activity_and_patch(client: Client):
    handle = await client.start_workflow(w.LocalAndPatched.run, id=new_id("local"), task_queue=QUEUE)
    assert await handle.result() == "Hello, local True"
    assert "MARKER_RECORDED" in await events_of(handle)


@case
async def id_policies(client: Client):
    name = new_id("ids")
    first = await client.start_workflow(w.Sleeper.run, 60.0, id=name, task_queue=QUEUE)
    again = lambda **kw: client.start_workflow(w.Sleeper.run, 60.0, id=name, task_queue=QUEUE, **kw)
    await failure_of(again(), WorkflowAlreadyStartedError)
    same = await again(id_conflict_policy=WorkflowIDConflictPolicy.USE_EXISTING)
    assert same.first_execution_run_id == first.first_execution_run_id
    other = await again(id_conflict_policy=WorkflowIDConflictPolicy.TERMINATE_EXISTING)
    assert other.first_execution_run_id != first.first_execution_run_id
    await other.terminate()
    await failure_of(again(id_reuse_policy=WorkflowIDReusePolicy.REJECT_DUPLICATE), WorkflowAlreadyStartedError)
    third = await again(id_reuse_policy=WorkflowIDReusePolicy.ALLOW_DUPLICATE_FAILED_ONLY)
    await third.terminate()


@case
async def start_delay(client: Client):
    began = time.monotonic()
    run = client.execute_workflow(
        w.Hello.run, "late", id=new_id("delay"), task_queue=QUEUE, start_delay=timedelta(seconds=1)
    )
    assert await run == "Hello, late"
    assert time.monotonic() - began >= 1.0


@case
async def reset(client: Client):
    handle = await client.start_workflow(w.Basket.run, id=new_id("reset"), task_queue=QUEUE)
    await handle.signal(w.Basket.add, "kept by re-application")
    assert await handle.query(w.Basket.content) == ["kept by re-application"]
    history = await handle.fetch_history()
    completed = next(
        e.event_id for e in history.events if e.event_type == EventType.EVENT_TYPE_WORKFLOW_TASK_COMPLETED
    )
    request = ResetWorkflowExecutionRequest(
        namespace=client.namespace,
        reason="test",
        workflow_task_finish_event_id=completed,
        request_id=str(uuid.uuid4()),
    )
    request.workflow_execution.workflow_id = handle.id
    request.workflow_execution.run_id = handle.first_execution_run_id
    new_run = (await client.workflow_service.reset_workflow_execution(request)).run_id
    again = client.get_workflow_handle(handle.id, run_id=new_run)
    await again.signal(w.Basket.finish)
    assert await again.result() == ["kept by re-application"]
    old = await client.get_workflow_handle(handle.id, run_id=handle.first_execution_run_id).describe()
    assert old.status == WorkflowExecutionStatus.TERMINATED, old.status


@case
async def list_and_count(client: Client):
    name = new_id("listed")
    for i in range(3):
        await client.execute_workflow(w.Hello.run, "x", id=f"{name}-{i}", task_queue=QUEUE)
    query = f'WorkflowId STARTS_WITH "{name}" AND ExecutionStatus = "Completed"'

    async def all_listed():
        return len([x async for x in client.list_workflows(query)]) == 3

    await until("three rows", all_listed)
    assert (await client.count_workflows(query)).count == 3
    by_type = f'WorkflowType = "Hello" AND WorkflowId IN ("{name}-0", "{name}-2")'
    assert len([x async for x in client.list_workflows(by_type)]) == 2
    bad = await failure_of(client.count_workflows("Nonsense ="), RPCError)
    assert bad.status == RPCStatusCode.INVALID_ARGUMENT, bad


@case
async def describe_and_history_reverse(client: Client):
    handle = await client.start_workflow(w.Hello.run, "x", id=new_id("describe"), task_queue=QUEUE)
    await handle.result()
    described = await handle.describe()
    assert described.status == WorkflowExecutionStatus.COMPLETED
    assert (described.workflow_type, described.task_queue, described.history_length) == ("Hello", QUEUE, 11)
    request = GetWorkflowExecutionHistoryReverseRequest(namespace=client.namespace, maximum_page_size=4)
    request.execution.workflow_id = handle.id
    ids = []
    while True:
        page = await client.workflow_service.get_workflow_execution_history_reverse(request)
        ids += [e.event_id for e in page.history.events]
        if not page.next_page_token:
            break
        request.next_page_token = page.next_page_token
    assert ids == list(range(11, 0, -1)), ids


@case
async def unknown_things(client: Client):
    missing = client.get_workflow_handle(new_id("missing"))
    for call in [missing.describe(), missing.signal("x"), missing.terminate(), missing.cancel()]:
        error = await failure_of(call, RPCError)
        assert error.status == RPCStatusCode.NOT_FOUND, error
    bad_run = client.get_workflow_handle(new_id("missing"), run_id="not-a-uuid")
    error = await failure_of(bad_run.describe(), RPCError)
    assert error.status == RPCStatusCode.INVALID_ARGUMENT and "Invalid RunId." in error.message, error


@case
async def limits(client: Client):
    error = await failure_of(
        client.start_workflow(w.Hello.run, "x", id="i" * 1001, task_queue=QUEUE), RPCError
    )
    assert error.status == RPCStatusCode.INVALID_ARGUMENT, error
    error = await failure_of(
        client.start_workflow(w.Hello.run, "x" * (2 << 20), id=new_id("big"), task_queue=QUEUE), RPCError
    )
    assert error.status == RPCStatusCode.INVALID_ARGUMENT, error


@case
async def namespaces(client: Client):
    service, name = client.workflow_service, new_id("ns")
    request = RegisterNamespaceRequest(namespace=name)
    request.workflow_execution_retention_period.FromTimedelta(timedelta(days=1))
    await service.register_namespace(request)
    error = await failure_of(service.register_namespace(request), RPCError)
    assert error.status == RPCStatusCode.ALREADY_EXISTS, error
    config = NamespaceConfig()
    config.workflow_execution_retention_ttl.FromTimedelta(timedelta(days=2))
    await service.update_namespace(UpdateNamespaceRequest(namespace=name, config=config))
    described = await service.describe_namespace(DescribeNamespaceRequest(namespace=name))
    assert described.config.workflow_execution_retention_ttl.ToTimedelta() == timedelta(days=2)
    listed = await service.list_namespaces(ListNamespacesRequest(page_size=100))
    assert name in [n.namespace_info.name for n in listed.namespaces]
    error = await failure_of(
        service.describe_namespace(DescribeNamespaceRequest(namespace=new_id("none"))), RPCError
    )
    assert error.status == RPCStatusCode.NOT_FOUND, error


async def across_a_failover(active: Client, standby: Client):
    """A running workflow goes on when its namespace moves; both clusters tell the same history."""
    moving = [Worker(c, task_queue=QUEUE, workflows=w.ALL_WORKFLOWS, activities=w.ALL_ACTIVITIES) for c in (active, standby)]
    async with moving[0], moving[1]:
        relay = await active.start_workflow(w.Relay.run, id=new_id("relay"), task_queue=QUEUE)

        async def some_steps():
            return await relay.query(w.Relay.progress) >= 3

        await until("steps before the failover", some_steps)
        described = await active.workflow_service.describe_namespace(
            DescribeNamespaceRequest(namespace=active.namespace)
        )
        clusters = [c.cluster_name for c in described.replication_config.clusters]
        source = described.replication_config.active_cluster_name
        target = next(c for c in clusters if c != source)
        await standby.workflow_service.update_namespace(
            UpdateNamespaceRequest(
                namespace=active.namespace,
                replication_config=NamespaceReplicationConfig(active_cluster_name=target),
            )
        )
        there = standby.get_workflow_handle(relay.id)

        async def query_there():
            try:
                return await there.query(w.Relay.progress)
            except RPCError:
                return 0

        before = await until("an answer after the failover", query_there, seconds=30)

        async def goes_on():
            return await query_there() > before + 3

        await until("steps after the failover", goes_on, seconds=30)
        await there.signal(w.Relay.finish)
        steps = await there.result()
        assert steps > before

        async def same_history():
            here = await active.get_workflow_handle(relay.id).fetch_history()
            far = await there.fetch_history()
            pairs = [(e.event_id, e.event_type, e.version) for e in here.events]
            return pairs == [(e.event_id, e.event_type, e.version) for e in far.events] and pairs

        events = await until("equal histories", same_history, seconds=30)
        assert len({version for _, _, version in events}) == 2, "two failover versions in one history"


async def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--address", default="127.0.0.1:7233")
    parser.add_argument("--standby", help="frontend of the other cluster: also run the failover case")
    parser.add_argument("--namespace", default="default")
    parser.add_argument("--only", default="", help="cases whose name contains this")
    args = parser.parse_args()
    client = await Client.connect(args.address, namespace=args.namespace)
    passed, failed = 0, 0

    async def run(name, coroutine):
        nonlocal passed, failed
        began = time.monotonic()
        try:
            await asyncio.wait_for(coroutine, 90)
            passed += 1
            print(f"ok    {name}  ({time.monotonic() - began:.1f} s)", flush=True)
        except BaseException as error:
            failed += 1
            print(f"FAIL  {name}  ({time.monotonic() - began:.1f} s)", flush=True)
            traceback.print_exception(error)
            if isinstance(error, (KeyboardInterrupt, SystemExit)):
                raise

    worker = Worker(client, task_queue=QUEUE, workflows=w.ALL_WORKFLOWS, activities=w.ALL_ACTIVITIES)
    async with worker:
        for function in CASES:
            if args.only in function.__name__:
                await run(function.__name__, function(client))
    if args.standby and args.only in across_a_failover.__name__:
        standby = await Client.connect(args.standby, namespace=args.namespace)
        await run(across_a_failover.__name__, across_a_failover(client, standby))
    print(f"{passed} passed, {failed} failed")
    return 1 if failed else 0


if __name__ == "__main__":
    run_and_exit(lambda: asyncio.run(main()))
