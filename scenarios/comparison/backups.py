"""Measures a namespace's backup and its restore. Each cluster is one process on SQLite.

  cpu      The CPU that a backup in files adds to W2 at a fixed rate, its greatest lag, and its restore.
  restore  The speed and peak memory of restores of open runs into an empty cluster.
  verify   The stored bytes of open runs, and the peak memory of `backup verify`. Needs GNU time.
  undo     The time to restore 200 terminated parents with children, half of them deleted, among open runs.
  idle     The S3 requests of a pair in which nothing changes.
  busy     The S3 requests, stored bytes and greatest lag of a pair under W2.
"""

import argparse
import asyncio
import contextlib
import json
import os
import tempfile
import time
from collections import Counter
from collections.abc import AsyncIterator
from datetime import UTC, datetime
from pathlib import Path

from scenarios.comparison import mistake
from scenarios.comparison.counting_s3 import CountingS3, Request, counting_s3
from scenarios.comparison.usage import cpu_seconds, peak_memory_mb
from scenarios.harness.cluster import Cluster, Json
from scenarios.harness.pair import Pair, sqlite_pair
from scenarios.harness.process import command, output_of
from scenarios.python.program import run_and_exit

PORT = 23600
SHARDS = 16
# The bench command must end within the harness's timeout.
STARTS_AT_ONCE = 10_000
BENCH_SECONDS = 60
# By then the writer has listed its last changes, and the standby has passed them.
SECONDS_UNTIL_IDLE = 120
VERIFY_REPEATS = 3
SECONDS_BEFORE_MISTAKE = 60
MEASUREMENTS = ["cpu", "restore", "verify", "undo", "idle", "busy"]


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


@contextlib.asynccontextmanager
async def new_pair(binary: Path, s3: CountingS3) -> AsyncIterator[Pair[Cluster]]:
    """Replicates `orders`, and backs it up to `s3`. Each cluster's access key is its name."""
    provider = {"s3store": {"region": "us-east-1", "endpoint": s3.endpoint, "s3ForcePathStyle": True}}
    with tempfile.TemporaryDirectory() as folder, sqlite_pair(binary, Path(folder), PORT) as pair:
        for cluster in pair:
            cluster.configure({"archival": {"history": {"state": "enabled", "provider": provider}}})
            cluster.server_environment = {
                "PATH": os.environ["PATH"],
                "AWS_ACCESS_KEY_ID": cluster.name,
                "AWS_SECRET_ACCESS_KEY": "unchecked",
                "AWS_EC2_METADATA_DISABLED": "true",
            }
            await cluster.schema("setup")
        await pair.start()
        await pair.connect_clusters()
        await pair.register("orders", retry=True)
        await pair.active.retry_cli("namespace backup enable --namespace orders --to s3://backups/orders")
        await wait_until_current(pair.active)
        yield pair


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


async def back_up_open_runs(cluster: Cluster, uri: str, runs: int) -> None:
    await new_backup(cluster, uri)
    started = 0
    while started < runs:
        started += await bench(cluster, f"--workload sleepers --duration 100s --workflows {min(STARTS_AT_ONCE, runs - started)}")
    await wait_until_current(cluster)


async def measure_undo(cluster: Cluster, runs: int) -> None:
    """The mistake follows the other runs by a minute, as it would in a namespace that has had them for long."""
    await mistake.start_parents(cluster)
    await asyncio.sleep(SECONDS_BEFORE_MISTAKE)
    moment = datetime.now(UTC).isoformat()
    await mistake.terminate_and_delete(cluster)
    began = time.monotonic()
    restored = await cluster.cli(f"namespace restore --into orders --at {moment} --terminated-or-deleted")
    assert restored["counts"] == {"restored": 2 * mistake.PARENTS}, restored["counts"]
    print(f"restore of {mistake.PARENTS} parents and their children among {runs} open runs: {time.monotonic() - began:.1f} s", flush=True)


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


async def measure_verify(binary: Path, backup: Path, runs: int) -> None:
    # A child of this process would inherit its peak memory, so a small program starts the command.
    line: list[str | Path] = ["time", "--format", "%M", binary, "namespace", "backup", "verify", "--from", backup.as_uri(), "--output", "json"]
    results = [await command(*line) for _ in range(VERIFY_REPEATS)]
    reports = [json.loads(output_of(result)) for result in results]
    assert all(report["records_read"] >= runs for report in reports), reports
    peaks = ", ".join(f"{int(result.stderr.split()[-1]) * 1024 / 1e6:.1f}" for result in results)
    sizes = [path.stat().st_size for extension in ("runs", "keys") for path in backup.glob(f"*/*.{extension}")]
    print(
        f"verify of {runs} open runs in {reports[0]['segments_read']} segments, {sum(sizes) / runs:.0f} bytes a run: peak memory {peaks} MB",
        flush=True,
    )


