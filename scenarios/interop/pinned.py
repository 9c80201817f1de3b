"""A Worker Deployment that changes in both clusters of a migration, with workflows pinned to its versions."""

import asyncio
import contextlib
from collections.abc import AsyncIterator

import temporalio.api.workflowservice.v1 as api
from temporalio.api.deployment.v1 import WorkerDeploymentVersion
from temporalio.client import Client

from scenarios.python import versioned

BUILDS = ["v1", "v2", "v3"]
# One workflow of each kind finishes in Temporal after the move back, and one in Meridian at the end.
ROUNDS = ["back", "end"]


@contextlib.asynccontextmanager
async def _workers(client: Client, builds: list[str]) -> AsyncIterator[versioned.Controller]:
    async with asyncio.timeout(150), contextlib.AsyncExitStack() as stack:
        controller = versioned.Controller(client)
        for build in builds:
            await stack.enter_async_context(versioned.worker(client, build))
        for build in builds:
            await controller.wait_for(build)
        yield controller


async def _start(client: Client, kind: str, name: str) -> None:
    for suffix in ROUNDS:
        await versioned.start(client, kind, f"{name}-{suffix}")
        await versioned.build_of(client, f"{name}-{suffix}")


async def _label(client: Client, label: str) -> None:
    [payload] = await client.data_converter.encode([label])
    await client.workflow_service.update_worker_deployment_version_metadata(api.UpdateWorkerDeploymentVersionMetadataRequest(
        namespace=client.namespace, upsert_entries={"label": payload}, identity="controller",
        deployment_version=WorkerDeploymentVersion(deployment_name=versioned.DEPLOYMENT, build_id="v1")), retry=True)


async def begin(client: Client) -> None:
    """Starts pinned and auto-upgrade workflows on v1, and makes v2 current."""
    async with _workers(client, BUILDS[:2]) as controller:
        await controller.claim()
        await controller.set_current("v1")
        await _start(client, "Pinned", "first")
        await _start(client, "Upgrading", "upgrading")
        await controller.set_current("v2")
        await _label(client, "from Temporal")


async def advance(client: Client) -> None:
    """Makes a version current that Temporal has never seen, and pins workflows to it."""
    await _expect(client, "v2", "from Temporal")
    async with _workers(client, ["v3"]) as controller:
        await controller.set_current("v3")
        await _start(client, "Pinned", "third")
        await _label(client, "from Meridian")


async def finish(client: Client, suffix: str) -> None:
    await _expect(client, "v3", "from Meridian")
    async with _workers(client, ["v1", "v3"]):
        await versioned.start(client, "Pinned", f"new-{suffix}")
        builds = await asyncio.gather(*(versioned.finish(client, f"{name}-{suffix}") for name in ["first", "third", "upgrading", "new"]))
    if builds != ["v1", "v3", "v3", "v3"]:
        raise RuntimeError(f"the two pinned workflows, the auto-upgrade one and a new one ran on {builds}")


async def _expect(client: Client, current: str, label: str) -> None:
    request = api.DescribeWorkerDeploymentRequest(namespace=client.namespace, deployment_name=versioned.DEPLOYMENT)
    info = (await client.workflow_service.describe_worker_deployment(request, retry=True)).worker_deployment_info
    entries = (await versioned.Controller(client).describe_version("v1")).worker_deployment_version_info.metadata.entries
    found = info.routing_config.current_deployment_version.build_id, info.manager_identity, await client.data_converter.decode(list(entries.values()))
    if found != (current, "controller", [label]):
        raise RuntimeError(f"the deployment has the current version, manager and metadata {found}")
