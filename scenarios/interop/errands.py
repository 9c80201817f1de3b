"""What is begun in one cluster and ended in the other, across a planned move: an activity that a worker has, a completion callback,
a signal that is sent twice, a reset and a deletion."""

import asyncio
import contextlib
from collections import Counter
from datetime import timedelta

from scenarios.python import workflows as basic
from scenarios.interop.clusters import HERE, until
from scenarios.interop.journey import QUEUE, STAGE, Errand
from temporalio.api import workflowservice
from temporalio.api.enums.v1 import CallbackState, IndexedValueType
from temporalio.api.operatorservice.v1 import AddSearchAttributesRequest
from temporalio.client import Client

api = workflowservice.v1


class Target:
    """Takes callbacks, and counts them by their path."""

    def __init__(self) -> None:
        self.called, self.url = Counter(), ""

    async def listen(self) -> asyncio.Server:
        server = await asyncio.start_server(self.serve, "127.0.0.1", 0)
        self.url = f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}"
        return server

    async def serve(self, request: asyncio.StreamReader, answer: asyncio.StreamWriter) -> None:
        with contextlib.closing(answer):
            head = await request.readuntil(b"\r\n\r\n")
            self.called[head.split()[1].decode()[1:]] += 1
            answer.write(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\nconnection: close\r\n\r\n")
            await request.read()


async def add_stage(client: Client) -> None:
    """Adds the search attribute of journeys, and waits until it counts."""
    async def counts() -> bool:
        await client.operator_service.add_search_attributes(AddSearchAttributesRequest(
            namespace=client.namespace, search_attributes={STAGE.name: IndexedValueType.INDEXED_VALUE_TYPE_INT}))
        return not (await client.count_workflows(f"{STAGE.name} > 0")).count

    await until("the search attribute", counts, every=0.5)


async def take(client: Client, id: str) -> bytes:
    """Starts an errand and takes its activity; the token."""
    await client.start_workflow(Errand.run, id=id, task_queue=QUEUE)
    poll = api.PollActivityTaskQueueRequest(namespace=client.namespace, task_queue={"name": id})

    async def token() -> bytes:
        task = await client.workflow_service.poll_activity_task_queue(poll, timeout=timedelta(seconds=30))
        if not task.task_token:
            # A busy Temporal Server may note the start too late to answer the poll. This is refused where no attempt has begun.
            await client.get_async_activity_handle(workflow_id=id, run_id=None, activity_id="1").fail(RuntimeError("nobody got it"))
        return task.task_token

    return await until(f"the activity of {id}", token, seconds=120)


async def complete(client: Client, id: str, token: bytes) -> None:
    """Completes that activity in this very cluster, and waits for the errand's end."""
    await client.workflow_service.respond_activity_task_completed(
        api.RespondActivityTaskCompletedRequest(namespace=client.namespace, task_token=token), metadata=HERE, retry=True)
    await client.get_workflow_handle(id).result()


class Errands:
    def __init__(self, name: str, target: Target) -> None:
        self.target, self.token = target, b""
        self.activity, self.told, self.open, self.reset, self.deleted = (
            f"{kind}-{name}" for kind in ["activity", "told", "open", "reset", "deleted"])

    async def begin(self, client: Client) -> None:
        service, namespace = client.workflow_service, client.namespace
        self.token = await take(client, self.activity)
        for id in [self.told, self.open]:
            await service.start_workflow_execution(api.StartWorkflowExecutionRequest(
                namespace=namespace, workflow_id=id, request_id=id, workflow_type={"name": "Basket"}, task_queue={"name": QUEUE},
                completion_callbacks=[{"nexus": {"url": f"{self.target.url}/{id}"}}]), retry=True)
        await self.signal(client)
        await self.finish(client, self.told)
        for id in [self.reset, self.deleted]:
            await client.execute_workflow(basic.Hello.run, id, id=id, task_queue=QUEUE)

    async def end(self, client: Client) -> int:
        """How often the signal counted that was sent twice."""
        service, namespace = client.workflow_service, client.namespace
        await complete(client, self.activity, self.token)
        await self.signal(client)
        await service.reset_workflow_execution(api.ResetWorkflowExecutionRequest(
            namespace=namespace, workflow_execution={"workflow_id": self.reset}, request_id=self.reset,
            workflow_task_finish_event_id=4), retry=True)
        await client.get_workflow_handle(self.reset).result()
        return len(await self.finish(client, self.open))

    async def delete(self, client: Client, other: Client) -> None:
        async def is_listed(times: int) -> bool:
            counts = [await each.count_workflows(f"WorkflowId = '{self.deleted}'", rpc_metadata=HERE) for each in [client, other]]
            return all(each.count == times for each in counts)

        await until("both clusters to list what is to be deleted", lambda: is_listed(1), every=0.5)
        request = api.DeleteWorkflowExecutionRequest(namespace=client.namespace, workflow_execution={"workflow_id": self.deleted})
        await client.workflow_service.delete_workflow_execution(request, retry=True)
        await until("the deletion to reach both clusters", lambda: is_listed(0), seconds=120, every=0.5)

    async def signal(self, client: Client) -> None:
        await client.workflow_service.signal_workflow_execution(api.SignalWorkflowExecutionRequest(
            namespace=client.namespace, workflow_execution={"workflow_id": self.open}, signal_name="add", request_id="twice",
            input={"payloads": await client.data_converter.encode(["twice"])}), retry=True)

    async def finish(self, client: Client, id: str) -> list[str]:
        handle = client.get_workflow_handle(id)
        await handle.signal(basic.Basket.finish)
        content = await handle.result()

        async def is_told() -> bool:
            states = [callback.state for callback in (await handle.describe()).raw_description.callbacks]
            return states == [CallbackState.CALLBACK_STATE_SUCCEEDED]

        await until(f"the callback of {id}", is_told)
        return content
