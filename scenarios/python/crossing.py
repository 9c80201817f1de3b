"""A drill on two clusters in processes of their own: paused activities, paused workflows and completion callbacks cross a switchover, and
then a forced failover after `kill -9`. The program to start is the argument."""

import asyncio
import contextlib
import json
import os
import runpy
import signal
import sys
import tempfile
from collections import Counter
from datetime import timedelta
from functools import partial
from pathlib import Path

from temporalio import workflow
from temporalio.api import workflowservice
from temporalio.api.enums.v1 import CallbackState, WorkflowExecutionStatus
from temporalio.client import Client
from temporalio.service import RPCError
from temporalio.worker import UnsandboxedWorkflowRunner, Worker

if not __package__:
    runpy.run_path(str(Path(__file__).resolve().parents[1] / "as_module.py"))

from scenarios.harness import wait
from scenarios.harness.up import meridian_up
from scenarios.python.program import run_and_exit

api = workflowservice.v1
PORT = int(os.environ.get("PORT_BASE", 17233))
ADDRESS = {"west": f"127.0.0.1:{PORT}", "east": f"127.0.0.1:{PORT + 100}"}
SETTINGS = {"callback.allowedAddresses": [{"Pattern": "*", "AllowInsecure": True}], "frontend.WorkflowPauseEnabled": True}
# A call that the cluster answers itself, active or not.
HERE = {"xdc-redirection": "false"}


@workflow.defn
class Chore:
    """One activity, on a queue that is called like the workflow."""

    @workflow.run
    async def run(self) -> None:
        await workflow.execute_activity(
            "chore", activity_id="chore", task_queue=workflow.info().workflow_id, start_to_close_timeout=timedelta(minutes=1))


@workflow.defn
class Waiter:
    done = False

    @workflow.run
    async def run(self) -> None:
        await workflow.wait_condition(lambda: self.done)

    @workflow.signal
    def finish(self) -> None:
        self.done = True


class Target:
    """Takes callbacks and counts them by their path; those of `refused` are to be tried again."""

    def __init__(self) -> None:
        self.taken, self.refused, self.url = Counter(), set(), ""

    async def serve(self, request: asyncio.StreamReader, answer: asyncio.StreamWriter) -> None:
        with contextlib.closing(answer), contextlib.suppress(OSError, asyncio.IncompleteReadError):
            path = (await request.readuntil(b"\r\n\r\n")).split()[1].decode()[1:]
            self.taken[path] += path not in self.refused
            status = b"503 Later" if path in self.refused else b"200 OK"
            answer.write(b"HTTP/1.1 %s\r\ncontent-length: 0\r\nconnection: close\r\n\r\n" % status)
            await request.read()


until = partial(wait.until, seconds=60, every=0.05, retry_on=(RPCError,))


