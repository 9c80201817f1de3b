"""Running workflows, and a stock client that signals them without a retry loop of its own."""

import asyncio
import itertools
import os
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from datetime import timedelta

from temporalio.api.history.v1 import HistoryEvent
from temporalio.client import Client
from temporalio.service import RPCError

from scenarios.harness.wait import TIMEOUT

from .worker import TASK_QUEUE, Tally
from .writes import Write

WORKFLOWS = 8
SIGNALS_PER_SECOND = 5
# Needs new pages, which a full volume cannot give.
PADDING_BYTES = 3_000
RPC_TIMEOUT = timedelta(seconds=10)
NO_FORWARDING = {"xdc-redirection": "false"}


class Load:
    def __init__(self, client: Client, name: str) -> None:
        self.client = client
        self.workflow_ids = [f"{name}-{number}" for number in range(WORKFLOWS)]
        self.writes: list[Write] = []

    @asynccontextmanager
    async def running(self) -> AsyncIterator[None]:
        """Every signal has a response when the block has ended."""
        for workflow_id in self.workflow_ids:
            await self.client.start_workflow(Tally.run, id=workflow_id, task_queue=TASK_QUEUE)
        async with asyncio.TaskGroup() as calls:
            sender = calls.create_task(self._send_signals(calls))
            yield
            sender.cancel()

    async def has_written_to_all(self, since: float) -> bool:
        return {write.workflow_id for write in self.writes if since <= write.sent and write.acknowledged} == set(self.workflow_ids)

    async def close(self) -> dict[str, list[str]]:
        """Returns each workflow's result."""
        handles = [self.client.get_workflow_handle(workflow_id) for workflow_id in self.workflow_ids]
        async with asyncio.timeout(TIMEOUT):
            await asyncio.gather(*(handle.signal("close") for handle in handles))
            return {handle.id: await handle.result() for handle in handles}

    async def read_histories(self, cluster: Client) -> list[list[HistoryEvent]]:
        """Returns that cluster's own copies."""
        reads = (cluster.get_workflow_handle(workflow_id).fetch_history(rpc_metadata=NO_FORWARDING) for workflow_id in self.workflow_ids)
        return [list(history.events) for history in await asyncio.gather(*reads)]

    async def _send_signals(self, calls: asyncio.TaskGroup) -> None:
        # No signal waits for the previous one, so a call that hangs does not count as an outage.
        for number, workflow_id in enumerate(itertools.cycle(self.workflow_ids)):
            self.writes.append(Write(workflow_id, str(number), time.time()))
            calls.create_task(self._signal(self.writes[-1]))
            await asyncio.sleep(1 / SIGNALS_PER_SECOND)

    async def _signal(self, write: Write) -> None:
        handle = self.client.get_workflow_handle(write.workflow_id)
        try:
            await handle.signal("add", args=[write.key, os.urandom(PADDING_BYTES)], rpc_timeout=RPC_TIMEOUT)
            write.acknowledged = time.time()
        except RPCError as error:
            write.error = f"{error.status.name}: {error}"
