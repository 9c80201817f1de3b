"""The application's client, which records every request and its response."""

import asyncio
import time
import uuid
from collections.abc import Awaitable, Callable
from datetime import timedelta
from typing import Any

from temporalio.api.common.v1 import Payloads, WorkflowExecution
from temporalio.api.history.v1 import HistoryEvent
from temporalio.api.workflowservice.v1 import SignalWorkflowExecutionRequest
from temporalio.client import Client, WorkflowUpdateRPCTimeoutOrCancelledError
from temporalio.common import WorkflowIDConflictPolicy
from temporalio.service import RPCError, RPCStatusCode

from scenarios.harness.wait import until
from scenarios.trial.checker import Call, History

RPC_TIMEOUT = timedelta(seconds=15)
BACKOFF_SECONDS = 0.1
# A standby responds from its own database instead of forwarding the call.
NO_FORWARDING = {"xdc-redirection": "false"}


class WorkflowMissing(Exception):
    """The workflow does not exist, or is closed."""


class RecordingClient:
    """Retries each request with the same id until it is acknowledged or the caller cancels it."""

    def __init__(self, client: Client) -> None:
        self.client = client
        self.calls: list[Call] = []

    async def start(self, workflow_id: str, task_queue: str, operations: list[str]) -> None:
        async def send() -> str | None:
            handle = await self.client.start_workflow(
                "Account",
                operations,
                id=workflow_id,
                task_queue=task_queue,
                id_conflict_policy=WorkflowIDConflictPolicy.USE_EXISTING,
                rpc_timeout=RPC_TIMEOUT,
            )
            return handle.result_run_id

        await self._call(workflow_id, "start", operations, send)

    async def signal(self, workflow_id: str, operation: str) -> None:
        request = SignalWorkflowExecutionRequest(
            namespace=self.client.namespace,
            workflow_execution=WorkflowExecution(workflow_id=workflow_id),
            signal_name="submit",
            input=Payloads(payloads=await self.client.data_converter.encode([operation])),
            request_id=str(uuid.uuid4()),
        )

        async def send() -> None:
            await self.client.workflow_service.signal_workflow_execution(request, timeout=RPC_TIMEOUT)

        await self._call(workflow_id, "signal", operation, send, request.request_id)

    async def update(self, workflow_id: str, key: str) -> None:
        handle = self.client.get_workflow_handle(workflow_id)
        await self._call(workflow_id, "update", key, lambda: handle.execute_update("record", key, id=key, rpc_timeout=RPC_TIMEOUT))

    async def query(self, workflow_id: str) -> None:
        handle = self.client.get_workflow_handle(workflow_id)
        await self._call(workflow_id, "query", None, lambda: handle.query("state", rpc_timeout=RPC_TIMEOUT))

    async def _call(self, workflow_id: str, method: str, argument: Any, send: Callable[[], Awaitable[Any]], request_id: str = "") -> None:
        call = Call(workflow_id, method, argument, time.monotonic(), request_id=request_id)
        self.calls.append(call)
        while call.acknowledged is None:
            try:
                call.response = await send()
                call.acknowledged = time.monotonic()
            except (RPCError, WorkflowUpdateRPCTimeoutOrCancelledError) as error:
                # The SDK reports the cancellation of an update's task as one of these errors.
                if (task := asyncio.current_task()) and task.cancelling():
                    raise asyncio.CancelledError from error
                call.error = str(error)
                if isinstance(error, RPCError) and error.status == RPCStatusCode.NOT_FOUND:
                    raise WorkflowMissing(f"{method}: {error}") from error
                await asyncio.sleep(BACKOFF_SECONDS)


async def read_history(client: Client, workflow_id: str, run_id: str | None = None) -> History:
    """Returns the addressed cluster's copy, which is empty if the workflow is missing."""
    handle = client.get_workflow_handle(workflow_id, run_id=run_id)
    history: list[HistoryEvent] = []

    async def is_read() -> bool:
        try:
            history.extend((await handle.fetch_history(rpc_metadata=NO_FORWARDING, rpc_timeout=RPC_TIMEOUT)).events)
        except RPCError as error:
            return error.status == RPCStatusCode.NOT_FOUND
        return True

    await until(f"the history of {workflow_id} is readable", is_read)
    return history


async def follow_history(client: Client, workflow_id: str, is_done: Callable[[History], bool]) -> History:
    """Long-polls the history until `is_done` accepts it or the workflow closes."""
    while True:
        history: list[HistoryEvent] = []
        pages = client.get_workflow_handle(workflow_id).fetch_history_events(wait_new_event=True)
        try:
            while True:
                await pages.fetch_next_page()
                history += pages.current_page or []
                if not pages.next_page_token or (history and is_done(history)):
                    return history
        except RPCError:
            await asyncio.sleep(BACKOFF_SECONDS)
