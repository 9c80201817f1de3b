"""Measures replication between two Meridians, and between two Temporal Servers beside them; see README.md beside this file."""

import argparse
import asyncio
import json
import os
import runpy
import tempfile
import time
from pathlib import Path

if not __package__:
    runpy.run_path(str(Path(__file__).resolve().parents[1] / "as_module.py"))

from scenarios.compat import servers
from scenarios.python.program import run_and_exit

servers.in_environment()

from scenarios.harness.pair import Pair
from scenarios.interop import giant
from scenarios.interop.agreement import HERE
from scenarios.interop.clusters import MERIDIAN, NAMES, InteropCluster, Pairing, accepted, typed, until
from temporalio.client import Client


class MeasuredPair(Pair):
    """Two connected clusters; the first one gets the load."""

    def __init__(self, active: InteropCluster, standby: InteropCluster, rate: float, share: float) -> None:
        super().__init__(active, standby)
        self.rate, self.share = rate, share
        self.links = [active.link, standby.link]

    async def namespace(self, name: str, clusters: list[str] = NAMES) -> str:
        await accepted(
            self.active, "namespace", "register", "--namespace", name, "--clusters", ",".join(clusters), "--active-cluster", NAMES[0])
        for cluster in [self.active, self.standby][:len(clusters)]:
            await cluster.client(name)
        return name

    async def bench(self, namespace: str, seconds: float, *more: str) -> dict:
        words = ["bench", "--namespace", namespace, "--warmup", "2s", "--duration", f"{seconds}s", *more]
        return (await typed(self.active, *words))["sections"][0]

    async def load(self, namespace: str, seconds: float) -> dict:
        return await self.bench(namespace, seconds, "--rate", str(self.rate))

    def cpu(self) -> list[float]:
        """Seconds that each has used."""
        stats = [Path(f"/proc/{each.pid}/stat").read_text().split() for each in [self.active, self.standby]]
        return [(int(stat[13]) + int(stat[14])) / os.sysconf("SC_CLK_TCK") for stat in stats]

    def memory_mb(self) -> list[float]:
        pages = [Path(f"/proc/{each.pid}/statm").read_text().split()[1] for each in [self.active, self.standby]]
        return [int(count) * os.sysconf("SC_PAGE_SIZE") / 1e6 for count in pages]

    async def completed(self, cluster: InteropCluster, namespace: str) -> int:
        client = await Client.connect(cluster.address, namespace=namespace)
        return (await client.count_workflows("ExecutionStatus = 'Completed'", rpc_metadata=HERE)).count

    async def arrival(self, namespace: str) -> int:
        """Waits until the standby lists as many completed runs as the active cluster; how many."""
        runs, began = await self.completed(self.active, namespace), time.monotonic()
        before = there = await self.completed(self.standby, namespace)
        while there < runs:
            if time.monotonic() - began > 3600:
                raise TimeoutError(f"{there} of {runs} runs have arrived in an hour")
            # Counting takes from what is measured: it is done seldom, but for the end.
            rest = (time.monotonic() - began) * (runs - there) / max(there - before, 1)
            await asyncio.sleep(min(max(rest / 3, 0.2), 5))
            there = await self.completed(self.standby, namespace)
        return runs

    async def foreground(self, seconds: float) -> float:
        """The p99 of a start in a namespace that has nothing to catch up with."""
        return p99(await self.bench("load", seconds, "--rate", str(self.rate * self.share)), "start")

    async def calm(self, seconds: float) -> list[float]:
        """That twice: it swings."""
        return [await self.foreground(seconds) for _ in range(2)]

    async def beside_load(self, namespace: str, runs: int, calm: list[float], arguments) -> dict:
        """An arrival of so many runs, and what it does to the load of another namespace. It is over when that has arrived, too."""
        async def first_run() -> float:
            await until("the first run", lambda: self.completed(self.standby, namespace), seconds=120, every=0.1)
            return time.monotonic()

        began, first, busy = time.monotonic(), asyncio.create_task(first_run()), []
        while len(busy) < arguments.beside and await self.completed(self.standby, namespace) < runs:
            busy.append(await self.foreground(arguments.seconds))
        await self.arrival(namespace)
        rate = runs / (time.monotonic() - await first)
        await self.arrival("load")
        found = {"runs": runs, "seconds": time.monotonic() - began, "runs a second": rate}
        calm = calm + await self.calm(arguments.seconds)
        return found | {"start p99 ms, before and after": [round(ms) for ms in calm], "meanwhile": [round(ms) for ms in busy]}


def p99(section: dict, step: str) -> float | None:
    return next((each["p99_ms"] for each in section["steps"] if step in each["step"].lower()), None)


async def rest(pair: MeasuredPair, arguments):
    await asyncio.sleep(5)
    before = pair.cpu()
    await asyncio.sleep(arguments.seconds)
    for at, side in enumerate(["active", "standby"]):
        yield {"side": side, "% of a core": 100 * (pair.cpu()[at] - before[at]) / arguments.seconds, "MB": pair.memory_mb()[at]}


