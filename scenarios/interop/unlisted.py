"""Follows docs/guides/migration-inventory.md with runs that Temporal's visibility store has lost."""

import argparse
import asyncio
import contextlib
import re
import sqlite3
import tempfile
from pathlib import Path

from scenarios.compat import servers
from scenarios.python.program import run_and_exit

servers.in_environment()

from temporalio.client import (
    Client,
    Schedule,
    ScheduleActionStartWorkflow,
    ScheduleSpec,
    ScheduleState,
)
from temporalio.common import (
    SearchAttributeKey,
    SearchAttributePair,
    TypedSearchAttributes,
)
from temporalio.service import RPCError, RPCStatusCode

from scenarios.interop.clusters import (
    HERE,
    MERIDIAN,
    InteropCluster,
    Pairing,
    accepted,
    until,
)
from scenarios.interop.guide import Guide
from scenarios.interop.kills import Killer

PAGE = servers.ROOT / "docs/guides/migration-inventory.md"
UNLISTED = ["lost-open", "lost-closed", "lost, with | and é"]
LISTED = ["listed", "in-a-division"]
SCHEDULE = "lost-schedule"
NOT_CHECKED = "missing from Temporal's visibility store"


def query(cluster: InteropCluster, statement: str) -> list[tuple[str, ...]]:
    with contextlib.closing(sqlite3.connect(cluster.folder / "store.db", timeout=30)) as database, database:
        return database.execute(statement).fetchall()


def export(cluster: InteropCluster, file: Path) -> None:
    [statement] = re.findall(r"SQLite \| `(.*?)`", PAGE.read_text())
    file.write_text("".join("|".join(row) + "\n" for row in query(cluster, statement)))


async def populate(old: InteropCluster, namespace: str) -> None:
    await accepted(old, "namespace", "register", "--namespace", namespace)
    client = await old.client(namespace)
    await until("the first start", lambda: client.start_workflow("W", id="listed", task_queue="q"))
    for workflow_id in UNLISTED:
        await client.start_workflow("W", id=workflow_id, task_queue="q")
    await client.get_workflow_handle("lost-closed").terminate()
    division = SearchAttributePair(SearchAttributeKey.for_keyword("TemporalNamespaceDivision"), "billing")
    await client.start_workflow("W", id="in-a-division", task_queue="q", search_attributes=TypedSearchAttributes([division]))
    action = ScheduleActionStartWorkflow("W", id="scheduled", task_queue="q")
    schedule = await client.create_schedule(SCHEDULE, Schedule(action, ScheduleSpec(), state=ScheduleState(paused=True)))
    await until("the schedule to start", schedule.describe, seconds=120)

    async def is_listed() -> bool:
        counted = await client.count_workflows("WorkflowId IN ('listed', 'in-a-division') AND "
                                               "(TemporalNamespaceDivision IS NULL OR TemporalNamespaceDivision = 'billing')")
        return counted.count == len(LISTED)

    await until("the other workflows to be listed", is_listed)


async def missing(client: Client) -> list[str]:
    absent = []
    for workflow_id in UNLISTED + LISTED:
        try:
            await client.get_workflow_handle(workflow_id).describe(rpc_metadata=HERE)
        except RPCError as error:
            if error.status != RPCStatusCode.NOT_FOUND:
                raise
            absent.append(workflow_id)
    return absent


async def check_before_handover(guide: Guide, old: InteropCluster, new: InteropCluster, file: Path) -> None:
    [copy], [hand_over] = (guide.take(guide.commands, section, "migrate") for section in [2, 3])
    plain = copy.replace(f" --inventory {file}", "")
    export(old, file)
    assert NOT_CHECKED in await guide.shell(f"{plain} --dry-run")
    assert NOT_CHECKED in await guide.shell(plain)
    assert "before replication began" in await guide.shell(hand_over, exit_code=1)
    export(old, file)
    assert "found missing: 3, copied: 0" in await guide.shell(f"{copy} --dry-run")
    client = await new.client("orders")
    assert await missing(client) == UNLISTED
    printed = await guide.shell(copy)
    assert "found missing: 3, copied: 3" in printed
    assert f"runs: {len(UNLISTED + LISTED)} (" in printed, printed
    assert await missing(client) == []
    await Killer(guide, hand_over).kill_at("deleted schedule")
    assert "schedules: 0" not in await guide.shell(f"{plain} --dry-run")
    printed = await guide.shell(hand_over)
    assert "not checked" not in printed and "which stays paused" in printed
    assert (await client.get_schedule_handle(SCHEDULE).describe()).schedule.state.paused


async def check_after_handover(guide: Guide, old: InteropCluster, new: InteropCluster, file: Path) -> None:
    copy = guide.take(guide.commands, 2, "migrate")[0].replace("-n orders", "-n moved")
    assert NOT_CHECKED in await guide.shell(copy.replace(f"--inventory {file}", "--handover"))
    client = await new.client("moved")
    assert await missing(client) == UNLISTED
    assert "FAILED" in await guide.shell(copy, exit_code=1)
    export(old, file)
    assert f"schedule {SCHEDULE} " in await guide.shell(copy)
    assert await missing(client) == []
    await client.get_workflow_handle("lost-open").signal("continue", rpc_metadata=HERE)


async def migrate(release: str, port: int, folder: Path) -> None:
    async with Pairing((release, MERIDIAN)).clusters(port, folder) as (old, new):
        (folder / "meridian").symlink_to(Path(servers.meridian()).resolve())
        file = folder / "runs.txt"
        guide = Guide(PAGE, {"old:7233": old.address, "new:7233": new.address, "runs.txt": str(file)}, folder)
        await asyncio.gather(*(cluster.start_with(is_global=True) for cluster in [old, new]))
        # Unlike a deletion, the trigger does not race with Temporal's later writes of these rows.
        query(old, "CREATE TRIGGER lose BEFORE INSERT ON executions_visibility WHEN NEW.workflow_id LIKE '%lost%' "
                   "BEGIN SELECT RAISE(IGNORE); END")
        await asyncio.gather(populate(old, "orders"), populate(old, "moved"))
        await check_before_handover(guide, old, new, file)
        await check_after_handover(guide, old, new, file)
        guide.was_followed()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--temporal", default="1.32", choices=["1.32", *servers.EARLIER], help="release of Temporal Server")
    parser.add_argument("--port", type=int, default=27980, help="the first of 20 ports")
    arguments = parser.parse_args()
    servers.temporal_server(arguments.temporal)
    with tempfile.TemporaryDirectory(prefix="unlisted-") as folder:
        asyncio.run(asyncio.wait_for(migrate(arguments.temporal, arguments.port, Path(folder)), 15 * 60))
    print("The unlisted runs were migrated.")


if __name__ == "__main__":
    run_and_exit(main)
