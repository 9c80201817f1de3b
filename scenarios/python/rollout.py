"""A progressive rollout as the Worker Controller makes it, with a switchover in the middle and then a forced failover.

Usage: python -m scenarios.python.rollout MERIDIAN [PORT]. Workers of the official SDK poll both clusters.
"""

import asyncio
import contextlib
import json
import subprocess
import sys
import tempfile
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any

import temporalio.api.workflowservice.v1 as api
from temporalio.api.deployment.v1 import WorkerDeploymentOptions
from temporalio.api.enums.v1 import WorkerDeploymentVersionStatus, WorkerVersioningMode
from temporalio.api.taskqueue.v1 import TaskQueue
from temporalio.client import Client
from temporalio.common import PinnedVersioningOverride, WorkerDeploymentVersion
from temporalio.service import RPCError, RPCStatusCode

from scenarios.harness.up import meridian_up
from scenarios.python.program import run_and_exit
from scenarios.python.versioned import (
    DEPLOYMENT,
    Controller,
    build_of,
    finish,
    start,
    until_found,
    worker,
)

SETTINGS = {"matching.wv.VersionDrainageStatusVisibilityGracePeriod": "1s", "matching.maxVersionsInDeployment": 2}


async def rejected(call: Awaitable[Any], code: RPCStatusCode, text: str) -> None:
    try:
        await call
    except RPCError as error:
        assert error.status == code and text in error.message, error
    else:
        raise AssertionError(f"expected an error with {text!r}")


async def reaches(controller: Controller, build: str, status: str) -> None:
    async def has_status() -> bool:
        info = (await controller.describe_version(build)).worker_deployment_version_info
        return WorkerDeploymentVersionStatus.Name(info.status).endswith("_" + status)

    await until_found(f"version {build} to be {status}", has_status)


async def first_version(west: Client) -> None:
    controller = Controller(west)
    await start(west, "Pinned", "pinned")  # waits in the unversioned backlog
    await controller.wait_for("v1")
    await controller.claim()
    await controller.set_current("v1")
    await start(west, "Upgrading", "upgrading")
    assert [await build_of(west, name) for name in ["pinned", "upgrading"]] == ["v1", "v1"]


async def roll_out(west: Client, east: Client, move: Callable[[str, str], Awaitable[None]]) -> None:
    controller = Controller(west)
    await controller.wait_for("v2")
    await start(west, "Pinned", "gate", PinnedVersioningOverride(WorkerDeploymentVersion(DEPLOYMENT, "v2")))
    assert await finish(west, "gate") == "v2"
    stale = await controller.token()
    await controller.set_ramp("v2", 50)
    orders = [f"order-{number}" for number in range(12)]
    await asyncio.gather(*(start(west, "Upgrading", name) for name in orders))
    split = [await build_of(west, name) for name in orders]
    assert set(split) == {"v1", "v2"}, split
    token = await controller.token()

    await move("switchover", "east")
    controller = Controller(east)
    assert [await finish(east, name) for name in orders] == split
    await rejected(controller.set_current("v2", stale), RPCStatusCode.FAILED_PRECONDITION, "conflict token")
    await controller.set_current("v2", token)
    assert [await build_of(east, name) for name in ["pinned", "upgrading"]] == ["v1", "v2"]
    await reaches(Controller(west), "v2", "CURRENT")

    await move("failover", "west")
    controller = Controller(west)
    await rejected(controller.delete("v1"), RPCStatusCode.FAILED_PRECONDITION, "draining")
    assert [await finish(west, name) for name in ["pinned", "upgrading"]] == ["v1", "v2"]
    await reaches(controller, "v1", "DRAINED")

    await start(west, "Pinned", "late", PinnedVersioningOverride(WorkerDeploymentVersion(DEPLOYMENT, "v1")))
    await reaches(controller, "v1", "DRAINING")
    assert await finish(west, "late") == "v1"
    await reaches(controller, "v1", "DRAINED")
    await rejected(controller.delete("v1"), RPCStatusCode.FAILED_PRECONDITION, "active pollers")


async def start_fleet(client: Client) -> None:
    """Hundreds of first polls arrive together. None may fail, although each changes the namespace."""
    service, names = client.workflow_service, [f"fleet-{number}" for number in range(6)]
    polls = [
        asyncio.create_task(service.poll_workflow_task_queue(api.PollWorkflowTaskQueueRequest(
            namespace=client.namespace, task_queue=TaskQueue(name=f"{name}-{number}"),
            deployment_options=WorkerDeploymentOptions(
                deployment_name=name, build_id="v1", worker_versioning_mode=WorkerVersioningMode.WORKER_VERSIONING_MODE_VERSIONED))))
        for name in names for number in range(50)]

    async def registered() -> bool:
        errors = [poll.exception() for poll in polls if poll.done() and poll.exception()]
        assert not errors, errors[0]
        requests = [api.DescribeWorkerDeploymentVersionRequest(namespace=client.namespace, version=f"{name}.v1") for name in names]
        versions = [await service.describe_worker_deployment_version(request, retry=True) for request in requests]
        return sum(len(version.version_task_queues) for version in versions) == len(polls)

    await until_found("the fleet's task queues", registered)
    for poll in polls:
        poll.cancel()


async def run(binary: str, port: int) -> None:
    addresses = {"west": f"127.0.0.1:{port}", "east": f"127.0.0.1:{port + 100}"}
    west, east = [await Client.connect(address) for address in addresses.values()]

    async def move(how: str, to: str) -> None:
        command = [binary, "namespace", how, "--namespace", "default", "--to", to, "--address", addresses[to]]
        await asyncio.to_thread(subprocess.run, command, check=True)

    async def preflight_reports(text: str) -> bool:
        command = [binary, "preflight", "--namespace", "default", "--to", "east", "--address", addresses["west"], "--output", "json"]
        return text.encode() in (await asyncio.to_thread(subprocess.run, command, check=False, stdout=subprocess.PIPE)).stdout

    async with contextlib.AsyncExitStack() as workers:
        for client, build in [(west, "v1"), (west, "v2"), (east, "v2")]:
            await workers.enter_async_context(worker(client, build))
        await first_version(west)
        await until_found("the preflight's warning", lambda: preflight_reports("no worker on the target: shop:v1 (1)"))
        await workers.enter_async_context(worker(east, "v1"))
        await until_found("the preflight to pass", lambda: preflight_reports("every version in use has a worker"))
        await roll_out(west, east, move)
    # The deployment is full, so a new version replaces the drained one.
    await Controller(west).create("v3")
    await reaches(Controller(east), "v3", "CREATED")
    await rejected(Controller(east).describe_version("v1"), RPCStatusCode.NOT_FOUND, "not found")
    await start_fleet(west)


def main() -> None:
    binary, port = sys.argv[1], int(sys.argv[2]) if len(sys.argv) > 2 else 17233
    with tempfile.TemporaryDirectory() as folder:
        settings = Path(folder) / "settings.yaml"
        settings.write_text(json.dumps({key: [{"value": value}] for key, value in SETTINGS.items()}))
        with meridian_up(binary, Path(folder, "data"), Path(folder, "up.log"), port, "--settings", settings):
            asyncio.run(asyncio.wait_for(run(binary, port), 180))
    print("the rollout kept its routing")


if __name__ == "__main__":
    run_and_exit(main)
