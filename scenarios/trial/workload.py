"""The accounts of one round: scripted cases that diverge at a known event, and random traffic."""

import asyncio
import itertools
import random
from dataclasses import dataclass
from pathlib import Path

from scenarios.harness.wait import until
from scenarios.trial.checker import History, is_idle, recompute
from scenarios.trial.clients import RecordingClient, WorkflowMissing, follow_history

CACHED, UNCACHED = "cached", "uncached"
# The workflow cache size of each task queue's worker.
CACHE_SIZES = {CACHED: 1000, UNCACHED: 0}
# The time for a released activity's result to reach the server. A rejected result leaves no trace to wait for.
REPORT_SECONDS = 1


@dataclass(frozen=True)
class Case:
    """The steps of one account in each phase.

    A step is `update`, `query`, or an operation to signal. `hold-X` starts the activity X and
    keeps it running until `release-X`.
    """

    replicated: str
    lost: str
    recovered: str
    task_queue: str = CACHED


CASES = {
    # Both branches have the same event ids, so the event ids do not reveal a stale cache.
    "signal": Case("note", "note", "note query"),
    "update": Case("update", "update", "update query"),
    "activity": Case("", "charge", "refund query"),
    "local": Case("local", "local", "local query"),
    # The first request after the failover adds no event before the worker responds.
    "query-first": Case("", "note", "query note"),
    "update-first": Case("", "note", "update note"),
    "shorter-branch": Case("", "child local update", "note query"),
    "longer-branch": Case("", "note", "child note update"),
    # The run's first new events are the reapplied ones.
    "untouched": Case("", "update note", ""),
    # The lost branch's charge reports while a refund runs under the same event id. A stale cache
    # would keep the worker from scheduling the refund, so one worker has no cache.
    "token-uncached": Case("", "hold-charge", "hold-refund release-charge release-refund", UNCACHED),
    "token": Case("", "hold-charge", "hold-refund release-charge release-refund"),
    # The timeout is long, so the workflow hangs unless the original token stays valid.
    "running-activity": Case("hold-charge", "", "release-charge note"),
    # A running local activity keeps its workflow task open.
    "running-task": Case("hold-local", "", "release-local note query"),
    "lost-task": Case("", "hold-local", "release-local note query"),
}


class ScriptedAccount:
    def __init__(self, client: RecordingClient, gates: Path, workflow_id: str, case: Case) -> None:
        self.client = client
        self.gates = gates
        self.workflow_id = workflow_id
        self.case = case
        self.step = "start"

    async def run_phase(self, phase: str) -> None:
        if phase == "replicated":
            await self.client.start(self.workflow_id, self.case.task_queue, [])
            await follow_history(self.client.client, self.workflow_id, is_idle)
        for number, step in enumerate(getattr(self.case, phase).split()):
            self.step = step
            await self._run_step(step, f"{phase}{number}")

    async def _run_step(self, step: str, key: str) -> None:
        match step.split("-"):
            case ["query"]:
                await self.client.query(self.workflow_id)
            case ["update"]:
                await self.client.update(self.workflow_id, key)
            case ["hold", kind]:
                await self.client.signal(self.workflow_id, f"{kind}:held")
                await until(f"{self.workflow_id} runs {kind}", lambda: asyncio.to_thread(self._gate(kind, "started").exists))
            case ["release", kind]:
                self._gate(kind, "released").touch()
                await asyncio.sleep(REPORT_SECONDS)
            case [kind]:
                operation = f"{kind}:{key}"

                def is_processed(history: History) -> bool:
                    return operation in recompute(history).operations and is_idle(history)

                await self.client.signal(self.workflow_id, operation)
                await follow_history(self.client.client, self.workflow_id, is_processed)

    def release_all(self) -> None:
        for kind in ("charge", "refund", "local"):
            self._gate(kind, "released").touch()

    def _gate(self, kind: str, state: str) -> Path:
        return self.gates / f"{kind}:{self.workflow_id}:held.{state}"


async def send_random_traffic(client: RecordingClient, prefix: str) -> None:
    """Starts accounts and sends them random requests until it is cancelled."""
    for number in itertools.count():
        workflow_id = f"{prefix}-{number}"
        await client.start(workflow_id, CACHED, [])
        try:
            for key in map(str, range(12)):
                await asyncio.sleep(random.uniform(0.1, 0.9))
                match random.choice(["note", "charge", "refund", "local", "child", "update", "query"]):
                    case "update":
                        await client.update(workflow_id, key)
                    case "query":
                        await client.query(workflow_id)
                    case kind:
                        await client.signal(workflow_id, f"{kind}:{key}")
        except WorkflowMissing:
            # The start was not replicated. The checker decides whether that is allowed.
            continue
