"""The workflows of the stock clients.

Slow workflows start all the time, so a fault finds old waits without a pause before each round. Busy
workflows run only around a fault, so it finds calls in flight without a high load in between.
"""

import asyncio
import itertools
import json
import time
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from dataclasses import asdict, dataclass, field
from functools import partial
from typing import Any, TextIO

from scenarios.harness.wait import until
from scenarios.trial.call_checker import StockCall, check_call, check_history
from scenarios.trial.every_rpc import Tours
from scenarios.trial.stock_clients import StockClient

METHODS = ["signal", "update", "query"]
SLOW_START_INTERVAL_SECONDS = 3
SLOW_PAUSE_SECONDS = 7
# For each client. Without a limit, an overloaded machine would never catch up after a fault.
SLOW_WORKFLOWS_MAX = 10
BUSY_PAUSE_SECONDS = 0.1
# The second makes a workflow continue as new after every write, so a repeated write finds another run.
BUSY_OPERATIONS = ["charge:first", "renew:"]
# The Python SDK retries a call only in its first 10 s, and the server ends a long poll after 20 s.
OLD_WAIT_SECONDS_MIN = 10.5
OLD_WAIT_SECONDS_MAX = 18
TOURS_PER_CLIENT = 2
HISTORY_PAGE_SIZE = 5


@dataclass
class Workflow:
    client: StockClient
    namespace: str
    id: str
    calls: list[StockCall] = field(default_factory=list)

    def has_old_wait(self) -> bool:
        ages = (time.time() - call.sent for call in self.calls if call.method == "result" and call.ended is None)
        return any(OLD_WAIT_SECONDS_MIN < age < OLD_WAIT_SECONDS_MAX for age in ages)


@dataclass
class Tally:
    """The calls that ended in one round. The longest call excludes the waits for results."""

    calls: int = 0
    longest_call_seconds: float = 0
    violations: list[str] = field(default_factory=list)


