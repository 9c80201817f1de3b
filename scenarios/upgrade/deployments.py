"""Rollouts of a Worker Deployment, which releases before 0.5.0 store in the namespace row."""

import asyncio
import contextlib
import uuid

from temporalio.api.common.v1 import WorkflowType
from temporalio.api.deployment.v1 import WorkerDeploymentOptions
from temporalio.api.enums.v1 import WorkerVersioningMode
from temporalio.api.taskqueue.v1 import TaskQueue
from temporalio.api.workflowservice import v1 as api
from temporalio.client import Client
from temporalio.service import RPCError

from scenarios.harness.client import NAMESPACE
from scenarios.harness.wait import until

NAME = "shop"
QUEUE = TaskQueue(name="versioned")


class Rollouts:
    """Does nothing if the old release has no Worker Versioning."""

    def __init__(self, old_format_level: int) -> None:
        self.is_supported = old_format_level >= 4
        self.builds: list[str] = []

    async def release(self, client: Client) -> None:
        """Checks the routing of the last release, and then makes a new version current."""
        if not self.is_supported:
            return
        if self.builds:
            await self.check_routing(client)
        build = f"v{len(self.builds)}"
        self.builds.append(build)
        poll = asyncio.create_task(self.poll(client))
        await self.check_versions(client)
        poll.cancel()
        request = api.SetWorkerDeploymentCurrentVersionRequest(namespace=NAMESPACE, deployment_name=NAME, build_id=build)
        await client.workflow_service.set_worker_deployment_current_version(request)
        await self.check_routing(client)

    async def poll(self, client: Client) -> api.PollWorkflowTaskQueueResponse:
        mode = WorkerVersioningMode.WORKER_VERSIONING_MODE_VERSIONED
        options = WorkerDeploymentOptions(deployment_name=NAME, build_id=self.builds[-1], worker_versioning_mode=mode)
        request = api.PollWorkflowTaskQueueRequest(namespace=NAMESPACE, task_queue=QUEUE, deployment_options=options)
        return await client.workflow_service.poll_workflow_task_queue(request, retry=True)

    async def check_versions(self, client: Client) -> None:
        """Waits until the client's own cluster has every version."""
        request = api.DescribeWorkerDeploymentRequest(namespace=NAMESPACE, deployment_name=NAME)

        async def has_all() -> bool:
            with contextlib.suppress(RPCError):
                response = await client.workflow_service.describe_worker_deployment(request, metadata={"xdc-redirection": "false"})
                summaries = response.worker_deployment_info.version_summaries
                return {summary.deployment_version.build_id for summary in summaries} == set(self.builds)
            return False

        if self.is_supported:
            await until(f"the deployment has the versions {self.builds}", has_all)

    async def check_routing(self, client: Client) -> None:
        """Expects that a worker of the last version gets a new workflow."""
        workflow_id = str(uuid.uuid4())
        start = api.StartWorkflowExecutionRequest(
            namespace=NAMESPACE, workflow_id=workflow_id, request_id=workflow_id, workflow_type=WorkflowType(name="Routed"), task_queue=QUEUE)
        await client.workflow_service.start_workflow_execution(start, retry=True)
        task = await self.poll(client)
        assert task.workflow_execution.workflow_id == workflow_id, f"{self.builds[-1]} did not get the workflow"
        await client.get_workflow_handle(workflow_id).terminate()
