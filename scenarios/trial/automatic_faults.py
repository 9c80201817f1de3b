"""The faults of a namespace with automatic failover. No operator responds to them."""

import asyncio
import signal
import subprocess
from datetime import datetime
from typing import Any

from scenarios.harness.client import NAMESPACE
from scenarios.harness.process import succeed
from scenarios.harness.wait import until
from scenarios.trial.faults import Destroy, Fault, Freeze, Kill

SLOW_WITNESS_ONE_WAY_SECONDS = 0.3
# Any deadlock with the server's transactions must end theirs.
LOCK_ALL_TABLES = """
SET deadlock_timeout = '1h';
DO $$ BEGIN
  EXECUTE (SELECT 'LOCK ' || string_agg(quote_ident(tablename), ', ') FROM pg_tables WHERE schemaname = current_schema);
  PERFORM pg_sleep(3600);
END $$"""


class Automatic(Fault):
    is_synchronous = True
    is_automatic = True
    # The kind of the operation that the surviving cluster must record.
    decision = "automatic"
    # Whether the failed cluster can store timeouts while the fault lasts.
    keeps_firing_timers = False
    # The Unix time of the surviving cluster's decision. `fail_over` sets it.
    decided: float

    async def prepare(self) -> None:
        await self.deployment.active.cli(f"namespace update -n {NAMESPACE} --durability sync")
        await self.deployment.active.cli(f"auto enable -n {NAMESPACE} --min-interval 0s")
        await self.deployment.standby.retry_cli(f"auto status -n {NAMESPACE}")
        self.earlier = {operation["id"] for operation in await self._operations()}

    async def fail_over(self) -> str:
        decisions: list[dict[str, Any]] = []

        async def has_decided() -> bool:
            await asyncio.sleep(1)
            operations = await self._operations()
            decisions.extend(o for o in operations if o["kind"] == self.decision and o["id"] not in self.earlier)
            return bool(decisions)

        await until(f"{self.peer.name} has recorded its decision", has_decided)
        self.deployment.active, self.deployment.standby = self.peer, self.failed
        self.decided = datetime.fromisoformat(decisions[0]["start_time"]).timestamp()
        return str(decisions[0]["id"])

    async def rejoin(self) -> None:
        await self.repair()
        for cluster in self.deployment.clusters:
            await cluster.retry_cli(f"auto status -n {NAMESPACE}")

    async def repair(self) -> None:
        raise NotImplementedError

    async def _operations(self) -> Any:
        return await self.peer.cli(f"failover list -n {NAMESPACE}")


class Destroyed(Automatic, Destroy):
    async def repair(self) -> None:
        await self._replace()


class Killed(Automatic, Kill):
    async def repair(self) -> None:
        await self.failed.start()


class Frozen(Automatic, Freeze):
    async def repair(self) -> None:
        self.failed.send_signal(signal.SIGCONT)


class HungDatabase(Automatic):
    """The processes run, but each of their queries waits for a lock."""

    async def inject(self) -> None:
        line = [str(self.deployment.postgres.programs / "psql"), self._url("hang"), "--command", LOCK_ALL_TABLES]
        self.locker = await asyncio.to_thread(subprocess.Popen[bytes], line, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        self.deployment.stack.callback(self.locker.kill)

    async def repair(self) -> None:
        end = "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = 'hang'"
        await succeed(self.deployment.postgres.programs / "psql", self._url("repair"), "--command", end)
        await asyncio.to_thread(self.locker.wait)

    def _url(self, name: str) -> str:
        return f"postgresql://meridian@127.0.0.1:{self.deployment.postgres.port}/{self.failed.name}?application_name={name}"


class DeadMatching(Automatic):
    async def inject(self) -> None:
        [self.host] = [host for host in self.failed.hosts if host.services == ["matching"]]
        self.host.kill()

    async def repair(self) -> None:
        await self.host.start(self.failed.binary)


class Isolated(Automatic):
    """The active cluster loses its peer and the witness, but HAProxy still reaches it."""

    keeps_firing_timers = True

    async def inject(self) -> None:
        self.deployment.stall_links()
        self.failed.witness_link.delay = 3600

    async def repair(self) -> None:
        self.deployment.reset_links()


class LostStandby(Automatic):
    decision = "continue_alone"
    moves_namespace = False

    async def prepare(self) -> None:
        self.failed, self.peer = self.peer, self.failed
        await super().prepare()

    async def inject(self) -> None:
        self.failed.kill()
        self.deployment.reset_links()

    async def repair(self) -> None:
        await self.failed.start()


class FrozenStandby(LostStandby):
    """The witness is also slow, so confirmations time out before the active cluster continues alone."""

    async def inject(self) -> None:
        self.failed.send_signal(signal.SIGSTOP)
        self.peer.witness_link.delay = SLOW_WITNESS_ONE_WAY_SECONDS

    async def repair(self) -> None:
        self.peer.witness_link.delay = 0
        self.deployment.reset_links()
        self.failed.send_signal(signal.SIGCONT)


AUTOMATIC_FAULTS: dict[str, type[Fault]] = {
    "auto-destroy": Destroyed,
    "auto-freeze": Frozen,
    "auto-hung-database": HungDatabase,
    "auto-dead-matching": DeadMatching,
    "auto-isolate": Isolated,
    "auto-lose-standby": LostStandby,
    "auto-freeze-standby": FrozenStandby,
}
