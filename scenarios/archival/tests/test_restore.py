"""Under load, all workflows are terminated and the namespace is deleted. Another cluster, on another store,
restores the moment before from MinIO."""

import asyncio
import contextlib
import itertools
from datetime import timedelta

from temporalio.client import (
    Schedule,
    ScheduleActionStartWorkflow,
    ScheduleIntervalSpec,
    ScheduleSpec,
)
from temporalio.service import RPCError

from scenarios.archival.tests import orders, runs
from scenarios.archival.tests.orders import Order
from scenarios.archival.tests.rig import BUCKET
from scenarios.harness.postgres import postgres_server
from scenarios.harness.wait import until

URI = f"s3://{BUCKET}/backups/orders"
ORDERS = [f"order-{n}" for n in range(12)]
WORKFLOWS = ORDERS + [f"{order}-shipment" for order in ORDERS]


async def run(rig):
    await rig.start_minio()
    postgres = rig.stack.enter_context(postgres_server(rig.folder, rig.port + 52))
    west = await rig.start_meridian("west")
    await west.cli("namespace register -n orders")
    await runs.temporal(west, "orders", "operator", "search-attribute", "create", "--name", "Customer", "--type", "Keyword")
    await west.retry_cli(f"namespace backup enable -n orders --to {URI}")
    moment, acknowledged, histories = await make_mistake(west)

    east = rig.cluster("east", datastore=postgres.create("east"))
    east.configure({"clusterMetadata": {"masterClusterName": "east"}})
    await east.schema("setup")
    await east.start()
    preview = await orders.until_restorable(east, URI, moment)
    west.kill()
    assert (preview["open_runs"], preview["schedules"]) == (len(WORKFLOWS) + 1, 1), preview
    assert preview["later_closed_runs"] >= len(ORDERS), preview
    restored = await east.cli(f"namespace restore --from {URI} --at {orders.flag(moment)} --as restored")
    assert (restored["state"], restored["incomplete_runs"]) == ("paused", 0), restored

    client = await orders.connect(east, "restored")
    async with orders.worker(client):
        items = {}
        for workflow_id in WORKFLOWS:
            copy = await orders.events_of(client, workflow_id)
            check_history(copy, histories[workflow_id], moment)
            items[workflow_id] = added_items(copy)
            assert {item for item, at in acknowledged.get(workflow_id, {}).items() if at < moment} <= set(items[workflow_id])
        await asyncio.sleep(2)
        assert "restored" not in orders.activity_namespaces, "a paused namespace dispatches nothing"
        await east.cli("namespace resume -n restored")
        for order in ORDERS:
            handle = client.get_workflow_handle(order)
            await handle.signal(Order.check_out)
            assert await asyncio.wait_for(handle.result(), 120) == [10 * sum(items[order]), order]
    assert (await client.get_schedule_handle("nightly").describe()).schedule.spec.intervals[0].every == timedelta(days=300)
    assert "Customer" in await runs.temporal(east, "restored", "operator", "search-attribute", "list")

    async def lists_all():
        return (await client.count_workflows("ExecutionStatus = 'Completed'")).count == len(WORKFLOWS)

    await until("the list has the completed workflows", lists_all)
    refused = await east.run_cli(f"namespace restore --from {URI} --as restored")
    assert refused.returncode != 0 and "never overwrites" in refused.stderr + refused.stdout, refused


async def make_mistake(cluster):
    """Returns the moment before the mistake, when each item was acknowledged, and the final histories."""
    client = await orders.connect(cluster, "orders")
    acknowledged = {order: {} for order in ORDERS}

    async def add_items(order):
        with contextlib.suppress(RPCError):
            for item in itertools.count(1):
                await client.get_workflow_handle(order).signal(Order.add, item)
                acknowledged[order][item] = orders.now()
                await asyncio.sleep(0.5)

    async def has_load():
        return all(len(items) >= 10 for items in acknowledged.values())

    async with orders.worker(client):
        for order in ORDERS:
            await orders.start_order(client, order)
        action = ScheduleActionStartWorkflow(Order.run, id="nightly-order", task_queue=orders.QUEUE)
        await client.create_schedule("nightly", Schedule(action, ScheduleSpec(intervals=[ScheduleIntervalSpec(timedelta(days=300))])))
        await orders.until_restorable(cluster, URI, orders.now() + timedelta(seconds=6))
        load = asyncio.gather(*(add_items(order) for order in ORDERS))
        await until("every order has items", has_load)
        moment = orders.now()
        await asyncio.gather(*(client.get_workflow_handle(order).terminate() for order in ORDERS))
        histories = {workflow_id: await orders.events_of(client, workflow_id) for workflow_id in WORKFLOWS}
        await runs.temporal(cluster, "orders", "operator", "namespace", "delete", "--yes")
        await load
    return moment, acknowledged, histories


def check_history(copy, original, moment):
    """The events of a task's start are written with its result, so they can be missing at the end."""
    copied, expected = ([*itertools.takewhile(lambda e: orders.time_of(e) <= moment, events)] for events in (copy, original))
    assert [comparable(event) for event in copied] == [comparable(event) for event in expected[: len(copied)]]
    rest = {event.WhichOneof("attributes") for event in expected[len(copied) :]}
    assert rest <= {"activity_task_started_event_attributes", "workflow_task_started_event_attributes"}, rest
    assert not any(event.HasField("workflow_execution_terminated_event_attributes") for event in copy)


def comparable(event):
    """Leaves out what names the namespace or the cluster."""
    attributes = type(event).FromString(event.SerializeToString())
    attributes = getattr(attributes, event.WhichOneof("attributes"))
    for field in attributes.DESCRIPTOR.fields:
        if "namespace" in field.name or field.name.endswith("_version") and field.message_type is None:
            attributes.ClearField(field.name)
    return event.event_id, event.event_time, attributes


def added_items(events):
    signals = [event.workflow_execution_signaled_event_attributes for event in events]
    return [int(signal.input.payloads[0].data) for signal in signals if signal.signal_name == "add"]
