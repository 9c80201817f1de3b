"""Switchovers leave no gap, even while a deletion waits for the backup. A forced failover leaves one."""

import asyncio
import json
from datetime import datetime

from scenarios.archival.tests import orders, runs
from scenarios.archival.tests.test_backup_damage import exists
from scenarios.harness.pair import Pair
from scenarios.harness.process import CommandFailed
from scenarios.harness.wait import until

# A standby can continue a chain once it has followed the backup for about 20 s.
FOLLOW_SECONDS = 25


async def until_current(cluster, uri):
    """Waits until the backup's latest time has passed the present."""
    present = orders.now()

    async def is_current():
        # An idle backup advances once a minute, or when a restore requests a later time.
        await cluster.run_cli(f"namespace restore --from {uri} --at {orders.flag(present)} --dry-run")
        preview = await cluster.cli(f"namespace restore --from {uri} --dry-run")
        return present < datetime.fromisoformat(preview["latest_time"])

    await until("the backup reaches the present", is_current, every=1, retry_on=(CommandFailed,))


async def run(rig):
    storage = rig.folder / "backups"
    uri = f"file://{storage}"
    west, east = await rig.start_meridian("west"), await rig.start_meridian("east")
    pair = Pair(west, east)
    await pair.connect_clusters()
    await pair.register("orders", retry=True)
    await west.retry_cli(f"namespace backup enable -n orders --to {uri}")
    await west.retry_cli(f"namespace restore --from {uri} --dry-run")
    await asyncio.sleep(FOLLOW_SECONDS)
    # Both clusters have written the backup before, so a deletion in either could wait for it.
    for source, target in [(west, east), (east, west)]:
        await source.retry_cli(f"namespace switchover -n orders --to {target.name}")
        await until_current(target, uri)

    # Without its storage, the backup makes a deletion wait for a full minute.
    aside = storage.rename(rig.folder / "aside")
    storage.touch()
    await orders.start_order(await orders.connect(west, "orders"), "deleted")
    existed_at = orders.now()
    await runs.temporal(west, "orders", "workflow", "delete", "--workflow-id", "deleted")
    await west.cli("namespace switchover -n orders --to east")

    async def is_deleted():
        return not await exists(east, "orders", "deleted")

    await until("the workflow is deleted", is_deleted, seconds=120)
    storage.unlink()
    aside.rename(storage)
    await until_current(east, uri)

    # The run was deleted before either cluster could store it.
    for options in ["--dry-run", "--as restored"]:
        result = await east.run_cli(f"namespace restore --from {uri} --at {orders.flag(existed_at)} {options}")
        report = json.loads(result.stdout)
        assert (result.returncode, report["open_runs"]) == (3, 0), result
        assert [run["workflow_id"] for run in report["incomplete"]] == ["deleted"], report
    assert (await east.cli(f"namespace restore --from {uri} --dry-run"))["gaps"] == []
    assert "resending missing runs" not in east.log.read_text(), "the verification took the deleted run for a missing one"

    east.kill()
    time_in_gap = orders.now()
    await west.retry_cli("namespace failover -n orders --to west --accept-unknown")
    await orders.start_order(await orders.connect(west, "orders"), "late")
    await until_current(west, uri)
    await names_the_gap(west, uri, time_in_gap)


async def names_the_gap(cluster, uri, time_in_gap):
    line = f"namespace restore --from {uri} --dry-run --at"
    result = await cluster.run_cli(f"{line} {orders.flag(time_in_gap)}")
    preview = json.loads(result.stdout)
    assert result.returncode == 3 and [gap["cause"] for gap in preview["gaps"]] == ["new_chain"], result
    [gap] = preview["gaps"]
    assert preview["incomplete"][0]["cause"].endswith(f"The last time before the gap is {gap['after_time']}"), preview
    before, after = [await cluster.cli(f"{line} {gap[end]}") for end in ("after_time", "before_time")]
    assert before["later_work_end_time"] == gap["after_time"], before
    assert after["later_work_end_time"] == after["latest_time"], after
