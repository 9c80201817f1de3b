"""Checks a task queue's concurrency limits from outside, through shutdowns, host kills and failovers.

Activities of the stock Python SDK count their own overlap in the worker. It must never exceed a limit, and the
task queue must be full again soon after each fault. Tests the binary in MERIDIAN_BIN, and needs PostgreSQL, etcd
and scenarios/python/requirements.txt. See docs/internals/concurrency-limits.md.
"""

import argparse
import asyncio
import json
import math
import os
import runpy
import shutil
import sys
import tempfile
import time
from collections import Counter
from contextlib import AsyncExitStack
from dataclasses import dataclass, field
from datetime import timedelta
from pathlib import Path

from temporalio import activity, workflow
from temporalio.common import Priority
from temporalio.runtime import Runtime, TelemetryConfig
from temporalio.worker import UnsandboxedWorkflowRunner, Worker

if not __package__:
    runpy.run_path(str(Path(__file__).resolve().parents[1] / "as_module.py"))

from scenarios.harness.client import NAMESPACE
from scenarios.harness.wait import until
from scenarios.python.program import run_and_exit
from scenarios.trial.automatic_faults import Killed
from scenarios.trial.deployment import Deployment, require_environment
from scenarios.trial.gateways import start_gateways

TASK_QUEUE = "payments"
LIMIT = 10
LIMIT_PER_KEY = 4
# The workflows of each customer. Each has one activity at a time, so they are the backlog.
CUSTOMERS = {"large": 30, "second": 10, "third": 10, "fourth": 10}
# Attempts of different lengths do not all end together.
ATTEMPT_SECONDS = (0.5, 1.0, 2.5)
# An attempt whose start was stored but not delivered holds its slot for this long.
ATTEMPT_TIMEOUT = timedelta(seconds=6)
FULL_AGAIN_SECONDS = 15
ONE_WAY_SECONDS = 0.02


@dataclass
class Overlap:
    """The attempts that run in this process."""

    # The customer and the start time of each.
    running: dict[object, tuple[str, float]] = field(default_factory=dict)
    attempts: int = 0
    retries: int = 0
    violations: list[str] = field(default_factory=list)
    # The last time at which all slots were in use, and the earliest start among those attempts.
    full_at: float = 0.0
    full_since_start: float = 0.0

    @activity.defn
    async def charge(self, customer: str) -> None:
        token = object()
        self.running[token] = (customer, time.monotonic())
        self.attempts += 1
        self.retries += activity.info().attempt > 1
        self._check()
        try:
            await asyncio.sleep(ATTEMPT_SECONDS[self.attempts % len(ATTEMPT_SECONDS)])
        finally:
            del self.running[token]

    @activity.defn
    async def hold_slot(self, customer: str) -> None:
        """Never ends. The other attempts are shorter than a takeover, so a cluster could forget them unnoticed."""
        self.running[object()] = (customer, math.inf)
        self.attempts += 1
        self._check()
        await asyncio.Event().wait()

    def _check(self) -> None:
        by_customer = Counter(customer for customer, _ in self.running.values())
        if len(self.running) > LIMIT or max(by_customer.values()) > LIMIT_PER_KEY:
            self.violations.append(f"at {time.strftime('%T')} these ran at once: {dict(by_customer)}")
        if len(self.running) == LIMIT:
            self.full_at = time.monotonic()
            self.full_since_start = min(began for _, began in self.running.values())

    async def until_attempts_begin(self, count: int) -> None:
        expected = self.attempts + count

        async def has_begun() -> bool:
            return self.attempts >= expected

        await until("further attempts begin", has_begun, every=0.05)

    async def until_start_is_in_flight(self) -> None:
        """Waits until a slot is freed, and then for half of the round trip that confirms the next start."""

        async def has_free_slot() -> bool:
            return len(self.running) < LIMIT

        await until("a slot is freed", has_free_slot, every=0.002)
        await asyncio.sleep(ONE_WAY_SECONDS)

    async def seconds_until_full(self, since: float) -> float:
        """Waits until attempts that started after `since` use all slots but the held one."""

        async def is_full() -> bool:
            return self.full_since_start > since

        await until("the task queue is full again", is_full, every=0.05)
        return round(self.full_at - since, 1)


@workflow.defn
class Payments:
    @workflow.run
    async def run(self, customer: str) -> None:
        for _ in range(20):
            await workflow.execute_activity_method(
                Overlap.charge, customer, start_to_close_timeout=ATTEMPT_TIMEOUT, priority=Priority(fairness_key=customer)
            )
        workflow.continue_as_new(customer)


@workflow.defn
class LongPayment:
    @workflow.run
    async def run(self, customer: str) -> None:
        await workflow.execute_activity_method(
            Overlap.hold_slot, customer, start_to_close_timeout=timedelta(days=1), priority=Priority(fairness_key=customer)
        )


