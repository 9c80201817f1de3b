"""The upgrade of two clusters without a pause, as docs/guides/upgrade.md describes it."""

import asyncio
import json
import uuid

from temporalio.client import Schedule, ScheduleActionStartWorkflow, ScheduleSpec
from temporalio.service import RPCError, RPCStatusCode

from scenarios.upgrade.deployments import Rollouts
from scenarios.upgrade.load import Load
from scenarios.upgrade.servers import (
    NAMESPACE,
    SERVICES,
    Host,
    command,
    connect,
    succeed,
    until,
)

# Makes a standby serve a read itself instead of forwarding it.
LOCAL = {"xdc-redirection": "false"}


class Pair:
    def __init__(self, hosts, loads, new, release):
        self.hosts, self.loads, self.new, self.release = hosts, loads, new, release
        self.active = "west"
        self.rollouts = Rollouts(release.format_level)

    async def status(self, cluster):
        address = self.hosts[cluster].address
        line = ["replication", "status", "--streams-only", "--address", address, "--output", "json"]
        return json.loads(await succeed(self.new, *line))

    async def levels(self, cluster):
        releases = (await self.status(cluster))["releases"]["clusters"]
        return {entry["cluster"]: entry["format_level"] for entry in releases}

    async def switch_over(self, target):
        source = self.hosts[self.active]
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
        version = "the new release" if self.hosts[target].binary == self.new else self.release.version
        print(f"  {target} is active with {version}; the workers of both clusters complete workflows")

    async def advance(self):
        for load in self.loads.values():
            await load.advance(3)
            await load.check_query(load.completed[-1])

    async def upgrade(self, cluster):
        async with self.loads[self.active].running(2):
            await self.hosts[cluster].stop()
            await self.hosts[cluster].start(self.new)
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
            line = ["replication", "status", "--address", self.hosts[self.active].address]
            return (await command(self.new, *line)).returncode == 0

        await until("the standby has every run", is_complete)
        west, east = self.loads.values()
        for workflow_id in west.completed + east.completed:
            assert await events(west, workflow_id) == await events(east, workflow_id), workflow_id
        await self.rollouts.release(self.loads[self.active].client)
        for load in self.loads.values():
            await self.rollouts.check_versions(load.client)
        for host in self.hosts.values():
            letters = json.loads(await succeed(self.new, "dlq", "list", "--address", host.address, "--output", "json"))
            assert not any(queue["messages"] for queue in letters), letters


async def upgrade_pair(release, new, level, folder, port):
    old = release.binary()
    hosts = {
        name: Host(folder, name, port + offset, {"pluginName": "sqlite", "databaseName": f"{folder}/{name}.db"}, SERVICES)
        for name, offset in [("west", 0), ("east", 100)]
    }
    west, east = hosts.values()
    try:
        for host in hosts.values():
            await host.start(old)
        for here, other in [(west, east), (east, west)]:
            await succeed(old, "cluster", "upsert", "--address", here.address, "--frontend-address", other.address)
        register = ["namespace", "register", "-n", NAMESPACE, "--clusters", "west,east", "--active-cluster", "west"]
        await succeed(old, *register, "--address", west.address)
        # In the released binaries, a query that is in flight during a switchover can time out.
        loads = {name: Load(name, await connect(host.address), with_queries=False) for name, host in hosts.items()}
        pair = Pair(hosts, loads, new, release)

        async def reports(levels):
            return await pair.levels("west") == levels

        async with loads["west"].worker(), loads["east"].worker():
            await pair.switch_over("east")
            await pair.upgrade("west")
            await until("west knows east's level", lambda: reports({"west": level, "east": release.format_level}))
            for target in ["west", "east", "west"]:
                await pair.switch_over(target)
            assert await pair.accepts_schedules() == (release.format_level > 1)
            await pair.upgrade("east")
            await until("west knows of east's upgrade", lambda: reports({"west": level, "east": level}))
            assert await pair.accepts_schedules()
            await pair.switch_over("east")
        await pair.check_replicas()
    finally:
        for host in hosts.values():
            host.kill()
