"""Lets runs expire while MinIO is down, then kills the server and MinIO in turn while they are archived."""

import asyncio
import functools
import urllib.request
from pathlib import Path

from scenarios.archival.tests import runs
from scenarios.harness.process import command
from scenarios.harness.wait import until

RUNS = 40


async def run(rig):
    await rig.start_minio()
    cluster = await rig.start_meridian()
    for name in ("file", "s3"):
        await runs.register(cluster, name, rig.uris[name])
    rig.minio.kill()
    await cluster.stop()
    faketime = next(Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1"))
    await cluster.start(rig.binary_with(f"LD_PRELOAD={faketime} FAKETIME=-2d DONT_FAKE_MONOTONIC=1"))
    files, s3 = await runs.connect(cluster, "file"), await runs.connect(cluster, "s3")
    started = [await runs.start(s3, f"order-{n}", 0 if n % 8 else 3) for n in range(RUNS)]
    histories = [await runs.close(s3, run) for run in started]
    other = await runs.start(files, "other")
    other_history = await runs.close(files, other)
    cluster.kill()
    await cluster.start(rig.binary)

    async def status_warns(expected):
        status = await command(rig.binary, "replication", "status", "--address", cluster.address)
        return ("archival of namespace s3 is failing" in status.stdout) == expected

    async def metric_counts():
        with await asyncio.to_thread(urllib.request.urlopen, f"http://127.0.0.1:{cluster.hosts[0].metrics_port}/metrics") as response:
            return any(b"archival_errors" in line and b'namespace="s3"' in line for line in response)

    async def has_more_than(count):
        return count < len(rig.s3_keys()) or all([await runs.is_gone(s3, run) for run in started])

    await until("the status reports the outage", lambda: status_warns(True))
    await until("the metric reports the outage", metric_counts)
    await until("the other namespace's run has expired", lambda: runs.is_gone(files, other))
    assert await runs.history(files, other) == other_history
    assert not any([await runs.is_gone(s3, run) for run in started])

    await rig.start_minio()
    for victim in ["server", "MinIO"]:
        await until("archival progresses", functools.partial(has_more_than, len(rig.s3_keys())))
        if victim == "server":
            cluster.kill()
            await cluster.start(rig.binary)
        else:
            rig.minio.kill()
            rig.minio.wait()
            await rig.start_minio()
        print(f"  killed the {victim} process; the bucket has {len(rig.s3_keys())} objects")
    for run, events in zip(started, histories, strict=True):
        await until("the run has expired", functools.partial(runs.is_gone, s3, run))
        assert await runs.history(s3, run) == events
    assert len(await runs.listed(s3)) == RUNS
    await until("the warning is gone", lambda: status_warns(False))
