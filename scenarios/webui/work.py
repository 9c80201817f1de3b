"""Fills a server with what its pages have to show, and keeps workers running meanwhile."""

import asyncio
import threading
from datetime import UTC, datetime, timedelta
from functools import partial

from temporalio.api.enums.v1 import IndexedValueType
from temporalio.api.operatorservice.v1 import AddSearchAttributesRequest
from temporalio.api.replication.v1 import ClusterReplicationConfig
from temporalio.api.workflowservice.v1 import DescribeNamespaceRequest, RegisterNamespaceRequest
from temporalio.client import (
    Client,
    Schedule,
    ScheduleActionStartWorkflow,
    ScheduleIntervalSpec,
    ScheduleSpec,
    ScheduleState,
    WorkflowFailureError,
)
from temporalio.common import SearchAttributePair, TypedSearchAttributes
from temporalio.runtime import Runtime, TelemetryConfig
from temporalio.service import RPCError
from temporalio.worker import Worker

from scenarios.harness import wait
from scenarios.webui import orders as o
from scenarios.python import workflows as w

QUEUE = "orders"


until = partial(wait.until, seconds=20, every=0.05)


class Work:
    """An event loop of its own for clients and workers, since the browser's driver blocks."""

    def __init__(self, address: str):
        self.address = address
        self.loop = asyncio.new_event_loop()
        threading.Thread(target=self.loop.run_forever, daemon=True).start()
        self.ids: dict[str, tuple[str, str]] = {}
        self.call(self._start())

    def call(self, coroutine, seconds: float = 60.0):
        return asyncio.run_coroutine_threadsafe(coroutine, self.loop).result(seconds)

    def query(self, name: str, query) -> object:
        return self.call(self.client.get_workflow_handle(self.ids[name][0]).query(query))

    def describe(self, workflow_id: str):
        return self.call(self.client.get_workflow_handle(workflow_id).describe())

    def result(self, workflow_id: str):
        return self.call(self.client.get_workflow_handle(workflow_id).result())

    async def _start(self):
        runtime = Runtime(telemetry=TelemetryConfig(), worker_heartbeat_interval=timedelta(seconds=1))
        self.client = await Client.connect(self.address, runtime=runtime, identity="clerk@shop")
        self.worker = Worker(
            self.client,
            task_queue=QUEUE,
            workflows=w.ALL_WORKFLOWS + o.ALL_WORKFLOWS,
            activities=w.ALL_ACTIVITIES + o.ALL_ACTIVITIES,
        )
        asyncio.get_running_loop().create_task(self.worker.run())

    def fill(self):
        self.call(self._fill())

    async def _fill(self):
        request = DescribeNamespaceRequest(namespace=self.client.namespace)
        described = await self.client.workflow_service.describe_namespace(request)
        self.clusters = [cluster.cluster_name for cluster in described.replication_config.clusters]
        await self._namespaces()
        await self._search_attributes()
        await asyncio.gather(self._orders(), self._endings(), self._schedules())

    async def _namespaces(self):
        is_replicated = len(self.clusters) > 1
        for name, is_global in [("warehouse", False), ("worldwide", is_replicated)]:
            request = RegisterNamespaceRequest(
                namespace=name, description=f"the {name}", owner_email="owner@shop", is_global_namespace=is_global
            )
            request.workflow_execution_retention_period.FromTimedelta(timedelta(days=3))
            if is_global:
                request.clusters.extend(ClusterReplicationConfig(cluster_name=c) for c in self.clusters)
                request.active_cluster_name = self.clusters[0]
            await self.client.workflow_service.register_namespace(request)

    async def _search_attributes(self):
        kinds = {
            o.CUSTOMER.name: IndexedValueType.INDEXED_VALUE_TYPE_KEYWORD,
            o.ITEMS.name: IndexedValueType.INDEXED_VALUE_TYPE_INT,
        }
        await self.client.operator_service.add_search_attributes(
            AddSearchAttributesRequest(namespace=self.client.namespace, search_attributes=kinds)
        )

    async def start(self, name: str, workflow, *args, **options):
        """Starts a workflow under the id `name`; options are those of the SDK."""

        async def known():
            try:
                return await self.client.start_workflow(workflow, args=args, id=name, task_queue=QUEUE, **options)
            except RPCError as error:
                # New search attributes are known everywhere only a moment later.
                if "search attribute" not in str(error):
                    raise

        handle = await until("the search attributes", known)
        self.ids[name] = (name, handle.first_execution_run_id)
        return handle

    async def _orders(self):
        order = await self.start(
            "order-1",
            o.Order.run,
            ["lamp", "table"],
            memo={"channel": "phone"},
            search_attributes=TypedSearchAttributes([SearchAttributePair(o.CUSTOMER, "Ada")]),
            static_summary="Ada's lamp and table",
            static_details="Asked for delivery **before noon**",
        )
        payment = await self.start("payment-1", o.Payment.run, "Ada")

        async def shipped():
            return await order.query(o.Order.is_shipped)

        await until("the shipment", shipped)
        await order.signal(o.Order.note, "call first")
        assert await order.execute_update(o.Order.add_note, "third floor") == 2

        async def retried():
            pending = (await payment.describe()).raw_description.pending_activities
            return pending and pending[0].attempt > 1 and pending[0].HasField("last_failure")

        await until("the second attempt", retried)

    async def _endings(self):
        completed = await self.start("completed", w.Hello.run, "Web UI")
        failed = await self.start("failed", w.Fails.run)
        timed_out = await self.start("timed-out", w.Sleeper.run, 60.0, run_timeout=timedelta(seconds=1))
        cancelled = await self.start("cancelled", w.CleansUp.run)
        terminated = await self.start("terminated", w.Sleeper.run, 60.0)
        countdown = await self.start("continued", w.Countdown.run, 2)
        parent = await self.start("parent", w.Parent.run, "abandon")
        for name in ["to-cancel", "to-terminate", "to-signal", "batch-1", "batch-2"]:
            await self.start(name, w.Basket.run)
        await cancelled.cancel()
        await terminated.terminate("too late", reason="no longer wanted")
        for handle in [completed, failed, timed_out, cancelled, terminated, countdown, parent]:
            try:
                await handle.result()
            except WorkflowFailureError:
                pass

    async def _schedules(self):
        for name, paused, seconds in [("every-hour", False, 3600), ("paused", True, 60)]:
            await self.client.create_schedule(
                name,
                Schedule(
                    action=ScheduleActionStartWorkflow(w.Hello.run, name, id=f"by-{name}", task_queue=QUEUE),
                    spec=ScheduleSpec(
                        intervals=[ScheduleIntervalSpec(every=timedelta(seconds=seconds))],
                        # The cases count the runs, so no scheduled time may fall within the test.
                        start_at=datetime.now(UTC) + timedelta(days=1),
                    ),
                    state=ScheduleState(paused=paused, note="holidays" if paused else "fills the shelves"),
                ),
                trigger_immediately=not paused,
            )