class Trial:
    def __init__(self, deployment: Deployment) -> None:
        self.deployment = deployment
        self.overlap = Overlap()
        self.seconds_until_full: dict[str, list[float]] = {}

    async def start(self) -> None:
        deployment = self.deployment
        await deployment.start()
        await deployment.start_witness()
        await start_gateways(deployment)
        deployment.delay_links(ONE_WAY_SECONDS)
        await deployment.active.cli(f"namespace update -n {NAMESPACE} --durability sync")
        await deployment.active.cli(f"task-queue limit -n {NAMESPACE} -t {TASK_QUEUE} --total {LIMIT} --per-key {LIMIT_PER_KEY}")
        client = await deployment.connect(deployment.address, lazy=False)
        activities = [self.overlap.charge, self.overlap.hold_slot]
        worker = Worker(client, task_queue=TASK_QUEUE, workflows=[Payments, LongPayment], activities=activities, workflow_runner=UnsandboxedWorkflowRunner())
        await deployment.stack.enter_async_context(worker)
        await client.start_workflow(LongPayment.run, "large", id="long", task_queue=TASK_QUEUE)
        await self.overlap.until_attempts_begin(1)
        for customer, count in CUSTOMERS.items():
            for number in range(count):
                await client.start_workflow(Payments.run, customer, id=f"{customer}-{number}", task_queue=TASK_QUEUE)
        await self.overlap.seconds_until_full(time.monotonic())

    async def shut_down_workers(self, count: int) -> None:
        """Runs further workers for a moment. A task that one of them drops would time out and be retried."""
        client = await self.deployment.connect(self.deployment.address, lazy=False)
        for number in range(1, count + 1):
            async with Worker(client, task_queue=TASK_QUEUE, activities=[self.overlap.charge], graceful_shutdown_timeout=ATTEMPT_TIMEOUT):
                await self.overlap.until_attempts_begin(LIMIT)
                await self.overlap.until_start_is_in_flight()
            print(f"worker shutdown {number}", file=sys.stderr)
        # A lost task keeps the task queue from being full until its timeout. Its retry then waits behind the backlog.
        await self._measure("worker shutdowns")
        await self.overlap.until_attempts_begin(2 * sum(CUSTOMERS.values()))
        if self.overlap.retries:
            self.overlap.violations.append(f"workers that shut down lost {self.overlap.retries} tasks")

    async def kill_host(self, service: str) -> None:
        cluster = self.deployment.active
        [host] = [host for host in cluster.hosts if host.services == [service]]
        host.kill()
        await asyncio.gather(self._measure(f"{service} host killed"), host.start(cluster.binary))
        await cluster.retry_cli("replication status")

    async def switch_over(self) -> None:
        deployment = self.deployment
        await deployment.standby.retry_cli(f"preflight -n {NAMESPACE} --to {deployment.standby.name}")
        await deployment.active.cli(f"namespace switchover -n {NAMESPACE} --to {deployment.standby.name} --max-pause 10s")
        deployment.active, deployment.standby = deployment.standby, deployment.active
        await self._measure("switchover")

    async def fail_over(self) -> None:
        fault = Killed(self.deployment)
        await fault.prepare()
        await fault.inject()
        self.deployment.delay_links(ONE_WAY_SECONDS)
        await asyncio.gather(self._measure("automatic failover"), fault.fail_over())
        await fault.rejoin()

    async def _measure(self, fault: str) -> None:
        seconds = await self.overlap.seconds_until_full(time.monotonic())
        measured = self.seconds_until_full.setdefault(fault, [])
        measured.append(seconds)
        print(f"{fault} {len(measured)}: full again after {seconds} s", file=sys.stderr)
        if seconds > FULL_AGAIN_SECONDS:
            self.overlap.violations.append(f"{fault} {len(measured)}: full again only after {seconds} s")


async def run(binary: Path, folder: Path, arguments: argparse.Namespace) -> Trial:
    async with AsyncExitStack() as stack:
        trial = Trial(Deployment(stack, binary, folder, arguments.port))
        await trial.start()
        await trial.shut_down_workers(arguments.shutdowns)
        for service in ("history", "matching", "frontend") * arguments.host_kills:
            await trial.kill_host(service)
        for _ in range(arguments.switchovers):
            await trial.switch_over()
        for _ in range(arguments.failovers):
            await trial.fail_over()
        # The old cluster's return must not take or free a slot.
        await trial.overlap.seconds_until_full(time.monotonic())
        return trial


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--shutdowns", type=int, default=20, help="the number of workers that shut down (default: 20)")
    parser.add_argument("--host-kills", type=int, default=3, help="the kills of each kind of host (default: 3)")
    parser.add_argument("--switchovers", type=int, default=20, help="the number of switchovers (default: 20)")
    parser.add_argument("--failovers", type=int, default=20, help="the number of automatic failovers (default: 20)")
    parser.add_argument("--port", type=int, default=24000, help="the first of 300 ports; a multiple of 100 (default: 24000)")
    parser.add_argument("--output", choices=["text", "json"], default="text", help="the format of the report")
    arguments = parser.parse_args()
    binary = Path(os.environ.get("MERIDIAN_BIN", "target/release/meridian")).resolve()
    require_environment(binary, ["etcd"], arguments.port)
    # The SDK would log each expected error of a fault to standard output, into the report.
    Runtime.set_default(Runtime(telemetry=TelemetryConfig(logging=None)))
    folder = Path(tempfile.mkdtemp(prefix="meridian-concurrency-"))
    print(f"starting two clusters in {folder}", file=sys.stderr)
    trial = asyncio.run(run(binary, folder, arguments))
    overlap = trial.overlap
    if arguments.output == "json":
        print(json.dumps({"attempts": overlap.attempts, "seconds_until_full": trial.seconds_until_full, "violations": overlap.violations}))
    else:
        for fault, seconds in trial.seconds_until_full.items():
            print(f"{fault}: {len(seconds)} times, full again after {min(seconds)} to {max(seconds)} s")
        print(*overlap.violations, f"{overlap.attempts} attempts, {len(overlap.violations)} violations", sep="\n")
    if overlap.violations:
        print(f"the logs are in {folder}", file=sys.stderr)
        return 1
    shutil.rmtree(folder)
    return 0


if __name__ == "__main__":
    run_and_exit(main)
