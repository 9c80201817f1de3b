"""A backup in files, without a standby: a restore that is interrupted, damaged objects, an erasure, and lost objects."""

import asyncio
import gzip
import json

from temporalio.service import RPCError, RPCStatusCode

from scenarios.archival.tests import orders, runs
from scenarios.harness.process import command
from scenarios.harness.wait import until

ORDERS = [f"order-{n}" for n in range(20)]
HEADER_BYTES = 44


async def run(rig):
    folder = rig.folder / "backups"
    uri = f"file://{folder}"
    west = await rig.start_meridian("west")
    await west.cli("namespace register -n orders")
    client = await orders.connect(west, "orders")
    for order in ORDERS:
        await orders.start_order(client, order)
    await west.cli(f"namespace backup enable -n orders --to {uri}")
    await west.retry_cli(f"namespace restore --from {uri} --dry-run")
    await refuses_conflicts(west, uri, folder)
    await survives_a_crash(west, uri)
    await reports_damage(west, uri, max(folder.glob("*/*.runs"), key=lambda path: path.stat().st_size))
    await erases(west, uri, folder)
    await replaces_lost_segments(west, uri, folder)


async def refuses_conflicts(cluster, uri, folder):
    await cluster.cli("namespace register -n other")
    for line, cause in [
        (f"backup enable -n other --to {uri}/inside", "has the backup of another namespace (orders)"),
        (f"backup enable -n other --to file://{folder.parent}", "has the backup of another namespace (orders)"),
        (f"backup enable -n other --to {uri}-other --retention 5s", "--retention"),
        (f"restore --from {uri} --as other --dry-run", "never overwrites"),
    ]:
        result = await cluster.run_cli(f"namespace {line}")
        assert result.returncode != 0 and cause in result.stdout + result.stderr, result
    assert not (folder / "inside").exists()
    await cluster.cli(f"namespace backup enable -n other --to {uri}-other")
    await cluster.cli(f"namespace restore --from {uri} --as unused --dry-run")
    assert f"orders to {uri}" in (await cluster.run_cli("audit list --what PrepareBackup")).stdout


async def survives_a_crash(cluster, uri):
    line = f"namespace restore --from {uri} --as slow"
    interrupted = asyncio.create_task(cluster.run_cli(f"{line} --rate 2"))

    async def is_copying():
        return [copy for copy in (await status(cluster))["copies"] if copy["state"] == "copying"]

    await until("the status shows the restore", is_copying)
    await asyncio.sleep(2)
    cluster.kill()
    await cluster.start()
    restored = await cluster.cli(line)
    assert (restored["state"], restored["open_runs"]) == ("paused", len(ORDERS)), restored
    assert json.loads((await interrupted).stdout) == restored


async def reports_damage(cluster, uri, segment):
    intact = segment.read_bytes()
    for damaged, cause in [(intact[:-1], "truncated or altered"), (intact[:60] + b"x" + intact[61:], "truncated or altered"), (None, "is missing")]:
        segment.unlink()
        if damaged:
            segment.write_bytes(damaged)
        result = await cluster.run_cli(f"namespace restore --from {uri} --dry-run")
        assert result.returncode == 1 and cause in result.stdout + result.stderr, result
        assert segment.name in result.stdout + result.stderr, result
    segment.write_bytes(intact)
    assert (await cluster.cli(f"namespace restore --from {uri} --dry-run"))["open_runs"] == len(ORDERS)

    await orders.start_order(await orders.connect(cluster, "orders"), "late")
    known = set(segment.parent.glob("*.runs"))
    await orders.until_restorable(cluster, uri, orders.now())
    late = {path: path.read_bytes() for path in set(segment.parent.glob("*.runs")) - known}
    # The restarted writer has also stored the settings, in a segment of their own.
    late = {path: data for path, data in late.items() if b"late" in gzip.decompress(data[HEADER_BYTES:])}
    for path in late:
        path.unlink()
    line = f"namespace restore --from {uri} --as damaged"
    result = await cluster.run_cli(line)
    assert result.returncode == 1 and "The affected runs are late (" in result.stdout + result.stderr, result
    result = await cluster.run_cli(f"{line} --skip-damaged")
    report = json.loads(result.stdout)
    assert result.returncode == 3 and [run["workflow_id"] for run in report["incomplete"]] == ["late"], result
    assert report["open_runs"] == len(ORDERS), report
    # Retention deletes segments while an erasure searches them.
    keys = [path.with_suffix(".keys") for path in late]
    late |= {path: path.read_bytes() for path in keys}
    for path in keys:
        path.write_bytes(b"")
    assert (await cluster.cli(f"namespace backup erase --from {uri} --workflow-id unknown"))["run_ids"] == []
    for path, data in late.items():
        path.write_bytes(data)


async def erases(cluster, uri, folder):
    before = orders.now()
    await runs.temporal(cluster, "orders", "workflow", "delete", "--workflow-id", ORDERS[0])
    assert (await orders.until_restorable(cluster, uri, before))["open_runs"] == len(ORDERS) + 1

    async def is_deleted():
        return not await exists(cluster, "orders", ORDERS[0])

    await until("the workflow is deleted", is_deleted)
    line = f"namespace backup erase --from {uri} --workflow-id {ORDERS[0]}"
    # The lease of an erasure in another cluster.
    leases, now_ms = folder / "erasures", int(1000 * orders.now().timestamp())
    leases.mkdir()
    lease = leases / f"{now_ms + 300_000}.0123456789abcdef"
    lease.touch()
    refused = await cluster.run_cli(line)
    assert refused.returncode == 1 and "another erasure" in refused.stdout + refused.stderr, refused
    assert list(leases.iterdir()) == [lease]
    lease.rename(leases / f"{now_ms}.0123456789abcdef")
    erased = await cluster.cli(line)
    assert not list(leases.iterdir())
    assert len(erased["run_ids"]) == 1, erased
    await cluster.cli(f"namespace restore --from {uri} --at {orders.flag(before)} --as erased")
    assert [await exists(cluster, "erased", order) for order in ORDERS[:2]] == [False, True]
    assert "EraseWorkflowFromBackup" in (await cluster.run_cli("audit list")).stdout
    assert "raise --limit" in (await cluster.run_cli("audit list --limit 1")).stderr


async def replaces_lost_segments(cluster, uri, folder):
    for path in folder.glob("*/*.runs"):
        path.unlink()
    result = await command(cluster.binary, "namespace", "backup", "info", "--from", uri)
    assert result.returncode == 1 and "is missing" in result.stdout, result
    # The writer lists its objects a minute after a change.
    await orders.start_order(await orders.connect(cluster, "orders"), "after-loss")

    async def has_new_base():
        [backup] = [backup for backup in (await status(cluster))["backups"] if backup["namespace"] == "orders"]
        is_reported = "lost_objects" in [gap["cause"] for gap in backup["gaps"]]
        return is_reported and (await cluster.run_cli(f"namespace restore --from {uri} --dry-run")).returncode == 0

    await until("the status reports the loss, and the latest time can be restored", has_new_base, every=1)
    restored = await cluster.cli(f"namespace restore --from {uri} --as replaced")
    # One order was erased, and two have started since.
    assert restored["open_runs"] == len(ORDERS) + 1, restored


async def exists(cluster, namespace, workflow_id):
    try:
        await (await orders.connect(cluster, namespace)).get_workflow_handle(workflow_id).describe()
    except RPCError as error:
        assert error.status == RPCStatusCode.NOT_FOUND, error
        return False
    return True


async def status(cluster):
    return json.loads((await cluster.run_cli("status")).stdout)
