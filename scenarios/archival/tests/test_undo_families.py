"""Restores of many workflows without a backup, and of those with cancellations or an earlier restore."""

import asyncio
import json
from collections import Counter
from datetime import timedelta

from temporalio import activity, workflow
from temporalio.api.common.v1 import WorkflowExecution
from temporalio.client import WorkflowExecutionStatus as Status
from temporalio.common import RetryPolicy
from temporalio.service import RPCError
from temporalio.worker import UnsandboxedWorkflowRunner, Worker

from scenarios.archival.tests import orders, runs
from scenarios.archival.tests.orders import QUEUE
from scenarios.harness.wait import until

HOUR = timedelta(hours=1)
# By namespace and name.
attempts = Counter()


@activity.defn
async def step(name):
    attempts[activity.info().workflow_namespace, name] += 1
    if name != "refund":
        await activity.wait_for_worker_shutdown()


@workflow.defn
class Flow:
    """Does what its options say, and then waits for the signal `go`."""

    def __init__(self):
        self.signals = []

    @workflow.signal
    def send(self, name):
        self.signals.append(name)

    async def child(self, options):
        policy = workflow.ParentClosePolicy[options.get("policy", "TERMINATE")]
        return await workflow.start_child_workflow(Flow.run, options["child"], id=f"{workflow.info().workflow_id}-child", parent_close_policy=policy)

    @workflow.run
    async def run(self, options):
        if options.get("activities"):
            workflow.start_activity(step, "once", start_to_close_timeout=HOUR, retry_policy=RetryPolicy(maximum_attempts=1))
            dropped = workflow.start_activity(step, "dropped", start_to_close_timeout=HOUR)
            await workflow.wait_condition(lambda: "drop" in self.signals)
            dropped.cancel()
        if options.get("replaces_child"):
            first = await self.child(options)
            first.cancel()
            await asyncio.gather(first, return_exceptions=True)
        if "child" in options:
            return ["parent", await (await self.child(options))]
        try:
            await workflow.wait_condition(lambda: "go" in self.signals)
        except asyncio.CancelledError:
            if options.get("refunds"):
                await workflow.execute_activity(step, "refund", start_to_close_timeout=HOUR)
            raise
        return "done"


def worker(client):
    return Worker(client, task_queue=QUEUE, workflows=[Flow], activities=[step], workflow_runner=UnsandboxedWorkflowRunner())


class Case:
    def __init__(self, cluster, client):
        self.cluster, self.client, self.handle = cluster, client, client.get_workflow_handle

    async def start(self, workflow_id, options, **settings):
        await self.client.start_workflow(Flow.run, options, id=workflow_id, task_queue=QUEUE, **settings)

    async def until_status(self, workflow_id, status):
        async def has_status():
            described = await self.handle(workflow_id).describe()
            return described.status == status and not described.raw_description.HasField("pending_workflow_task")

        await until(f"{workflow_id} is {status.name}", has_status, retry_on=(RPCError,))

    async def until_family_waits(self, parent):
        await self.until_status(f"{parent}-child", Status.RUNNING)
        await self.until_status(parent, Status.RUNNING)

    async def restore(self, moment, options="--terminated-or-deleted"):
        result = await self.cluster.run_cli(f"namespace restore --into {self.client.namespace} --at {orders.flag(moment)} {options}")
        return result.returncode, {it["workflow_id"]: it for it in json.loads(result.stdout)["workflows"]}

    async def finish_family(self, parent):
        await self.until_family_waits(parent)
        await self.handle(f"{parent}-child").signal(Flow.send, "go")
        assert await asyncio.wait_for(self.handle(parent).result(), 60) == ["parent", "done"]


async def run(rig):
    west = await rig.start_meridian("west")
    for case in (many, deadline, activities, clean_up, replaced_child, restored_twice, paused_copy):
        name = case.__name__
        await west.cli(f"namespace register -n {name}")
        client = await orders.connect(west, name)
        await until("the namespace exists", client.count_workflows, retry_on=(RPCError,))
        async with worker(client):
            await case(Case(west, client))


