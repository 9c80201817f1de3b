"""Measures how fast a freed slot is filled, and what a dispatch costs, with a short and a long backlog.

Tests the binary in MERIDIAN_BIN, and needs scenarios/python/requirements.txt. See docs/reference/performance.md.
"""

import argparse
import asyncio
import json
import os
import runpy
import sys
import tempfile
import time
from datetime import timedelta
from pathlib import Path

from temporalio.api.command.v1 import Command
from temporalio.api.enums.v1 import CommandType
from temporalio.api.workflowservice import v1 as api

if not __package__:
    runpy.run_path(str(Path(__file__).resolve().parents[1] / "as_module.py"))

from scenarios.python.program import run_and_exit
from scenarios.trial.backlog_benchmark import LOADERS, QUEUE, BacklogCluster

KEYS = 10_000
ACTIVITIES_PER_WORKFLOW = 500
LIMIT = 100
# Every tenth task has this key. Its one attempt never ends, so all its other tasks stay blocked.
BLOCKED_KEY = "blocked"
SHORT_BACKLOG = 10_000
DISPATCHES = 5_000


class LimitedCluster(BacklogCluster):
    async def fill(self, tasks: int) -> None:
        firsts = iter(range(0, tasks, ACTIVITIES_PER_WORKFLOW))

        async def loader() -> None:
            for first in firsts:
                commands = [scheduling(number) for number in range(first, first + ACTIVITIES_PER_WORKFLOW)]
                await self.complete("batch", await self.first_task("batch"), commands)

        await asyncio.gather(self.wait_for_backlog(tasks), *(loader() for _ in range(LOADERS)))

    async def poll(self) -> api.PollActivityTaskQueueResponse:
        request = api.PollActivityTaskQueueRequest(namespace="batch", task_queue=QUEUE)
        while not (task := await self.service.poll_activity_task_queue(request, retry=True)).task_token:
            pass
        return task

    async def finish(self, task: api.PollActivityTaskQueueResponse) -> None:
        request = api.RespondActivityTaskCompletedRequest(namespace="batch", task_token=task.task_token)
        await self.service.respond_activity_task_completed(request, retry=True)

    def cpu_seconds(self) -> float:
        fields = Path(f"/proc/{self.pid}/stat").read_text().rpartition(")")[2].split()
        user, system = int(fields[11]), int(fields[12])
        return (user + system) / os.sysconf("SC_CLK_TCK")

    async def replace(self, task: api.PollActivityTaskQueueResponse) -> tuple[api.PollActivityTaskQueueResponse, float]:
        """Returns the next task, and the time from sending the completion until a waiting poll has it."""
        poll = asyncio.create_task(self.poll())
        # Lets the poll reach the server first.
        await asyncio.sleep(0.001)
        sent = time.monotonic()
        completion = asyncio.create_task(self.finish(task))
        successor = await poll
        seconds = time.monotonic() - sent
        await completion
        return successor, seconds


def scheduling(number: int) -> Command:
    command = Command(command_type=CommandType.COMMAND_TYPE_SCHEDULE_ACTIVITY_TASK)
    activity = command.schedule_activity_task_command_attributes
    activity.activity_id = str(number)
    activity.activity_type.name = "activity"
    activity.task_queue.name = QUEUE.name
    others_before = number - number // 10
    activity.priority.fairness_key = BLOCKED_KEY if number % 10 == 0 else f"customer-{others_before % KEYS}"
    activity.start_to_close_timeout.FromTimedelta(timedelta(days=1))
    return command


async def measure(cluster: LimitedCluster, tasks: int, is_limited: bool) -> dict[str, float]:
    await cluster.start()
    await cluster.retry_cli("namespace register -n batch")
    if is_limited:
        await cluster.cli(f"task-queue limit -n batch -t {QUEUE.name} --total {LIMIT} --per-key 1")
    await cluster.fill(tasks)
    running = [await cluster.poll() for _ in range(LIMIT)]
    task = next(task for task in running if task.priority.fairness_key != BLOCKED_KEY)
    print(f"dispatching {DISPATCHES} tasks", file=sys.stderr)
    refills = []
    cpu_before = cluster.cpu_seconds()
    for _ in range(DISPATCHES):
        task, seconds = await cluster.replace(task)
        refills.append(1000 * seconds)
    figures = {"tasks": tasks, "cpu_ms_per_dispatch": 1000 * (cluster.cpu_seconds() - cpu_before) / DISPATCHES, "peak_mib": cluster.peak_mib()}
    if is_limited:
        refills.sort()
        figures |= {"refill_p50_ms": refills[DISPATCHES // 2], "refill_p99_ms": refills[DISPATCHES * 99 // 100]}
        cluster.kill()
        killed = time.monotonic()
        await cluster.start()
        await cluster.replace(task)
        figures["seconds_to_dispatch_after_crash"] = time.monotonic() - killed
    return {name: round(value, 2) for name, value in figures.items()}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--tasks", type=int, default=1_000_000, help="the long backlog; a multiple of 500 (default: 1000000)")
    parser.add_argument("--unlimited", action="store_true", help="measure only the short backlog, without limits, to compare two builds")
    parser.add_argument("--port", type=int, default=24000, help="the first of 10 ports (default: 24000)")
    parser.add_argument("--output", choices=["text", "json"], default="text", help="the format of the report")
    arguments = parser.parse_args()
    if arguments.tasks < SHORT_BACKLOG or arguments.tasks % ACTIVITIES_PER_WORKFLOW:
        parser.error(f"--tasks must be a multiple of {ACTIVITIES_PER_WORKFLOW} from {SHORT_BACKLOG}")
    binary = Path(os.environ.get("MERIDIAN_BIN", "target/release/meridian")).resolve()
    report = []
    for tasks in [SHORT_BACKLOG] if arguments.unlimited else [SHORT_BACKLOG, arguments.tasks]:
        with tempfile.TemporaryDirectory(prefix="meridian-concurrency-") as folder:
            cluster = LimitedCluster("west", binary, Path(folder), arguments.port)
            try:
                report.append(asyncio.run(measure(cluster, tasks, not arguments.unlimited)))
            finally:
                cluster.kill()
    lines = (", ".join(f"{name} {value}" for name, value in figures.items()) for figures in report)
    print(json.dumps(report) if arguments.output == "json" else "\n".join(lines))
    return 0


if __name__ == "__main__":
    run_and_exit(main)
