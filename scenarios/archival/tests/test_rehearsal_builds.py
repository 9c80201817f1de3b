"""A rehearsal tests the build that the operator names, on every workflow type, and fails one that makes progress."""

import asyncio
import json

from temporalio import workflow
from temporalio.api.workflowservice import v1 as api
from temporalio.common import (
    PinnedVersioningOverride,
    VersioningBehavior,
    WorkerDeploymentVersion,
)
from temporalio.service import RPCError
from temporalio.worker import WorkerDeploymentConfig

from scenarios.archival.tests import orders
from scenarios.archival.tests.orders import QUEUE
from scenarios.harness.wait import until

COUNTS = {"Common": 30, "Rare": 1, "Pinned": 1}


@workflow.defn
class Common:
    @workflow.run
    async def run(self):
        await workflow.wait_condition(lambda: False)


@workflow.defn
class Rare(Common):
    @workflow.run
    async def run(self):
        await super().run()


@workflow.defn(versioning_behavior=VersioningBehavior.PINNED)
class Pinned(Common):
    @workflow.run
    async def run(self):
        await super().run()


@workflow.defn(name="Rare")
class ImpatientRare:
    """Contradicts no event, but ends where the original waits."""

    @workflow.run
    async def run(self):
        pass


def worker(client, build, workflows):
    config = WorkerDeploymentConfig(WorkerDeploymentVersion("shop", build), True, VersioningBehavior.AUTO_UPGRADE)
    return orders.worker(client, workflows, deployment_config=config)


async def run(rig):
    west = await rig.start_meridian("west")
    await west.cli("namespace register -n orders")
    client = await orders.connect(west, "orders")
    async with worker(client, "v1", [Common, Rare, Pinned]):
        current = api.SetWorkerDeploymentCurrentVersionRequest(namespace="orders", deployment_name="shop", build_id="v1")
        await until("v1 is current", lambda: client.workflow_service.set_worker_deployment_current_version(current), retry_on=(RPCError,))
        handles = [await client.start_workflow(kind, id=f"{kind}-{n}", task_queue=QUEUE) for kind in COUNTS for n in range(COUNTS[kind])]
        # They are skipped, so they cannot be the sample of their type.
        pinned = PinnedVersioningOverride(WorkerDeploymentVersion("shop", "v1"))
        handles += [await client.start_workflow("Rare", id=f"held-{n}", task_queue=QUEUE, versioning_override=pinned) for n in range(20)]

        async def are_waiting():
            return all([(await handle.describe()).history_length > 3 for handle in handles])

        await until("the workflows wait", are_waiting)

    code, groups = await rehearse(west, "good", [Common, Rare], "")
    assert code == 0 and [groups[kind]["replayed"] for kind in COUNTS] == [30, 1, 0] and groups["Pinned"]["skipped"] == 1, groups
    assert groups["Common"]["test_worker_build_ids"] == ["v2"], groups
    code, groups = await rehearse(west, "sampled", [Common, ImpatientRare], "--sample 1%")
    assert code == 1 and 1 <= groups["Common"]["replayed"] < 10, groups
    assert "has no new events" in groups["Rare"]["failures"][0]["message"], groups
    typo = await west.run_cli("drill rehearse -n orders --build shopp:v2")
    assert typo.returncode == 2 and "cannot test that build" in typo.stdout + typo.stderr, typo


async def rehearse(cluster, name, workflows, options):
    command = asyncio.create_task(cluster.run_cli(f"drill rehearse -n orders --as {name} --wait 30s --build shop:v2 {options}"))
    client = await orders.connect(cluster, name)
    request = api.DescribeNamespaceRequest(namespace=name)
    await until("the copy exists", lambda: client.workflow_service.describe_namespace(request), retry_on=(RPCError,))
    tester = worker(client, "v2", workflows)
    running = asyncio.create_task(tester.run())
    result = await command
    # The worker fails if it polls after the copy is removed.
    await asyncio.gather(tester.shutdown(), running, return_exceptions=True)
    return result.returncode, {group["workflow_type"]: group for group in json.loads(result.stdout)["groups"]}
