"""The upgrade of two clusters without a pause, as docs/guides/upgrade.md describes it."""

import asyncio
import json
import uuid

from temporalio.client import Schedule, ScheduleActionStartWorkflow, ScheduleSpec
from temporalio.service import RPCError, RPCStatusCode

from scenarios.harness.client import NAMESPACE, connect
from scenarios.harness.pair import sqlite_pair
from scenarios.harness.process import command, succeed
from scenarios.harness.wait import until
from scenarios.upgrade.deployments import Rollouts
from scenarios.upgrade.load import Load

# Makes a standby serve a read itself instead of forwarding it.
LOCAL = {"xdc-redirection": "false"}


class Upgrade:
    def __init__(self, clusters, loads, new, release):
        self.clusters, self.loads, self.new, self.release = clusters, loads, new, release
        self.active = "west"
        self.rollouts = Rollouts(release.format_level)

    async def status(self, cluster):
        address = self.clusters[cluster].address
        line = ["replication", "status", "--streams-only", "--address", address, "--output", "json"]
        return json.loads(await succeed(self.new, *line))

    async def levels(self, cluster):
        releases = (await self.status(cluster))["releases"]["clusters"]
        return {entry["cluster"]: entry["format_level"] for entry in releases}

    async def switch_over(self, target):
        source = self.clusters[self.active]
        line = ["namespace", "switchover", "-n", NAMESPACE, "--to", target, "--address", source.address]
        line += ["--max-pause", "20s"]

        async def is_possible():
            result = await command(source.binary, *line, "--dry-run")
            if result.returncode != 0:
                print(f"  waiting: {(result.stdout + result.stderr).strip()}")
                await asyncio.sleep(2)
            return result.returncode == 0

        west, east = self.loads.values()
        await self.rollouts.release(self.loads[self.active].client)
        async with west.running(2), east.running(2):
            await self.advance()
            async with west.activity_in_flight(), east.activity_in_flight():
                await until(f"a switchover to {target} is possible", is_possible)
                await succeed(source.binary, *line)
            self.active = target
            await self.advance()
        version = "the new release" if self.clusters[target].binary == self.new else self.release.version
        print(f"  {target} is active with {version}; the workers of both clusters complete workflows")

    async def advance(self):
        for load in self.loads.values():
            await load.advance(3)
            await load.check_query(load.completed[-1])

    async def replace_binary(self, cluster):
        async with self.loads[self.active].running(2):
            await self.clusters[cluster].stop()
            await self.clusters[cluster].start(self.new)
            await self.loads[self.active].advance(3)
        print(f"  {cluster} is upgraded")

    async def accepts_schedules(self):
        """Level 1 would lose a schedule's state, so its peers must reject the call."""
        action = ScheduleActionStartWorkflow("Order", id="scheduled", task_queue="unused")
        try:
            await self.loads[self.active].client.create_schedule(str(uuid.uuid4()), Schedule(action, ScheduleSpec()))
        except RPCError as error:
            assert error.status == RPCStatusCode.FAILED_PRECONDITION and "0.1.0" in error.message, error
            return False
        return True

    async def check_replicas(self):
        async def events(load, workflow_id):
            history = await load.client.get_workflow_handle(workflow_id).fetch_history(rpc_metadata=LOCAL)
            return [(event.event_id, event.event_type, event.version, event.event_time) for event in history.events]

        async def is_complete():
            line = ["replication", "status", "--address", self.clusters[self.active].address]
            return (await command(self.new, *line)).returncode == 0

        await until("the standby has every run", is_complete)
        west, east = self.loads.values()
        for workflow_id in west.completed + east.completed:
            assert await events(west, workflow_id) == await events(east, workflow_id), workflow_id
        await self.rollouts.release(self.loads[self.active].client)
        for load in self.loads.values():
            await self.rollouts.check_versions(load.client)
        for cluster in self.clusters.values():
            letters = json.loads(await succeed(self.new, "dlq", "list", "--address", cluster.address, "--output", "json"))
            assert not any(queue["messages"] for queue in letters), letters


async def upgrade_pair(release, new, level, folder, port):
    with sqlite_pair(release.binary(), folder, port) as pair:
        await pair.start()
        await pair.connect_clusters()
        await pair.register(NAMESPACE)
        clusters = {cluster.name: cluster for cluster in pair}
        # In the released binaries, a query that is in flight during a switchover can time out.
        loads = {name: Load(name, await connect(cluster.address), with_queries=False) for name, cluster in clusters.items()}
        upgrade = Upgrade(clusters, loads, new, release)

        async def reports(levels):
            return await upgrade.levels("west") == levels

        async with loads["west"].worker(), loads["east"].worker():
            await upgrade.switch_over("east")
            await upgrade.replace_binary("west")
            await until("west knows east's level", lambda: reports({"west": level, "east": release.format_level}))
            for target in ["west", "east", "west"]:
                await upgrade.switch_over(target)
            assert await upgrade.accepts_schedules() == (release.format_level > 1)
            await upgrade.replace_binary("east")
            await until("west knows of east's upgrade", lambda: reports({"west": level, "east": level}))
            assert await upgrade.accepts_schedules()
            await upgrade.switch_over("east")
        await upgrade.check_replicas()
