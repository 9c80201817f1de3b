"""The active cluster's database is rolled back while the standby is down. The backup must wait for a declared successor,
and then neither call the remaining runs complete, nor delete its only copy of the others."""

import json
import shutil
from datetime import timedelta

from scenarios.archival.tests import orders
from scenarios.harness.pair import Pair
from scenarios.harness.wait import until

RETENTION = timedelta(minutes=1)


async def run(rig):
    uri = f"file://{rig.folder}/backups"
    west, east = await rig.start_meridian("west"), await rig.start_meridian("east")
    pair = Pair(west, east)
    await pair.connect_clusters()
    await pair.register("orders", retry=True)
    await west.retry_cli(f"namespace backup enable -n orders --to {uri} --retention {RETENTION.seconds}s")
    await orders.start_order(await orders.connect(west, "orders"), "early")
    await west.stop()
    old = rig.folder / "old"
    old.mkdir()
    for path in rig.folder.glob("west.db*"):
        shutil.copy(path, old)
    await west.start()
    await orders.start_order(await orders.connect(west, "orders"), "late")
    before = orders.now()
    assert (await orders.until_restorable(west, uri, before))["open_runs"] == 2
    await west.retry_cli("preflight -n orders --to east")

    east.kill()
    await west.stop()
    for path in rig.folder.glob("west.db*"):
        path.unlink()
    shutil.copytree(old, rig.folder, dirs_exist_ok=True)
    await west.schema("restored")
    await west.start()
    await west.retry_cli("namespace failover -n orders --to west --accept-unknown")

    async def needs_successor():
        [backup] = json.loads((await west.run_cli("status")).stdout)["backups"]
        return backup["needs_successor"] and backup

    backup = await until("the status asks for a successor", needs_successor)
    assert "meridian namespace backup succeed" in backup["error"], backup
    assert (await west.cli(f"namespace restore --from {uri} --dry-run"))["open_runs"] == 2, "the old database has written nothing"
    # The command refuses until the replaced database has been silent for 75 s.
    await west.retry_cli("namespace backup succeed -n orders")

    async def preview(time):
        result = await west.run_cli(f"namespace restore --from {uri} --at {orders.flag(time)} --dry-run")
        return result.returncode != 1 and (result.returncode, json.loads(result.stdout))

    # By then, a complete chain would have deleted the earlier one.
    expired = orders.now() + RETENTION + timedelta(seconds=25)
    code, report = await until("the backup has continued for its whole retention", lambda: preview(expired), seconds=180)
    assert (code, report["open_runs"]) == (3, 1), report
    assert "may not have had all runs" in report["incomplete"][0]["cause"], report
    code, report = await preview(before)
    assert (code, report["open_runs"]) == (0, 2), report

    await east.start()

    async def is_complete():
        result = await west.run_cli(f"namespace restore --from {uri} --dry-run")
        return result.returncode == 0 and json.loads(result.stdout)

    assert (await until("the backup has all runs again", is_complete, seconds=180))["open_runs"] == 2
