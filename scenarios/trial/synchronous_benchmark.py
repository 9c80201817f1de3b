"""Compares a synchronous with an asynchronous namespace of one pair, over a link with a delay.

Tests the binary in MERIDIAN_BIN, and needs scenarios/python/requirements.txt. See docs/reference/performance.md.
"""

import argparse
import asyncio
import json
import os
import statistics
import subprocess
import sys
import tempfile
from contextlib import AsyncExitStack
from pathlib import Path
from typing import Any

from scenarios.interop.link import Link
from scenarios.upgrade.servers import SERVICES, Host, command, succeed, until

# Each load has the options of `meridian bench`, and its figures: a name, and the step whose median it is.
LOADS: list[tuple[str, dict[str, str | None]]] = [
    ("-w w5 --signals 5 --rate 5", {"start, p50 ms": "start call", "signal, p50 ms": "signal call"}),
    ("-w w2 --rate 5", {"workflow with one activity, p50 ms": "start to result"}),
    ("-w w6 --updates 5 --rate 5", {"workflow with five updates, p50 ms": "start to result"}),
    # W1 has no second task, so sticky pollers would be idle.
    ("-w w1 --in-flight 768 --workflow-pollers 768 --no-sticky", {"workflows per second": None}),
]


class Pair:
    """West and east on SQLite, with the namespaces `sync` and `async`."""

    def __init__(self, binary: Path, folder: Path, port: int) -> None:
        self.binary = binary
        self.west, self.east = (
            Host(folder, name, port + offset, {"pluginName": "sqlite", "databaseName": f"{folder}/{name}.db"}, SERVICES)
            for name, offset in (("west", 0), ("east", 100))
        )

    async def start(self, stack: AsyncExitStack, round_trip_ms: float) -> None:
        for host in (self.west, self.east):
            stack.callback(host.kill)
            await host.start(self.binary)
        for host, peer in ((self.west, self.east), (self.east, self.west)):
            link = Link(peer.port)
            link.delay = round_trip_ms / 2000
            stack.callback((await link.listen()).close)
            await self._retry(host, f"cluster upsert --frontend-address {link.address}")
        for name in ("async", "sync"):
            await self._retry(self.west, f"namespace register -n {name} --clusters west,east --durability {name}")

    async def measure(self, namespace: str, load: str, seconds: int) -> Any:
        options = f"bench --address {self.west.address} -n {namespace} {load} --duration {seconds}s --warmup 2s --output json"
        print(f"{namespace}: {load}", file=sys.stderr)
        [section] = json.loads(await succeed(self.binary, *options.split()))["sections"]
        # A saturated server rejects some starts.
        if any(error["code"] != "ResourceExhausted" for error in section["errors"]):
            raise RuntimeError(f"calls failed: {section['errors']}")
        return section

    async def drain(self) -> None:
        """Keeps one load's replication out of the next one's figures."""
        await self._retry(self.west, "replication status")

    async def _retry(self, host: Host, words: str) -> None:
        async def succeeds() -> bool:
            return (await command(self.binary, *words.split(), "--address", host.address)).returncode == 0

        await until(f"`meridian {words}` succeeds", succeeds)


def figure(section: Any, step: str | None) -> float:
    return float(section["per_second"] if step is None else next(s["p50_ms"] for s in section["steps"] if s["step"] == step))


async def compare(arguments: argparse.Namespace, binary: Path, folder: Path) -> dict[str, dict[str, float]]:
    samples: dict[str, dict[str, list[float]]] = {}

    async def sample(column: str, namespace: str, load: str, figures: dict[str, str | None]) -> None:
        section = await pair.measure(namespace, load, arguments.seconds)
        for name, step in figures.items():
            samples.setdefault(name, {}).setdefault(column, []).append(figure(section, step))

    async with AsyncExitStack() as stack:
        pair = Pair(binary, folder, arguments.port)
        await pair.start(stack, arguments.round_trip)
        for load, figures in LOADS:
            for namespace in ("async", "sync", "sync", "async"):
                await sample(namespace, namespace, load, figures)
                await pair.drain()
        pair.east.kill()
        # These calls fail, and their retries keep the synchronous namespace stalled.
        blocked = f"bench --address {pair.west.address} -n sync --rate 20 --duration 1h"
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
