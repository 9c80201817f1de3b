"""The trial's worker on the Python SDK. docs/internals/application-trial.md specifies the workflow.

Arguments: address, certificate folder, gate folder, task queue, workflow cache size.
"""

import asyncio
import logging
import sys
import uuid
from datetime import timedelta
from pathlib import Path

from temporalio import activity, workflow
from temporalio.client import Client, TLSConfig
from temporalio.exceptions import ChildWorkflowError, WorkflowAlreadyStartedError
from temporalio.worker import UnsandboxedWorkflowRunner, Worker

State = dict[str, list[str]]


class Activities:
    def __init__(self, gates: Path) -> None:
        self.gates = gates

    @activity.defn
    async def charge(self, key: str) -> str:
        return await self._execute("charge", key)

    @activity.defn
    async def refund(self, key: str) -> str:
        return await self._execute("refund", key)

    @activity.defn
    async def local(self, key: str) -> str:
        return await self._execute("local", key)

    async def _execute(self, kind: str, key: str) -> str:
        info = activity.info()
        name = f"{kind}:{info.workflow_id}:{key}"
        with (self.gates / "executions").open("a") as record:
            record.write(f"{name} {info.workflow_run_id} {info.activity_id}\n")
        if key == "held":
            (self.gates / f"{name}.started").touch()
            while not (self.gates / f"{name}.released").exists():
                await asyncio.sleep(0.05)
        return f"{name}:{uuid.uuid4()}"


@workflow.defn
class Account:
    def __init__(self) -> None:
        self.current: State = {"signals": [], "updates": [], "results": []}
        self.pending: list[str] = []

    @workflow.signal
    def submit(self, operation: str) -> None:
        self.current["signals"].append(operation)
        self.pending.append(operation)

    @workflow.update
    def record(self, key: str) -> State:
        self.current["updates"].append(key)
        return self.state()

    @workflow.query
    def state(self) -> State:
        return {name: list(values) for name, values in self.current.items()}

    @workflow.run
    async def run(self, operations: list[str]) -> State:
        self.pending[:0] = operations
        while True:
            await workflow.wait_condition(lambda: bool(self.pending))
            kind, key = self.pending.pop(0).split(":")
            if kind == "close":
                return self.state()
            if kind != "note":
                self.current["results"].append(await self._execute(kind, key))

    async def _execute(self, kind: str, key: str) -> str:
        if kind == "child":
            child_id = f"{workflow.info().workflow_id}.{key}"
            try:
                child = await workflow.execute_child_workflow(Account.run, [f"charge:{key}", "close:"], id=child_id)
            except (ChildWorkflowError, WorkflowAlreadyStartedError):
                return "child failed"
            return child["results"][0]
        timeout = timedelta(seconds=300 if key == "held" else 3)
        if kind == "local":
            return await workflow.execute_local_activity(kind, key, start_to_close_timeout=timeout)
        return await workflow.execute_activity(kind, key, start_to_close_timeout=timeout)


async def main(address: str, certificates: str, gates: str, task_queue: str, cache_size: str) -> None:
    ca, certificate, key = (Path(certificates, name).read_bytes() for name in ("ca.pem", "operator.pem", "operator.key"))
    tls = TLSConfig(server_root_ca_cert=ca, client_cert=certificate, client_private_key=key)
    activities = Activities(Path(gates))
    await Worker(
        await Client.connect(address, namespace="orders", tls=tls),
        task_queue=task_queue,
        workflows=[Account],
        activities=[activities.charge, activities.refund, activities.local],
        max_cached_workflows=int(cache_size),
        # The sandbox imports this file again for each run, which would dominate the recovery time.
        workflow_runner=UnsandboxedWorkflowRunner(),
    ).run()


if __name__ == "__main__":
    logging.basicConfig(format="%(asctime)s %(levelname)s %(message)s")
    asyncio.run(main(*sys.argv[1:]))
