"""The worker of the workflows that wait through an automatic failover. `waits.py` lists them.

Arguments: address, certificate folder, gate folder, task queue, and optionally a file that must
exist before the worker polls. The Nexus endpoint has the name of the task queue.
"""

import asyncio
import logging
import random
import sys
import time
from dataclasses import dataclass, replace
from datetime import timedelta
from pathlib import Path

import nexusrpc.handler
from temporalio import activity, nexus, workflow
from temporalio.client import Client, RetryConfig, TLSConfig
from temporalio.common import RetryPolicy
from temporalio.worker import UnsandboxedWorkflowRunner, Worker

# Both are longer than the trial waits, so that a lost task stops its workflow.
HOUR = timedelta(hours=1)
TASK_TIMEOUT = timedelta(minutes=2)
PAUSE_SECONDS = 1
BACKLOG_SIZE = 8
BACKLOG_ACTIVITIES_PER_SECOND = 4


@dataclass
class Input:
    # The id of the workflow that the trial started, which also names the gate files.
    name: str
    step: str
    repeats: bool
    attempts: int
    heartbeat_timeout: float
    heartbeat_interval: float
    # Which of the workers with one slot runs a `queued` step.
    queue_suffix: str


class Activities:
    def __init__(self, gates: Path) -> None:
        self.gates = gates

    @activity.defn
    async def hold(self, wait: Input) -> None:
        """Runs until the trial creates the workflow's gate file."""
        with (self.gates / f"{wait.name}.started").open("a") as record:
            record.write(f"{time.time():.3f} {activity.info().workflow_id} {activity.info().activity_id}\n")
        # Activities that start together must not all heartbeat at the time of the fault.
        next_heartbeat = time.monotonic() + random.uniform(0, wait.heartbeat_interval)
        while not (self.gates / f"{wait.name}.released").exists():
            if wait.heartbeat_timeout and time.monotonic() >= next_heartbeat:
                activity.heartbeat()
                next_heartbeat = time.monotonic() + wait.heartbeat_interval
            await asyncio.sleep(0.1)


async def run_activity(wait: Input, task_queue: str | None = None) -> None:
    await workflow.execute_activity_method(
        Activities.hold,
        wait,
        task_queue=task_queue,
        start_to_close_timeout=HOUR,
        heartbeat_timeout=timedelta(seconds=wait.heartbeat_timeout) if wait.heartbeat_timeout else None,
        retry_policy=RetryPolicy(maximum_attempts=wait.attempts),
    )


@workflow.defn
class Waiter:
    """Runs one step. A loop repeats it until the signal `rest:`, and once more after `close:`."""

    @workflow.init
    def __init__(self, wait: Input) -> None:
        self.wait = wait
        self.is_updated = False
        self.signals: set[str] = set()

    @workflow.signal
    def submit(self, operation: str) -> None:
        self.signals.add(operation)

    @workflow.update
    async def record(self, _key: str) -> None:
        await run_activity(self.wait)
        self.is_updated = True

    @workflow.run
    async def run(self, wait: Input) -> None:
        if wait.repeats:
            while "rest:" not in self.signals:
                await self._run_step(wait)
                await workflow.sleep(PAUSE_SECONDS)
            await workflow.wait_condition(lambda: "close:" in self.signals)
        await self._run_step(wait)

    async def _run_step(self, wait: Input) -> None:
        task_queue = workflow.info().task_queue
        one_activity = replace(wait, step="activity", repeats=False)
        match wait.step:
            case "activity":
                await run_activity(wait)
            case "queued":
                # One activity takes the worker's only slot, so the other stays in the task queue.
                await asyncio.gather(*(run_activity(wait, f"{task_queue}-{wait.queue_suffix}") for _ in range(2)))
            case "backlog":
                await asyncio.gather(*(run_activity(wait, f"{task_queue}-backlog") for _ in range(BACKLOG_SIZE)))
            case "timer":
                await workflow.sleep(PAUSE_SECONDS)
            case "child":
                await workflow.execute_child_workflow(Waiter.run, one_activity, id=f"{wait.name}.{workflow.uuid4()}", task_timeout=TASK_TIMEOUT)
            case "update":
                await workflow.wait_condition(lambda: self.is_updated)
            case "nexus-workflow" | "nexus-instant":
                client = workflow.create_nexus_client(service="Operations", endpoint=task_queue)
                await client.execute_operation(wait.step, one_activity, schedule_to_close_timeout=HOUR)
            case "schedule":
                self.signals.discard("tick:")
                await workflow.wait_condition(lambda: "tick:" in self.signals)
            case _:
                raise ValueError(f"unknown step {wait.step}")


@workflow.defn
class Tick:
    """The action of a schedule."""

    @workflow.run
    async def run(self, waiter_id: str) -> None:
        await workflow.get_external_workflow_handle(waiter_id).signal("submit", "tick:")


@nexusrpc.handler.service_handler
class Operations:
    @nexus.workflow_run_operation(name="nexus-workflow")
    async def run_workflow(self, context: nexus.WorkflowRunOperationContext, wait: Input) -> nexus.WorkflowHandle[None]:
        return await context.start_workflow(Waiter.run, wait, id=f"{wait.name}.handler", task_timeout=TASK_TIMEOUT)

    @nexusrpc.handler.sync_operation(name="nexus-instant")
    async def respond(self, _context: nexusrpc.handler.StartOperationContext, wait: Input) -> str:
        return wait.name


async def main(address: str, certificates: str, gates: str, task_queue: str, start_gate: str | None = None) -> None:
    ca, certificate, key = (Path(certificates, name).read_bytes() for name in ("ca.pem", "operator.pem", "operator.key"))
    tls = TLSConfig(server_root_ca_cert=ca, client_cert=certificate, client_private_key=key)
    # By default the SDK drops a result after 10 s of errors. A busy machine can fail over later.
    retries = RetryConfig(max_elapsed_time_millis=120_000, max_retries=100)
    client = await Client.connect(address, namespace="orders", tls=tls, retry_config=retries)
    activities = [Activities(Path(gates)).hold]
    worker = Worker(
        client,
        task_queue=task_queue,
        workflows=[Waiter, Tick],
        activities=activities,
        nexus_service_handlers=[Operations()],
        workflow_runner=UnsandboxedWorkflowRunner(),
        # By default the SDK delays a heartbeat by 80% of its timeout, which leaves little margin.
        max_heartbeat_throttle_interval=timedelta(seconds=1),
    )
    one_slot_workers = [
        Worker(client, task_queue=f"{task_queue}-{suffix}", activities=activities, max_concurrent_activities=1) for suffix in ("outage", "healed")
    ]
    backlog_worker = Worker(client, task_queue=f"{task_queue}-backlog", activities=activities, max_activities_per_second=BACKLOG_ACTIVITIES_PER_SECOND)
    while start_gate and not await asyncio.to_thread(Path(start_gate).exists):
        await asyncio.sleep(0.1)
    await asyncio.gather(*(each.run() for each in [worker, backlog_worker, *one_slot_workers]))


if __name__ == "__main__":
    logging.basicConfig(format="%(asctime)s %(levelname)s %(message)s")
    asyncio.run(main(*sys.argv[1:]))
