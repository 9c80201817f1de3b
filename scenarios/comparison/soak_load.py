"""What a soak adds to its steady load: a starved priority, a burst of timers and an open snapshot."""

import asyncio
import contextlib
import itertools
import subprocess
import time
from collections.abc import Iterator
from datetime import timedelta

from temporalio.api.command.v1 import (
    Command,
    CompleteWorkflowExecutionCommandAttributes,
)
from temporalio.api.enums.v1 import CommandType
from temporalio.api.taskqueue.v1 import TaskQueue
from temporalio.api.workflowservice.v1 import (
    PollWorkflowTaskQueueRequest,
    RespondWorkflowTaskCompletedRequest,
)
from temporalio.client import Client
from temporalio.common import Priority

from scenarios.comparison.cases import CaseFailed
from scenarios.comparison.production_pair import ProductionPair
from scenarios.interop.clusters import InteropCluster, until

STARVED = "starved"
URGENT_BACKLOG = 50
TIMERS_EACH = 1_000
# The start, and the first workflow task's three events.
FIRST_EVENTS = 4


async def complete_next_task(client: Client, queue: str, commands: list[Command]) -> str:
    """Returns the id of the task's workflow."""
    service = client.workflow_service
    task = await service.poll_workflow_task_queue(PollWorkflowTaskQueueRequest(namespace=client.namespace, task_queue=TaskQueue(name=queue)))
    await service.respond_workflow_task_completed(RespondWorkflowTaskCompletedRequest(namespace=client.namespace, task_token=task.task_token, commands=commands))
    return task.workflow_execution.workflow_id


async def starve_a_priority(client: Client) -> None:
    """Passes urgent tasks through a backlog in which one task of the lowest priority waits, until it is cancelled."""
    await client.start_workflow("any", id=STARVED, task_queue=STARVED, priority=Priority(priority_key=5))
    complete = Command(
        command_type=CommandType.COMMAND_TYPE_COMPLETE_WORKFLOW_EXECUTION,
        complete_workflow_execution_command_attributes=CompleteWorkflowExecutionCommandAttributes(),
    )
    for number in itertools.count():
        await client.start_workflow("any", id=f"urgent-{number}", task_queue=STARVED, priority=Priority(priority_key=1))
        if number >= URGENT_BACKLOG and await complete_next_task(client, STARVED, [complete]) == STARVED:
            raise CaseFailed("the task of the lowest priority was dispatched before urgent ones")
        await asyncio.sleep(0.25)


async def fire_timers(client: Client, count: int, delay: float) -> float:
    """Starts timers that are all due after `delay`. Returns the seconds from then until all have fired."""
    due = time.monotonic() + delay
    handles = []
    for number in range(count // TIMERS_EACH):
        handles.append(await client.start_workflow("any", id=f"timers-{number}", task_queue=f"timers-{number}"))
        commands = [Command(command_type=CommandType.COMMAND_TYPE_START_TIMER) for _ in range(TIMERS_EACH)]
        for index, command in enumerate(commands):
            command.start_timer_command_attributes.timer_id = str(index)
            command.start_timer_command_attributes.start_to_fire_timeout.FromTimedelta(timedelta(seconds=max(1, due - time.monotonic())))
        await complete_next_task(client, f"timers-{number}", commands)
    await asyncio.sleep(due - time.monotonic())

    async def have_fired() -> bool:
        # One more event schedules the second workflow task.
        while handles and (await handles[-1].describe()).history_length > FIRST_EVENTS + 2 * TIMERS_EACH:
            await handles.pop().terminate()
        return not handles

    await until(f"{count} timers to fire", have_fired, seconds=600, every=1)
    return time.monotonic() - due


@contextlib.contextmanager
def snapshot(pair: ProductionPair, cluster: InteropCluster) -> Iterator[None]:
    """Holds a snapshot of a cluster's database, as pg_dump does."""
    command = [str(pair.postgres.programs / "psql"), "-qAt", "-h", "127.0.0.1", "-p", str(pair.postgres.port), "-U", "meridian", f"{cluster.name}_meridian"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as session:
        assert session.stdin and session.stdout
        print("BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; SELECT count(*) FROM namespace;", file=session.stdin, flush=True)
        if not session.stdout.readline():
            raise CaseFailed(f"cannot open a snapshot in {cluster.name}")
        yield