async def many(case):
    ids = [f"order-{n}" for n in range(150)]
    moment = orders.now()
    for workflow_id in ids:
        await case.start(workflow_id, {})
        await case.handle(workflow_id).terminate()
    for outcome in ("restored", "already_restored"):
        code, found = await case.restore(moment)
        assert code == 0 and {key: it["outcome"] for key, it in found.items()} == dict.fromkeys(ids, outcome), found


async def deadline(case):
    moment = orders.now()
    await case.start("late", {}, start_delay=timedelta(seconds=30), execution_timeout=HOUR)
    await case.handle("late").terminate()
    before = orders.now()
    await case.restore(moment)
    [started] = await orders.events_of(case.client, "late")
    assert before + HOUR <= started.workflow_execution_started_event_attributes.workflow_execution_expiration_time.ToDatetime(before.tzinfo)


async def activities(case):
    async def have_begun():
        return attempts["activities", "dropped"] and attempts["activities", "once"]

    await case.start("busy", {"activities": True})
    await until("the activities begin", have_begun)
    await case.handle("busy").signal(Flow.send, "drop")
    await case.until_status("busy", Status.RUNNING)
    moment = orders.now()
    await case.handle("busy").terminate()
    code, found = await case.restore(moment)
    assert code == 3 and len(found["busy"]["activities"]) == 1 and "allows one attempt" in found["busy"]["notes"][0], found
    assert len((await case.handle("busy").describe()).raw_description.pending_activities) == 1
    await case.handle("busy").signal(Flow.send, "go")
    assert await asyncio.wait_for(case.handle("busy").result(), 60) == "done" and attempts["activities", "dropped"] == 1


async def clean_up(case):
    await case.start("saga", {"refunds": True})
    await case.until_status("saga", Status.RUNNING)
    moment = orders.now()
    await case.handle("saga").cancel()
    await case.until_status("saga", Status.CANCELED)
    code, found = await case.restore(moment, "-w saga")
    assert code == 3 and found["saga"]["activities"] == [] and found["saga"]["notes"][0].endswith("is not undone: activity step"), found


async def replaced_child(case):
    async def has_second_child():
        events = await orders.events_of(case.client, "boss")
        return sum(it.HasField("child_workflow_execution_started_event_attributes") for it in events) == 2

    await case.start("boss", {"child": {}, "replaces_child": True})
    await until("the second child starts", has_second_child)
    moment = orders.now()
    await case.handle("boss").terminate()
    await case.until_status("boss-child", Status.TERMINATED)
    code, found = await case.restore(moment)
    assert code == 0 and found["boss-child"]["outcome"] == "restored", found
    await case.finish_family("boss")


async def restored_twice(case):
    """The child's first run remains, and names a successor that has been deleted."""
    uri = f"file://{case.cluster.folder}/backups"
    await case.cluster.retry_cli(f"namespace backup enable -n restored_twice --to {uri}")
    await case.cluster.retry_cli(f"namespace restore --from {uri} --dry-run")
    await case.start("order", {"child": {}})
    await case.until_family_waits("order")
    moment = orders.now()
    await case.handle("order").terminate()
    await case.until_status("order-child", Status.TERMINATED)
    _, first = await case.restore(moment)
    await case.until_family_waits("order")
    moment = orders.now()
    await asyncio.gather(*(runs.delete(case.client, WorkflowExecution(workflow_id=key, run_id=it["new_run_id"])) for key, it in first.items()))
    code, found = await case.restore(moment)
    assert code == 0 and [it["outcome"] for it in found.values()] == ["restored", "restored"], found
    await case.finish_family("order")


async def paused_copy(case):
    await case.start("order", {"child": {"refunds": True}, "policy": "REQUEST_CANCEL"})
    await case.until_family_waits("order")
    await case.cluster.cli("namespace restore --from-namespace paused_copy --as duplicate")
    copy = Case(case.cluster, await orders.connect(case.cluster, "duplicate"))
    await copy.handle("order").terminate()
    await copy.until_status("order-child", Status.TERMINATED)
    await case.finish_family("order")