class Crossing:
    """Four workflows with callbacks: one whose activity is paused, one that is paused, one that has ended and still owes its callback,
    and one that has been told of."""

    def __init__(self, name: str, target: Target) -> None:
        self.target = target
        self.all = self.held, self.paused, self.owing, self.told = [f"{kind}-{name}" for kind in ["held", "paused", "owing", "told"]]

    async def described(self, client: Client, id: str):
        request = api.DescribeWorkflowExecutionRequest(namespace="default", execution={"workflow_id": id})
        return await client.workflow_service.describe_workflow_execution(request, metadata=HERE)

    async def is_told(self, client: Client, id: str) -> bool:
        return [c.state for c in (await self.described(client, id)).callbacks] == [CallbackState.CALLBACK_STATE_SUCCEEDED]

    async def poll(self, client: Client, seconds: int):
        poll = api.PollActivityTaskQueueRequest(namespace="default", task_queue={"name": self.held})
        return await client.workflow_service.poll_activity_task_queue(poll, timeout=timedelta(seconds=seconds))

    async def begin(self, client: Client) -> None:
        service = client.workflow_service
        self.target.refused.add(self.owing)
        for id in self.all:
            await service.start_workflow_execution(api.StartWorkflowExecutionRequest(
                namespace="default", workflow_id=id, request_id=id, workflow_type={"name": "Chore" if id == self.held else "Waiter"},
                task_queue={"name": "crossing"}, completion_callbacks=[{"nexus": {"url": f"{self.target.url}/{id}"}}]), retry=True)
        token = (await self.poll(client, 30)).task_token
        await service.pause_activity(api.PauseActivityRequest(namespace="default", execution={"workflow_id": self.held}, id="chore"))
        await service.respond_activity_task_failed(api.RespondActivityTaskFailedRequest(
            namespace="default", task_token=token, failure={"message": "not now", "application_failure_info": {}}))
        await service.pause_workflow_execution(api.PauseWorkflowExecutionRequest(namespace="default", workflow_id=self.paused, request_id="p"))
        for id in [self.paused, self.owing, self.told]:
            await client.get_workflow_handle(id).signal(Waiter.finish)

    async def stands(self, client: Client) -> bool:
        """Whether the cluster has all four as they were left."""
        held, paused, owing = [await self.described(client, id) for id in [self.held, self.paused, self.owing]]
        history = await client.get_workflow_handle(self.paused).fetch_history(rpc_metadata=HERE)
        return (
            [(a.paused, a.attempt) for a in held.pending_activities] == [(True, 2)]
            and paused.workflow_execution_info.status == WorkflowExecutionStatus.WORKFLOW_EXECUTION_STATUS_PAUSED
            and any(event.HasField("workflow_execution_signaled_event_attributes") for event in history.events)
            and owing.workflow_execution_info.status == WorkflowExecutionStatus.WORKFLOW_EXECUTION_STATUS_COMPLETED
            and await self.is_told(client, self.told)
        )

    async def end(self, client: Client) -> None:
        service = client.workflow_service
        self.target.refused.clear()
        assert not (await self.poll(client, 4)).task_token, "a paused activity was handed out"
        assert await self.stands(client), "a pause has ended by itself"
        await service.unpause_activity(api.UnpauseActivityRequest(namespace="default", execution={"workflow_id": self.held}, id="chore"))
        task = await self.poll(client, 30)
        assert task.attempt == 2, task
        await service.respond_activity_task_completed(api.RespondActivityTaskCompletedRequest(namespace="default", task_token=task.task_token))
        await service.unpause_workflow_execution(api.UnpauseWorkflowExecutionRequest(namespace="default", workflow_id=self.paused, request_id="u"))
        await self.is_over(client)
        assert [self.target.taken[id] for id in self.all] == [1] * 4, self.target.taken

    async def is_over(self, client: Client) -> None:
        for id in self.all:
            await until(f"{id} was told of", lambda: self.is_told(client, id))


def working(client: Client) -> Worker:
    return Worker(client, task_queue="crossing", workflows=[Chore, Waiter], workflow_runner=UnsandboxedWorkflowRunner())


@contextlib.asynccontextmanager
async def up(meridian: str, folder: Path, *arguments: str):
    """Runs clusters, and yields their process ids."""
    clusters = meridian_up(meridian, folder / "data", folder / "up.log", PORT, "--settings", folder / "settings.yaml", *arguments)
    with contextlib.ExitStack() as stack:
        # The event loop must serve callbacks while the clusters start.
        yield await asyncio.to_thread(stack.enter_context, clusters)


async def drill(meridian: str, folder: Path, target: Target, pids: dict[str, int]) -> None:
    clients = {name: await Client.connect(address) for name, address in ADDRESS.items()}
    crossings = []
    for move, source, to, asked in [("switchover", "west", "east", "west"), ("failover", "east", "west", "west")]:
        crossings.append(crossing := Crossing(move, target))
        async with working(clients[source]):
            await crossing.begin(clients[source])
            await until(f"{to} has all of it", lambda: crossing.stands(clients[to]))
        if move == "failover":
            os.kill(pids[source], signal.SIGKILL)
        command = await asyncio.create_subprocess_exec(meridian, "namespace", move, "--to", to, "--address", ADDRESS[asked])
        assert await command.wait() == 0, f"the {move} has failed"
        async with working(clients[to]):
            await crossing.end(clients[to])
        print(f"pauses and callbacks have crossed the {move} to {to}")
    async with up(meridian, folder, "--only", "east"):
        for crossing in crossings:
            await crossing.is_over(clients["east"])
    # Callbacks come at least once: until east hears of the failover, it may call the one that it owed when it died.
    assert {id for id, calls in target.taken.items() if calls != 1} <= {crossings[-1].owing}, target.taken
    print("east is back, and agrees")


async def main() -> None:
    target = Target()
    async with await asyncio.start_server(target.serve, "127.0.0.1", 0) as server:
        target.url = f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}"
        with tempfile.TemporaryDirectory() as name:
            folder = Path(name)
            (folder / "settings.yaml").write_text(json.dumps({key: [{"value": value}] for key, value in SETTINGS.items()}))
            async with up(sys.argv[1], folder, "--processes") as pids:
                await drill(sys.argv[1], folder, target, pids)


if __name__ == "__main__":
    run_and_exit(lambda: asyncio.run(main()))
