"""Follows docs/guides/migrate-from-temporal.md literally while workflows run and clients write; see README.md beside this file."""

import argparse
import asyncio
import logging
import os
import shutil
import sys
import tempfile
from pathlib import Path

sys.path[:0] = [str(Path(__file__).parents[1] / folder) for folder in ["compat", "python"]]

import servers
from program import run_and_exit

servers.in_environment()

import errands
import versioned
import workflows as basic
from clusters import MERIDIAN, Cluster, Pairing, accepted, has_moved
from guide import Guide
from journey import QUEUE, TRAVELLERS, Traveller, Workers, go_on, worker
from temporalio.client import Client
from temporalio.runtime import LoggingConfig, Runtime, TelemetryConfig

NAMESPACE = "orders"
# Seconds for which a client waits for an answer. Its SDK tries again meanwhile; it never does so itself.
PATIENCE = 150
# So many writes in a row have an update among them, which takes a worker.
WITH_AN_UPDATE = 3
# A workflow id with an earlier run, whose history goes over in several pages and after the current run.
REUSED, SIGNALS_BEFORE = "reused", 120


class Migration:
    """A team that has a Temporal Server with its default settings, and reads the guide. The numbers are its sections."""

    def __init__(self, guide: Guide, old: Cluster, new: Cluster) -> None:
        self.guide, self.old, self.new = guide, old, new
        self.travellers: list[Traveller] = []
        self.parked = b""

    async def play(self) -> None:
        old = await self.before()
        await self.guide.check(0, "cluster describe", r"\bactive\b")
        await asyncio.to_thread(self.old.stop)
        self.old.settings.write_text(self.guide.configuration(1, r"^\w+\."))
        await asyncio.to_thread(self.old.start, is_global=False, printed=self.guide.configuration(1, r"^\w+:"))
        await asyncio.to_thread(self.new.start, is_global=False, printed=self.guide.configuration(2, r"^\w+:"))
        # This Temporal Server is a single process, and was away for its restart. From here on there is no break.
        await self.old.client(NAMESPACE)
        enough = asyncio.Event()
        async with Workers(self.old, old) as old_workers:
            writing = [asyncio.create_task(each.write(enough)) for each in self.travellers]
            await self.connect()
            await self.add_cluster(old)
            new = await self.new.client(NAMESPACE)
            async with Workers(self.new, new) as new_workers:
                await self.write_at(new)
                await self.move_about(old, new, [old_workers, new_workers])
                await old_workers.aclose()
                await self.leave()
                await go_on(self.travellers, WITH_AN_UPDATE)
                enough.set()
                await asyncio.gather(*writing)
                await self.finish(new)
        self.guide.was_followed()

    async def before(self) -> Client:
        """A namespace with closed runs, an activity that a worker has, and journeys."""
        await asyncio.to_thread(self.old.start, is_global=False)
        await accepted(self.old, "namespace", "register", "--namespace", NAMESPACE)
        client = await self.old.client(NAMESPACE)
        await errands.add_stage(client)
        earlier = await client.start_workflow(basic.Basket.run, id=REUSED, task_queue=QUEUE)
        for _ in range(SIGNALS_BEFORE):
            await earlier.signal(basic.Basket.add, "earlier")
        async with worker(client):
            await earlier.signal(basic.Basket.finish)
            await earlier.result()
            await client.execute_workflow(basic.Hello.run, "before", id="closed", task_queue=QUEUE)
            self.parked = await errands.take(client, "parked")
        await client.start_workflow(basic.Basket.run, id=REUSED, task_queue=QUEUE)
        await start_versioned(client)
        self.travellers = [Traveller(name, [client], PATIENCE) for name in TRAVELLERS]
        await asyncio.gather(*(each.start() for each in self.travellers))
        return client

    async def connect(self) -> None:
        for is_final in [False, True]:
            await self.guide.type(3, "cluster upsert")
            await self.guide.type(3, "sleep")
            await self.guide.check(3, "cluster list", r"(?m)^ *(active|meridian) .* on +on$")
            if not is_final:
                await self.guide.type(3, "cluster remove")

    async def add_cluster(self, old: Client) -> None:
        reused = old.get_workflow_handle(REUSED)
        for is_final in [False, True]:
            for words in ["--clusters active,meridian", "sleep"]:
                await self.guide.type(4, words)
            await reused.signal(basic.Basket.add, "now")
            for words in ["search-attribute create", "force-replication"]:
                await self.guide.type(4, words)
            await self.guide.check(4, "dlq list", "no dead letters")
            await self.guide.type(4, "mark-complete")
            if "earlier" in await reused.query(basic.Basket.content):
                raise RuntimeError(f"the current run of {REUSED} was given signals of the earlier one")
            if not is_final:
                await self.guide.type(4, "--clusters active$")
                await go_on(self.travellers, WITH_AN_UPDATE)

    async def move_about(self, old: Client, new: Client, workers: list[Workers]) -> None:
        async def move(words: str, to: Cluster) -> None:
            await self.guide.type(6, words)
            await self.guide.check(6, "namespace describe", rf"{NAMESPACE} +{to.name} .* normal ")
            await has_moved(*([old, new] if to is self.old else [new, old]))
            await go_on(self.travellers, WITH_AN_UPDATE)

        await move("namespace-handover", self.new)
        await asyncio.gather(*(each.drop_cache() for each in workers))
        await move("namespace failover.*--to active", self.old)
        await move("namespace failover.*--to meridian", self.new)
        await move("namespace switchover", self.old)
        await move("namespace-handover", self.new)

    async def write_at(self, client: Client) -> None:
        for each in self.travellers:
            each.clients = [client]
        await go_on(self.travellers, WITH_AN_UPDATE)

    async def leave(self) -> None:
        await self.guide.is_refused(7, "cluster remove", NAMESPACE)
        await self.guide.type(7, "namespace update")
        await self.guide.type(7, "cluster remove")
        await self.guide.check(7, "replication status", "no other cluster")
        self.old.kill()

    async def finish(self, client: Client) -> None:
        """All that was there, and all that was written since, is in Meridian alone."""
        await errands.complete(client, "parked", self.parked)
        await client.get_workflow_handle("closed").result()
        # Both search attributes: the one that came with the namespace, and the one that the guide creates.
        await client.count_workflows("Stage > 0 OR CustomerId = 'somebody'")
        await finish_versioned(client)
        wrong = []
        for each in self.travellers:
            wrong += [f"{each.name}: {what}" for what in each.lost(await each.finish()) + each.refused]
            waits = ", ".join(f"{seconds:.1f} s ({kind})" for kind, seconds in each.longest.items())
            print(f"{each.name}: {len(each.acknowledged)} writes were acknowledged; the longest waits were {waits}")
        if wrong:
            raise RuntimeError("\n".join(wrong))


