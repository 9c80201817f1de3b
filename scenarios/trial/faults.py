"""The faults, each with the operator's response from its runbook."""

import asyncio
import signal

from temporalio.api.workflowservice.v1 import GetClusterInfoRequest

from scenarios.harness.client import NAMESPACE
from scenarios.harness.pair import Pair
from scenarios.harness.process import succeed
from scenarios.trial.deployment import Deployment


class Fault:
    """One failure of the active cluster. The trial calls the methods in the order of this class."""

    # Whether the failed cluster forgets acknowledged writes.
    destroys_writes = False
    is_synchronous = False
    is_automatic = False
    moves_namespace = True

    def __init__(self, deployment: Deployment) -> None:
        self.deployment = deployment
        self.failed = deployment.active
        self.peer = deployment.standby

    async def prepare(self) -> None:
        """Runs while the standby is up to date, before replication starts to lag."""

    async def inject(self) -> None:
        """Causes the failure, and returns when the operator can fail over."""
        raise NotImplementedError

    async def fail_over(self) -> str:
        """Returns the operation's id when the failed cluster's lost writes can no longer reach a client."""
        return await self._force()

    async def rejoin(self) -> None:
        """Brings the other cluster back as the standby."""
        raise NotImplementedError

    async def _force(self, options: str = "") -> str:
        report = await self.peer.cli(f"namespace failover -n {NAMESPACE} --to {self.peer.name} {options}")
        self.deployment.active, self.deployment.standby = self.peer, self.failed
        return str(report["operation_id"])


class Kill(Fault):
    async def inject(self) -> None:
        self.failed.kill()
        self.deployment.reset_links()

    async def rejoin(self) -> None:
        await self.failed.start()


class Freeze(Fault):
    async def inject(self) -> None:
        self.failed.send_signal(signal.SIGSTOP)
        self.deployment.reset_links()

    async def rejoin(self) -> None:
        self.failed.send_signal(signal.SIGCONT)


class Partition(Fault):
    """The clusters lose each other, but HAProxy reaches both, so both report that they are active."""

    async def inject(self) -> None:
        """The links stay stalled."""

    async def fail_over(self) -> str:
        server = f"temporal/{self.failed.name}"
        await self.deployment.balancer_command(f"disable server {server}; shutdown sessions server {server}; shutdown sessions server {server}.fallback")
        return await super().fail_over()

    async def rejoin(self) -> None:
        await self.deployment.balancer_command(f"enable server temporal/{self.failed.name}")
        await self.deployment.wait_for_balancer(self.failed, self.peer)
        # A new connection must still reach the new active cluster.
        client = await self.deployment.connect(self.deployment.address)
        reached = await client.workflow_service.get_cluster_info(GetClusterInfoRequest(), retry=True)
        if reached.cluster_name != self.peer.name:
            raise RuntimeError(f"HAProxy sent a client back to {reached.cluster_name}")
        self.deployment.reset_links()


class Restore(Fault):
    """The active cluster's database is restored from a backup, and the peer takes over."""

    destroys_writes = True

    async def prepare(self) -> None:
        # Members in a backup count as running for a minute, and `schema restored` would refuse.
        await self._run_postgres("pg_dump", "--format=custom", "--exclude-table-data=member", f"--file={self.deployment.folder}/backup")

    async def inject(self) -> None:
        await self._restore()
        self.deployment.reset_links()
        await self.failed.start()

    async def rejoin(self) -> None:
        await self.peer.retry_cli(f"replication repair -n {NAMESPACE} --to {self.failed.name}")

    async def _restore(self) -> None:
        # A frontend would wait for its stalled connections until the shutdown deadline.
        self.deployment.cut_links()
        await self.failed.stop()
        await asyncio.to_thread(self.deployment.postgres.drop, self.failed.name)
        await asyncio.to_thread(self.deployment.postgres.create, self.failed.name)
        await self._run_postgres("pg_restore", "--single-transaction", f"{self.deployment.folder}/backup")
        await self.failed.schema("restored")

    async def _run_postgres(self, program: str, *arguments: str) -> None:
        postgres = self.deployment.postgres
        database = f"--dbname=postgresql://meridian@127.0.0.1:{postgres.port}/{self.failed.name}"
        await succeed(postgres.programs / program, database, *arguments)


class RestoreAlone(Restore):
    """The peer is unreachable, so the restored cluster resumes on its backup."""

    async def inject(self) -> None:
        await self._restore()
        await self.failed.start()

    async def fail_over(self) -> str:
        report = await self.failed.cli(f"namespace failover -n {NAMESPACE} --to {self.failed.name} --accept-unknown")
        return str(report["operation_id"])

    async def rejoin(self) -> None:
        self.deployment.reset_links()


class Destroy(Fault):
    """The namespace is synchronous, and the active cluster is lost with its database."""

    is_synchronous = True

    async def prepare(self) -> None:
        await self.failed.cli(f"namespace update -n {NAMESPACE} --durability sync")

    async def inject(self) -> None:
        # The active cluster commits writes that the standby never receives.
        self.deployment.stall_links()
        await asyncio.sleep(0.5)
        self.failed.kill()
        self.deployment.reset_links()
        await asyncio.to_thread(self.deployment.postgres.drop, self.failed.name)

    async def fail_over(self) -> str:
        return await self._force("--accept-loss 0")

    async def rejoin(self) -> None:
        await self._replace()
        # The first command returns when the guarantee holds again. Later rounds are asynchronous.
        for durability in ("sync", "async"):
            await self.peer.cli(f"namespace update -n {NAMESPACE} --durability {durability}")

    async def _replace(self) -> None:
        await asyncio.to_thread(self.deployment.postgres.create, self.failed.name)
        await self.failed.schema("setup")
        await self.failed.start()
        await Pair(self.failed, self.peer).connect_clusters(retry=True)


FAULTS: dict[str, type[Fault]] = {
    "kill": Kill,
    "freeze": Freeze,
    "partition": Partition,
    "restore": Restore,
    "restore-alone": RestoreAlone,
    "destroy": Destroy,
}
