"""Measures memory over time, and a database with many open runs. See docs/reference/performance.md."""

import argparse
import asyncio
import json
import os
import runpy
import sys
import tempfile
import time
from pathlib import Path
from statistics import median
from typing import Any

if not __package__:
    runpy.run_path(str(Path(__file__).resolve().parents[1] / "as_module.py"))

from scenarios.comparison.run import executable, positive, prepare_process, run_and_exit

# isort: split
from temporalio.client import Client

from scenarios.comparison import builds, frontends, usage
from scenarios.comparison.cases import CaseFailed
from scenarios.harness.postgres import postgres_server
from scenarios.interop.clusters import (
    MERIDIAN,
    InteropCluster,
    Pairing,
    accepted,
    until,
)

SOAK_WORKLOADS = ["w1", "w2", "w3", "w5"]
# Runs to open between two progress lines.
CHUNK = 50_000


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binary", type=executable, help="use this binary instead of building the tree")
    parser.add_argument("--store", choices=["sqlite", "postgres"], default="sqlite", help="default: sqlite; open-runs supports only that")
    parser.add_argument("--port-base", type=int, default=23800, help="first of 21 ports; default: 23800")
    commands = parser.add_subparsers(dest="command", required=True)
    defaults = argparse.ArgumentDefaultsHelpFormatter
    soak = commands.add_parser("soak", formatter_class=defaults, help="sample the memory under a repeated load")
    soak.add_argument("--minutes", type=positive, default=30, help="total duration")
    soak.add_argument("--duration", type=positive, default=15, help="seconds for each of four workloads in a round; a round takes a minute or more")
    runs = commands.add_parser("open-runs", formatter_class=defaults, help="compare W1 and restarts with an empty database")
    runs.add_argument("--runs", type=positive, default=1_000_000, help="open at least this many runs, each with a start-delay timer")
    runs.add_argument("--duration", type=positive, default=5, help="seconds for each run of W1")
    arguments = parser.parse_args()
    if (arguments.command, arguments.store) == ("open-runs", "postgres"):
        parser.error("open-runs supports only --store sqlite")
    return arguments


def progress(text: str) -> None:
    print(text, file=sys.stderr, flush=True)


async def start(cluster: InteropCluster, binary: Path) -> int:
    pid = await frontends.start(cluster, binary, is_global=False)
    await accepted(cluster, "namespace", "register", "--namespace", frontends.NAMESPACE)
    await frontends.warm_up(cluster, cluster)
    return pid


async def soak(cluster: InteropCluster, arguments: argparse.Namespace) -> dict[str, Any]:
    pid = await start(cluster, arguments.binary)
    began, workflows = time.monotonic(), 0
    end = began + 60 * arguments.minutes
    rounds: list[dict[str, float]] = []
    while (round_began := time.monotonic()) < end:
        for workload in SOAK_WORKLOADS:
            workflows += (await frontends.bench(cluster, workload, arguments.duration))["total_workflows"]
        minute, memory = (time.monotonic() - began) / 60, usage.memory_mb(pid)
        rounds.append({"minute": minute, "workflows": workflows, "memory_mb": memory})
        progress(f"minute {minute:.1f} of {arguments.minutes:g}: {workflows:,} workflows, {memory:.0f} MB")
        await asyncio.sleep(min(round_began + 60, end) - time.monotonic())
    return {"rounds": rounds, "peak_memory_mb": usage.peak_memory_mb(pid)}


async def open_runs(full: InteropCluster, empty: InteropCluster, arguments: argparse.Namespace) -> dict[str, Any]:
    pid = await start(full, arguments.binary)
    opened = 0
    while opened < arguments.runs:
        wanted = min(CHUNK, round(arguments.runs - opened))
        section = await frontends.bench(full, "sleepers", 3_600, "--workflows", str(max(wanted, 1)), "--in-flight", "256")
        opened += section["total_workflows"]
        progress(f"{opened:,} runs are open; the goal is {arguments.runs:,.0f}")
    await start(empty, arguments.binary)

    rates: dict[str, list[float]] = {"empty": [], "full": []}
    for name in ["empty", "full", "full", "empty"] * 2:
        section = await frontends.bench(full if name == "full" else empty, "w1", arguments.duration)
        rates[name].append(section["total_workflows"] / section["total_seconds"])
        progress(f"W1 on the {name} database: {rates[name][-1]:,.0f} workflows/s")
    result = {"open_runs": opened, "per_second": rates, "peak_memory_mb": usage.peak_memory_mb(pid)}
    result["full_to_empty"] = median(rates["full"]) / median(rates["empty"])
    for name in ["stop", "kill"]:
        seconds = []
        for _ in range(3):
            if name == "stop":
                await full.stop()
            else:
                full.kill()
            seconds.append(await restart(full, arguments.binary))
            progress(f"restart after a {name}: {seconds[-1]:.2f} s")
        result[f"restart_after_{name}_seconds"] = seconds
    return result


async def restart(cluster: InteropCluster, binary: Path) -> float:
    """Returns the time from launching the server until it has stored a new workflow."""
    began = time.monotonic()
    await frontends.start(cluster, binary, is_global=False)

    async def has_started() -> bool:
        client = await Client.connect(cluster.address, namespace=frontends.NAMESPACE)
        return bool(await client.start_workflow("restart", id=f"restart-{time.time_ns()}", task_queue="restart"))

    await until("a start after the restart", has_started, every=0.01)
    return time.monotonic() - began


async def measure(arguments: argparse.Namespace, folder: Path) -> dict[str, Any]:
    async with Pairing((MERIDIAN, MERIDIAN)).clusters(arguments.port_base, folder) as (first, second):
        if arguments.command == "open-runs":
            return await open_runs(first, second, arguments)
        if arguments.store == "sqlite":
            return await soak(first, arguments)
        with postgres_server(folder, arguments.port_base + 20) as postgres, frontends.on_postgres(first, postgres, arguments.binary):
            return await soak(first, arguments)


def main() -> int:
    arguments = parse_arguments()
    prepare_process(arguments.port_base)
    arguments.binary = arguments.binary or builds.current("release")
    os.environ["MERIDIAN_BIN"] = str(arguments.binary)
    with tempfile.TemporaryDirectory(prefix="comparison-") as folder:
        try:
            print(json.dumps(asyncio.run(measure(arguments, Path(folder))), indent=2))
        except (CaseFailed, TimeoutError) as error:
            progress(f"error: {error}")
            return 1
        except KeyboardInterrupt:
            return 130
    return 0


if __name__ == "__main__":
    run_and_exit(main)
