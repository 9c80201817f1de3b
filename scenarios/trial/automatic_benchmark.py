"""Measures how long an automatic failover of many namespaces or open runs takes, with `meridian up --witness`.

Tests the binary in MERIDIAN_BIN, and needs scenarios/python/requirements.txt. See docs/reference/performance.md.
"""

import argparse
import asyncio
import json
import os
import runpy
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from datetime import timedelta
from pathlib import Path
from typing import Any

from temporalio.api.replication.v1 import ClusterReplicationConfig
from temporalio.api.workflowservice.v1 import RegisterNamespaceRequest
from temporalio.client import Client

if not __package__:
    runpy.run_path(str(Path(__file__).resolve().parents[1] / "as_module.py"))

from scenarios.harness.process import command
from scenarios.harness.up import meridian_up
from scenarios.harness.wait import until
from scenarios.python.program import run_and_exit

DATA = {"meridian.durability": "sync", "meridian.automaticFailover": "on"}
LIMIT_SECONDS = 600
# Runs to open between two progress lines.
CHUNK = 20_000


async def register(address: str, count: int) -> None:
    client = await Client.connect(address)
    for number in range(count):
        request = RegisterNamespaceRequest(namespace=f"n{number}", is_global_namespace=True, data=DATA)
        request.clusters.extend(ClusterReplicationConfig(cluster_name=name) for name in ("west", "east"))
        request.workflow_execution_retention_period.FromTimedelta(timedelta(days=1))
        await client.workflow_service.register_namespace(request, retry=True)


async def time_until(binary: Path, address: str, count: int, what: str, holds: Callable[[Any], bool]) -> float:
    """Returns the seconds until the condition holds for every namespace."""
    began = time.monotonic()

    async def holds_for_all() -> bool:
        report = await command(binary, "auto", "status", "--address", address, "--output", "json")
        done = sum(map(holds, json.loads(report.stdout or "{}").get("namespaces", [])))
        print(f"{time.monotonic() - began:5.1f} s  {done} of {count} {what}", file=sys.stderr)
        return done == count

    # The status of many namespaces is expensive.
    await until(f"every namespace is {what}", holds_for_all, seconds=LIMIT_SECONDS, every=1 if count > 100 else 0.1)
    return round(time.monotonic() - began, 1)


def run_workflows(binary: Path, address: str, workload: str, count: int) -> int:
    """Returns their number, which those in flight can raise above `count`."""
    options = f"-w {workload} --workflows {count} --in-flight {min(count, 256)} --warmup 0s --duration {LIMIT_SECONDS}s --output json"
    report = subprocess.check_output([binary, "bench", "--address", address, "--namespace", "default", *options.split()])
    return int(json.loads(report)["sections"][0]["total_workflows"])


async def measure(binary: Path, west_pid: int, port: int, count: int, open_runs: int) -> dict[str, float]:
    east = f"127.0.0.1:{port + 100}"
    print(f"registering {count} namespaces", file=sys.stderr)
    await register(f"127.0.0.1:{port}", count - 1)
    opened = 0
    while opened < open_runs:
        opened += run_workflows(binary, f"127.0.0.1:{port}", "sleepers", min(CHUNK, open_runs - opened))
        print(f"{opened:,} of {open_runs:,} runs are open", file=sys.stderr)
    arming = await time_until(binary, east, count, "armed", lambda namespace: namespace["is_armed"])
    os.kill(west_pid, signal.SIGKILL)
    killed = time.monotonic()
    moving = await time_until(binary, east, count, "active in east", lambda namespace: namespace["active"] == "east")
    run_workflows(binary, east, "w2", 1)
    working = round(time.monotonic() - killed, 1)
    return {"namespaces": count, "open_runs": opened, "arming_seconds": arming, "failover_seconds": moving, "first_workflow_seconds": working}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--namespaces", type=int, default=1000, help="the number of namespaces (default: 1000)")
    parser.add_argument("--open-runs", type=int, default=0, help="the runs that wait for a timer during the failover (default: 0)")
    parser.add_argument("--port", type=int, default=24000, help="the first of 200 ports (default: 24000)")
    parser.add_argument("--output", choices=["text", "json"], default="text", help="the format of the report")
    arguments = parser.parse_args()
    if arguments.namespaces < 1:
        parser.error("--namespaces must be positive")
    binary = Path(os.environ.get("MERIDIAN_BIN", "target/release/meridian")).resolve()
    with (
        tempfile.TemporaryDirectory(prefix="meridian-automatic-") as folder,
        meridian_up(binary, Path(folder, "data"), Path(folder, "up.log"), arguments.port, "--processes", "--witness") as pids,
    ):
        figures = asyncio.run(measure(binary, pids["west"], arguments.port, arguments.namespaces, arguments.open_runs))
    print(json.dumps(figures) if arguments.output == "json" else "\n".join(f"{name}: {value}" for name, value in figures.items()))
    return 0


if __name__ == "__main__":
    run_and_exit(main)
