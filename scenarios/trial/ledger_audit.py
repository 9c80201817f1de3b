"""Reads the ledger of one round, and everything that the ledger checker compares it with."""

import asyncio
import time
from collections.abc import Mapping, Sequence
from dataclasses import asdict
from typing import Any

from scenarios.harness.wait import until
from scenarios.trial.checker import Call, History, Violation
from scenarios.trial.clients import read_history
from scenarios.trial.deployment import Deployment
from scenarios.trial.ledger_checker import (
    Entry,
    Execution,
    Histories,
    check_calls,
    check_dispositions,
    check_repeats,
    check_restored,
    find_repeats,
)

POLL_SECONDS = 0.5


class LedgerAudit:
    """Covers the workflow ids that start with `prefix`."""

    def __init__(self, deployment: Deployment, prefix: str, operation_id: str) -> None:
        self.deployment = deployment
        self.prefix = prefix
        self.operation_id = operation_id
        # The first report in which the failover's state is final.
        self.settled: dict[str, Any] = {}
        self.entries: list[Entry] = []
        self.executions: list[Execution] = []
        self.repeats: list[list[Execution]] = []

    async def wait_until_settled(self) -> None:
        async def is_settled() -> bool:
            self.settled = await self.deployment.active.read_ledger() or {}
            # A lossless failover is complete at once, but its entries arrive only with the old cluster.
            state = self._state()
            return bool(self.settled.get("is_complete")) if state is None else state != "waiting"

        await until(f"the ledger of failover {self.operation_id} has a final state", is_settled)

    def check_after_restore(self) -> list[Violation]:
        return check_restored(self.settled, self.operation_id)

    async def check(self, calls: Sequence[Call], current: Mapping[str, History], old_version: int, commanded: float, seconds: float) -> list[Violation]:
        """Call this after the workflows have closed.

        The first complete ledger must list every request. Revisions and repeated work follow their
        cause by a few seconds, so those checks fail only if they still fail after `seconds`.
        """
        if self._state() != "complete":
            return [Violation("incomplete-ledger", self.operation_id, f"the old cluster returned, but the state is {self._state()}")]
        lines = (self.deployment.folder / "gates/executions").read_text().splitlines()
        self.executions = [each for each in map(Execution.parse, lines) if each.workflow_id.startswith(self.prefix)]
        deadline = time.monotonic() + seconds
        while True:
            self.entries = self._select(await self.deployment.active.read_ledger() or self.settled)
            histories = Histories(current, await self._read_runs(calls))
            self.repeats = find_repeats(self.executions, histories)
            violations = [*check_dispositions(self.entries, histories), *check_repeats(self.entries, self.repeats)]
            if not violations or deadline < time.monotonic():
                break
            await asyncio.sleep(POLL_SECONDS)
        if not self.repeats:
            violations.append(Violation("vacuous", self.operation_id, "no activity ran twice, so the ledger proves nothing"))
        return violations + check_calls(self._select(self.settled), calls, histories, old_version, commanded)

    def evidence(self) -> dict[str, Any]:
        return {"first_final_ledger": self.settled, "entries": self.entries, "executions": list(map(asdict, self.executions))}

    def _state(self) -> str | None:
        failovers = self.settled.get("failovers", [])
        return next((failover["state"] for failover in failovers if failover["operation_id"] == self.operation_id), None)

    def _select(self, report: Mapping[str, Any]) -> list[Entry]:
        return [entry for entry in report["entries"] if entry["workflow_id"].startswith(self.prefix)]

    async def _read_runs(self, calls: Sequence[Call]) -> dict[str, History]:
        workflow_ids = {call.response: call.workflow_id for call in calls if call.method == "start" and call.acknowledged}
        for entry in self.entries:
            workflow_ids |= {entry[field]: entry["workflow_id"] for field in ("run_id", "reapplied_run_id") if entry[field]}
        active = await self.deployment.connect(self.deployment.active.address)
        histories = await asyncio.gather(*(read_history(active, workflow_id, run_id) for run_id, workflow_id in workflow_ids.items()))
        return dict(zip(workflow_ids, histories, strict=True))
