"""The workflows that are under way while their namespace moves, and clients that note what was acknowledged."""

import asyncio
import contextlib
import subprocess
import time
import uuid
from collections import Counter
from datetime import timedelta

from temporalio import workflow
from temporalio.client import Client, WorkflowHandle
from temporalio.common import (
    RetryPolicy,
    SearchAttributeKey,
    SearchAttributePair,
    TypedSearchAttributes,
    WorkflowIDReusePolicy,
)
from temporalio.exceptions import ApplicationError, ChildWorkflowError, TemporalError
from temporalio.worker import UnsandboxedWorkflowRunner, Worker

from scenarios.compat import servers
from scenarios.python import workflows as basic
from scenarios.interop.clusters import InteropCluster, until
from scenarios.interop.operations import Shop, Shopper

QUEUE, GO_QUEUE = "journeys", "journeys-go"
STAGE = SearchAttributeKey.for_int("Stage")
TRAVELLERS = ["journey", "go-journey"]
ROUNDS_OF_A_RUN = 6
# Seconds until a workflow has to go on, or to end when it was told to.
END_WITHIN = 180
# An attempt whose start a forced move left behind is made again when this is over.
LOST_AFTER = timedelta(seconds=5)


@workflow.defn
class Leg:
    """A child: an activity and a timer."""

    @workflow.run
    async def run(self, name: str) -> str:
        await workflow.sleep(0.2)
        return await workflow.execute_activity(basic.greet, name, start_to_close_timeout=LOST_AFTER)


@workflow.defn
class Journey:
    """Goes on, run after run, until it is told to finish, and returns what it was given."""

    @workflow.init
    def __init__(self, stage: int, given: list[str]) -> None:
        self.stage, self.given, self.done = stage, given, False

    @workflow.run
    async def run(self, stage: int, given: list[str]) -> list[str]:
        for _ in range(ROUNDS_OF_A_RUN):
            if self.done:
                break
            self.stage += 1
            workflow.upsert_search_attributes([STAGE.value_set(self.stage)])
            await workflow.execute_activity(
                basic.fails_twice, start_to_close_timeout=LOST_AFTER,
                retry_policy=RetryPolicy(initial_interval=timedelta(milliseconds=100)))
            # After a forced move the other side's child may still run that was started by a lost part of this history.
            with contextlib.suppress(ChildWorkflowError):
                await workflow.execute_child_workflow(
                    Leg.run, "leg", id=f"{workflow.info().workflow_id}-leg-{self.stage}",
                    id_reuse_policy=WorkflowIDReusePolicy.TERMINATE_IF_RUNNING)
            try:
                await workflow.wait_condition(lambda: self.done, timeout=timedelta(seconds=2))
            except asyncio.TimeoutError:
                pass
        await workflow.wait_condition(workflow.all_handlers_finished)
        if self.done:
            return self.given
        workflow.continue_as_new(args=[self.stage, self.given])

    @workflow.signal
    def add(self, item: str) -> None:
        self.given.append(item)

    @workflow.update
    async def put(self, item: str) -> int:
        self.given.append(item)
        return len(self.given)

    @put.validator
    def is_item(self, item: str) -> None:
        if not item:
            raise ApplicationError("no item")

    @workflow.signal
    def finish(self) -> None:
        self.done = True


@workflow.defn
class Errand:
    """An activity that is taken and completed by hand. A child and a timer wait meanwhile."""

    @workflow.run
    async def run(self) -> None:
        name = workflow.info().workflow_id
        child = await workflow.start_child_workflow(basic.Basket.run, id=f"{name}-child")
        errand = workflow.start_activity("by-hand", task_queue=name, start_to_close_timeout=timedelta(hours=1))
        await workflow.wait_condition(errand.done, timeout=timedelta(hours=2))
        await errand
        await child.signal(basic.Basket.finish)
        await child


WORKFLOWS = [Journey, Leg, Errand, Shopper, basic.Basket, basic.Hello]


def worker(client: Client, cached_runs: int = 1000) -> Worker:
    """A worker as they run beside each cluster. Without `debug_mode` it takes two seconds without a processor for a deadlock."""
    return Worker(
        client, task_queue=QUEUE, workflows=WORKFLOWS, max_cached_workflows=cached_runs, debug_mode=True,
        activities=[basic.greet, basic.fails_twice], workflow_runner=UnsandboxedWorkflowRunner(),
        nexus_service_handlers=[Shop()], graceful_shutdown_timeout=timedelta(seconds=1))


