"""A synchronous round with automatic failover, which also checks the workflows that were running."""

import asyncio
import time
from dataclasses import dataclass

from temporalio.client import Client

from scenarios.harness.client import NAMESPACE
from scenarios.harness.wait import until
from scenarios.trial.automatic_faults import Automatic
from scenarios.trial.deployment import Deployment
from scenarios.trial.rounds import Outcome
from scenarios.trial.synchronous_round import SynchronousRound
from scenarios.trial.waiting_workflows import WaitingWorkflows
from scenarios.trial.waits import LONG_HEARTBEAT_TIMEOUT_SECONDS, Release, list_waits

# Some faults take effect shortly after `inject` has returned.
RELEASE_DELAY_SECONDS = 2


@dataclass(frozen=True)
class Timeouts:
    """The timeouts that limit the time in which a worker must return after a takeover, in seconds."""

    heartbeat: float
    # The namespace's worker reconnect timeout. If it is set, a worker dies with the active cluster.
    reconnect: float | None


class AutomaticRound(SynchronousRound):
    fault: Automatic

    def __init__(
        self, deployment: Deployment, client: Client, number: int, fault: str, kind: type[Automatic], hang_seconds: float, timeouts: Timeouts
    ) -> None:
        super().__init__(deployment, client, number, fault, kind, hang_seconds)
        self.timeouts = timeouts
        self.loses_workers = kind.moves_namespace and timeouts.reconnect is not None
        waits = list_waits(moves_namespace=kind.moves_namespace, loses_workers=self.loses_workers, short_heartbeat_timeout=timeouts.heartbeat)
        self.waiting = WaitingWorkflows(deployment, client, self.name, waits, hang_seconds)
        # Unix times, like those of events. The servers share this machine's clock.
        self.injected = 0.0
        self.continued: dict[str, float] = {}

    async def run(self) -> Outcome:
        async with self.waiting.run_worker():
            outcome = await super().run()
        outcome.continued_seconds = {workflow_id: round(at - self.injected, 2) for workflow_id, at in self.continued.items()}
        outcome.recovery_from_fault_seconds = max([outcome.recovery_from_fault_seconds, *outcome.continued_seconds.values()])
        outcome.workflows += len(self.waiting.waits)
        return outcome

    async def _start_workflows(self) -> None:
        await asyncio.gather(super()._start_workflows(), self.waiting.start_held())
        if self.timeouts.reconnect is not None:
            # In the first round, this also checks the attempts that were running before the setting.
            await self.deployment.active.cli(f"namespace update -n {NAMESPACE} --worker-reconnect-timeout {self.timeouts.reconnect}")
        self._progress("starting the loops")
        await self.waiting.start_loops()

    async def _inject(self) -> None:
        self.injected = time.time()
        await super()._inject()
        if self.loses_workers:
            self.waiting.lose_regional_worker()
        asyncio.get_running_loop().call_later(RELEASE_DELAY_SECONDS, self.waiting.release, Release.OUTAGE)

    async def _continue_workflows(self) -> None:
        # This comes before the heal, because the workflows must not need the failed cluster.
        self.continued = await self.waiting.wait_for_progress(self.fault.decided)
        await asyncio.gather(super()._continue_workflows(), self.waiting.rest_loops())

    async def _rejoin(self) -> None:
        if self.fault.keeps_firing_timers:
            self._progress("waiting for the old cluster's heartbeat timeouts")
            await asyncio.sleep(self.injected + LONG_HEARTBEAT_TIMEOUT_SECONDS + 1 - time.time())
        await super()._rejoin()
        # A run that completed first would be safe from the old cluster's unconfirmed events.
        await until("the standby has sent its unconfirmed writes", self._has_standby_sent_all)
        self._progress("finishing the waiting workflows")
        self.violations += await self.waiting.finish()
