"""Follows docs/guides/migrate-from-temporal.md under load, and kills `meridian migrate` at each step; see README.md beside this file."""

import argparse
import asyncio
import json
import logging
import re
import runpy
import tempfile
import textwrap
from pathlib import Path

if not __package__:
    runpy.run_path(str(Path(__file__).resolve().parents[1] / "as_module.py"))

from scenarios.compat import servers
from scenarios.python.program import run_and_exit

servers.in_environment()

from scenarios.interop import errands
from scenarios.interop import pinned
from scenarios.interop import timetable
from scenarios.python import workflows as basic
from scenarios.interop.clusters import MERIDIAN, SETTINGS, InteropCluster, Pairing, accepted, has_moved
from scenarios.interop.guide import Guide
from scenarios.interop.journey import QUEUE, TRAVELLERS, Traveller, Workers, go_on, worker
from scenarios.interop.kills import UNREACHABLE, Killer
from scenarios.interop.operations import Shopping, add_endpoint
from temporalio.client import Client
from temporalio.runtime import LoggingConfig, Runtime, TelemetryConfig

NAMESPACE = "orders"
# Seconds for which a client waits for an answer. Its SDK tries again meanwhile; it never does so itself.
PATIENCE = 150
# So many writes in a row have an update among them, which takes a worker.
WITH_AN_UPDATE = 3
# A workflow id with an earlier run, whose history goes over in several pages and after the current run.
REUSED, SIGNALS_BEFORE = "reused", 120
# Both clusters have their defaults, except for intervals that would only make the test wait.
TUNING = {key: SETTINGS[key] for key in [
    "system.clusterMetadataRefreshInterval", "matching.longPollExpirationInterval",
    "component.nexusoperations.retryPolicy.maxInterval", "history.outboundQueue.circuitBreakerSettings"]}
# The command must have been killed in each of these phases. A single step can be in flight at the previous kill, and is then never reported.
REPLICATION_PHASES = ["connected", "added cluster|copied", "replicates new writes", "the backfill|verified"]
HANDOVER_PHASES = ["opened the journal|saved deployment", "(paused|saved|deleted) schedule", "(created|backfilled|resumed) schedule"]


