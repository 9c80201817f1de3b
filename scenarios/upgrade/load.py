"""A Python SDK worker and client that run workflows without pause and check every result."""

import asyncio
import contextlib
import itertools
from collections import defaultdict
from collections.abc import AsyncIterator
from datetime import timedelta

from temporalio import activity, workflow
from temporalio.client import Client
from temporalio.common import RetryPolicy
from temporalio.worker import UnsandboxedWorkflowRunner, Worker

from scenarios.harness.wait import TIMEOUT, until

# By workflow id: the activity `hold` has started, and it may return.
_holding: defaultdict[str, asyncio.Event] = defaultdict(asyncio.Event)
_released: defaultdict[str, asyncio.Event] = defaultdict(asyncio.Event)


@activity.defn
async def double(number: int) -> int:
    activity.heartbeat(number)
    return 2 * number


@activity.defn
async def hold(workflow_id: str) -> None:
    _holding[workflow_id].set()
    await _released[workflow_id].wait()


@workflow.defn
class Order:
    def __init__(self) -> None:
        self.amount: int | None = None

    @workflow.run
    async def run(self, number: int) -> int:
        timeout = timedelta(seconds=10)
        first = await workflow.execute_activity(double, number, start_to_close_timeout=timeout)
        await workflow.wait_condition(lambda: self.amount is not None)
        await workflow.sleep(0.1)
        return first + await workflow.execute_activity(double, self.amount or 0, start_to_close_timeout=timeout)

    @workflow.signal
    def pay(self, amount: int) -> None:
        self.amount = (self.amount or 0) + amount

    @workflow.query
    def paid(self) -> int | None:
        return self.amount


@workflow.defn
class Held:
    """Succeeds only if the token of its activity's first attempt is accepted."""

    @workflow.run
    async def run(self) -> None:
        await workflow.execute_activity(
            hold,
            workflow.info().workflow_id,
            start_to_close_timeout=timedelta(seconds=3 * TIMEOUT),
            retry_policy=RetryPolicy(maximum_attempts=1),
        )


class Load:
    """Uses one client and a task queue of its own, so only workers on that connection do its work."""

    def __init__(self, name: str, client: Client, *, with_queries: bool) -> None:
        self.name = name
        self.client = client
        self.with_queries = with_queries
        self.completed: list[str] = []
        self._numbers = itertools.count()
        self._loops: list[asyncio.Task[None]] = []

    def worker(self) -> Worker:
        return Worker(
            self.client,
            task_queue=self.name,
            workflows=[Order, Held],
            activities=[double, hold],
            workflow_runner=UnsandboxedWorkflowRunner(),
        )

    @contextlib.asynccontextmanager
    async def running(self, concurrency: int) -> AsyncIterator[None]:
        """Runs workflows during the block, then lets each one finish. Raises the first failed call."""
        stop = asyncio.Event()
        self._loops = [asyncio.create_task(self._run_orders(stop)) for _ in range(concurrency)]
        try:
            yield
            stop.set()
            await asyncio.wait_for(asyncio.gather(*self._loops), TIMEOUT)
        finally:
            for loop in self._loops:
                loop.cancel()

    async def _run_orders(self, stop: asyncio.Event) -> None:
        while not stop.is_set():
            number = next(self._numbers)
            order = await self.client.start_workflow(
                Order.run,
                number,
                id=f"{self.name}-{number}",
                task_queue=self.name,
                request_eager_start=number % 3 == 0,
            )
            await order.signal(Order.pay, 7)
            if self.with_queries:
                await self.check_query(order.id)
            if (result := await order.result()) != 2 * number + 14:
                raise AssertionError(f"{order.id} returned {result}")
            self.completed.append(order.id)

    async def check_query(self, workflow_id: str) -> None:
        """Queries an order that has been paid."""
        if (paid := await self.client.get_workflow_handle(workflow_id).query(Order.paid)) != 7:
            raise AssertionError(f"the query of {workflow_id} returned {paid}")

    async def advance(self, workflows: int) -> None:
        """Waits until this many more workflows have completed."""
        goal = len(self.completed) + workflows

        async def reached() -> bool:
            for loop in self._loops:
                if loop.done():
                    loop.result()
            return len(self.completed) >= goal

        await until(f"the workers of {self.name} complete {workflows} workflows", reached)

    @contextlib.asynccontextmanager
    async def activity_in_flight(self) -> AsyncIterator[None]:
        """Starts an activity before the block and completes the same attempt after it."""
        name = f"{self.name}-held-{next(self._numbers)}"
        held = await self.client.start_workflow(Held.run, id=name, task_queue=self.name)
        await asyncio.wait_for(_holding[name].wait(), TIMEOUT)
        try:
            yield
        finally:
            _released[name].set()
        await asyncio.wait_for(held.result(), TIMEOUT)
        self.completed.append(name)
