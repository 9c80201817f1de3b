"""The application's worker. Takes an address and a namespace, and runs in its certificate's folder."""

import asyncio
import sys
from datetime import timedelta
from pathlib import Path

from temporalio import activity, workflow
from temporalio.client import Client, TLSConfig
from temporalio.worker import UnsandboxedWorkflowRunner, Worker

TASK_QUEUE = "tallies"
STEP_INTERVAL_SECONDS = 4


@activity.defn
async def step() -> None:
    pass


@workflow.defn
class Tally:
    """Alternates an activity and a timer until it is closed, and returns the keys of its signals."""

    def __init__(self) -> None:
        self.keys: list[str] = []
        self.is_closed = False

    @workflow.run
    async def run(self) -> list[str]:
        steps = asyncio.create_task(self._take_steps())
        await workflow.wait_condition(lambda: self.is_closed or steps.done())
        return self.keys

    @workflow.signal
    def add(self, key: str, _padding: bytes) -> None:
        self.keys.append(key)

    @workflow.signal
    def close(self) -> None:
        self.is_closed = True

    async def _take_steps(self) -> None:
        while True:
            await workflow.execute_activity(step, start_to_close_timeout=timedelta(seconds=10))
            await asyncio.sleep(STEP_INTERVAL_SECONDS)


async def connect(address: str, namespace: str, certificates: Path) -> Client:
    ca, certificate, key = ((certificates / name).read_bytes() for name in ("ca.pem", "client.pem", "client.key"))
    tls = TLSConfig(server_root_ca_cert=ca, client_cert=certificate, client_private_key=key)
    return await Client.connect(address, namespace=namespace, tls=tls)


async def main() -> None:
    client = await connect(sys.argv[1], sys.argv[2], Path())
    await Worker(client, task_queue=TASK_QUEUE, workflows=[Tally], activities=[step], workflow_runner=UnsandboxedWorkflowRunner()).run()


if __name__ == "__main__":
    asyncio.run(main())
