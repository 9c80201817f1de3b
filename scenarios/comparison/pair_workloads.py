"""The workloads of a production pair. A workflow's cost includes its replication and its expiry in both clusters."""

import asyncio
import functools
import json
import subprocess
from collections.abc import Awaitable, Callable
from pathlib import Path
from statistics import median

from scenarios.comparison import python_worker, usage
from scenarios.comparison.cases import CaseFailed
from scenarios.comparison.counts import WorkMeter
from scenarios.comparison.frontends import NAMESPACE, bench
from scenarios.comparison.production_pair import ProductionPair
from scenarios.compat import servers
from scenarios.interop.clusters import NAMES, accepted

Figures = dict[str, float]

IN_FLIGHT = 64
# With many more, a small machine cannot answer every start within the SDK's deadline, and a failed call invalidates the run.
SLOW_IN_FLIGHT = 200
IDLE_SECONDS = 10
COUNTED_RATE = 100
# By then, the timeouts have fired and the queues are trimmed.
SETTLE_SECONDS = 20
STORED_WORKFLOWS = 300
FAN_OUT_WIDTHS = [190, 1900]
FAN_OUT_ACTIVITIES = 3800


def meter_of(pair: ProductionPair) -> usage.CpuMeter:
    return usage.CpuMeter(**pair.pids, PostgreSQL=pair.postgres.pid)


def cpu_ms(meter: usage.CpuMeter, count: float) -> Figures:
    """Returns each server's CPU time since the meter started, divided by `count`."""
    used = meter.per_workflow(count)
    return {name: used[f"{name}_cpu_ms"] for name in meter.pids}


async def idle(pair: ProductionPair, _duration: float) -> Figures:
    # Shards load and streams open during the first period.
    await asyncio.sleep(IDLE_SECONDS)
    meter = meter_of(pair)
    await asyncio.sleep(IDLE_SECONDS)
    return {
        "CPU, % of a core": sum(cpu_ms(meter, IDLE_SECONDS).values()) / 10,
        "memory, MB": sum(usage.memory_mb(pid) for pid in pair.pids.values()),
    }


async def one_activity(pair: ProductionPair, duration: float) -> Figures:
    before, meter = pair.runs(), meter_of(pair)
    section = await bench(pair.active, "w2", duration, "--in-flight", str(IN_FLIGHT), through=pair.address)
    proportional = sum(usage.proportional_memory_mb(pid) for pid in pair.pids.values())
    await pair.wait_until_expired(before, section["total_workflows"])
    costs = cpu_ms(meter, section["total_workflows"])
    return {
        "workflows/s": section["total_workflows"] / section["total_seconds"],
        "CPU, ms": sum(costs.values()),
        **{f"CPU of {name}, ms": cost for name, cost in costs.items()},
        "peak memory, MB": sum(usage.peak_memory_mb(pid) for pid in pair.pids.values()),
        "proportional memory under load, MB": proportional,
    }


async def counts(pair: ProductionPair, duration: float) -> Figures:
    """Counts the work for each W2 before its expiry. Temporal is left out, because it cannot keep the rate on a small machine."""
    if pair.active.is_temporal:
        return {}
    await accepted(pair.active, "namespace", "register", "-n", "counted", "--clusters", ",".join(NAMES), "--active-cluster", NAMES[0])
    if pair.companions:
        await accepted(pair.active, "namespace", "update", "-n", "counted", "--durability", "sync")
    await pair.standby.client("counted")
    meter = WorkMeter(pair)
    section = await bench(pair.active, "w2", duration, "--rate", str(COUNTED_RATE), namespace="counted", through=pair.address)
    await asyncio.sleep(SETTLE_SECONDS)
    return {name: count / section["total_workflows"] for name, count in sorted(meter.read().items())}


async def stored(pair: ProductionPair, _duration: float) -> Figures:
    """Measures the tables and indexes of closed workflows with JSON payloads. Temporal is left out, because it has two databases."""
    if pair.active.is_temporal:
        return {}
    await accepted(pair.active, "namespace", "register", "-n", "stored")

    def database_bytes() -> int:
        pair.query(pair.active, "VACUUM FULL")
        return int(pair.query(pair.active, "SELECT sum(pg_total_relation_size(relid)) FROM pg_stat_user_tables"))

    client = await pair.active.client("stored")
    before = database_bytes()
    workflows = await python_worker.run_five_steps(client, STORED_WORKFLOWS)
    await asyncio.sleep(SETTLE_SECONDS)
    return {"kB for five steps": (database_bytes() - before) / workflows / 1000}


@functools.cache
def go_program() -> Path:
    program = servers.CACHE / "go-sdk-load"
    subprocess.run(["go", "build", "-buildvcs=false", "-o", program, "."], cwd=Path(__file__).with_name("go"), check=True)
    return Path(program)


async def go_sdk(pair: ProductionPair, duration: float) -> Figures:
    """The worker has its default options, and each activity takes a second."""
    before, meter = pair.runs(), meter_of(pair)
    command = [str(go_program()), pair.address, NAMESPACE, str(SLOW_IN_FLIGHT), f"{duration}s"]
    output = await asyncio.to_thread(subprocess.check_output, command, env=pair.active.environment)
    totals = json.loads(output)
    await pair.wait_until_expired(before, totals["workflows"])
    return {"workflows/s": totals["workflows"] / totals["seconds"], "CPU, ms": sum(cpu_ms(meter, totals["workflows"]).values())}


async def fan_out(pair: ProductionPair, _duration: float) -> Figures:
    """Temporal is left out, because it needs minutes for each wide workflow on a small machine."""
    figures: Figures = {}
    for width in [] if pair.active.is_temporal else FAN_OUT_WIDTHS:
        before, meter = pair.runs(), meter_of(pair)
        workflows = 0
        while workflows * width < FAN_OUT_ACTIVITIES:
            # A rate this low starts exactly one workflow.
            section = await bench(pair.active, "w4", 300, "--activities", str(width), "--rate", "0.001", "--workflows", "1", through=pair.address)
            workflows += section["total_workflows"]
        await pair.wait_until_expired(before, workflows)
        figures[f"CPU for an activity among {width:,}, ms"] = sum(cpu_ms(meter, workflows * width).values())
    return figures


async def switchover(pair: ProductionPair, _duration: float) -> Figures:
    """Moves the namespace there and back twice. Temporal has no such command."""
    if pair.active.is_temporal:
        return {}
    pauses = []
    for source, target in [(pair.active, pair.standby), (pair.standby, pair.active)] * 2:
        result = await accepted(source, "namespace", "switchover", "-n", NAMESPACE, "--to", target.name)
        if not result["pause_ms"]:
            raise CaseFailed(f"the switchover reported no write pause: {result}")
        pauses.append(result["pause_ms"])
    return {"write pause, ms": median(pauses)}


WORKLOADS: dict[str, Callable[[ProductionPair, float], Awaitable[Figures]]] = {
    "idle": idle, "w2": one_activity, "go-sdk": go_sdk, "fan-out": fan_out, "switchover": switchover, "counts": counts, "stored": stored,
}
