"""Restores of workflows that were paused, canceled or erased, or whose relatives have seen the mistake. One cluster."""

import asyncio
import json
from datetime import timedelta

from temporalio import workflow
from temporalio.api.common.v1 import WorkflowExecution
from temporalio.api.workflowservice import v1 as api
from temporalio.client import WorkflowExecutionStatus as Status
from temporalio.client import WorkflowFailureError
from temporalio.service import RPCError
from temporalio.worker import UnsandboxedWorkflowRunner, Worker

from scenarios.archival.tests import orders, runs
from scenarios.archival.tests.orders import QUEUE, Order, Shipment
from scenarios.harness.wait import until


@workflow.defn
class Waiter:
    """Fails if its child does."""

    @workflow.run
    async def run(self):
        return await workflow.execute_child_workflow(Shipment.run, id=f"{workflow.info().workflow_id}-shipment")


@workflow.defn
class Priced:
    @workflow.run
    async def run(self):
        return await workflow.execute_activity(orders.price, 1, activity_id="price", start_to_close_timeout=timedelta(seconds=30))


WORKFLOWS = [Order, Shipment, Waiter, Priced]


async def run(rig):
    uri = f"file://{rig.folder}/backups"
    west = rig.cluster("west")
    west.write_settings({"frontend.WorkflowPauseEnabled": True})
    await west.schema("setup")
    await west.start()
    await west.cli("namespace register -n orders")
    await west.retry_cli(f"namespace backup enable -n orders --to {uri}")
    await west.retry_cli(f"namespace restore --from {uri} --dry-run")
    client = await orders.connect(west, "orders")
    await start_workflows(west, client)
    moment = orders.now()
    # The backup then has a round in which nothing has changed since that time.
    await orders.until_restorable(west, uri, moment)
    async with orders.worker(client, WORKFLOWS):
        await copies(west, client, uri, moment)
        await in_place(west, client, moment, rig.folder)


async def start_workflows(cluster, client):
    runner = UnsandboxedWorkflowRunner()
    async with Worker(client, task_queue=QUEUE, workflows=WORKFLOWS, workflow_runner=runner, no_remote_activities=True):
        for kind, workflow_id in [(Priced, "held"), (Order, "canceled"), (Order, "paused"), (Waiter, "saw"), (Waiter, "erased")]:
            await client.start_workflow(kind.run, id=workflow_id, task_queue=QUEUE)

        async def are_waiting():
            ids = ["held", *(name + suffix for name in ("canceled", "paused", "saw", "erased") for suffix in ("", "-shipment"))]
            described = [(await client.get_workflow_handle(workflow_id).describe()).raw_description for workflow_id in ids]
            return all(it.workflow_execution_info.history_length > 3 and not it.HasField("pending_workflow_task") for it in described)

        await until("the workflows wait", are_waiting, retry_on=(RPCError,))
    await runs.temporal(cluster, "orders", "activity", "pause", "--workflow-id", "held", "--activity-id", "price")
    pause = api.PauseWorkflowExecutionRequest(namespace="orders", workflow_id="paused", request_id="pause")
    await client.workflow_service.pause_workflow_execution(pause)


async def status_of(client, workflow_id):
    return (await client.get_workflow_handle(workflow_id).describe()).raw_description.workflow_execution_info.status


async def is_activity_paused(client):
    [pending] = (await client.get_workflow_handle("held").describe()).raw_description.pending_activities
    return pending.paused


async def copies(cluster, client, uri, moment):
    await client.get_workflow_handle("erased-shipment").signal(Shipment.ship, "home")
    await client.get_workflow_handle("erased").result()
    await runs.delete(client, WorkflowExecution(workflow_id="erased-shipment"))
    await cluster.cli(f"namespace backup erase --from {uri} --workflow-id erased-shipment")
    line = f"namespace restore --from {uri} --at {orders.flag(moment)}"

    listed = {it["workflow_id"]: it for it in (await cluster.cli(f"{line} --dry-run"))["runs"]}
    assert set(listed) == {"held", "erased"}, listed
    assert listed["held"]["activities"] == [{"activity_id": "price", "activity_type": "price", "has_finished": False}], listed
    assert listed["erased"]["has_closed_since"] and [link["kind"] for link in listed["erased"]["links"]] == ["missing_child"], listed
    refused = await cluster.run_cli(f"{line} --as shared --keep-callers")
    assert refused.returncode == 1 and "still exists" in refused.stdout + refused.stderr, refused

    await cluster.cli(f"{line} --as copy")
    copy = await runs.connect(cluster, "copy")
    await runs.temporal(cluster, "copy", "workflow", "terminate", "--query", "WorkflowId = 'saw'", "--reason", "duplicate", "--yes")

    async def is_child_terminated():
        return await status_of(copy, "saw-shipment") == Status.TERMINATED

    await until("the batch job ends a parent and its child in the paused copy", is_child_terminated)
    await runs.delete(copy, WorkflowExecution(workflow_id="saw"))
    async with orders.worker(copy, WORKFLOWS):
        await cluster.cli("namespace resume -n copy")
        failure = await asyncio.wait_for(asyncio.gather(copy.get_workflow_handle("erased").result(), return_exceptions=True), 60)
        assert isinstance(failure[0], WorkflowFailureError), failure
        assert await runs.is_gone(copy, WorkflowExecution(workflow_id="erased-shipment"))
        assert await is_activity_paused(copy) and orders.activity_namespaces == []


async def restore(cluster, moment, options):
    result = await cluster.run_cli(f"namespace restore --into orders --at {orders.flag(moment)} {options}")
    return result.returncode, {it["workflow_id"]: it for it in json.loads(result.stdout)["workflows"]}


async def in_place(cluster, client, moment, folder):
    handle = client.get_workflow_handle
    await handle("canceled").cancel()
    for workflow_id in ("held", "paused", "saw-shipment"):
        await handle(workflow_id).terminate()

    async def have_ended():
        ids = ("canceled", "canceled-shipment", "saw", "paused-shipment")
        return [await status_of(client, it) for it in ids] == [Status.CANCELED, Status.TERMINATED, Status.FAILED, Status.TERMINATED]

    await until("the mistakes have had their effects", have_ended)

    code, found = await restore(cluster, moment, "--query WorkflowType='Shipment'")
    assert code == 3 and found["saw-shipment"]["outcome"] == "restored", found
    assert "its parent saw has seen it end" in found["saw-shipment"]["notes"][0], found
    assert found["paused-shipment"]["outcome"] == "finished" and await status_of(client, "saw") == Status.FAILED, found

    (folder / "ids.txt").write_text("canceled\r\n\r\nheld\r\n")
    code, found = await restore(cluster, moment, f"--workflow-id-file {folder}/ids.txt -w paused")
    assert code == 0 and len(found) == 5 and {it["outcome"] for it in found.values()} == {"restored"}, found
    assert await is_activity_paused(client) and orders.activity_namespaces == []
    await runs.temporal(cluster, "orders", "activity", "unpause", "--workflow-id", "held", "--activity-id", "price")
    assert await asyncio.wait_for(handle("held").result(), 60) == 10

    assert await status_of(client, "paused") not in (Status.RUNNING, Status.TERMINATED)
    unpause = api.UnpauseWorkflowExecutionRequest(namespace="orders", workflow_id="paused", request_id="unpause")
    await client.workflow_service.unpause_workflow_execution(unpause)
    for order in ("canceled", "paused"):
        await handle(order).signal(Order.check_out)
        assert await asyncio.wait_for(handle(order).result(), 60) == [0, order]