async def cost(pair: MeasuredPair, arguments):
    cpu, sent = pair.cpu(), sum(link.bytes for link in pair.links)
    await pair.load(await pair.namespace("cost"), arguments.seconds)
    runs = await pair.arrival("cost")
    active, standby = (1000 * (now - then) / runs for now, then in zip(pair.cpu(), cpu))
    yield {"bytes a workflow": (sum(link.bytes for link in pair.links) - sent) / runs, "CPU ms, active": active, "standby": standby}


async def lag(pair: MeasuredPair, arguments):
    """At half of what the pair carries, to the standby, on this machine."""
    await pair.namespace("peak")
    began = time.monotonic()
    await pair.bench("peak", arguments.seconds)
    half = await pair.arrival("peak") / (time.monotonic() - began) / 2
    probe = ["--workload", "r1", "--standby-address", pair.standby.address, "--rate", str(max(10, half / 5))]
    for delay in [50, 10, 0]:
        for link in pair.links:
            link.delay = delay / 1000
        load, probed = await asyncio.gather(*(pair.bench("load", arguments.seconds, *more) for more in [["--rate", str(half)], probe]))
        yield {"delay ms": delay, "workflows a second": load["per_second"], "lag p99 ms": p99(probed, "lag")}


async def catch_up(pair: MeasuredPair, arguments):
    await pair.namespace("cut")
    calm = await pair.calm(arguments.seconds)
    for link in pair.links:
        link.cut()
    await pair.load("cut", arguments.cut)
    runs = await pair.completed(pair.active, "cut")
    for link in pair.links:
        link.heal()
    yield await pair.beside_load("cut", runs, calm, arguments)


async def backfill(pair: MeasuredPair, arguments):
    # A Temporal Server does not do it by itself.
    if not pair.active.is_temporal:
        await pair.bench(await pair.namespace("late", NAMES[:1]), 3600, "--workflows", str(arguments.runs))
        calm = await pair.calm(arguments.seconds)
        runs = await pair.completed(pair.active, "late")
        await accepted(pair.active, "namespace", "update", "--namespace", "late", "--clusters", ",".join(NAMES))
        await pair.standby.client("late")
        yield await pair.beside_load("late", runs, calm, arguments)


async def giant_history(pair: MeasuredPair, _):
    if not pair.active.is_temporal:
        await pair.namespace(giant.NAME, NAMES[:1])
        yield await giant.interrupted(pair.active, pair.standby)


MEASURES = {"rest": rest, "cost": cost, "lag": lag, "catch-up": catch_up, "backfill": backfill, "giant": giant_history}


async def measure(server: str, arguments, folder: Path) -> None:
    async with Pairing((server, server), (arguments.shards, arguments.shards)).clusters(arguments.port, folder) as clusters:
        for cluster in clusters:
            await cluster.start_with(is_global=True)
        await clusters.connect_clusters(retry=True)
        pair = MeasuredPair(*clusters, arguments.rate if server == MERIDIAN else arguments.temporal_rate, arguments.share)
        await pair.namespace("load")
        for name in arguments.measures.split(","):
            async for found in MEASURES[name](pair, arguments):
                found = {key: round(value, 1) if isinstance(value, float) else value for key, value in found.items()}
                line = f"{server:<9} {name:<9} " + "   ".join(f"{key} {value}" for key, value in found.items())
                print(json.dumps({"server": server, "measure": name} | found) if arguments.output == "json" else line, flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    parser.add_argument("--servers", default=f"{MERIDIAN},1.32", help="meridian, or releases of Temporal Server")
    parser.add_argument("--measures", default=",".join(MEASURES), help="one after the other")
    parser.add_argument("--rate", type=float, default=500, help="workflows a second on Meridian")
    parser.add_argument("--temporal-rate", type=float, default=20, help="the same on Temporal Server")
    parser.add_argument("--seconds", type=int, default=15, help="length of one measurement")
    parser.add_argument("--cut", type=int, default=300, help="seconds for which the link is cut before the catch-up")
    parser.add_argument("--beside", type=int, default=1, help="measurements for which the load goes on during a catch-up or backfill")
    parser.add_argument("--share", type=float, default=1, help="part of the rate at which it goes on then, and before and after")
    parser.add_argument("--runs", type=int, default=100_000, help="runs of the namespace that gets its second cluster late")
    parser.add_argument("--shards", type=int, default=4, help="of each cluster")
    parser.add_argument("--port", type=int, default=28000, help="the first of 20 ports")
    parser.add_argument("--output", choices=["text", "json"], default="text", help="json is an object a line")
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="measure-") as folder:
        for server in arguments.servers.split(","):
            asyncio.run(measure(server, arguments, Path(folder)))


if __name__ == "__main__":
    run_and_exit(main)