class StockLoad:
    def __init__(self, clients: list[StockClient], namespaces: list[str], record: TextIO, tours: Tours | None) -> None:
        """With `tours`, the clients also follow histories and call every mutating RPC. Only a gateway
        carries those calls through a fault."""
        self.tours = tours
        self.clients = clients
        self.namespaces = namespaces
        self.record = record
        self.workflows: list[Workflow] = []
        self.tally = Tally()
        self.is_stopping = False

    @asynccontextmanager
    async def running(self) -> AsyncIterator[None]:
        """Runs slow workflows during the block, and then waits for their results."""
        async with asyncio.TaskGroup() as tasks:
            readers = [tasks.create_task(client.read_responses()) for client in self.clients]
            # Calls would otherwise pile up while a client process starts.
            for client in self.clients:
                await self._run_slow_workflow(self._add_workflow(client, self.namespaces[0]), pause_seconds=0)
            starter = tasks.create_task(self._start_slow_workflows())
            yield
            self.is_stopping = True
            await starter
            for reader in readers:
                reader.cancel()

    async def run_through(self, fault: Callable[[], Awaitable[None]], namespaces: list[str], has_master: bool = True) -> None:
        """Runs `fault` while every client has an old wait and busy workflows in `namespaces`."""
        has_ended = asyncio.Event()
        first = len(self.workflows)
        plans = list(itertools.product(self.clients, BUSY_OPERATIONS))
        busy = [self._add_workflow(client, namespaces[(first + n) % len(namespaces)]) for n, (client, _) in enumerate(plans)]

        async def is_ready() -> bool:
            waiting = {workflow.client for workflow in self.workflows if workflow.namespace in namespaces and workflow.has_old_wait()}
            return waiting == set(self.clients)

        async with asyncio.TaskGroup() as tasks:
            await until("every client has an old wait", is_ready)
            starts = [tasks.create_task(self._start(workflow, operation)) for workflow, (_, operation) in zip(busy, plans)]
            for workflow, start in zip(busy, starts):
                if await start:
                    tasks.create_task(self._finish(workflow, partial(self._call_busily, workflow, has_ended)))
            await until("every client still has an old wait", is_ready)
            if self.tours is not None:
                for n, client in enumerate(self.clients * TOURS_PER_CLIENT):
                    send = partial(self._call_rpc, client)
                    tasks.create_task(self.tours.run_until(has_ended, send, namespaces[(first + n) % len(namespaces)], has_master))
            # Without this pause, the fault would always precede the first call.
            await asyncio.sleep(0.3)
            await fault()
            has_ended.set()

    async def take_tally(self) -> Tally:
        """Also counts the effects of the finished tours, so repair the fault first."""
        if self.tours is not None:
            await self.tours.check_effects()
            self.tally.violations += self.tours.violations
            self.tours.violations = []
        tally = self.tally
        self.tally = Tally()
        return tally

    def _add_workflow(self, client: StockClient, namespace: str) -> Workflow:
        self.workflows.append(Workflow(client, namespace, f"{client.sdk}-{len(self.workflows)}"))
        return self.workflows[-1]

    async def _start_slow_workflows(self) -> None:
        slots = asyncio.Semaphore(SLOW_WORKFLOWS_MAX * len(self.clients))
        async with asyncio.TaskGroup() as tasks:
            for namespace, client in itertools.cycle(itertools.product(self.namespaces, self.clients)):
                await slots.acquire()
                if self.is_stopping:
                    break
                task = tasks.create_task(self._run_slow_workflow(self._add_workflow(client, namespace), SLOW_PAUSE_SECONDS))
                task.add_done_callback(lambda _: slots.release())
                await asyncio.sleep(SLOW_START_INTERVAL_SECONDS / len(self.clients))

    async def _run_slow_workflow(self, workflow: Workflow, pause_seconds: float) -> None:
        if await self._start(workflow, "note:first"):
            await self._finish(workflow, partial(self._call_slowly, workflow, pause_seconds))

    async def _start(self, workflow: Workflow, operation: str) -> bool:
        """Returns whether the start was acknowledged."""
        return (await self._call(workflow, "start", operation)).error is None

    async def _finish(self, workflow: Workflow, make_calls: Callable[[], Awaitable[None]]) -> None:
        async with asyncio.TaskGroup() as tasks:
            waits: list[asyncio.Task[Any]] = [tasks.create_task(self._call(workflow, "result"))]
            if self.tours is not None:
                waits.append(tasks.create_task(self._follow_history(workflow)))
            await make_calls()
            if (await self._call(workflow, "signal", "close:")).error is not None:
                # The round has failed already, and the result may never come.
                for wait in waits:
                    wait.cancel()

    async def _follow_history(self, workflow: Workflow) -> None:
        """Reads the events of the workflow's current run as they come, until it closes."""
        request = {"execution": {"workflowId": workflow.id}, "waitNewEvent": True, "maximumPageSize": HISTORY_PAGE_SIZE}
        events: list[dict[str, Any]] = []
        while (call := await self._call_rpc(workflow.client, workflow.namespace, "GetWorkflowExecutionHistory", request)).error is None:
            events += call.value.get("history", {}).get("events", [])
            if "nextPageToken" not in call.value:
                break
            request["nextPageToken"] = call.value["nextPageToken"]
        violations = check_history(events) if call.error is None else [f"the history's reader failed: {call.error}"]
        self.tally.violations += [f"{workflow.namespace}/{workflow.id}: {violation}" for violation in violations]

    async def _call_slowly(self, workflow: Workflow, pause_seconds: float) -> None:
        for method in METHODS:
            await self._call_after(0 if self.is_stopping else pause_seconds, workflow, method)

    async def _call_busily(self, workflow: Workflow, has_ended: asyncio.Event) -> None:
        while not has_ended.is_set():
            for method in METHODS:
                await self._call_after(BUSY_PAUSE_SECONDS, workflow, method)

    async def _call_after(self, seconds: float, workflow: Workflow, method: str) -> None:
        await asyncio.sleep(seconds)
        await self._call(workflow, method, f"note:{len(workflow.calls)}")

    async def _call(self, workflow: Workflow, method: str, argument: str = "-") -> StockCall:
        call = StockCall(method, argument, time.time())
        workflow.calls.append(call)
        await workflow.client.send(workflow.namespace, workflow.id, call)
        print(json.dumps({"namespace": workflow.namespace, "workflow_id": workflow.id, **asdict(call)}), file=self.record, flush=True)
        self.tally.calls += 1
        self.tally.violations += [f"{workflow.namespace}/{workflow.id}: {violation}" for violation in check_call(call, workflow.calls)]
        if method != "result":
            self.tally.longest_call_seconds = max(self.tally.longest_call_seconds, time.time() - call.sent)
        return call

    async def _call_rpc(self, client: StockClient, namespace: str, rpc: str, request: dict[str, Any]) -> StockCall:
        call = await client.send_rpc(namespace, rpc, request)
        outcome = {"sent": call.sent, "ended": call.ended, "error": call.error}
        print(json.dumps({"namespace": namespace, "sdk": client.sdk, "rpc": rpc, "request": request, **outcome}), file=self.record, flush=True)
        self.tally.calls += 1
        return call