async def start_versioned(client: Client) -> None:
    """Starts a pinned and an auto-upgrade workflow on v1, and makes v2 current."""
    controller = versioned.Controller(client)
    async with versioned.worker(client, "v1"), versioned.worker(client, "v2"):
        await controller.wait_for("v1")
        await controller.wait_for("v2")
        await controller.set_current("v1")
        for kind in ["Pinned", "Upgrading"]:
            await versioned.start(client, kind, kind)
            await versioned.build_of(client, kind)
        await controller.set_current("v2")


async def finish_versioned(client: Client) -> None:
    async with asyncio.timeout(PATIENCE), versioned.worker(client, "v1"), versioned.worker(client, "v2"):
        await versioned.start(client, "Pinned", "new")
        builds = [await versioned.finish(client, name) for name in ["Pinned", "Upgrading", "new"]]
    if builds != ["v1", "v2", "v2"]:
        raise RuntimeError(f"the pinned, the auto-upgrade and a new workflow ran on {builds}")


async def migrate(release: str, programs: dict[str, str], port: int, folder: Path) -> None:
    async with Pairing((release, MERIDIAN), tuning={}).clusters(port, folder) as (old, new):
        for name, program in programs.items():
            (folder / name).symlink_to(Path(program).resolve())
        guide = Guide(servers.ROOT / "docs/guides/migrate-from-temporal.md", {"old:7233": old.address, "new:7233": new.address}, folder)
        await asyncio.wait_for(Migration(guide, old, new).play(), 20 * 60)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--temporal", default="1.32", choices=["1.32", *servers.EARLIER], help="release of Temporal Server")
    parser.add_argument("--port", type=int, default=27980, help="the first of 20 ports")
    parser.add_argument("--keep", type=Path, help="a new folder for what the servers write")
    arguments = parser.parse_args()
    stock = shutil.which(os.environ.get("TEMPORAL_CLI", "temporal"))
    servers.lacks(stock is None, "the program `temporal`, on the path or in TEMPORAL_CLI")
    programs = {"temporal": stock, "meridian": servers.meridian()}
    servers.temporal_server(), servers.temporal_server(arguments.temporal)
    logging.basicConfig(level=logging.CRITICAL)
    Runtime.set_default(Runtime(telemetry=TelemetryConfig(logging=LoggingConfig(filter="off"))))
    with tempfile.TemporaryDirectory(prefix="migrate-") as temporary:
        asyncio.run(migrate(arguments.temporal, programs, arguments.port, (arguments.keep or Path(temporary)).resolve()))
    print("The guide was followed to its end.")


if __name__ == "__main__":
    run_and_exit(main)
