"""Compares a synchronous with an asynchronous namespace of one pair, over a link with a delay.

Tests the binary in MERIDIAN_BIN, and needs scenarios/python/requirements.txt. See docs/reference/performance.md.
"""

import argparse
import asyncio
import json
import os
import runpy
import statistics
import subprocess
import sys
import tempfile
from contextlib import AsyncExitStack
from pathlib import Path
from typing import Any

if not __package__:
    runpy.run_path(str(Path(__file__).resolve().parents[1] / "as_module.py"))

from temporalio.client import Client

from scenarios.comparison import python_worker
from scenarios.harness.cluster import Cluster
from scenarios.harness.pair import Pair, sqlite_pair
from scenarios.interop.link import Link

# Each load has the options of `meridian bench`, and its figures: a name, and the step whose median it is.
LOADS: list[tuple[str, dict[str, str | None]]] = [
    ("-w w5 --signals 5 --rate 5", {"start, p50 ms": "start call", "signal, p50 ms": "signal call"}),
    ("-w w2 --rate 5", {"workflow with one activity, p50 ms": "start to result"}),
    ("-w w6 --updates 5 --rate 5", {"workflow with five updates, p50 ms": "start to result"}),
    # W1 has no second task, so sticky pollers would be idle.
    ("-w w1 --in-flight 768 --workflow-pollers 768 --no-sticky", {"workflows per second": None}),
]


async def start(pair: Pair[Cluster], stack: AsyncExitStack, round_trip_ms: float) -> None:
    """Starts the pair with delayed links, and the namespaces `sync` and `async`."""
    await pair.start()
    for cluster in pair:
        link = Link(cluster.port)
        link.delay = round_trip_ms / 2000
        stack.callback((await link.listen()).close)
        cluster.peer_address = link.address
    await pair.connect_clusters(retry=True)
    for name in ("async", "sync"):
        await pair.register(name, f"--durability {name}", retry=True)


async def measure(cluster: Cluster, namespace: str, load: str, seconds: int) -> Any:
    print(f"{namespace}: {load}", file=sys.stderr)
    [section] = (await cluster.cli(f"bench -n {namespace} {load} --duration {seconds}s --warmup 2s"))["sections"]
    # A saturated server rejects some starts.
    if any(error["code"] != "ResourceExhausted" for error in section["errors"]):
        raise RuntimeError(f"calls failed: {section['errors']}")
    return section


def figure(section: Any, step: str | None) -> float:
    return float(section["per_second"] if step is None else next(s["p50_ms"] for s in section["steps"] if s["step"] == step))


async def compare(arguments: argparse.Namespace, binary: Path, folder: Path) -> dict[str, dict[str, float]]:
    samples: dict[str, dict[str, list[float]]] = {}

    async def sample(column: str, namespace: str, load: str, figures: dict[str, str | None]) -> None:
        section = await measure(pair.active, namespace, load, arguments.seconds)
        for name, step in figures.items():
            samples.setdefault(name, {}).setdefault(column, []).append(figure(section, step))

    async with AsyncExitStack() as stack:
        pair = stack.enter_context(sqlite_pair(binary, folder, arguments.port))
        await start(pair, stack, arguments.round_trip)
        for load, figures in LOADS:
            for namespace in ("async", "sync", "sync", "async"):
                await sample(namespace, namespace, load, figures)
                # Keeps one load's replication out of the next one's figures.
                await pair.active.retry_cli("replication status")
        for namespace in ("async", "sync", "sync", "async"):
            client = await Client.connect(pair.active.address, namespace=namespace)
            for name, value in [
                ("Python worker, workflows per second", await python_worker.drain(client, 500)),
                ("Python worker, one child, ms", 1000 * await python_worker.parent_seconds(client, 10)),
            ]:
                samples.setdefault(name, {}).setdefault(namespace, []).append(value)
        pair.standby.kill()
        # These calls fail, and their retries keep the synchronous namespace stalled.
        blocked = f"bench --address {pair.active.address} -n sync --rate 20 --duration 1h"
        process = await asyncio.to_thread(subprocess.Popen[bytes], [str(binary), *blocked.split()], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        stack.callback(process.wait)
        stack.callback(process.kill)
        for load, figures in LOADS:
            await sample("async, standby down", "async", load, figures)
    return {name: {column: round(statistics.mean(values), 1) for column, values in row.items()} for name, row in samples.items()}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--round-trip", type=float, default=40, metavar="MS", help="the link's round-trip time (default: 40)")
    parser.add_argument("--seconds", type=int, default=8, help="the duration of each measurement (default: 8)")
    parser.add_argument("--port", type=int, default=24000, help="the first of 200 ports; a multiple of 100 (default: 24000)")
    parser.add_argument("--output", choices=["text", "json"], default="text", help="the format of the report")
    arguments = parser.parse_args()
    binary = Path(os.environ.get("MERIDIAN_BIN", "target/release/meridian")).resolve()
    with tempfile.TemporaryDirectory(prefix="meridian-synchronous-") as folder:
        rows = asyncio.run(compare(arguments, binary, Path(folder)))
    if arguments.output == "json":
        print(json.dumps(rows, indent=2))
        return
    for name, row in rows.items():
        print(f"{name:<36}", *(f"{column}: {value:<8}" for column, value in row.items()))


if __name__ == "__main__":
    main()
