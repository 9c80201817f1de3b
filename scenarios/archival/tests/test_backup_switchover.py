"""A deletion that waits for the backup when the active cluster changes."""

import json
from datetime import datetime

from scenarios.archival.tests import orders, runs
from scenarios.archival.tests.test_backup_damage import exists
from scenarios.harness.pair import Pair
from scenarios.harness.process import CommandFailed
from scenarios.harness.wait import until


async def until_current(cluster, uri):
    """Waits until the backup's latest time has passed the present."""
    present = orders.now()

    async def is_current():
        preview = await cluster.cli(f"namespace restore --from {uri} --dry-run")
        return present < datetime.fromisoformat(preview["latest_time"])

    await until("the backup reaches the present", is_current, retry_on=(CommandFailed,))


async def run(rig):
    storage = rig.folder / "backups"
    uri = f"file://{storage}"
    west, east = await rig.start_meridian("west"), await rig.start_meridian("east")
    pair = Pair(west, east)
    await pair.connect_clusters()
    await pair.register("orders", retry=True)
    await west.retry_cli(f"namespace backup enable -n orders --to {uri}")
    await west.retry_cli(f"namespace restore --from {uri} --dry-run")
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

    # Neither cluster's part of the backup has the run.
    for options in ["--dry-run", "--as restored"]:
        result = await east.run_cli(f"namespace restore --from {uri} --at {orders.flag(existed_at)} {options}")
        assert (result.returncode, json.loads(result.stdout)["open_runs"]) == (3, 0), result
    await names_the_gaps(east, uri, existed_at)
    assert "resending missing runs" not in east.log.read_text(), "the verification took the deleted run for a missing one"


async def names_the_gaps(cluster, uri, time_in_gap):
    line = f"namespace restore --from {uri} --dry-run --at"
    preview = json.loads((await cluster.run_cli(f"{line} {orders.flag(time_in_gap)}")).stdout)
    assert len(preview["gaps"]) == 3, preview
    gap = preview["gaps"][-1]
    assert preview["incomplete"][0]["cause"].endswith(f"The last time before the gap is {gap['after_time']}"), preview
    before, after = [await cluster.cli(f"{line} {gap[end]}") for end in ("after_time", "before_time")]
    assert before["later_work_end_time"] == gap["after_time"], before
    assert after["later_work_end_time"] == after["latest_time"], after
