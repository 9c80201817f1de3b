"""Starts the workflows of `waits.py` before a fault, and watches them until after the heal."""

import asyncio
import contextlib
import json
import sys
from collections.abc import AsyncIterator
from datetime import timedelta
from pathlib import Path

from google.protobuf.json_format import MessageToDict
from temporalio.api.operatorservice.v1 import CreateNexusEndpointRequest
from temporalio.client import (
    Client,
    Schedule,
    ScheduleActionStartWorkflow,
    ScheduleIntervalSpec,
    ScheduleSpec,
    WorkflowUpdateFailedError,
)
from temporalio.service import RPCError

from scenarios.harness.client import NAMESPACE
from scenarios.harness.wait import until
from scenarios.trial.checker import CLOSE, History, Violation
from scenarios.trial.clients import (
    RecordingClient,
    WorkflowMissing,
    follow_history,
    read_history,
)
from scenarios.trial.deployment import Deployment
from scenarios.trial.wait_checker import check_wait, find_progress
from scenarios.trial.waits import Release, Wait

WORKER = Path(__file__).resolve().parent / "python/waiting_worker.py"
# Longer than the trial waits, so that a lost workflow task stops its workflow.
TASK_TIMEOUT = timedelta(minutes=2)
SCHEDULE_INTERVAL = timedelta(seconds=2)


