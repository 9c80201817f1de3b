"""Versioned workers whose workflows report the build that runs them, and the calls that manage their deployment."""

from collections.abc import Awaitable, Callable
from datetime import timedelta
from typing import Any

import temporalio.api.workflowservice.v1 as api
from temporalio import activity, workflow
from temporalio.client import Client
from temporalio.common import (
    VersioningBehavior,
    VersioningOverride,
    WorkerDeploymentVersion,
)
from temporalio.service import RPCError, RPCStatusCode
from temporalio.worker import UnsandboxedWorkflowRunner, Worker, WorkerDeploymentConfig

from scenarios.harness.wait import until

DEPLOYMENT, QUEUE = "shop", "versioned"
NOT_FORWARDED = {"xdc-redirection": "false"}


class Waiting:
    """Waits for a signal, and returns the build of an activity."""

    finished = False

    @workflow.signal
    def finish(self) -> None:
        self.finished = True

    @workflow.update
    async def build(self) -> str:
        version = workflow.info().get_current_deployment_version()
        return version.build_id if version else ""

    async def wait(self) -> str:
        await workflow.wait_condition(lambda: self.finished)
        return await workflow.execute_activity("build", start_to_close_timeout=timedelta(seconds=10))


@workflow.defn(versioning_behavior=VersioningBehavior.PINNED)
class Pinned(Waiting):
    @workflow.run
    async def run(self) -> str:
        return await self.wait()


@workflow.defn(versioning_behavior=VersioningBehavior.AUTO_UPGRADE)
class Upgrading(Waiting):
    @workflow.run
    async def run(self) -> str:
        return await self.wait()


def worker(client: Client, build: str) -> Worker:
    @activity.defn(name="build")
    async def own_build() -> str:
        return build

    return Worker(
        client, task_queue=QUEUE, workflows=[Pinned, Upgrading], activities=[own_build],
        workflow_runner=UnsandboxedWorkflowRunner(), disable_eager_activity_execution=True,
        deployment_config=WorkerDeploymentConfig(WorkerDeploymentVersion(DEPLOYMENT, build), use_worker_versioning=True))


async def start(client: Client, kind: str, workflow_id: str, override: VersioningOverride | None = None) -> None:
    await client.start_workflow(kind, id=workflow_id, task_queue=QUEUE, versioning_override=override)


async def build_of(client: Client, workflow_id: str) -> str:
    """Returns the build that gets the workflow's next task."""
    return await client.get_workflow_handle(workflow_id).execute_update("build")


async def finish(client: Client, workflow_id: str) -> str:
    """Completes the workflow, and returns the build that ran its activity."""
    handle = client.get_workflow_handle(workflow_id)
    await handle.signal("finish")
    return await handle.result()


async def until_found(what: str, condition: Callable[[], Awaitable[bool]]) -> None:
    """Waits for a condition on something that may not exist yet."""

    async def holds() -> bool:
        try:
            return await condition()
        except RPCError as error:
            if error.status != RPCStatusCode.NOT_FOUND:
                raise
            return False

    await until(what, holds, seconds=60)


class Controller:
    """Changes the deployment with a manager identity and conflict tokens."""

    def __init__(self, client: Client) -> None:
        self.service = client.workflow_service
        self.names: dict[str, Any] = {"namespace": client.namespace, "deployment_name": DEPLOYMENT}

    def _version(self, build: str) -> dict[str, Any]:
        return {"namespace": self.names["namespace"], "deployment_version": {"deployment_name": DEPLOYMENT, "build_id": build}}

    async def token(self) -> bytes:
        request = api.DescribeWorkerDeploymentRequest(**self.names)
        return (await self.service.describe_worker_deployment(request, retry=True)).conflict_token

    async def describe_version(self, build: str) -> api.DescribeWorkerDeploymentVersionResponse:
        request = api.DescribeWorkerDeploymentVersionRequest(**self._version(build))
        return await self.service.describe_worker_deployment_version(request, metadata=NOT_FORWARDED, retry=True)

    async def wait_for(self, build: str) -> None:
        async def has_polled() -> bool:
            return len((await self.describe_version(build)).version_task_queues) == 2

        await until_found(f"the workers of version {build}", has_polled)

    async def claim(self) -> None:
        await self.service.set_worker_deployment_manager(api.SetWorkerDeploymentManagerRequest(
            **self.names, manager_identity="controller", identity="controller", conflict_token=await self.token()), retry=True)

    async def set_current(self, build: str, token: bytes = b"") -> None:
        await self.service.set_worker_deployment_current_version(api.SetWorkerDeploymentCurrentVersionRequest(
            **self.names, build_id=build, identity="controller", conflict_token=token or await self.token()), retry=True)

    async def set_ramp(self, build: str, percentage: float) -> None:
        await self.service.set_worker_deployment_ramping_version(api.SetWorkerDeploymentRampingVersionRequest(
            **self.names, build_id=build, percentage=percentage, identity="controller", conflict_token=await self.token()), retry=True)

    async def create(self, build: str) -> None:
        await self.service.create_worker_deployment_version(api.CreateWorkerDeploymentVersionRequest(**self._version(build)), retry=True)

    async def delete(self, build: str, retry: bool = True) -> None:
        await self.service.delete_worker_deployment_version(
            api.DeleteWorkerDeploymentVersionRequest(**self._version(build), identity="controller"), retry=retry)
