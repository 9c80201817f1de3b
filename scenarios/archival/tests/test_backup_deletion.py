"""A replicated namespace announces each deletion to its standby. That must not make its backup look incomplete."""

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
