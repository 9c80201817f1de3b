"""An index that is behind, belongs to another database, or is newer than a restored one must not mislead."""

import asyncio
import contextlib
import json
import shutil
import urllib.request

from temporalio.api.enums.v1 import WorkerDeploymentVersionStatus
from temporalio.common import PinnedVersioningOverride, WorkerDeploymentVersion
from temporalio.service import RPCError, RPCStatusCode

from scenarios.harness.client import NAMESPACE, connect
from scenarios.harness.process import command, succeed
from scenarios.harness.wait import until
from scenarios.python.versioned import DEPLOYMENT, Controller, finish, start, worker
from scenarios.visibility.test_move import configure


@contextlib.asynccontextmanager
async def running_cluster(engine, binary, folder, port, index):
    folder.mkdir(exist_ok=True)
    cluster = configure(binary, folder, port, "visibilityStore", {"url": {"host": engine.address}, "indices": {"visibility": index}})
    (folder / "live.yaml").write_text("matching.wv.VersionDrainageStatusVisibilityGracePeriod: [{ value: 0s }]")
    try:
        await succeed(binary, "schema", "upgrade", "--config", cluster.config)
        await cluster.start(binary)
        await succeed(binary, "namespace", "register", "-n", NAMESPACE, "--address", cluster.address)
        yield cluster
    except BaseException:
        print(cluster.log.read_text()[-3000:] if cluster.log.exists() else "")
        raise
    finally:
        cluster.kill()


async def block_writes(engine, index, is_blocked):
    body = json.dumps({"index.blocks.write": is_blocked}).encode()
    url = f"http://{engine.address}/meridian_{index}/_settings"
    request = urllib.request.Request(url, body, {"content-type": "application/json"}, method="PUT")
    (await asyncio.to_thread(urllib.request.urlopen, request)).close()


async def drainage_waits_for_the_index(engine, binary, folder, port):
    async with running_cluster(engine, binary, folder, port, "drainage") as cluster:
        client = await connect(cluster.address)
        controller = Controller(client)

        async def has_status(name):
            status = (await controller.describe_version("v1")).worker_deployment_version_info.status
            return WorkerDeploymentVersionStatus.Name(status).endswith(name)

        async with worker(client, "v1"), worker(client, "v2"):
            for build in ["v1", "v2"]:
                await controller.wait_for(build)
            await controller.set_current("v1")
            await block_writes(engine, "drainage", True)
            await start(client, "Pinned", "order", PinnedVersioningOverride(WorkerDeploymentVersion(DEPLOYMENT, "v1")))
            await controller.set_current("v2")
            assert await has_status("DRAINING")

            await block_writes(engine, "drainage", False)
            assert await has_status("DRAINING")
            assert await finish(client, "order") == "v1"
            await until("v1 is drained", lambda: has_status("DRAINED"))

            await block_writes(engine, "drainage", True)
            await start(client, "Pinned", "late", PinnedVersioningOverride(WorkerDeploymentVersion(DEPLOYMENT, "v1")))
            try:
                await controller.delete("v1", retry=False)
            except RPCError as error:
                assert error.status == RPCStatusCode.UNAVAILABLE and "visibility is behind" in error.message, error
            else:
                raise AssertionError("a version with a pinned workflow was deleted")


async def an_index_has_one_database(engine, binary, folder, port):
    async with running_cluster(engine, binary, folder / "first", port, "owned") as cluster:
        await cluster.stop()
        other = folder / "second"
        other.mkdir()
        second = configure(binary, other, port, "visibilityStore", {"url": {"host": engine.address}, "indices": {"visibility": "owned"}})
        started = await command(binary, "server", "--config", second.config)
        assert started.returncode != 0 and "belongs to another database" in started.stdout + started.stderr, started
        await cluster.start(binary)


async def a_restore_rebuilds_the_index(engine, binary, folder, port):
    async def lists(expected):
        with contextlib.suppress(RPCError):
            return {row.id: row.status.name async for row in client.list_workflows()} == expected

    async with running_cluster(engine, binary, folder, port, "restored") as cluster:
        client = await connect(cluster.address)
        await start(client, "Order", "old")
        await cluster.stop()
        shutil.copy(folder / "west.db", folder / "backup")
        # Each start raises the versions of rows.
        for _ in range(3):
            await cluster.start(binary)
            await cluster.stop()
        await cluster.start(binary)
        client = await connect(cluster.address)
        await client.get_workflow_handle("old").terminate()
        await start(client, "Order", "new")
        await until("both runs are listed", lambda: lists({"old": "TERMINATED", "new": "RUNNING"}))
        await cluster.stop()

        for file in folder.glob("west.db*"):
            file.unlink()
        shutil.copy(folder / "backup", folder / "west.db")
        await succeed(binary, "schema", "restored", "--config", cluster.config)
        await cluster.start(binary)
        client = await connect(cluster.address)
        await until("the restored run is listed", lambda: lists({"old": "RUNNING"}))
