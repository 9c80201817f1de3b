"""The workflows that are under way while their namespace moves, and clients that note what was acknowledged."""

import asyncio
import contextlib
import subprocess
import uuid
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

import servers
import workflows as basic
from clusters import Cluster

QUEUE, GO_QUEUE = "journeys", "journeys-go"
STAGE = SearchAttributeKey.for_int("Stage")
ROUNDS_OF_A_RUN = 6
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
    """An activity with one attempt, which is taken and completed by hand."""

    @workflow.run
    async def run(self) -> None:
        await workflow.execute_activity(
            "by-hand", task_queue=workflow.info().workflow_id, start_to_close_timeout=timedelta(hours=1),
            retry_policy=RetryPolicy(maximum_attempts=1))


WORKFLOWS = [Journey, Leg, Errand, basic.Basket, basic.Hello]


def worker(client: Client) -> Worker:
    """A worker as they run beside each cluster."""
    return Worker(
        client, task_queue=QUEUE, workflows=WORKFLOWS,
        activities=[basic.greet, basic.fails_twice], workflow_runner=UnsandboxedWorkflowRunner(),
        graceful_shutdown_timeout=timedelta(seconds=1))


@contextlib.asynccontextmanager
async def workers(cluster: Cluster, client: Client):
    """That one, and one of the Go SDK."""
    with open(cluster.folder / f"{client.namespace}.go.log", "a") as log:
        command = [servers.temporal_server(), "work", cluster.address, client.namespace]
        in_go = subprocess.Popen(command, env=cluster.environment, stdout=log, stderr=log)
    try:
        async with worker(client):
            yield
    finally:
        in_go.kill()
        in_go.wait()


class Traveller:
    """A client of one workflow: it signals and updates, and knows what was acknowledged."""

    def __init__(self, name: str, clients: list[Client]) -> None:
        self.name, self.clients = name, clients
        self.tried: list[str] = []
        self.acknowledged: list[str] = []
        self.refused: list[str] = []

    def handle(self, at: int = 0) -> WorkflowHandle:
        return self.clients[at % len(self.clients)].get_workflow_handle(self.name)

    async def start(self) -> None:
        await self.clients[0].start_workflow(
            Journey.run, args=[0, []], id=self.name, task_queue=GO_QUEUE if self.name.startswith("go-") else QUEUE,
            search_attributes=TypedSearchAttributes([SearchAttributePair(STAGE, 0)]))

    async def write(self, until_set: asyncio.Event) -> None:
        """Signals and updates in turn, at one cluster and at the other."""
        at = 0
        while not until_set.is_set():
            at += 1
            is_signal = at % 3 > 0
            item = f"{'signal' if is_signal else 'update'}-{at}-{uuid.uuid4().hex[:8]}"
            handle = self.handle(at // 3)
            self.tried.append(item)
            try:
                if is_signal:
                    await handle.signal(Journey.add, item, rpc_timeout=timedelta(seconds=10))
                else:
                    await asyncio.wait_for(handle.execute_update(Journey.put, item, id=item), 10)
                self.acknowledged.append(item)
            except (TemporalError, TimeoutError) as error:
                self.refused.append(f"{item}: {error}")
            await asyncio.sleep(1)

    async def finish(self) -> list[str]:
        """Tells it to finish; what it was given."""
        await self.handle().signal(Journey.finish)
        return await self.handle().result()

    def lost(self, given: list[str]) -> list[str]:
        """What was acknowledged and is not there, or is there twice."""
        lost = [f"{item} is lost" for item in self.acknowledged if item not in given]
        return lost + [f"{item} is there {given.count(item)} times" for item in set(given) if given.count(item) > 1]
