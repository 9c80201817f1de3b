"""Measurements with a Python SDK worker that has its default pollers and slots."""

import asyncio
import random
import time
import uuid
from datetime import timedelta
from typing import Any

from temporalio import activity, workflow
from temporalio.client import Client
from temporalio.worker import UnsandboxedWorkflowRunner, Worker

CONCURRENT_STARTS = 25
# Matching has stored every task by then.
BACKLOG_SECONDS = 2

Order = dict[str, Any]


@workflow.defn
class Empty:
    @workflow.run
    async def run(self) -> None:
        pass


@workflow.defn
class Parent:
    @workflow.run
    async def run(self) -> None:
        await workflow.execute_child_workflow(Empty.run)


@activity.defn
async def process(order: Order) -> dict[str, str]:
    return {"order": order["id"], "receipt": str(uuid.uuid4())}


@workflow.defn
class FiveSteps:
    @workflow.run
    async def run(self, order: Order) -> None:
        for _ in range(5):
            await workflow.execute_activity(process, order, start_to_close_timeout=timedelta(minutes=1))


def worker_of(client: Client, queue: str) -> Worker:
    """The sandbox is off, because its imports would take the CPU that the servers share with the worker."""
    return Worker(client, task_queue=queue, workflows=[Empty, Parent, FiveSteps], activities=[process], workflow_runner=UnsandboxedWorkflowRunner())


def new_id() -> str:
    return str(uuid.uuid4())


def new_order() -> Order:
    """Returns about 1.8 kB of JSON, with random ids and amounts."""
    def item() -> Order:
        return {"product": new_id(), "quantity": random.randint(1, 9), "price_cents": random.randint(100, 99_999), "currency": "EUR", "warehouse": "central"}

    return {"id": new_id(), "customer": new_id(), "items": [item() for _ in range(14)]}


async def drain(client: Client, count: int) -> float:
    """Returns how many workflows of a backlog the worker completes in a second."""
    queue = new_id()
    handles = []
    for _ in range(count // CONCURRENT_STARTS):
        handles += await asyncio.gather(*(client.start_workflow(Empty.run, id=new_id(), task_queue=queue) for _ in range(CONCURRENT_STARTS)))
    await asyncio.sleep(BACKLOG_SECONDS)
    async with worker_of(client, queue):
        for handle in reversed(handles):
            await handle.result()
    descriptions = [await handle.describe() for handle in handles]
    closed = sorted(it.close_time for it in descriptions if it.close_time)
    return (len(closed) - 1) / (closed[-1] - closed[0]).total_seconds()


async def parent_seconds(client: Client, runs: int) -> float:
    """Returns the shortest time from the start of a workflow with one child to its result."""
    queue, times = new_id(), []
    async with worker_of(client, queue):
        for _ in range(runs):
            began = time.monotonic()
            await client.execute_workflow(Parent.run, id=new_id(), task_queue=queue)
            times.append(time.monotonic() - began)
    return min(times)


async def run_five_steps(client: Client, count: int) -> int:
    """Runs about `count` workflows whose five activities each get an order. Returns their number."""
    queue, rounds = new_id(), count // CONCURRENT_STARTS
    async with worker_of(client, queue):
        for _ in range(rounds):
            await asyncio.gather(*(client.execute_workflow(FiveSteps.run, new_order(), id=new_id(), task_queue=queue) for _ in range(CONCURRENT_STARTS)))
    return rounds * CONCURRENT_STARTS
