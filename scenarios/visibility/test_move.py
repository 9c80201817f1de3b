"""Moves a cluster under load from SQL visibility to an index and back, as the guide describes."""

import asyncio
import contextlib
import json
import re
import urllib.request

from temporalio.service import RPCError

from scenarios.upgrade.load import Load
from scenarios.upgrade.servers import NAMESPACE, SERVICES, Host, connect, succeed, until


def configure(folder, port, role, section):
    """Returns a host on SQLite whose key `role` selects the Elasticsearch section."""
    host = Host(folder, "west", port, {"pluginName": "sqlite", "databaseName": f"{folder}/west.db"}, SERVICES)
    config = json.loads(host.config.read_text())
    config["persistence"]["datastores"]["search"] = {"elasticsearch": section}
    config["persistence"][role] = "search"
    config["global"] = {"metrics": {"prometheus": {"listenAddress": f"127.0.0.1:{port + 9}"}}}
    config["dynamicConfigClient"] = {"filepath": f"{folder}/live.yaml", "pollInterval": "1s"}
    host.config.write_text(json.dumps(config))
    set_mode(folder, "off", reads_secondary=False)
    return host


def set_mode(folder, mode, *, reads_secondary):
    (folder / "next.yaml").write_text(
        f"system.secondaryVisibilityWritingMode: [{{ value: {mode} }}]\n"
        f"system.enableReadFromSecondaryVisibility: [{{ value: {json.dumps(reads_secondary)} }}]\n"
    )
    (folder / "next.yaml").replace(folder / "live.yaml")


async def temporal(host, *arguments):
    return await succeed("temporal", *arguments, "--address", host.address, "--namespace", NAMESPACE)


async def until_complete(host, *stores):
    async def check():
        with await asyncio.to_thread(urllib.request.urlopen, f"http://127.0.0.1:{host.port + 9}/metrics") as response:
            complete = re.findall(r'fill_remaining{.*store="(\w+).*} 0\n', response.read().decode())
        return sorted(complete) == sorted(stores)

    await until(f"exactly {stores} are complete", check)


async def listing(host, load):
    """Waits until exactly the completed workflows are listed, and returns the stock CLI's list."""

    async def check():
        with contextlib.suppress(RPCError):
            rows = [(row.id, row.status.name) async for row in load.client.list_workflows(page_size=30)]
            return sorted(rows) == sorted((name, "COMPLETED") for name in load.completed)

    await until("the list has caught up", check)
    return json.loads(await temporal(host, "workflow", "list", "--output", "json"))


async def move_under_load(engine, binary, folder, port):
    section = {"url": {"host": engine.address}, "indices": {"visibility": "move"}}
    host = configure(folder, port, "secondaryVisibilityStore", section)
    try:
        await succeed(binary, "schema", "setup", "--config", host.config)
        await host.start(binary)
        await succeed(binary, "namespace", "register", "-n", NAMESPACE, "--address", host.address)
        load = Load("orders", await connect(host.address), with_queries=False)
        async with load.worker(), load.running(2):
            await load.advance(30)
            await until_complete(host, "default")
            set_mode(folder, "dual", reads_secondary=True)
            await until_complete(host, "default", "elasticsearch")
            set_mode(folder, "on", reads_secondary=True)
            await until_complete(host, "elasticsearch")
            await temporal(host, "workflow", "delete", "--workflow-id", load.completed.pop(0))
            print("  moved; workflows continue through an outage")
            await asyncio.to_thread(engine.stop)
            await load.advance(20)
        await host.stop()
        # The stored shard count must override this one.
        host.config.write_text(host.config.read_text().replace('"numHistoryShards": 4', '"numHistoryShards": 1'))
        await host.start(binary)
        await asyncio.to_thread(engine.start)
        indexed = await listing(host, load)

        set_mode(folder, "off", reads_secondary=False)
        await until_complete(host, "default", "elasticsearch")
        assert await listing(host, load) == indexed
        print(f"  moved back; both stores list the same {len(indexed)} runs")
        await host.stop()
    except BaseException:
        print(host.log.read_text()[-3000:] if host.log.exists() else "")
        raise
    finally:
        host.kill()