def with_clock_skew(command: str, seconds: int) -> str:
    """The command then mispredicts how many times a limited schedule has missed."""
    library = next(Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1"))
    return f"env LD_PRELOAD={library} FAKETIME={seconds:+} DONT_FAKE_MONOTONIC=1 {command}"


class Migration:
    """A team that has a Temporal cluster without replication, and follows the guide. The numbers are its sections."""

    def __init__(self, guide: Guide, old: InteropCluster, new: InteropCluster) -> None:
        self.guide, self.old, self.new = guide, old, new
        self.travellers: list[Traveller] = []
        self.timetable = timetable.Timetable()
        self.parked = b""
        [self.replicate], [self.hand_over], [self.back] = (
            guide.take(guide.commands, *where) for where in [(3, "migrate"), (5, "--handover"), (5, "--back")])

    async def play(self) -> None:
        old = await self.before()
        await self.new.start_with(is_global=False, printed=self.guide.configuration(1, r"^\w+:"))
        await self.inspect()
        enough = asyncio.Event()
        async with Workers(self.old, old) as old_workers:
            await old_workers.enter_async_context(timetable.worker(old))
            old_workers.push(self.log_failure)
            await self.timetable.create(old)
            writing = [asyncio.create_task(each.write(enough)) for each in self.travellers]
            await self.add_cluster(old)
            await self.stay(old)
            await self.lose_target(self.hand_over, self.new, old, "started the handover")
            new = await self.new.client(NAMESPACE)
            async with Workers(self.new, new) as new_workers:
                await new_workers.enter_async_context(timetable.worker(new))
                new_workers.push(self.log_failure)
                await self.write_at(new)
                await self.there_and_back(old, new)
                await self.force(old, new, [old_workers, new_workers])
                await old_workers.aclose()
                await self.leave()
                await go_on(self.travellers, WITH_AN_UPDATE)
                enough.set()
                await asyncio.gather(*writing)
                await self.finish(new)
        self.guide.was_followed()

    def log_failure(self, kind: object, error: BaseException | None, traceback: object) -> None:
        """Logs an error before the workers stop, which can take minutes."""
        if error is not None:
            self.guide.log(f"FAILURE {error!r}")

    async def before(self) -> Client:
        """A namespace with closed runs, an activity that a worker has, and journeys."""
        await self.old.start_with(is_global=False)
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
        await pinned.begin(client)
        await add_endpoint(client, QUEUE)
        self.travellers = [Traveller(name, [client], PATIENCE) for name in TRAVELLERS]
        await asyncio.gather(*(each.start() for each in self.travellers))
        return client

    async def inspect(self) -> None:
        """Restarts Temporal with the settings that the dry run prints. It is one process, so this is its only break."""
        [dry_run] = self.guide.take(self.guide.commands, 2, "--dry-run")
        settings = textwrap.dedent("".join(re.findall(r"(?m)^    .*\n", await self.guide.shell(dry_run, exit_code=1))))
        await self.old.stop()
        await self.old.start_with(is_global=False, printed=settings)
        await self.old.client(NAMESPACE)
        await self.guide.shell(dry_run)
        if len(await accepted(self.old, "cluster", "list")) != 1:
            raise RuntimeError("the dry run connected the clusters")

    async def add_cluster(self, old: Client) -> None:
        reused = old.get_workflow_handle(REUSED)
        await Killer(self.guide, self.replicate).kill_at_each_step(REPLICATION_PHASES)
        await self.guide.type(3, "--clusters active$")
        await go_on(self.travellers, WITH_AN_UPDATE)
        await reused.signal(basic.Basket.add, "now")
        if "started the backfill" not in await self.guide.shell(self.replicate):
            raise RuntimeError("the command relied on the backfill from before the undo")
        if "earlier" in await reused.query(basic.Basket.content):
            raise RuntimeError(f"the current run of {REUSED} was given signals of the earlier one")

    async def stay(self, old: Client) -> None:
        """A handover that is abandoned, and one that is rolled back, leave the schedules running in Temporal."""
        await Killer(self.guide, self.hand_over).kill_at("paused schedule")
        await self.guide.shell(self.replicate)
        await accepted(self.new, "cluster", "upsert", "--frontend-address", self.old.link.address)
        self.old.link.cut()
        await self.guide.shell(f"{self.hand_over} --max-pause 1s --timeout 10s", exit_code=2)
        self.old.link.heal()
        await accepted(self.new, "cluster", "upsert", "--frontend-address", self.old.address)
        await self.timetable.check(old)
        if "UNCHANGED" not in await self.guide.shell(self.back):
            raise RuntimeError("--back reported a move of a namespace that never left")

    async def lose_target(self, command: str, target: InteropCluster, source: Client, last: str) -> None:
        """The target dies during a handover. The command resumes the schedules, or its repetition does if it is killed at `last`."""
        for killed_at in [None, last]:
            await Killer(self.guide, f"{command} --timeout 15s").kill_cluster_at(target, "deleted schedule", killed_at)
            if killed_at is not None:
                await self.guide.shell(self.replicate, exit_code=UNREACHABLE)
            await self.timetable.check(source)
            await target.start()
            await self.has_moved(source, await target.client(NAMESPACE))

    async def there_and_back(self, old: Client, new: Client) -> None:
        busy, there, back = timetable.Busy(), Shopping("shopper-there", QUEUE), Shopping("shopper-back", QUEUE)
        await asyncio.gather(busy.create(old), there.begin(old, NAMESPACE))
        await Killer(self.guide, self.hand_over).kill_at_each_step(HANDOVER_PHASES, last="waiting for scheduled workflows")
        await self.guide.shell(f"{self.hand_over} --timeout 1s", exit_code=5)
        await busy.release(new)
        await self.guide.shell(self.hand_over)
        await self.has_moved(new, old)
        await asyncio.gather(busy.end(new), there.end(new, new, self.old), self.timetable.check(new), pinned.advance(new))

        await self.lose_target(self.back, self.old, new, "deleted schedule")
        await back.begin(new, NAMESPACE)
        await Killer(self.guide, with_clock_skew(self.back, 5)).kill_at_each_step(HANDOVER_PHASES)
        await self.has_moved(old, new)
        await asyncio.gather(back.end(old, old, self.new), self.timetable.check(old), pinned.finish(old, "back"))

        await self.guide.shell(with_clock_skew(self.hand_over, -13))
        await self.has_moved(new, old)
        await self.timetable.end(new)

    async def force(self, old: Client, new: Client, workers: list[Workers]) -> None:
        await asyncio.gather(*(each.drop_cache() for each in workers))
        await self.guide.type(5, "namespace failover")
        await self.has_moved(old, new)
        printed = await self.guide.shell(self.hand_over.replace(f"-n {NAMESPACE}", "--all") + " --output json")
        [moved] = json.loads(printed[printed.index("{\n"):])["namespaces"]
        if (moved["outcome"], moved["active_cluster"]) != ("moved", self.new.name):
            raise RuntimeError(f"the report is {moved}")
        await self.has_moved(new, old)

    async def has_moved(self, to: Client, away: Client) -> None:
        await has_moved(to, away)
        await go_on(self.travellers, WITH_AN_UPDATE)

    async def write_at(self, client: Client) -> None:
        for each in self.travellers:
            each.clients = [client]
        await go_on(self.travellers, WITH_AN_UPDATE)

    async def leave(self) -> None:
        for cluster in [self.old, self.new]:
            if queues := await accepted(cluster, "dlq", "list"):
                raise RuntimeError(f"{cluster.name} has dead letters: {queues}")
        await self.guide.is_refused(6, "cluster remove", NAMESPACE)
        await self.guide.type(6, "namespace update")
        await self.guide.type(6, "cluster remove")
        self.old.kill()

    async def finish(self, client: Client) -> None:
        """All that was there, and all that was written since, is in Meridian alone."""
        await errands.complete(client, "parked", self.parked)
        await client.get_workflow_handle("closed").result()
        if not (await client.count_workflows("Stage > 0")).count:
            raise RuntimeError("no workflow has the search attribute")
        await pinned.finish(client, "end")
        wrong = []
        for each in self.travellers:
            wrong += [f"{each.name}: {what}" for what in each.lost(await each.finish()) + each.refused]
            waits = ", ".join(f"{seconds:.1f} s ({kind})" for kind, seconds in each.longest.items())
            print(f"{each.name}: {len(each.acknowledged)} writes were acknowledged; the longest waits were {waits}")
        if wrong:
            raise RuntimeError("\n".join(wrong))


async def migrate(release: str, port: int, folder: Path) -> None:
    async with Pairing((release, MERIDIAN), tuning=TUNING).clusters(port, folder) as (old, new):
        (folder / "meridian").symlink_to(Path(servers.meridian()).resolve())
        addresses = {"old:7233": old.address, "new:7233": new.address, "new:7243": new.http_url.removeprefix("http://")}
        guide = Guide(servers.ROOT / "docs/guides/migrate-from-temporal.md", addresses, folder)
        await asyncio.wait_for(Migration(guide, old, new).play(), 20 * 60)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--temporal", default="1.32", choices=["1.32", *servers.EARLIER], help="release of Temporal Server")
    parser.add_argument("--port", type=int, default=27980, help="the first of 20 ports")
    parser.add_argument("--keep", type=Path, help="a new folder for what the servers write")
    arguments = parser.parse_args()
    servers.meridian(), servers.temporal_server(), servers.temporal_server(arguments.temporal)
    logging.basicConfig(level=logging.CRITICAL)
    Runtime.set_default(Runtime(telemetry=TelemetryConfig(logging=LoggingConfig(filter="off"))))
    with tempfile.TemporaryDirectory(prefix="migrate-") as temporary:
        # After a failure, `asyncio.run` would wait for ever for clients that retry the stopped servers.
        asyncio.new_event_loop().run_until_complete(migrate(arguments.temporal, arguments.port, (arguments.keep or Path(temporary)).resolve()))
    print("The guide was followed to its end.")


if __name__ == "__main__":
    run_and_exit(main)
