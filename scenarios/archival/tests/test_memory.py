"""Archiving a history of 50 MB takes at most 50 MB. A restart first drops the memory that built the history."""

import re
from pathlib import Path

from scenarios.archival.tests import runs

MEGABYTES = 50


def megabytes(host, field):
    return int(re.search(rf"{field}:\s*(\d+) kB", Path(f"/proc/{host.process.pid}/status").read_text())[1]) * 1024 / 1e6


async def run(rig):
    await rig.start_minio()
    host = await rig.start_meridian()
    for name in ("file", "s3"):
        await runs.register(host, name, rig.uris[name])
        run = await runs.start(await runs.connect(host, name), "large", MEGABYTES)
        await host.stop()
        await host.start(rig.binary)
        client = await runs.connect(host, name)
        before = megabytes(host, "VmRSS")
        await client.get_workflow_handle(run.workflow_id).terminate()
        await runs.until_listed(client, 1)
        extra = megabytes(host, "VmHWM") - before
        print(f"  {name}: the peak was {extra:.0f} MB above the {before:.0f} MB before")
        assert extra <= MEGABYTES
        events = await runs.history(client, run)
        await runs.delete(client, run)
        assert await runs.history(client, run) == events