class Workers(contextlib.AsyncExitStack):
    """That one, and one of the Go SDK."""

    def __init__(self, cluster: InteropCluster, client: Client) -> None:
        super().__init__()
        self.cluster, self.client, self.in_python = cluster, client, contextlib.AsyncExitStack()

    async def __aenter__(self) -> "Workers":
        with open(self.cluster.folder / f"{self.client.namespace}.go.log", "a") as log:
            command = [servers.temporal_server(), "work", self.cluster.address, self.client.namespace]
            in_go = self.enter_context(subprocess.Popen(command, env=self.cluster.environment, stdout=log, stderr=log))
        self.callback(in_go.kill)
        await self.enter_async_context(self.in_python)
        await self.in_python.enter_async_context(worker(self.client))
        return self

    async def drop_cache(self) -> None:
        """The one in Python goes on without a cache, as it has to where histories branch, whatever the servers.

        Given the whole history of a run that it has in memory, it skips as many events as it has seen, though they be of another
        branch, and answers from what it remembers. The Go SDK begins anew then, and keeps its cache here. To restart the workers of
        the losing side would not do: with forwarding, those of both sides have had its tasks.
        """
        await self.in_python.aclose()
        await self.in_python.enter_async_context(worker(self.client, cached_runs=0))


class Traveller:
    """A client of one workflow: it signals and updates, and knows what was acknowledged."""

    def __init__(self, name: str, clients: list[Client], patience: float = 10) -> None:
        self.name, self.clients, self.patience = name, clients, patience
        self.acknowledged: list[str] = []
        self.acknowledged_by: Counter[Client] = Counter()
        self.refused: list[str] = []
        self.under_way: str | None = None
        # Writes whose answer a partition may have taken. The SDK sends them again, and then each side has them.
        self.maybe_twice: set[str | None] = set()
        # Seconds, for a signal and for an update.
        self.longest = {"signal": 0.0, "update": 0.0}

    def handle(self) -> WorkflowHandle:
        return self.clients[0].get_workflow_handle(self.name)

    async def start(self) -> None:
        await self.clients[0].start_workflow(
            Journey.run, args=[0, []], id=self.name, task_queue=GO_QUEUE if self.name.startswith("go-") else QUEUE,
            search_attributes=TypedSearchAttributes([SearchAttributePair(STAGE, 0)]))

    async def write(self, until_set: asyncio.Event) -> None:
        """Two signals and an update, again and again, at one cluster and at the other in turn."""
        at = 0
        while not until_set.is_set():
            at += 1
            kind, client, began = "signal" if at % 3 else "update", self.clients[at % len(self.clients)], time.monotonic()
            item = self.under_way = f"{kind}-{at}-{uuid.uuid4().hex[:8]}"
            handle = client.get_workflow_handle(self.name)
            try:
                if kind == "signal":
                    await handle.signal(Journey.add, item, rpc_timeout=timedelta(seconds=self.patience))
                else:
                    await asyncio.wait_for(handle.execute_update(Journey.put, item, id=item), self.patience)
                self.acknowledged.append(item)
                self.acknowledged_by[client] += 1
            except (TemporalError, TimeoutError) as error:
                self.refused.append(f"{item}: {error!r}")
            self.under_way, self.longest[kind] = None, max(self.longest[kind], time.monotonic() - began)
            await asyncio.sleep(1)

    async def goes_on(self, writes: int) -> None:
        """Waits until each cluster has acknowledged so many more."""
        before = self.acknowledged_by.copy()

        async def has_written() -> bool:
            return all(self.acknowledged_by[client] >= before[client] + writes for client in self.clients)

        await until(f"writes to {self.name}", has_written, seconds=END_WITHIN)

    async def finish(self) -> list[str]:
        """Tells it to finish once it has all writes, of which a side that lost may still owe some; what it was given."""
        async def has_all() -> bool:
            history = b"".join([event.SerializeToString() async for event in self.handle().fetch_history_events()])
            return all(item.encode() in history for item in self.acknowledged)

        # `lost` tells which ones never came.
        with contextlib.suppress(TimeoutError):
            await until("all writes", has_all, seconds=END_WITHIN / 2, every=1)
        await self.handle().signal(Journey.finish)
        given = await asyncio.wait_for(self.handle().result(), END_WITHIN)
        if len(set(given)) < len(given):
            self.maybe_twice |= await self.asked_twice()
        return given

    async def asked_twice(self) -> set[str]:
        """Updates that two runs took from their caller, who had got no answer. A server tells copies apart within a run only."""
        taken, run = Counter(), None
        while run != "":
            events = (await self.clients[0].get_workflow_handle(self.name, run_id=run).fetch_history()).events
            accepted = {event.workflow_execution_update_accepted_event_attributes.protocol_instance_id for event in events}
            # One that a server delivers again is admitted first.
            admitted = {event.workflow_execution_update_admitted_event_attributes.request.meta.update_id for event in events}
            taken.update(accepted - admitted)
            run = events[0].workflow_execution_started_event_attributes.continued_execution_run_id
        return {id for id, runs in taken.items() if runs > 1}

    def lost(self, given: list[str]) -> list[str]:
        """What was acknowledged and is not there, or is there too often."""
        lost = [f"{item} is lost" for item in self.acknowledged if item not in given]
        often = Counter(given).items()
        return lost + [f"{item} is there {times} times" for item, times in often if times > 1 + (item in self.maybe_twice)]


async def go_on(travellers: list[Traveller], writes: int) -> None:
    await asyncio.gather(*(each.goes_on(writes) for each in travellers))
