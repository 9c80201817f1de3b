"""Deletions in a replicated namespace that has a backup."""

from datetime import timedelta

from scenarios.archival.tests import orders, runs
from scenarios.archival.tests.test_backup_damage import exists
from scenarios.harness.pair import Pair
from scenarios.harness.wait import until


async def run(rig):
    uri = f"file://{rig.folder}/backups"
    west, east = await rig.start_meridian("west"), await rig.start_meridian("east")
    pair = Pair(west, east)
    await pair.connect_clusters()
    await pair.register("orders", retry=True)
    await west.retry_cli(f"namespace backup enable -n orders --to {uri}")
    await orders.start_order(await orders.connect(west, "orders"), "deleted")
    await west.retry_cli(f"namespace restore --from {uri} --dry-run")
    await deletes_a_workflow(west, uri)
    await deletes_the_namespace(west)


async def deletes_a_workflow(west, uri):
    """The cluster announces the deletion to its standby. That must not make the backup look incomplete."""
    await runs.temporal(west, "orders", "workflow", "delete", "--workflow-id", "deleted")

    async def is_deleted():
        return not await exists(west, "orders", "deleted")

    await until("the workflow is deleted", is_deleted)
    deleted_at = orders.now()
    last = await orders.until_restorable(west, uri, deleted_at + timedelta(seconds=15))
    assert (last["open_runs"], last["closed_runs"]) == (0, 0), last
    for seconds in range(-3, 15):
        preview = await west.cli(f"namespace restore --from {uri} --at {orders.flag(deleted_at + timedelta(seconds=seconds))} --dry-run")
        assert preview["incomplete_runs"] == 0, preview


async def deletes_the_namespace(west):
    """The runs are removed after the backup has stopped, so they must not wait for it."""
    await orders.start_order(await orders.connect(west, "orders"), "open")
    await runs.temporal(west, "orders", "operator", "namespace", "delete", "--yes")

    async def is_removed():
        return "finished removing a deleted namespace" in west.log.read_text()

    await until("the namespace is removed", is_removed, seconds=180)
    passes = west.log.read_text().count("removing the runs of a deleted namespace")
    assert 1 <= passes <= 10, passes
