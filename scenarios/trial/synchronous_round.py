"""A round in a synchronous namespace, where no acknowledged call may be lost."""

import asyncio
import time
from collections import Counter

from scenarios.harness.client import NAMESPACE
from scenarios.trial.checker import (
    History,
    Violation,
    check,
    count_lost_events,
    recompute,
)
from scenarios.trial.ledger_audit import LedgerAudit
from scenarios.trial.rounds import RANDOM_CLIENTS, Outcome, Round, in_background
from scenarios.trial.workload import CASES, Case, send_random_traffic

ONE_WAY_SECONDS = 0.02


class SynchronousRound(Round):
    async def run(self) -> Outcome:
        self._progress("turning synchronous replication on")
        await self.fault.prepare()
        self.deployment.delay_links(ONE_WAY_SECONDS)
        version = (await self.deployment.active.cli(f"namespace describe -n {NAMESPACE}"))["failover_version"]
        prefixes = [f"{self.name}-random{n}" for n in range(RANDOM_CLIENTS)]
        traffic = [self._guard(prefix, send_random_traffic(self.client, prefix)) for prefix in prefixes]
        async with in_background(*traffic, self._send_signals()):
            self._progress("running the accounts")
            await self._start_workflows()
            before = await self._read_histories([account.workflow_id for account in self.accounts])
            executions = self._count_executions()
            self._progress("injecting the fault")
            injected = time.monotonic()
            await self._inject()
            self._progress("failing over")
            commanded = time.monotonic()
            async with in_background(self._measure_recovery(version if self.fault.moves_namespace else 0)) as (recovery,):
                audit = LedgerAudit(self.deployment, f"{self.name}-", await self.fault.fail_over())
                failed_over = time.monotonic()
                recovered = await recovery
            self._progress("continuing the accounts")
            await self._continue_workflows()
        await self._rejoin()
        self._progress("closing the accounts")
        histories = await self._close_accounts()
        self.deployment.require_running()
        self.violations += check(histories, self.client.calls, failed_over=0)
        diverged = [name for name, history in before.items() if count_lost_events(history, histories[name])]
        self.violations += [Violation("lost-write", name, "an event that a client had read is missing") for name in diverged]
        repeats = self._find_repeats(before, executions)
        self.violations += repeats
        if not any(call.sent < commanded < (call.acknowledged or 0) for call in self.client.calls) and not self.fault.is_automatic:
            self.violations.append(Violation("vacuous", self.name, "no call was in flight, so the round proves nothing"))
        steady = [call for call in self.client.calls if call.workflow_id == f"{self.name}-steady" and call.sent < failed_over]
        pauses = [call.acknowledged - call.sent for call in steady if call.acknowledged]
        self._save(before, histories, failed_over, audit)
        return Outcome(
            fault=self.fault_name,
            seconds=round(time.monotonic() - self.began, 1),
            workflows=sum(map(bool, histories.values())),
            runs_with_lost_events=len(diverged),
            ledger_entries=0,
            repeated_activities=len(repeats),
            failover_command_seconds=round(failed_over - commanded, 2),
            recovery_from_fault_seconds=round(recovered - injected, 2),
            recovery_from_command_seconds=round(recovered - commanded, 2),
            violations=self.violations,
            write_pause_seconds=round(max(pauses), 2),
        )

    async def _start_workflows(self) -> None:
        await self._run_phase("replicated")
        await self._run_phase("lost")

    async def _inject(self) -> None:
        await self.fault.inject()

    async def _continue_workflows(self) -> None:
        await self._run_phase("recovered")

    async def _rejoin(self) -> None:
        self._progress("rejoining")
        await self.fault.rejoin()

    def _cases(self) -> dict[str, Case]:
        """The token cases continue only if their first activity is lost."""
        return {name: case for name, case in CASES.items() if not name.startswith("token")}

    async def _send_signals(self) -> None:
        """Keeps a write in flight most of the time."""
        workflow_id = f"{self.name}-steady"
        await self.client.start(workflow_id, self.accounts[0].case.task_queue, [])
        while True:
            await self.client.signal(workflow_id, f"note:{len(self.client.calls)}")
            await asyncio.sleep(0.1)

    def _count_executions(self) -> Counter[str]:
        """Counts the starts of each activity and local activity, by its name."""
        lines = (self.deployment.folder / "gates/executions").read_text().splitlines()
        return Counter(line.split()[0] for line in lines)

    def _find_repeats(self, before: dict[str, History], executions: Counter[str]) -> list[Violation]:
        """Finds the activities that had a result before the fault, and started again after it."""
        later = self._count_executions() - executions
        finished = [(workflow_id, result.rsplit(":", 1)[0]) for workflow_id, history in before.items() for result in recompute(history).state["results"]]
        return [Violation("repeated-activity", workflow_id, f"{name} ran again") for workflow_id, name in finished if later[name]]
