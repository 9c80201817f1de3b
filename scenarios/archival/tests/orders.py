"""Workflows for the tests of backups and rehearsals, and the commands that those tests share."""

import asyncio
from datetime import UTC, datetime, timedelta

from temporalio import activity, workflow
from temporalio.client import Client
from temporalio.service import RPCError
from temporalio.worker import UnsandboxedWorkflowRunner, Worker

from scenarios.harness.wait import until

QUEUE = "orders"
# The namespace of every activity that has run.
activity_namespaces = []


@activity.defn
async def price(item):
    activity_namespaces.append(activity.info().workflow_namespace)
    return 10 * item


@workflow.defn
class Shipment:
    """Waits for its parent's signal."""

    def __init__(self):
        self.address = None

    @workflow.signal
    def ship(self, address):
        self.address = address

    @workflow.run
    async def run(self):
        await workflow.wait_condition(lambda: self.address)
        await workflow.sleep(0.1)
        return self.address


@workflow.defn
class Order:
    """Prices each item in an activity. At the checkout, it signals its child and returns the total."""

    def __init__(self):
        self.items, self.is_checked_out = [], False

    @workflow.signal
    def add(self, item):
        self.items.append(item)

    @workflow.signal
    def check_out(self):
        self.is_checked_out = True

    @workflow.run
    async def run(self):
        own_id, total = workflow.info().workflow_id, 0
        shipment = await workflow.start_child_workflow(Shipment.run, id=f"{own_id}-shipment")
        while True:
            await workflow.wait_condition(lambda: self.items or self.is_checked_out)
            if not self.items:
                break
            total += await workflow.execute_activity(price, self.items.pop(0), start_to_close_timeout=timedelta(seconds=30))
        await shipment.signal(Shipment.ship, own_id)
        return [total, await shipment]


def worker(client, workflows=(Order, Shipment), **options):
    runner = UnsandboxedWorkflowRunner()
    return Worker(client, task_queue=QUEUE, workflows=workflows, activities=[price], workflow_runner=runner, **options)


async def connect(cluster, namespace):
    return await Client.connect(cluster.address, namespace=namespace)


async def start_order(client, order_id):
    """Retries while the namespace is new."""
    return await until("the order starts", lambda: client.start_workflow(Order.run, id=order_id, task_queue=QUEUE), retry_on=(RPCError,))


async def events_of(client, workflow_id):
    return list((await client.get_workflow_handle(workflow_id).fetch_history()).events)


def now():
    return datetime.now(UTC)


def time_of(event):
    return event.event_time.ToDatetime(UTC)


def flag(time):
    return time.isoformat().replace("+00:00", "Z")


async def until_restorable(cluster, uri, time):
    """Waits until the backup reaches `time`, and returns the dry run of that restore."""
    line = f"namespace restore --from {uri} --at {flag(time)} --dry-run"
    await asyncio.sleep(2)
    await cluster.retry_cli(line)
    return await cluster.cli(line)
