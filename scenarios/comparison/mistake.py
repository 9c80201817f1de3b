"""Makes the mistake whose undoing the benchmark of backups measures."""

import asyncio

from temporalio import workflow
from temporalio.api.common.v1 import WorkflowExecution
from temporalio.api.workflowservice.v1 import DeleteWorkflowExecutionRequest
from temporalio.client import Client
from temporalio.worker import UnsandboxedWorkflowRunner, Worker

from scenarios.harness.cluster import Cluster
from scenarios.harness.wait import until

PARENTS = 200
QUEUE = "mistake"


@workflow.defn
class Child:
    @workflow.run
    async def run(self) -> None:
        await workflow.wait_condition(lambda: False)


@workflow.defn
class Parent:
    @workflow.run
    async def run(self) -> None:
        await workflow.execute_child_workflow(Child.run, id=f"{workflow.info().workflow_id}-child")


async def until_counted(client: Client, condition: str, count: int) -> None:
    async def has_count() -> bool:
        return (await client.count_workflows(f"TaskQueue = '{QUEUE}' AND {condition}")).count == count

    await until(f"{count} runs have {condition}", has_count)


async def start_parents(cluster: Cluster) -> None:
    client = await Client.connect(cluster.address, namespace="orders")
    async with Worker(client, task_queue=QUEUE, workflows=[Parent, Child], workflow_runner=UnsandboxedWorkflowRunner()):
        for number in range(PARENTS):
            await client.start_workflow(Parent.run, id=f"parent-{number}", task_queue=QUEUE)
        await until_counted(client, "ExecutionStatus = 'Running'", 2 * PARENTS)
        # The children's first tasks.
        await asyncio.sleep(3)


async def terminate_and_delete(cluster: Cluster) -> None:
    """Returns once the children are terminated, and every second parent is gone."""
    client = await Client.connect(cluster.address, namespace="orders")
    for number in range(PARENTS):
        await client.get_workflow_handle(f"parent-{number}").terminate()
    for number in range(0, PARENTS, 2):
        execution = WorkflowExecution(workflow_id=f"parent-{number}")
        await client.workflow_service.delete_workflow_execution(DeleteWorkflowExecutionRequest(namespace="orders", workflow_execution=execution))
    await until_counted(client, "ExecutionStatus = 'Running'", 0)
    await until_counted(client, "ExecutionStatus = 'Terminated'", PARENTS + PARENTS // 2)