class WaitingWorkflows:
    """The round calls the public methods in the order of this class. Times are Unix times."""

    def __init__(self, deployment: Deployment, client: Client, round_name: str, waits: dict[str, Wait], hang_seconds: float) -> None:
        self.deployment = deployment
        self.client = client
        self.retrying_client = RecordingClient(client)
        # Also the name of the task queue and of the Nexus endpoint.
        self.name = f"waits-{round_name}"
        self.regional_queue = f"{self.name}-regional"
        self.waits = {f"{self.name}-{suffix}": wait for suffix, wait in waits.items()}
        self.hang_seconds = hang_seconds
        self.updates: dict[str, asyncio.Task[None]] = {}
        self.violations: list[Violation] = []

    @contextlib.asynccontextmanager
    async def run_worker(self) -> AsyncIterator[None]:
        command: list[str | Path] = [sys.executable, WORKER, self.deployment.address, "certs", "gates"]
        workers = {self.name: [*command, self.name]}
        if any(wait.is_regional for wait in self.waits.values()):
            workers[self.regional_queue] = [*command, self.regional_queue]
            workers[f"{self.name}-replacement"] = [*command, self.regional_queue, self._gate(self.regional_queue, "lost")]
        for name, line in workers.items():
            self.deployment.processes.spawn(name, line)
        request = CreateNexusEndpointRequest()
        request.spec.name = self.name
        request.spec.target.worker.namespace = NAMESPACE
        request.spec.target.worker.task_queue = self.name
        await self.client.operator_service.create_nexus_endpoint(request, retry=True)
        try:
            yield
        finally:
            for update in self.updates.values():
                update.cancel()
            for name in workers.keys() & self.deployment.processes.keys():
                self.deployment.processes.pop(name).kill()

    async def start_held(self) -> None:
        """Returns when the activity of each workflow that waits for a release runs."""
        await asyncio.gather(*map(self._start, self._select(Release.OUTAGE, Release.HEALED)))

    async def start_loops(self) -> None:
        """Returns when every loop has made progress."""
        self.release(Release.LOOP)
        await asyncio.gather(*map(self._start, self._select(Release.LOOP)))

    def lose_regional_worker(self) -> None:
        """Kills it, and lets its replacement begin to poll."""
        self.deployment.processes.pop(self.regional_queue).kill()
        self._gate(self.regional_queue, "lost").touch()

    def release(self, release: Release) -> None:
        for workflow_id in self._select(release):
            self._gate(workflow_id, "released").touch()

    async def wait_for_progress(self, decided: float) -> dict[str, float]:
        """Returns the time at which each workflow continued after the surviving cluster's decision."""
        progress: dict[str, float] = {}

        async def watch(workflow_id: str, wait: Wait) -> None:
            # A loop's earlier steps do not show that it survived. Any completion does.
            continued = await self._wait_for_progress(workflow_id, since=decided if wait.release is Release.LOOP else 0)
            if continued is None:
                self.violations.append(Violation("stuck", workflow_id, f"it made no progress within {self.hang_seconds:g} s of the failover"))
            else:
                progress[workflow_id] = continued

        await asyncio.gather(*(watch(workflow_id, self.waits[workflow_id]) for workflow_id in self._select(Release.LOOP, Release.OUTAGE)))
        return progress

    async def rest_loops(self) -> None:
        """Stops the loops until `finish`, because their load prolongs the round on a small machine."""

        async def rest(workflow_id: str) -> None:
            # The checker reports a workflow that has failed, or never completes.
            with contextlib.suppress(WorkflowMissing, TimeoutError):
                await asyncio.wait_for(self.retrying_client.signal(workflow_id, "rest:"), self.hang_seconds)

        await asyncio.gather(*map(rest, self._select(Release.LOOP)))

    async def finish(self) -> list[Violation]:
        """Lets every workflow complete, saves the histories, and returns all violations."""
        self.release(Release.HEALED)
        histories = await asyncio.gather(*map(self._finish, self.waits))
        evidence = {}
        for workflow_id, history in zip(self.waits, histories, strict=True):
            self.violations += check_wait(workflow_id, history, is_worker_lost=self.waits[workflow_id].is_regional)
            evidence[workflow_id] = {"history": [MessageToDict(event) for event in history], "description": await self._describe(workflow_id)}
        (self.deployment.folder / f"{self.name}.json").write_text(json.dumps(evidence, indent=1))
        return self.violations

    def _select(self, *releases: Release) -> list[str]:
        return [workflow_id for workflow_id, wait in self.waits.items() if wait.release in releases]

    async def _start(self, workflow_id: str) -> None:
        wait = self.waits[workflow_id]
        argument = {
            "name": workflow_id,
            "step": wait.step,
            "repeats": wait.release is Release.LOOP,
            "attempts": wait.attempts,
            "heartbeat_timeout": wait.heartbeat_timeout,
            "heartbeat_interval": wait.heartbeat_interval,
            "queue_suffix": wait.release.value,
        }
        task_queue = self.regional_queue if wait.is_regional else self.name
        await self.client.start_workflow("Waiter", argument, id=workflow_id, task_queue=task_queue, task_timeout=TASK_TIMEOUT)
        if wait.step == "update":
            self.updates[workflow_id] = asyncio.create_task(self.retrying_client.update(workflow_id, "held"))
        if wait.step == "schedule":
            # The default policy skips overlapping runs, so one stuck run stops the signals.
            action = ScheduleActionStartWorkflow("Tick", workflow_id, id=f"{workflow_id}.tick", task_queue=self.name, task_timeout=TASK_TIMEOUT)
            await self.client.create_schedule(workflow_id, Schedule(action, ScheduleSpec(intervals=[ScheduleIntervalSpec(SCHEDULE_INTERVAL)])))

        if wait.release is not Release.LOOP:
            await until(f"{workflow_id} runs its activity", lambda: asyncio.to_thread(self._gate(workflow_id, "started").exists))
        elif await self._wait_for_progress(workflow_id, since=0) is None:
            raise TimeoutError(f"{workflow_id} made no progress before the fault; see {self.name}.log")

    async def _wait_for_progress(self, workflow_id: str, since: float) -> float | None:
        def find(history: History) -> float | None:
            return find_progress(history, self.waits[workflow_id].progress_event, since)

        try:
            async with asyncio.timeout(self.hang_seconds):
                return find(await follow_history(self.client, workflow_id, lambda history: find(history) is not None))
        except TimeoutError:
            return None

    async def _finish(self, workflow_id: str) -> History:
        wait = self.waits[workflow_id]
        # The checker reports a workflow that has already failed, or does not complete.
        with contextlib.suppress(WorkflowMissing, TimeoutError):
            async with asyncio.timeout(self.hang_seconds):
                if wait.release is Release.LOOP:
                    await self.retrying_client.signal(workflow_id, CLOSE)
                await follow_history(self.client, workflow_id, lambda _: False)
        if wait.step == "update":
            try:
                await asyncio.wait_for(self.updates[workflow_id], self.hang_seconds)
            except (WorkflowMissing, WorkflowUpdateFailedError, TimeoutError) as error:
                self.violations.append(Violation("failed-call", workflow_id, f"the update returned no result: {error!r}"))
        if wait.step == "schedule":
            await self.client.get_schedule_handle(workflow_id).delete()
        return await read_history(self.client, workflow_id)

    async def _describe(self, workflow_id: str) -> object:
        """Returns the pending tasks, whose state no event records."""
        try:
            return MessageToDict((await self.client.get_workflow_handle(workflow_id).describe()).raw_description)
        except RPCError as error:
            return str(error)

    def _gate(self, workflow_id: str, state: str) -> Path:
        return self.deployment.folder / "gates" / f"{workflow_id}.{state}"