def print_requests(requests: Counter[Request], seconds: float, *, expiring: set[str]) -> None:
    """Adds a deletion for each new object with an `expiring` extension, because the measurement ends before any expires."""
    hours = seconds / 3600
    for request, count in sorted(requests.items()):
        print(f"  {request.caller} {request.operation} {request.subject}: {count}, or {count / hours:.0f} an hour")
    deletions = sum(count for request, count in requests.items() if request.operation == "PUT" and request.subject in expiring)
    total = requests.total()
    print(f"  {total / hours:.0f} requests an hour, and {(total + deletions) / hours:.0f} with the later deletions", flush=True)


async def measure_idle(binary: Path, seconds: int) -> None:
    with counting_s3() as s3:
        async with new_pair(binary, s3) as pair:
            await bench(pair.active, "--workload w2 --rate 5 --duration 5s")
            await asyncio.sleep(SECONDS_UNTIL_IDLE)
            s3.take_requests()
            await asyncio.sleep(seconds)
            requests = s3.take_requests()
            for cluster in pair:
                status = await backup_status(cluster)
                assert status["is_current"] and not status["error"], status
            print(f"an idle pair, for {seconds} s:")
            print_requests(requests, seconds, expiring={"manifest"})


async def measure_busy(binary: Path, rate: int, seconds: int) -> None:
    async def run_load(cluster: Cluster, seconds: int) -> int:
        periods = [min(BENCH_SECONDS, seconds - start) for start in range(0, seconds, BENCH_SECONDS)]
        return sum([await bench(cluster, f"--workload w2 --rate {rate} --duration {period}s") for period in periods])

    with counting_s3() as s3:
        async with new_pair(binary, s3) as pair:
            workflows = await run_load(pair.active, 15)
            s3.take_requests()
            began = time.monotonic()
            load = asyncio.create_task(run_load(pair.active, seconds))
            lags_ms = {cluster.name: 0 for cluster in pair}
            while not load.done():
                for cluster in pair:
                    lags_ms[cluster.name] = max(lags_ms[cluster.name], (await backup_status(cluster))["lag_ms"])
                await asyncio.wait([load], timeout=1)
            requests, elapsed = s3.take_requests(), time.monotonic() - began
            workflows += load.result()
            await wait_until_current(pair.active)
            print(f"a pair under W2 at {load.result() / elapsed:.0f} a second, for {elapsed:.0f} s:")
            print_requests(requests, elapsed, expiring={"manifest", "runs", "keys"})
            stored = s3.stored_bytes("runs") + s3.stored_bytes("keys")
            print(f"  {stored / workflows:.0f} bytes for each of {workflows} runs, and {s3.stored_bytes('manifest')} bytes of manifests")
            for name, lag_ms in lags_ms.items():
                print(f"  greatest lag in the status of {name}: {lag_ms / 1000:.1f} s", flush=True)


async def measure(arguments: argparse.Namespace, folder: Path) -> None:
    binary = arguments.binary.resolve()
    selected = set(arguments.only)
    if "cpu" in selected:
        await measure_cost(binary, (folder / "w2").as_uri(), arguments.rate, arguments.duration)
        await measure_restore(binary, (folder / "w2").as_uri())
    for runs in arguments.runs if selected & {"restore", "verify", "undo"} else []:
        backup = folder / str(runs)
        async with new_cluster(binary) as cluster:
            await back_up_open_runs(cluster, backup.as_uri(), runs)
            if "verify" in selected:
                await measure_verify(binary, backup, runs)
            if "undo" in selected:
                await measure_undo(cluster, runs)
        if "restore" in selected:
            await measure_restore(binary, backup.as_uri())
    if "idle" in selected:
        await measure_idle(binary, arguments.idle_duration)
    if "busy" in selected:
        await measure_busy(binary, arguments.rate, arguments.busy_duration)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--binary", type=Path, required=True)
    parser.add_argument("--only", nargs="+", choices=MEASUREMENTS, default=MEASUREMENTS, help="the measurements to run")
    parser.add_argument("--rate", type=int, default=150, help="W2 workflows a second")
    parser.add_argument("--duration", type=int, default=50, help="seconds of each measurement of CPU")
    parser.add_argument("--runs", type=int, nargs="*", default=[10_000, 100_000], help="numbers of open runs to restore and verify")
    parser.add_argument("--idle-duration", type=int, default=960, help="seconds for which an idle pair's requests are counted")
    parser.add_argument("--busy-duration", type=int, default=120, help="seconds for which a busy pair's requests are counted")
    with tempfile.TemporaryDirectory() as folder:
        asyncio.run(measure(parser.parse_args(), Path(folder)))
    return 0


if __name__ == "__main__":
    run_and_exit(main)
