"""Rehearsals in the standby: a build that cannot replay one workflow type fails, although preflight passes."""

import asyncio
import json

from temporalio import workflow
from temporalio.api.workflowservice.v1 import DescribeNamespaceRequest
from temporalio.service import RPCError

from scenarios.archival.tests import orders
from scenarios.archival.tests.orders import Order, Shipment
from scenarios.harness.pair import Pair
from scenarios.harness.wait import until

ORDERS = [f"order-{n}" for n in range(6)]
WORKFLOWS = ORDERS + [f"{order}-shipment" for order in ORDERS]


@workflow.defn(name="Order")
class ChangedOrder:
    @workflow.run
    async def run(self):
        await workflow.sleep(3600)


@workflow.defn
class Loop:
    @workflow.run
    async def run(self):
        await workflow.sleep(1.5)
        workflow.continue_as_new()


async def run(rig):
    uri = f"file://{rig.folder}/backups"
    west, east = await rig.start_meridian("west"), await rig.start_meridian("east")
    pair = Pair(west, east)
    await pair.connect_clusters()
    await pair.register("orders", retry=True)
    await west.retry_cli(f"namespace backup enable -n orders --to {uri}")
    client = await orders.connect(west, "orders")
    await start_orders(client)
    await orders.until_restorable(east, uri, orders.now())
    await west.retry_cli("preflight -n orders --to east")
    before = {workflow_id: await orders.events_of(client, workflow_id) for workflow_id in WORKFLOWS}
    orders.activity_namespaces.clear()

    code, report = await rehearse(east, "bad", [ChangedOrder, Shipment])
    assert (code, report["verdict"]) == (1, "failed"), report
    assert results(report) == {"Order": (0, len(ORDERS)), "Shipment": (len(ORDERS), 0)}, report
    assert "Nondeterminism" in report["groups"][0]["failures"][0]["message"], report
    await west.cli("preflight -n orders --to east")

    for name, options in [("good", ""), ("from-backup", f"--from {uri}")]:
        code, report = await rehearse(east, name, [Order, Shipment], options)
        assert (code, report["verdict"]) == (0, "passed"), report
        assert results(report) == {"Order": (len(ORDERS), 0), "Shipment": (len(ORDERS), 0)}, report

    result = await east.run_cli("drill rehearse -n orders --wait 2s")
    report = json.loads(result.stdout)
    assert result.returncode == 1 and report["task_queues_without_worker"] == [{"task_queue": orders.QUEUE, "runs": len(WORKFLOWS)}], result
    assert (await west.run_cli("drill rehearse -n orders")).returncode == 2, "the active cluster refuses"

    refused = await east.run_cli(f"namespace backup erase --from {uri} --workflow-id other")
    assert refused.returncode == 1 and "cluster west writes this backup" in refused.stdout + refused.stderr, refused

    assert orders.activity_namespaces == []
    assert before == {workflow_id: await orders.events_of(client, workflow_id) for workflow_id in WORKFLOWS}
    assert await copies(east) == []
    assert '"rehearsal"' in (await east.run_cli("audit list --what DeleteNamespace")).stdout

    killed = rig.processes.spawn("rehearse", [rig.binary, "drill", "rehearse", "-n", "orders", "--wait", "5s", "--address", east.address], {})
    await until("the rehearsal starts", lambda: copies(east))
    killed.kill()

    async def is_removed():
        return not await copies(east)

    await until("the server removes the abandoned copy", is_removed)

    # Each of these runs closes while it is being copied.
    async with orders.worker(client, [Loop, Order, Shipment]):
        for n in range(5):
            await client.start_workflow(Loop.run, id=f"loop-{n}", task_queue=orders.QUEUE)
        await asyncio.sleep(2)
        report = json.loads((await east.run_cli("drill rehearse -n orders --wait 1s")).stdout)
    assert sum(g["no_worker"] + g["skipped"] for g in report["groups"] if g["workflow_type"] == "Loop") == 5, report


async def copies(cluster):
    return json.loads((await cluster.run_cli("status")).stdout)["copies"]


async def start_orders(client):
    """Leaves each order with a completed activity, and a signal that will schedule another one."""
    orders.activity_namespaces.clear()
    async with orders.worker(client, max_cached_workflows=0):
        for order in ORDERS:
            await (await orders.start_order(client, order)).signal(Order.add, 1)

        async def are_idle():
            described = [await client.get_workflow_handle(workflow_id).describe() for workflow_id in WORKFLOWS]
            is_busy = any(d.raw_description.HasField("pending_workflow_task") or d.raw_description.pending_activities for d in described)
            return not is_busy and len(orders.activity_namespaces) >= len(ORDERS)

        await until("the orders wait", are_idle, retry_on=(RPCError,))
    for order in ORDERS:
        await client.get_workflow_handle(order).signal(Order.add, 2)


async def rehearse(cluster, name, workflows, options=""):
    command = asyncio.create_task(cluster.run_cli(f"drill rehearse -n orders --as {name} --wait 30s {options}"))
    client = await orders.connect(cluster, name)
    request = DescribeNamespaceRequest(namespace=name)
    await until("the copy exists", lambda: client.workflow_service.describe_namespace(request), retry_on=(RPCError,))
    worker = orders.worker(client, workflows)
    running = asyncio.create_task(worker.run())
    result = await command
    # The worker fails if it polls after the copy is removed.
    await asyncio.gather(worker.shutdown(), running, return_exceptions=True)
    return result.returncode, json.loads(result.stdout)


def results(report):
    return {group["workflow_type"]: (group["replayed"], group["failed"]) for group in report["groups"]}
