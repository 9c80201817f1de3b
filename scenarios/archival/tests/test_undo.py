"""On an armed pair under load, 200 orders with children are terminated, and half of them deleted. Two commands bring them back.

OTHER_RUNS in the environment is the number of further open runs.
"""

import asyncio
import itertools
import json
import os
from collections import Counter
from datetime import timedelta

from temporalio import activity, workflow
from temporalio.api.common.v1 import WorkflowExecution
from temporalio.client import WorkflowExecutionStatus
from temporalio.worker import UnsandboxedWorkflowRunner, Worker

from scenarios.archival.tests import orders, runs
from scenarios.archival.tests.orders import QUEUE, Shipment
from scenarios.harness.pair import Pair
from scenarios.harness.wait import until
from scenarios.harness.witness import Witness

ORDERS = [f"order-{n}" for n in range(200)]
SHIPMENTS = [f"{order}-shipment" for order in ORDERS]
OTHER_RUNS = int(os.environ.get("OTHER_RUNS", "1000"))
STARTS_AT_ONCE = 5_000
charges = Counter()


@activity.defn
async def charge(name):
    charges[name] += 1
    return name


@workflow.defn
class Order:
    """Charges each item, and then ships through its child."""

    def __init__(self):
        self.items, self.charged = [], []

    @workflow.signal
    def add(self, item):
        self.items.append(item)

    @workflow.query
    def charged_items(self):
        return self.charged

    @workflow.run
    async def run(self):
        own_id = workflow.info().workflow_id
        shipment = await workflow.start_child_workflow(Shipment.run, id=f"{own_id}-shipment")
        while "last" not in self.charged:
            await workflow.wait_condition(lambda: self.items)
            item = self.items.pop(0)
            await workflow.execute_activity(charge, f"{own_id}/{item}", start_to_close_timeout=timedelta(seconds=30))
            self.charged.append(item)
        await shipment.signal(Shipment.ship, own_id)
        return [self.charged, await shipment]


def worker(client):
    return Worker(client, task_queue=QUEUE, workflows=[Order, Shipment], activities=[charge], workflow_runner=UnsandboxedWorkflowRunner())


async def run(rig):
    pair = await start_armed_pair(rig)
    west, east = pair.active, pair.standby
    await west.retry_cli(f"namespace backup enable -n orders --to file://{rig.folder}/backups")
    for started in range(0, OTHER_RUNS, STARTS_AT_ONCE):
        count = min(STARTS_AT_ONCE, OTHER_RUNS - started)
        await west.cli(f"bench -n orders --warmup 0s --verify-every 0 --workload sleepers --duration 100s --workflows {count}")
    await west.retry_cli(f"namespace restore --from file://{rig.folder}/backups --dry-run")
    client = await orders.connect(west, "orders")
    async with worker(client):
        stop = asyncio.Event()
        load = asyncio.create_task(keep_ordering(client, stop))
        moment = await make_mistake(client)

        line = f"namespace restore --into orders --at {orders.flag(moment)} --terminated-or-deleted"
        expected = {"restored": len(ORDERS) + len(SHIPMENTS)}
        preview = await west.cli(f"{line} --dry-run")
        assert preview["counts"] == expected, preview["counts"]
        assert (await client.get_workflow_handle(ORDERS[1]).describe()).status == WorkflowExecutionStatus.TERMINATED
        restored = await west.cli(line)
        assert restored["workflows"] == preview["workflows"], restored["counts"]
        assert (await west.cli(line))["counts"] == {"already_restored": expected["restored"]}

        await finish(client, ORDERS[:100])
        stop.set()
        others = await load
    assert "restored: 400" in (await west.run_cli("audit list --what RestoreWorkflows")).stdout
    for cluster in pair:
        await cluster.retry_cli("auto status -n orders")
    west.kill()

    async def has_taken_over():
        [namespace] = json.loads((await east.run_cli("status -n orders")).stdout)["namespaces"]
        return namespace["active"] == east.name

    await until("east takes over", has_taken_over)
    client = await orders.connect(east, "orders")
    async with worker(client):
        await finish(client, ORDERS[100:])
    assert set(charges.values()) == {1} and len(charges) == 3 * len(ORDERS) + others, charges.most_common(3)
    print(f"{len(ORDERS)} orders were restored among {OTHER_RUNS} open runs, while {others} other orders finished")


async def start_armed_pair(rig):
    witness = Witness(rig.binary, rig.folder, rig.port + 53, "--no-tls --data witness.db")
    witness.start()
    rig.stack.callback(witness.kill)
    pair = Pair(rig.cluster("west"), rig.cluster("east"))
    for cluster in pair:
        cluster.write_settings({"system.witnessAddress": witness.address})
        await cluster.schema("setup")
    await pair.start()
    await pair.connect_clusters()
    await pair.register("orders", retry=True)
    await pair.active.retry_cli("namespace update -n orders --durability sync")
    await pair.active.retry_cli("auto enable -n orders")
    return pair


async def keep_ordering(client, stop):
    """Returns the number of orders. Any error or wrong result fails the test."""
    for count in itertools.count():
        if stop.is_set():
            return count
        handle = await client.start_workflow(Order.run, id=f"other-{count}", task_queue=QUEUE)
        await handle.signal(Order.add, "last")
        assert await handle.result() == [["last"], handle.id]


async def add_to_all(client, item):
    async def add(order):
        handle = client.get_workflow_handle(order)
        await handle.signal(Order.add, item)

        async def is_charged():
            return item in await handle.query(Order.charged_items)

        await until(f"{order} has charged {item}", is_charged, every=0.5)

    for start in range(0, len(ORDERS), 20):
        await asyncio.gather(*map(add, ORDERS[start : start + 20]))


async def make_mistake(client):
    """Returns a time before the mistake. Each order charges one more item between the two."""
    for order in ORDERS:
        await client.start_workflow(Order.run, id=order, task_queue=QUEUE)
    await add_to_all(client, "first")
    moment = orders.now()
    await add_to_all(client, "second")
    for order in ORDERS:
        await client.get_workflow_handle(order).terminate()

    async def are_children_terminated():
        return (await client.count_workflows("ExecutionStatus = 'Terminated'")).count == len(ORDERS) + len(SHIPMENTS)

    await until("the children are terminated", are_children_terminated)
    deleted = ORDERS[::2] + SHIPMENTS[::4]
    await asyncio.gather(*(runs.delete(client, WorkflowExecution(workflow_id=workflow_id)) for workflow_id in deleted))
    return moment


async def finish(client, order_ids):
    for order in order_ids:
        await client.get_workflow_handle(order).signal(Order.add, "last")
    for order in order_ids:
        result = await asyncio.wait_for(client.get_workflow_handle(order).result(), 120)
        assert result == [["first", "second", "last"], order], result
