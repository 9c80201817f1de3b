"""Nexus operations across a planned move, between namespaces that are active in different clusters, and at the standby's HTTP port."""

import asyncio
import contextlib
import json
import urllib.error
import urllib.request
import uuid

import nexusrpc
import nexusrpc.handler as handler
from scenarios.python import workflows as basic
from scenarios.interop.clusters import HERE, InteropCluster, until
from temporalio import nexus, workflow
from temporalio.api.enums.v1 import PendingNexusOperationState
from temporalio.api.operatorservice.v1 import CreateNexusEndpointRequest
from temporalio.client import Client
from temporalio.exceptions import CancelledError, NexusOperationError
from temporalio.service import RPCError, RPCStatusCode

# What the handlers of this process know, in whichever cluster they work: who is served by now, callback tokens, and cancellations.
SERVED: set[str] = set()
TOKENS: dict[str, str] = {}
CANCELED: set[str] = set()


class ByHand(handler.OperationHandler[str, str]):
    """Runs until somebody tells the caller over HTTP."""

    async def start(self, context: handler.StartOperationContext, name: str) -> handler.StartOperationResultAsync:
        TOKENS[name] = context.callback_headers.get("temporal-callback-token", "")
        return handler.StartOperationResultAsync(name)

    async def cancel(self, context: handler.CancelOperationContext, token: str) -> None:
        CANCELED.add(token)


@handler.service_handler(name="shop")
class Shop:
    @nexus.workflow_run_operation
    async def fill(self, context: nexus.WorkflowRunOperationContext, name: str) -> nexus.WorkflowHandle[list[str]]:
        return await context.start_workflow(basic.Basket.run, id=name)

    @handler.sync_operation
    async def serve(self, context: handler.StartOperationContext, name: str) -> str:
        if name not in SERVED:
            raise nexusrpc.HandlerError("not yet", type=nexusrpc.HandlerErrorType.UNAVAILABLE)
        return "served"

    @handler.operation_handler
    def by_hand(self) -> handler.OperationHandler[str, str]:
        return ByHand()


@workflow.defn
class Shopper:
    """Four operations at once, of which it cancels one when it is told to; returns their results."""

    def __init__(self) -> None:
        self.is_told = False

    @workflow.run
    async def run(self, endpoint: str, name: str) -> list:
        shop = workflow.create_nexus_client(service="shop", endpoint=endpoint)
        calls = [("fill", f"{name}-dropped"), ("fill", f"{name}-filled"), ("serve", name), ("by_hand", name)]
        dropped, *others = [asyncio.create_task(shop.execute_operation(*call)) for call in calls]
        await workflow.wait_condition(lambda: self.is_told)
        dropped.cancel()
        try:
            await dropped
        except NexusOperationError as error:
            return [isinstance(error.cause, CancelledError), *[await each for each in others]]
        return []

    @workflow.signal
    def drop(self) -> None:
        self.is_told = True


async def add_endpoint(client: Client, queue: str) -> None:
    """One that is called after the namespace. A Meridian may have it from another one by now."""
    target = {"worker": {"namespace": client.namespace, "task_queue": queue}}
    try:
        await client.operator_service.create_nexus_endpoint(CreateNexusEndpointRequest(spec={"name": client.namespace, "target": target}), retry=True)
    except RPCError as error:
        if error.status != RPCStatusCode.ALREADY_EXISTS:
            raise


async def post(to: InteropCluster, path: str, headers: dict[str, str], content: str, status: int) -> None:
    """Calls a cluster's HTTP port until it answers with this status."""
    def call() -> bool:
        request = urllib.request.Request(
            to.http_url + path, json.dumps(content).encode(), {"content-type": "application/json", "request-timeout": "8s"} | headers)
        try:
            with urllib.request.urlopen(request, context=to.http_tls) as answer:
                return answer.status == status
        except urllib.error.HTTPError as error:
            with contextlib.closing(error):
                raise RuntimeError(f"{error.code} {error.read().decode()}") from None

    await until(f"{to.name} to take {path}", lambda: asyncio.to_thread(call), every=0.5)


class Shopping:
    """One such workflow. `shop` is a client of the namespace that has its handlers."""

    def __init__(self, id: str, queue: str) -> None:
        # The handlers of all cells are in one process.
        self.id, self.name, self.queue = id, f"{id}-{uuid.uuid4().hex[:8]}", queue

    async def pending(self, client: Client) -> list:
        described = await client.get_workflow_handle(self.id).describe(rpc_metadata=HERE)
        return list(described.raw_description.pending_nexus_operations)

    async def begin(self, client: Client, endpoint: str) -> None:
        await client.start_workflow(Shopper.run, args=[endpoint, self.name], id=self.id, task_queue=self.queue)
        await self.is_under_way(client)

    async def is_under_way(self, client: Client, attempts: int = 1) -> None:
        """Waits until this very cluster shows three operations as started, and so many attempts at the fourth."""
        async def is_so() -> bool:
            pending = await self.pending(client)
            started = [each for each in pending if each.state == PendingNexusOperationState.PENDING_NEXUS_OPERATION_STATE_STARTED]
            return (len(pending), len(started)) == (4, 3) and all(each.attempt >= attempts for each in pending)

        await until(f"the operations of {self.id}", is_so)

    async def end(self, client: Client, shop: Client, standby: InteropCluster) -> None:
        """Ends each operation in its own way. What comes over HTTP goes to the cluster where the caller is not active."""
        SERVED.add(self.name)
        await client.get_workflow_handle(self.id).signal(Shopper.drop)
        await shop.get_workflow_handle(f"{self.name}-filled").signal(basic.Basket.finish)
        completion = {"temporal-callback-token": TOKENS[self.name], "nexus-operation-state": "succeeded"}
        await post(standby, f"/namespaces/{client.namespace}/nexus/callback", completion, "by hand", 200)
        results = await client.get_workflow_handle(self.id).result()
        if results != [True, [], "served", "by hand"]:
            raise RuntimeError(f"the operations of {self.id} end with {results}")

    async def call_standby(self, namespace: str, standby: InteropCluster) -> None:
        """Starts and cancels an operation without a workflow."""
        path, name = f"/namespaces/{namespace}/task-queues/{self.queue}/nexus-services/shop/by_hand", f"{self.name}-direct"
        await post(standby, path, {}, name, 201)
        await post(standby, f"{path}/cancel", {"nexus-operation-token": name}, "", 202)
        if name not in TOKENS or name not in CANCELED:
            raise RuntimeError("the handler was not called")
