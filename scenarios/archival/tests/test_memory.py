"""Archiving a history of 50 MB takes at most 50 MB. A restart first drops the memory that built the history."""

import re
from pathlib import Path

from scenarios.archival.tests import runs

MEGABYTES = 50


def megabytes(cluster, field):
    return int(re.search(rf"{field}:\s*(\d+) kB", Path(f"/proc/{cluster.pid}/status").read_text())[1]) * 1024 / 1e6


async def run(rig):
    await rig.start_minio()
    cluster = await rig.start_meridian()
    for name in ("file", "s3"):
        await runs.register(cluster, name, rig.uris[name])
        run = await runs.start(await runs.connect(cluster, name), "large", MEGABYTES)
        await cluster.stop()
        await cluster.start(rig.binary)
        client = await runs.connect(cluster, name)
        before = megabytes(cluster, "VmRSS")
        await client.get_workflow_handle(run.workflow_id).terminate()
        await runs.until_listed(client, 1)
        extra = megabytes(cluster, "VmHWM") - before
        print(f"  {name}: the peak was {extra:.0f} MB above the {before:.0f} MB before")
        assert extra <= MEGABYTES
        events = await runs.history(client, run)
        await runs.delete(client, run)
        assert await runs.history(client, run) == events
