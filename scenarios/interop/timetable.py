"""Schedules that run during a migration, and the check that each of their times fired exactly once."""

from collections import Counter
from datetime import UTC, datetime, timedelta

from temporalio import workflow
from temporalio.client import (
    Client,
    Schedule,
    ScheduleActionStartWorkflow,
    ScheduleIntervalSpec,
    ScheduleOverlapPolicy,
    SchedulePolicy,
    ScheduleSpec,
    ScheduleState,
    WorkflowExecution,
    WorkflowExecutionStatus,
)
from temporalio.common import SearchAttributePair, TypedSearchAttributes
from temporalio.worker import UnsandboxedWorkflowRunner, Worker

from scenarios.interop.clusters import until
from scenarios.interop.journey import QUEUE, STAGE
from scenarios.python import workflows as basic

TICKS = "ticks"
ACTIONS = 10_000
# Seconds between the times of the schedules that fire.
PERIODS = {"tick": 1, "limited": 4}
# A note with the separator of the command's own note.
NOTE = "owner: billing; keep"


@workflow.defn
class Tick:
    @workflow.run
    async def run(self) -> None:
        pass


def worker(client: Client) -> Worker:
    return Worker(client, task_queue=TICKS, workflows=[Tick], workflow_runner=UnsandboxedWorkflowRunner(), debug_mode=True)


async def runs(client: Client, schedule: str) -> list[WorkflowExecution]:
    return [run async for run in client.list_workflows(f"TemporalScheduledById = '{schedule}'")]


def _second(run: WorkflowExecution) -> int:
    return int(datetime.fromisoformat(run.id.partition("-")[2]).timestamp())


def _every(seconds: int, jitter: int = 0) -> ScheduleSpec:
    return ScheduleSpec(intervals=[ScheduleIntervalSpec(timedelta(seconds=seconds))], jitter=timedelta(seconds=jitter))


class Timetable:
    """One schedule fires every second, one has jitter, a limit and no overlap, and one is paused."""

    def __init__(self) -> None:
        self.first: dict[str, int] = {}

    async def create(self, client: Client) -> None:
        for name, spec, overlap, state in [
            ("tick", _every(PERIODS["tick"]), ScheduleOverlapPolicy.ALLOW_ALL, ScheduleState(NOTE)),
            ("limited", _every(PERIODS["limited"], 2), ScheduleOverlapPolicy.BUFFER_ALL,
             ScheduleState(NOTE, limited_actions=True, remaining_actions=ACTIONS)),
            ("paused", _every(1), ScheduleOverlapPolicy.SKIP, ScheduleState(NOTE, paused=True)),
        ]:
            action = ScheduleActionStartWorkflow(Tick.run, id=name, task_queue=TICKS)
            handle = await client.create_schedule(
                name, Schedule(action, spec, SchedulePolicy(overlap), state), memo={"name": name},
                search_attributes=TypedSearchAttributes([SearchAttributePair(STAGE, 7)]))
            if period := PERIODS.get(name):
                created = int((await handle.describe()).info.created_at.timestamp())
                self.first[name] = created - created % period + period

    async def check(self, client: Client) -> None:
        """The schedules have their state, and every time until now has one completed run."""
        now = int(datetime.now(UTC).timestamp())
        for name in [*PERIODS, "paused"]:
            described = await client.get_schedule_handle(name).describe()
            state = described.schedule.state
            found = state.note, state.paused, await described.memo(), described.typed_search_attributes.get(STAGE)
            if found != (NOTE, name == "paused", {"name": name}, 7):
                raise RuntimeError(f"schedule {name} has the note, pause, memo and search attribute {found}")

        async def has_fired() -> bool:
            for name, period in PERIODS.items():
                listed = await runs(client, name)
                if doubled := [second for second, count in Counter(map(_second, listed)).items() if count > 1]:
                    raise AssertionError(f"schedule {name} fired twice at {doubled}")
                completed = {_second(run) for run in listed if run.status == WorkflowExecutionStatus.COMPLETED}
                if missing := sorted(set(range(self.first[name], now + 1, period)) - completed):
                    raise RuntimeError(f"schedule {name} has no completed run for {missing}")
            return True

        await until("every scheduled time", has_fired, every=1)
        if await runs(client, "paused"):
            raise RuntimeError("the paused schedule fired")

    async def end(self, client: Client) -> None:
        await self.check(client)
        limited = client.get_schedule_handle("limited")
        await limited.pause()

        async def adds_up() -> bool:
            remaining, fired = (await limited.describe()).schedule.state.remaining_actions, len(await runs(client, "limited"))
            if remaining + fired != ACTIONS:
                raise RuntimeError(f"{fired} of {ACTIONS} actions were taken, and {remaining} remain")
            return True

        await until("the remaining actions", adds_up, seconds=20)
        for name in [*PERIODS, "paused"]:
            print(f"schedule {name}: {len(await runs(client, name))} times fired, once each")
            await client.get_schedule_handle(name).delete()


class Busy:
    """A schedule that skips every time, because its first workflow stays open across the handover."""

    async def create(self, client: Client) -> None:
        await client.create_schedule("busy", Schedule(ScheduleActionStartWorkflow(basic.Basket.run, id="busy", task_queue=QUEUE), _every(2)))
        await until("the busy schedule to fire", lambda: runs(client, "busy"))

    async def release(self, client: Client) -> None:
        [first] = await runs(client, "busy")
        await client.get_workflow_handle(first.id).signal(basic.Basket.finish)

    async def end(self, client: Client) -> None:
        async def both() -> list[WorkflowExecution]:
            listed = sorted(await runs(client, "busy"), key=_second)
            return listed if len(listed) > 1 and listed[0].close_time else []

        first, second = await until("the busy schedule to fire again", both)
        assert first.close_time is not None
        if _second(second) < first.close_time.timestamp():
            raise RuntimeError(f"{second.id} was due while {first.id} was running")
        await client.get_schedule_handle("busy").delete()
        await client.get_workflow_handle(second.id).terminate()
