"""The upgrade of a pair with automatic failover, which must take over with any mix of releases."""

import json
from contextlib import ExitStack

from scenarios.harness.client import NAMESPACE, connect
from scenarios.harness.pair import sqlite_pair
from scenarios.harness.wait import until
from scenarios.harness.witness import Witness
from scenarios.upgrade.load import Load
from scenarios.upgrade.test_pair import Upgrade

WITNESS_OFFSET = 21
WITNESS_OPTIONS = "--no-tls --data witness.db"


class ArmedUpgrade(Upgrade):
    async def namespace_in(self, cluster):
        result = await self.clusters[cluster].run_cli(f"status -n {NAMESPACE}")
        return json.loads(result.stdout)["namespaces"][0] if result.stdout else {}

    async def wait_until_armed(self):
        async def is_armed():
            views = [await self.namespace_in(name) for name in self.clusters]
            return all((view.get("automatic_state"), view.get("active")) == ("armed", self.active) for view in views)

        await until(f"failover is armed, and {self.active} is active", is_armed)

    async def lose_active_cluster(self):
        lost = self.clusters[self.active]
        [survivor] = [name for name in self.clusters if name != self.active]
        await self.wait_until_armed()
        async with self.loads[survivor].activity_in_flight():
            lost.kill()

            async def has_taken_over():
                return (await self.namespace_in(survivor)).get("active") == survivor

            await until(f"{survivor} takes over", has_taken_over)
        self.active = survivor
        async with self.loads[survivor].running(2):
            await self.loads[survivor].advance(3)
            await lost.start()
            await self.wait_until_armed()
        version = "the new release" if self.clusters[survivor].binary == self.new else self.release.version
        print(f"  {survivor} took over with {version}, and failover is armed again")


async def upgrade_armed_pair(release, new, level, folder, port):
    with ExitStack() as cleanup:
        witness = Witness(release.binary(), folder, port + WITNESS_OFFSET, WITNESS_OPTIONS)
        witness.start()
        cleanup.callback(witness.kill)
        pair = cleanup.enter_context(sqlite_pair(release.binary(), folder, port))
        for cluster in pair:
            cluster.write_settings({"system.witnessAddress": witness.address})
        await pair.start()
        await pair.connect_clusters()
        await pair.register(NAMESPACE)
        await pair.active.retry_cli(f"namespace update -n {NAMESPACE} --durability sync")
        await pair.active.retry_cli(f"auto enable -n {NAMESPACE} --min-interval 0s")
        clusters = {cluster.name: cluster for cluster in pair}
        loads = {name: Load(name, await connect(cluster.address), with_queries=False) for name, cluster in clusters.items()}
        upgrade = ArmedUpgrade(clusters, loads, new, release)

        async def has_new_levels():
            return await upgrade.levels("west") == {"west": level, "east": level}

        async with loads["west"].worker(), loads["east"].worker():
            await upgrade.wait_until_armed()
            await upgrade.replace_binary("east")
            # The new release takes over from the old one, and then the old one from the new one.
            await upgrade.lose_active_cluster()
            await upgrade.lose_active_cluster()
            await upgrade.switch_over("east")
            await upgrade.wait_until_armed()
            await upgrade.replace_binary("west")
            await until("both clusters have the new level", has_new_levels)
            await upgrade.wait_until_armed()

            witness.kill()
            new_witness = Witness(new, folder, port + WITNESS_OFFSET, WITNESS_OPTIONS)
            new_witness.start()
            cleanup.callback(new_witness.kill)
            await upgrade.switch_over("west")
            await upgrade.lose_active_cluster()
        await upgrade.check_replicas()
