"""One round of the trial: load, replication lag, a fault, the failover, the rejoin, and the checks."""

import asyncio
import contextlib
import itertools
import json
import sys
import time
from collections.abc import AsyncIterator, Coroutine
from dataclasses import asdict, dataclass, field
from typing import Any

from google.protobuf.json_format import MessageToDict
from temporalio.api.enums.v1 import EventType, PendingActivityState
from temporalio.client import (
    Client,
    WorkflowQueryFailedError,
    WorkflowUpdateFailedError,
)

from scenarios.harness.client import NAMESPACE
from scenarios.harness.wait import until
from scenarios.trial.checker import CLOSE, History, Violation, check, count_lost_events
from scenarios.trial.clients import (
    NO_FORWARDING,
    RecordingClient,
    WorkflowMissing,
    follow_history,
    read_history,
)
from scenarios.trial.deployment import Deployment
from scenarios.trial.faults import Fault
from scenarios.trial.ledger_audit import LedgerAudit
from scenarios.trial.workload import (
    CACHED,
    CASES,
    Case,
    ScriptedAccount,
    send_random_traffic,
)

RANDOM_CLIENTS = 3
PROBE_INTERVAL_SECONDS = 0.25
PROBE_START_SECONDS = 1


@dataclass
class Outcome:
    fault: str
    seconds: float
    workflows: int
    runs_with_lost_events: int
    ledger_entries: int
    repeated_activities: int
    failover_command_seconds: float
    recovery_from_fault_seconds: float
    recovery_from_command_seconds: float
    violations: list[Violation]
    # The longest wait of a signal, in synchronous rounds.
    write_pause_seconds: float | None = None
    # The time from the fault until each running workflow made progress, in automatic rounds.
    continued_seconds: dict[str, float] = field(default_factory=dict)


@contextlib.asynccontextmanager
async def in_background(*coroutines: Coroutine[Any, Any, Any]) -> AsyncIterator[list[asyncio.Task[Any]]]:
    """Cancels the yielded tasks at the end of the block, and raises the first error of any."""
    tasks = [asyncio.create_task(coroutine) for coroutine in coroutines]
    try:
        yield tasks
    finally:
        for task in tasks:
            task.cancel()
        results = await asyncio.gather(*tasks, return_exceptions=True)
    for result in results:
        if isinstance(result, Exception):
            raise result


