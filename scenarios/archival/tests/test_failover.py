"""Two clusters close the same runs differently around a forced failover. The shared archives must show the winner."""

import contextlib
import functools

from scenarios.archival.tests import runs
from scenarios.harness.pair import Pair
from scenarios.harness.process import command, succeed
from scenarios.harness.wait import until


async def run(rig):
    await rig.start_minio()
    await rig.start_gcs()
    west, east = await rig.start_meridian("west"), await rig.start_meridian("east", "disabled")
    await Pair(west, east).connect_clusters()
    started, winners = {}, {}
    for name, uri in rig.uris.items():
        await runs.register(west, name, uri, "--global", "--cluster", "west", "--cluster", "east", "--active-cluster", "west")
        started[name] = await runs.start(await runs.connect(west, name), "order")
    for name in rig.uris:
        await until("east has the run", functools.partial(is_replicated, rig, west, name))
    assert "not configured for history archival" in await preflight(rig, west)
    await east.stop()
    for name, run in started.items():
        client = await runs.connect(west, name)
        await runs.close(client, run, "loser")
        await runs.until_listed(client, 1)
    west.kill()

    rig.configure(east, "enabled")
    await east.start(rig.binary)

    async def preflight_passes():
        return "can write to the archive" in await preflight(rig, east)

    await until("preflight reaches the archive", preflight_passes)
    for name, run in started.items():
        await runs.temporal(east, name, "operator", "namespace", "update", "--active-cluster", "east")
        client = await runs.connect(east, name)
        winners[name] = await runs.close(client, run, "winner")
        await until("only the winner is listed", functools.partial(lists_only, client, winners[name]))
    await west.start(rig.binary)
    for name, run in started.items():
        await until("west has rejoined", functools.partial(is_replicated, rig, east, name))
        client = await runs.connect(east, name)
        await runs.delete(client, run)
        assert await runs.history(client, run) == winners[name]
        await until("only the winner is listed", functools.partial(lists_only, client, winners[name]))


async def preflight(rig, cluster):
    return (await command(rig.binary, "preflight", "--namespace", "s3", "--to", "east", "--address", cluster.address, "--output", "json")).stdout


async def is_replicated(rig, active, namespace):
    with contextlib.suppress(RuntimeError):
        return await succeed(rig.binary, "verify", "--full", "--address", active.address, "--namespace", namespace)


async def lists_only(client, events):
    return [row.close_time for row in await runs.listed(client)] == [events[-1].event_time]
