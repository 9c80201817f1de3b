"""Replaces the processes of one cluster on PostgreSQL, and upgrades its schema beside running hosts."""

import itertools
import json

from scenarios.harness.client import NAMESPACE, connect
from scenarios.harness.cluster import Cluster
from scenarios.harness.postgres import postgres_server
from scenarios.harness.process import command, succeed
from scenarios.harness.wait import until
from scenarios.upgrade.balancer import load_balancer
from scenarios.upgrade.deployments import Rollouts
from scenarios.upgrade.load import Load


async def replace_every_process(release, new, level, folder, port):
    old = release.binary()
    with postgres_server(folder, port + 99) as postgres:
        datastore = postgres.create("west")
        roles = [["history"], ["matching"], ["frontend", "worker"]] * 2
        cluster = Cluster("west", old, folder, port + 10, datastore=datastore, layout=roles)
        hosts = cluster.hosts
        frontends = [host.port for host in hosts if "frontend" in host.services]
        address = f"127.0.0.1:{port}"
        cluster.configure({"clusterMetadata": {"clusterInformation": {"west": {"rpcAddress": address}}}})
        rollouts = Rollouts(release.format_level)

        async def releases():
            line = ["replication", "status", "--streams-only", "--address", address, "--output", "json"]
            return json.loads(await succeed(new, *line))["releases"]

        async def replace(host, binary):
            await host.stop()
            await host.start(binary)
            await load.advance(6)
            print(f"  {'+'.join(host.services)} now runs {'the new release' if binary == new else release.version}")

        async def is_raised():
            return (await releases())["clusters"][0]["format_level"] == level

        balancer = await load_balancer(port, frontends)
        try:
            await cluster.schema("setup")
            await cluster.start()
            await succeed(old, "namespace", "register", "-n", NAMESPACE, "--address", address)
            load = Load("orders", await connect(address), with_queries=True)
            async with load.worker(), load.running(3), load.activity_in_flight():
                await load.advance(6)
                await rollouts.release(load.client)
                await succeed(new, "schema", "upgrade", "--config", hosts[0].config)
                # Frontends first, as the upgrade guide says.
                for host in [hosts[2], hosts[5], hosts[1], hosts[3], hosts[4]]:
                    await replace(host, new)
                await rollouts.release(load.client)
                mixed = await releases()
                assert mixed["clusters"][0]["format_level"] == release.format_level, mixed
                assert [host["format_level"] == level for host in mixed["hosts"]] == [False] + [True] * 5, mixed
                # The level has not risen, so a rollback is possible.
                for group in [[hosts[2], hosts[5]], [hosts[3]]]:
                    for binary, host in itertools.product([old, new], group):
                        await replace(host, binary)
                await replace(hosts[0], new)
                await until("the cluster raises its format level", is_raised)
                await rollouts.release(load.client)
                await load.advance(6)
            print(f"  {len(load.completed)} workflows completed, and no call failed")
        finally:
            balancer.close()
            cluster.kill()


async def guard_the_schema(release, new, level, folder, port):
    """`release` must be one that cannot run on the newest schema."""
    with postgres_server(folder, port + 99) as postgres:
        [host] = Cluster("west", release.binary(), folder, port, datastore=postgres.create("west")).hosts
        config = ["--config", host.config]

        def record_future_step(version, min_level):
            sql = (
                f"INSERT INTO schema_version VALUES ({version}, 'future', '0');"
                f"INSERT INTO schema_version_level VALUES ({version}, {min_level})"
            )
            postgres.execute("west", sql)

        try:
            await succeed(release.binary(), "schema", "setup", *config)
            await host.start(release.binary())
            before = await succeed(new, "schema", "status", *config)
            refused = await command(new, "schema", "upgrade", *config)
            assert refused.returncode == 1 and "runs an older release" in refused.stderr, refused
            assert await succeed(new, "schema", "status", *config) == before
            # A killed host leaves its row behind, which must not block the upgrade.
            host.kill()
            await succeed(new, "schema", "upgrade", *config)

            record_future_step(1001, level)
            await host.start(new)
            host.kill()
            record_future_step(1002, level + 1)
            refused = await command(new, "server", *config)
            assert refused.returncode == 1 and f"needs format level {level + 1}" in refused.stderr, refused
        finally:
            host.kill()