class Round:
    def __init__(self, deployment: Deployment, client: Client, number: int, fault: str, kind: type[Fault], hang_seconds: float) -> None:
        self.deployment = deployment
        self.client = RecordingClient(client)
        self.fault_name = fault
        self.fault = kind(deployment)
        self.name = f"{number}-{fault}"
        self.hang_seconds = hang_seconds
        gates = deployment.folder / "gates"
        self.accounts = [ScriptedAccount(self.client, gates, f"{self.name}-{name}", case) for name, case in self._cases().items()]
        self.violations: list[Violation] = []
        self.began = time.monotonic()

    async def run(self) -> Outcome:
        self._progress("starting the accounts")
        await self._run_phase("replicated")
        self._progress("waiting for the standby")
        await self._wait_until_replicated()
        version = (await self.deployment.active.cli(f"namespace describe -n {NAMESPACE}"))["failover_version"]
        prefixes = [f"{self.name}-random{n}" for n in range(RANDOM_CLIENTS)]
        async with in_background(*(self._guard(prefix, send_random_traffic(self.client, prefix)) for prefix in prefixes)):
            await asyncio.gather(self.fault.prepare(), asyncio.sleep(1))
            self._progress("stalling replication")
            self.deployment.stall_links()
            await self._run_phase("lost")
            before = await self._read_histories([account.workflow_id for account in self.accounts])
            self._progress("injecting the fault")
            injected = time.monotonic()
            await self.fault.inject()
            self._progress("failing over")
            commanded = time.monotonic()
            async with in_background(self._measure_recovery(version)) as (recovery,):
                audit = LedgerAudit(self.deployment, f"{self.name}-", await self.fault.fail_over())
                failed_over = time.monotonic()
                recovered = await recovery
            self._progress("continuing the accounts")
            await self._run_phase("recovered")
            self._progress("rejoining")
            await self.fault.rejoin()
        self._progress("waiting for the ledger")
        await audit.wait_until_settled()
        self._progress("waiting for the clusters to converge")
        await until("the standby has sent its unreplicated writes", self._has_standby_sent_all)
        await self.deployment.active.retry_cli("replication status")
        self._progress("closing the accounts")
        histories = await self._close_accounts()
        self.deployment.require_running()
        self.violations += check(histories, self.client.calls, failed_over)
        self._progress("checking the ledger")
        if self.fault.destroys_writes:
            self.violations += audit.check_after_restore()
        else:
            self.violations += await audit.check(self.client.calls, histories, version, commanded, self.hang_seconds)
        diverged = sum(count_lost_events(history, histories[name]) > 0 for name, history in before.items())
        if not diverged:
            self.violations.append(Violation("vacuous", self.name, "no run lost an event, so the round proves nothing"))
        self._save(before, histories, failed_over, audit)
        return Outcome(
            fault=self.fault_name,
            seconds=round(time.monotonic() - self.began, 1),
            workflows=sum(map(bool, histories.values())),
            runs_with_lost_events=diverged,
            ledger_entries=len(audit.entries),
            repeated_activities=len(audit.repeats),
            failover_command_seconds=round(failed_over - commanded, 2),
            recovery_from_fault_seconds=round(recovered - injected, 2),
            recovery_from_command_seconds=round(recovered - commanded, 2),
            violations=self.violations,
        )

    def _cases(self) -> dict[str, Case]:
        return CASES

    def _progress(self, message: str) -> None:
        print(f"{self.name} {time.monotonic() - self.began:5.1f} s  {message}", file=sys.stderr)

    async def _guard(self, workflow_id: str, requests: Coroutine[Any, Any, None]) -> None:
        try:
            await requests
        except (WorkflowMissing, WorkflowQueryFailedError, WorkflowUpdateFailedError) as error:
            self.violations.append(Violation("failed-call", workflow_id, f"{error!r}, caused by {error.__cause__!r}"))

    async def _run_phase(self, phase: str) -> None:
        async def run_account(account: ScriptedAccount) -> None:
            try:
                await asyncio.wait_for(self._guard(account.workflow_id, account.run_phase(phase)), self.hang_seconds)
            except TimeoutError:
                detail = f"step {account.step} of phase {phase} did not finish within {self.hang_seconds:g} s"
                self.violations.append(Violation("hang", account.workflow_id, detail))

        await asyncio.gather(*map(run_account, self.accounts))

    async def _wait_until_replicated(self) -> None:
        standby = await self.deployment.connect(self.deployment.standby.address)
        missing = await self._read_histories([account.workflow_id for account in self.accounts])

        async def is_replicated() -> bool:
            for workflow_id, history in list(missing.items()):
                if count_lost_events(history, await read_history(standby, workflow_id)):
                    return False
                # An activity's start is not an event.
                description = await standby.get_workflow_handle(workflow_id).describe(rpc_metadata=NO_FORWARDING)
                activities = description.raw_description.pending_activities
                if any(activity.state != PendingActivityState.PENDING_ACTIVITY_STATE_STARTED for activity in activities):
                    return False
                del missing[workflow_id]
            return True

        await until("the standby has every account", is_replicated)

    async def _has_standby_sent_all(self) -> bool:
        """As in the rejoin runbook. A signal that arrives after its workflow has closed would reopen it."""
        status = await self.deployment.standby.try_cli("replication status --streams-only")
        # Only a connected shard knows that the database which acknowledged its tasks has been replaced.
        return status is not None and all(it["connected_shards"] == it["caught_up_shards"] == it["shards"] for it in status["remotes"])

    async def _measure_recovery(self, old_version: int) -> float:
        """Returns the time at which the first workflow completed under a higher failover version."""
        completions: list[float] = []

        async def probe(workflow_id: str) -> None:
            try:
                # Starts that queued up during the outage would delay each other.
                await asyncio.wait_for(self.client.start(workflow_id, CACHED, ["charge:probe", CLOSE]), PROBE_START_SECONDS)
            except TimeoutError:
                return
            last = (await follow_history(self.client.client, workflow_id, lambda _: False))[-1]
            if last.version > old_version and last.event_type == EventType.EVENT_TYPE_WORKFLOW_EXECUTION_COMPLETED:
                completions.append(time.monotonic())

        # The probes overlap, because the fault can delay one probe by a whole timeout.
        began = time.monotonic()
        async with in_background() as probes:
            while not completions:
                elapsed = time.monotonic() - began
                if elapsed > 2 * self.hang_seconds:
                    raise TimeoutError(f"no workflow completed within {2 * self.hang_seconds:g} s of the failover command")
                probes.append(asyncio.create_task(probe(f"{self.name}-probe{len(probes)}")))
                # The interval grows, so that the probes do not overload a slow cluster.
                await asyncio.sleep(max(PROBE_INTERVAL_SECONDS, elapsed / 10))
        return completions[0]

    async def _read_histories(self, workflow_ids: list[str]) -> dict[str, History]:
        active = await self.deployment.connect(self.deployment.active.address)
        histories = await asyncio.gather(*(read_history(active, workflow_id) for workflow_id in workflow_ids))
        return dict(zip(workflow_ids, histories, strict=True))

    async def _close_accounts(self) -> dict[str, History]:
        """Returns the final history of every workflow that a client tried to start, and of their children."""
        for account in self.accounts:
            account.release_all()
        starts = {call.workflow_id: call for call in self.client.calls if call.method == "start"}

        async def close(workflow_id: str) -> None:
            with contextlib.suppress(WorkflowMissing, TimeoutError):
                async with asyncio.timeout(self.hang_seconds):
                    await self.client.signal(workflow_id, CLOSE)
                    await follow_history(self.client.client, workflow_id, lambda _: False)

        await asyncio.gather(*map(close, starts))
        histories = await self._read_histories(list(starts))
        for account in self.accounts:
            if not histories[account.workflow_id]:
                self.violations.append(Violation("lost-write", account.workflow_id, "the replicated workflow is missing"))
        events = itertools.chain.from_iterable(histories.values())
        children = [event.child_workflow_execution_completed_event_attributes.workflow_execution.workflow_id for event in events]
        return histories | await self._read_histories([child for child in children if child])

    def _save(self, before: dict[str, History], final: dict[str, History], failed_over: float, audit: LedgerAudit) -> None:
        def to_json(histories: dict[str, History]) -> dict[str, Any]:
            return {name: [MessageToDict(event) for event in history] for name, history in histories.items()}

        evidence = {
            "failed_over": failed_over,
            "calls": [asdict(call) for call in self.client.calls],
            "histories_before_fault": to_json(before),
            "histories": to_json(final),
            **audit.evidence(),
        }
        (self.deployment.folder / f"round-{self.name}.json").write_text(json.dumps(evidence, indent=1))
