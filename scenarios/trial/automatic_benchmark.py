"""Measures how long an automatic failover of many namespaces or open runs takes, with `meridian up --witness`.

Tests the binary in MERIDIAN_BIN, and needs scenarios/python/requirements.txt. See docs/reference/performance.md.
"""

import argparse
import asyncio
import json
import os
import re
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
    while time.monotonic() < began + LIMIT_SECONDS:
        report = await command(binary, "auto", "status", "--address", address, "--output", "json")
        done = sum(map(holds, json.loads(report.stdout or "{}").get("namespaces", [])))
        print(f"{time.monotonic() - began:5.1f} s  {done} of {count} {what}", file=sys.stderr)
        if done == count:
            return round(time.monotonic() - began, 1)
        # The status of many namespaces is expensive.
        await asyncio.sleep(1 if count > 100 else 0.1)
    raise TimeoutError(f"not every namespace is {what} after {LIMIT_SECONDS} s")


def run_workflows(binary: Path, address: str, workload: str, count: int) -> int:
    """Returns their number, which those in flight can raise above `count`."""
    options = f"-w {workload} --workflows {count} --in-flight {min(count, 256)} --warmup 0s --duration {LIMIT_SECONDS}s --output json"
    report = subprocess.check_output([binary, "bench", "--address", address, "--namespace", "default", *options.split()])
    return int(json.loads(report)["sections"][0]["total_workflows"])


async def measure(binary: Path, log: Path, port: int, count: int, open_runs: int) -> dict[str, float]:
    async def is_up() -> bool:
        return "Ctrl-C" in log.read_text()

    await until("both clusters serve", is_up)
    east = f"127.0.0.1:{port + 100}"
    print(f"registering {count} namespaces", file=sys.stderr)
    await register(f"127.0.0.1:{port}", count - 1)
    opened = 0
    while opened < open_runs:
        opened += run_workflows(binary, f"127.0.0.1:{port}", "sleepers", min(CHUNK, open_runs - opened))
        print(f"{opened:,} of {open_runs:,} runs are open", file=sys.stderr)
    arming = await time_until(binary, east, count, "armed", lambda namespace: namespace["is_armed"])
    [west] = re.findall(r"^west +process (\d+)", log.read_text(), re.MULTILINE)
    os.kill(int(west), signal.SIGKILL)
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
    with tempfile.TemporaryDirectory(prefix="meridian-automatic-") as folder:
        log = Path(folder, "up.log")
        line = [str(binary), "up", "--processes", "--witness", f"--port-base={arguments.port}"]
        with log.open("w") as output, subprocess.Popen(line, cwd=folder, stdout=output, stderr=output) as servers:
            try:
                figures = asyncio.run(measure(binary, log, arguments.port, arguments.namespaces, arguments.open_runs))
            finally:
                servers.terminate()
    print(json.dumps(figures) if arguments.output == "json" else "\n".join(f"{name}: {value}" for name, value in figures.items()))
    return 0


if __name__ == "__main__":
    run_and_exit(main)
