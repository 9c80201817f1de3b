"""Measures how a million waiting tasks in one namespace affect another namespace, and the memory of two clusters.

Tests the binary in MERIDIAN_BIN, and needs scenarios/python/requirements.txt. See docs/reference/performance.md.
"""

import argparse
import asyncio
import json
import os
import re
import runpy
import sys
import tempfile
import time
import uuid
from collections.abc import Awaitable
from datetime import timedelta
from pathlib import Path
from typing import Any

from temporalio.api.command.v1 import Command
from temporalio.api.enums.v1 import CommandType, TaskQueueType
from temporalio.api.taskqueue.v1 import TaskQueue
from temporalio.api.workflowservice import v1 as api
from temporalio.client import Client

if not __package__:
    runpy.run_path(str(Path(__file__).resolve().parents[1] / "as_module.py"))

from scenarios.harness.cluster import Cluster
from scenarios.harness.pair import Pair
from scenarios.harness.wait import until
from scenarios.python.program import run_and_exit

BUDGET_MIB = 256
QUEUE = TaskQueue(name="work")
LOW_PRIORITY, HIGH_PRIORITY = 5, 1
LOADERS = 4
PROBE_INTERVAL_SECONDS = 0.05
STEADY_SECONDS = 15


class BacklogCluster(Cluster):
    """One process on SQLite, with the namespaces `batch` and `shop`."""

    async def start(self, binary: Path | None = None) -> None:
        self.configure({"global": {"memoryBudgetMiB": BUDGET_MIB}})
        await super().start(binary)
        self.service = (await Client.connect(self.address)).workflow_service

    def peak_mib(self) -> int:
        [kib] = re.findall(r"VmHWM:\s+(\d+)", Path(f"/proc/{self.pid}/status").read_text())
        return int(kib) // 1024

    async def first_task(self, namespace: str) -> bytes:
        """Starts a workflow, and returns the token of a workflow task."""
        name = str(uuid.uuid4())
        start = api.StartWorkflowExecutionRequest(namespace=namespace, workflow_id=name, request_id=name, task_queue=QUEUE)
        start.workflow_type.name = "workflow"
        start.workflow_task_timeout.FromSeconds(120)
        await self.service.start_workflow_execution(start, retry=True)
        poll = api.PollWorkflowTaskQueueRequest(namespace=namespace, task_queue=QUEUE)
        while not (token := (await self.service.poll_workflow_task_queue(poll, retry=True)).task_token):
            pass
        return bytes(token)

    async def complete(self, namespace: str, token: bytes, commands: list[Command]) -> None:
        request = api.RespondWorkflowTaskCompletedRequest(namespace=namespace, task_token=token, commands=commands)
        await self.service.respond_workflow_task_completed(request, retry=True)

    async def schedule(self, count: int, priority: int) -> None:
        """Adds a workflow with `count` activities to `batch`."""
        commands = [Command(command_type=CommandType.COMMAND_TYPE_SCHEDULE_ACTIVITY_TASK) for _ in range(count)]
        for number, scheduling in enumerate(commands):
            activity = scheduling.schedule_activity_task_command_attributes
            activity.activity_id, activity.activity_type.name = str(number), "activity"
            activity.task_queue.name, activity.priority.priority_key = QUEUE.name, priority
            activity.start_to_close_timeout.FromTimedelta(timedelta(days=1))
        await self.complete("batch", await self.first_task("batch"), commands)

    async def take_activity(self) -> int:
        """Returns the priority of the next activity."""
        poll = api.PollActivityTaskQueueRequest(namespace="batch", task_queue=QUEUE)
        return int((await self.service.poll_activity_task_queue(poll, retry=True)).priority.priority_key)

    async def backlog(self) -> int:
        kind = TaskQueueType.TASK_QUEUE_TYPE_ACTIVITY
        request = api.DescribeTaskQueueRequest(namespace="batch", task_queue=QUEUE, task_queue_type=kind, report_stats=True)
        return int((await self.service.describe_task_queue(request, retry=True)).stats.approximate_backlog_count)

    async def wait_for_backlog(self, count: int) -> None:
        """Fails if the backlog stops growing before it has `count` tasks."""
        known = 0

        async def grows() -> bool:
            nonlocal known
            await asyncio.sleep(1)
            before, known = known, await self.backlog()
            print(f"  {known} of {count} tasks are in matching", file=sys.stderr)
            return known > before

        while known < count:
            await until(f"the backlog has {count} tasks", grows)

    async def probe_during(self, work: Awaitable[object]) -> dict[str, float]:
        """Measures the time from a start in `shop` until a worker has its task."""
        began, task = time.monotonic(), asyncio.ensure_future(work)
        latencies: list[float] = []
        while not task.done() or not latencies:
            sent = time.monotonic()
            token = await self.first_task("shop")
            latencies.append(1000 * (time.monotonic() - sent))
            done = Command(command_type=CommandType.COMMAND_TYPE_COMPLETE_WORKFLOW_EXECUTION)
            done.complete_workflow_execution_command_attributes.SetInParent()
            await self.complete("shop", token, [done])
            await asyncio.sleep(PROBE_INTERVAL_SECONDS)
        await task
        latencies.sort()
        figures = {"seconds": time.monotonic() - began, "p99_ms": latencies[len(latencies) * 99 // 100], "max_ms": latencies[-1]}
        return {name: round(value, 1) for name, value in figures.items()}


async def load(west: BacklogCluster, workflows: int, activities: int) -> None:
    numbers = iter(range(workflows))

    async def loader() -> None:
        for _ in numbers:
            await west.schedule(activities, LOW_PRIORITY)

    await asyncio.gather(west.wait_for_backlog(workflows * activities), *(loader() for _ in range(LOADERS)))


async def work_slowly(cluster: BacklogCluster) -> None:
    for _ in range(STEADY_SECONDS):
        await cluster.take_activity()
        await asyncio.sleep(1)


async def place_of_urgent_task(cluster: BacklogCluster) -> int:
    """Returns 1 if an activity of the highest priority is dispatched next."""
    before = await cluster.backlog()
    await cluster.schedule(1, HIGH_PRIORITY)
    await cluster.wait_for_backlog(before + 1)
    place = 1
    while await cluster.take_activity() != HIGH_PRIORITY:
        place += 1
    return place


async def measure(pair: Pair[BacklogCluster], workflows: int, activities: int) -> dict[str, dict[str, Any]]:
    west, east = pair
    report: dict[str, dict[str, Any]] = {}

    async def phase(name: str, active: BacklogCluster, work: Awaitable[object]) -> None:
        print(name, file=sys.stderr)
        report[name] = await active.probe_during(work)
        report[name] |= {"west_peak_mib": west.peak_mib(), "east_peak_mib": east.peak_mib()}
        report[name]["urgent_task_place"] = await place_of_urgent_task(active)
        print(f"  {report[name]}", file=sys.stderr)

    await pair.start()
    await pair.connect_clusters(retry=True)
    for name in ("batch", "shop"):
        await pair.register(name, retry=True)
    await phase("loading", west, load(west, workflows, activities))
    await west.retry_cli("replication status")
    await phase("slow worker", west, work_slowly(west))
    pair.kill()
    await pair.start()
    await phase("after a crash of both", west, work_slowly(west))
    for name in ("shop", "batch"):
        await east.retry_cli(f"namespace failover -n {name} --to east --accept-unknown")
    await phase("after a failover", east, east.wait_for_backlog(workflows * activities - 4 * STEADY_SECONDS))
    await phase("while the ledger lists the inherited tasks", east, work_slowly(east))
    return report


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--workflows", type=int, default=2000, help="the number of workflows (default: 2000)")
    parser.add_argument("--activities", type=int, default=500, help="the waiting activities of each (default: 500)")
    parser.add_argument("--port", type=int, default=24000, help="the first of 200 ports; a multiple of 100 (default: 24000)")
    parser.add_argument("--output", choices=["text", "json"], default="text", help="the format of the report")
    arguments = parser.parse_args()
    if arguments.workflows < 1 or arguments.workflows * arguments.activities < 1000:
        parser.error("--workflows times --activities must be at least 1000")
    binary = Path(os.environ.get("MERIDIAN_BIN", "target/release/meridian")).resolve()
    with tempfile.TemporaryDirectory(prefix="meridian-backlog-") as folder:
        west = BacklogCluster("west", binary, Path(folder), arguments.port)
        east = BacklogCluster("east", binary, Path(folder), arguments.port + 100)
        with Pair(west, east) as pair:
            report = asyncio.run(measure(pair, arguments.workflows, arguments.activities))
    lines = (f"{name}: " + ", ".join(f"{key} {value}" for key, value in figures.items()) for name, figures in report.items())
    print(json.dumps(report) if arguments.output == "json" else "\n".join(lines))
    return 0


if __name__ == "__main__":
    run_and_exit(main)
