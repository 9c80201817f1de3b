"""Measures a namespace's backup and its restore, in one process on SQLite with a backup in files.

It prints the CPU that the backup adds to W2 at a fixed rate, the backup's greatest lag, and the speed and peak memory of
restores into an empty cluster.
"""

import argparse
import asyncio
import contextlib
import json
import tempfile
import time
from collections.abc import AsyncIterator
from datetime import UTC, datetime
from pathlib import Path

from scenarios.comparison.usage import cpu_seconds, peak_memory_mb
from scenarios.harness.cluster import Cluster, Json
from scenarios.python.program import run_and_exit

PORT = 23600
SHARDS = 16
# The bench command must end within the harness's timeout.
STARTS_AT_ONCE = 10_000


@contextlib.asynccontextmanager
async def new_cluster(binary: Path) -> AsyncIterator[Cluster]:
    with tempfile.TemporaryDirectory() as folder:
        cluster = Cluster("west", binary, Path(folder), PORT, shards=SHARDS)
        cluster.configure({"archival": {"history": {"state": "enabled", "provider": {"filestore": {}}}}})
        await cluster.schema("setup")
        try:
            await cluster.start()
            yield cluster
        finally:
            cluster.kill()


async def bench(cluster: Cluster, options: str) -> int:
    """Returns the number of workflows."""
    [section] = (await cluster.cli(f"bench --namespace orders --warmup 0s --verify-every 0 {options}"))["sections"]
    return int(section["total_workflows"])


async def cpu_ms_per_workflow(cluster: Cluster, rate: int, seconds: int) -> float:
    before = cpu_seconds(cluster.pid)
    workflows = await bench(cluster, f"--workload w2 --rate {rate} --duration {seconds}s")
    return 1000 * (cpu_seconds(cluster.pid) - before) / workflows


async def backup_status(cluster: Cluster) -> Json:
    [backup] = json.loads((await cluster.run_cli("status")).stdout)["backups"]
    return dict(backup)


async def wait_until_current(cluster: Cluster) -> None:
    now = datetime.now(UTC)
    while not (latest := (await backup_status(cluster))["latest_time"]) or datetime.fromisoformat(latest) < now:
        await asyncio.sleep(1)


async def new_backup(cluster: Cluster, uri: str) -> None:
    await cluster.cli("namespace register --namespace orders")
    await cluster.cli(f"namespace backup enable --namespace orders --to {uri}")
    await wait_until_current(cluster)


async def measure_cost(binary: Path, uri: str, rate: int, seconds: int) -> None:
    """Each period is the second of its cluster, so the backup is as far behind at its start as at its end."""
    async with new_cluster(binary) as cluster:
        await cluster.cli("namespace register --namespace orders")
        await cpu_ms_per_workflow(cluster, rate, seconds // 2)
        without = await cpu_ms_per_workflow(cluster, rate, seconds)
    async with new_cluster(binary) as cluster:
        await new_backup(cluster, uri)
        await cpu_ms_per_workflow(cluster, rate, seconds // 2)
        load = asyncio.create_task(cpu_ms_per_workflow(cluster, rate, seconds))
        lag_ms = 0
        while not load.done():
            lag_ms = max(lag_ms, (await backup_status(cluster))["lag_ms"])
            await asyncio.wait([load], timeout=2)
        used = load.result()
        print(f"W2 at {rate} a second: {without:.2f} ms of CPU without a backup, {used:.2f} ms with one ({used / without - 1:+.0%})")
        print(f"greatest lag: {lag_ms / 1000:.0f} s", flush=True)
        await wait_until_current(cluster)


async def back_up_open_runs(binary: Path, uri: str, runs: int) -> None:
    async with new_cluster(binary) as cluster:
        await new_backup(cluster, uri)
        started = 0
        while started < runs:
            started += await bench(cluster, f"--workload sleepers --duration 100s --workflows {min(STARTS_AT_ONCE, runs - started)}")
        await wait_until_current(cluster)


async def measure_restore(binary: Path, uri: str) -> None:
    async with new_cluster(binary) as cluster:
        began = time.monotonic()
        line = [str(binary), "namespace", "restore", "--from", uri, "--as", "restored", "--address", cluster.address, "--output", "json"]
        process = await asyncio.create_subprocess_exec(*line, stdout=asyncio.subprocess.PIPE, stderr=asyncio.subprocess.DEVNULL)
        restored = json.loads((await process.communicate())[0])
        rate = (restored["open_runs"] + restored["closed_runs"]) / (time.monotonic() - began)
        print(
            f"restore of {restored['open_runs']} open and {restored['closed_runs']} closed runs: {rate:.0f} runs a second, "
            f"{cpu_seconds(cluster.pid):.1f} s of CPU, peak memory {peak_memory_mb(cluster.pid):.0f} MB",
            flush=True,
        )


async def measure(arguments: argparse.Namespace, folder: str) -> None:
    binary = arguments.binary.resolve()
    await measure_cost(binary, f"file://{folder}/w2", arguments.rate, arguments.duration)
    await measure_restore(binary, f"file://{folder}/w2")
    for runs in arguments.runs:
        await back_up_open_runs(binary, f"file://{folder}/{runs}", runs)
        await measure_restore(binary, f"file://{folder}/{runs}")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binary", type=Path, required=True)
    parser.add_argument("--rate", type=int, default=150, help="W2 workflows a second")
    parser.add_argument("--duration", type=int, default=50, help="seconds of each measurement of CPU")
    parser.add_argument("--runs", type=int, nargs="*", default=[10_000, 100_000], help="numbers of open runs to restore")
    with tempfile.TemporaryDirectory() as folder:
        asyncio.run(measure(parser.parse_args(), folder))
    return 0


if __name__ == "__main__":
    run_and_exit(main)
