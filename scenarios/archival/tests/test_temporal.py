"""Meridian and Temporal Server read each other's archives. They share nothing but the archives and namespace ids."""

import contextlib
import json
import os
import sqlite3
import uuid
from pathlib import Path

from scenarios.archival.tests import runs

PROVIDERS = ["file", "s3"]
SETTINGS = {"history.archivalProcessorArchiveDelay": "0s", "frontend.enableServerVersionCheck": False, "frontend.namespaceRPS.visibility": 1000}


async def start_temporal(cluster):
    sql = {"connectAddr": "localhost", "connectProtocol": "tcp", "connectAttributes": {"setup": "true", "journal_mode": "wal"}}
    cluster.is_temporal = True
    cluster.write_settings(SETTINGS)
    cluster.configure({
        "log": {"level": "error"},
        "persistence": {"visibilityStore": "default", "datastores": {"default": {"sql": sql}}},
        "clusterMetadata": {"masterClusterName": "east"},
        "dynamicConfigClient": {"pollInterval": "10s"},
    })
    await cluster.start(Path(os.environ["TEMPORAL_SERVER"]))
    await runs.connect(cluster, "temporal-system")


async def run(rig):
    await rig.start_minio()
    ours, theirs = await rig.start_meridian(), rig.cluster("east")
    await start_temporal(theirs)
    for name in PROVIDERS:
        for cluster in (ours, theirs):
            await runs.register(cluster, name, rig.uris[name])
    theirs.kill()
    # Replication would also give both the same ids, but then each server could be reading its own copy of a run.
    with contextlib.closing(sqlite3.connect(rig.folder / "east.db")) as database, database:
        for name in PROVIDERS:
            new = json.loads(await runs.temporal(ours, name, "operator", "namespace", "describe", "-o", "json"))["namespaceInfo"]["id"]
            old, data = database.execute("SELECT id, data FROM namespaces WHERE name = ?", [name]).fetchone()
            data = data.replace(str(uuid.UUID(bytes=old)).encode(), new.encode())
            database.execute("UPDATE namespaces SET id = ?, data = ? WHERE name = ?", [uuid.UUID(new).bytes, data, name])
    await start_temporal(theirs)

    for name in PROVIDERS:
        clients = [await runs.connect(cluster, name) for cluster in (ours, theirs)]
        for number, (writer, reader) in enumerate([clients, clients[::-1]]):
            # FarmHash treats short and long ids differently, and Meridian hashes the longest in S3 names.
            longest = "/".join([f"{number}" * 200] * 4)
            for workflow_id, megabytes in [(f"eu/large é+{number}", 3), (f"{number}", 0), (f"{number}" * 100, 0), (longest, 0)]:
                run = await runs.start(writer, workflow_id, megabytes)
                await compare(writer, reader, run, await runs.close(writer, run))
        print(f"  {name} passed in both directions")


async def compare(writer, reader, run, events):
    query = f"WorkflowId = '{run.workflow_id}'"

    async def is_archived():
        # Temporal writes the two archives concurrently.
        with contextlib.suppress(runs.RPCError):
            return await runs.listed(reader, query) and await runs.history(reader, run)

    await runs.until(f"{run.workflow_id} is archived", is_archived)
    assert await runs.history(reader, run) == events
    [written], [read] = await runs.listed(writer, query), await runs.listed(reader, query)
    for field in ["execution", "type", "status", "start_time", "close_time", "history_length", "memo"]:
        assert getattr(written, field) == getattr(read, field), field
