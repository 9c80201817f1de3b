"""Moves a cluster under load from SQL visibility to an index and back, as the guide describes."""

import asyncio
import contextlib
import json
import re
import urllib.request

from temporalio.service import RPCError

from scenarios.harness.client import NAMESPACE, connect
from scenarios.harness.cluster import Cluster
from scenarios.harness.process import succeed
from scenarios.harness.wait import until
from scenarios.upgrade.load import Load


def configure(binary, folder, port, role, section):
    """Returns a cluster on SQLite whose key `role` selects the Elasticsearch section."""
    cluster = Cluster("west", binary, folder, port)
    cluster.serve_metrics()
    cluster.configure({
        "persistence": {role: "search", "datastores": {"search": {"elasticsearch": section}}},
        "dynamicConfigClient": {"filepath": f"{folder}/live.yaml", "pollInterval": "1s"},
    })
    set_mode(folder, "off", reads_secondary=False)
    return cluster


def set_mode(folder, mode, *, reads_secondary):
    (folder / "next.yaml").write_text(
        f"system.secondaryVisibilityWritingMode: [{{ value: {mode} }}]\n"
        f"system.enableReadFromSecondaryVisibility: [{{ value: {json.dumps(reads_secondary)} }}]\n"
    )
    (folder / "next.yaml").replace(folder / "live.yaml")


async def temporal(cluster, *arguments):
    return await succeed("temporal", *arguments, "--address", cluster.address, "--namespace", NAMESPACE)


async def until_complete(cluster, *stores):
    async def check():
        with await asyncio.to_thread(urllib.request.urlopen, f"http://127.0.0.1:{cluster.hosts[0].metrics_port}/metrics") as response:
            complete = re.findall(r'fill_remaining{.*store="(\w+).*} 0\n', response.read().decode())
        return sorted(complete) == sorted(stores)

    await until(f"exactly {stores} are complete", check)


async def listing(cluster, load):
    """Waits until exactly the completed workflows are listed, and returns the stock CLI's list."""

    async def check():
        with contextlib.suppress(RPCError):
            rows = [(row.id, row.status.name) async for row in load.client.list_workflows(page_size=30)]
            return sorted(rows) == sorted((name, "COMPLETED") for name in load.completed)

    await until("the list has caught up", check)
    return json.loads(await temporal(cluster, "workflow", "list", "--output", "json"))


async def move_under_load(engine, binary, folder, port):
    section = {"url": {"host": engine.address}, "indices": {"visibility": "move"}}
    cluster = configure(binary, folder, port, "secondaryVisibilityStore", section)
    try:
        await succeed(binary, "schema", "setup", "--config", cluster.config)
        await cluster.start(binary)
        await succeed(binary, "namespace", "register", "-n", NAMESPACE, "--address", cluster.address)
        load = Load("orders", await connect(cluster.address), with_queries=False)
        async with load.worker(), load.running(2):
            await load.advance(30)
            await until_complete(cluster, "default")
            set_mode(folder, "dual", reads_secondary=True)
            await until_complete(cluster, "default", "elasticsearch")
            set_mode(folder, "on", reads_secondary=True)
            await until_complete(cluster, "elasticsearch")
            await temporal(cluster, "workflow", "delete", "--workflow-id", load.completed.pop(0))
            print("  moved; workflows continue through an outage")
            await asyncio.to_thread(engine.stop)
            await load.advance(20)
        await cluster.stop()
        # The stored shard count must override this one.
        cluster.configure({"persistence": {"numHistoryShards": 1}})
        await cluster.start(binary)
        await asyncio.to_thread(engine.start)
        indexed = await listing(cluster, load)

        set_mode(folder, "off", reads_secondary=False)
        await until_complete(cluster, "default", "elasticsearch")
        assert await listing(cluster, load) == indexed
        print(f"  moved back; both stores list the same {len(indexed)} runs")
        await cluster.stop()
    except BaseException:
        print(cluster.log.read_text()[-3000:] if cluster.log.exists() else "")
        raise
    finally:
        cluster.kill()
