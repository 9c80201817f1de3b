"""A workflow at the limits: 50,000 events, nearly 50 MB, 10,000 pending activities. Its cluster is killed while it is being sent."""

import hashlib
import time
from datetime import timedelta

from scenarios.interop.agreement import HERE
from scenarios.interop.clusters import NAMES, InteropCluster, accepted, typed, until
from temporalio.api import workflowservice
from temporalio.api.enums.v1 import CommandType
from temporalio.client import Client

api = workflowservice.v1

NAME = "giant"
QUEUE = {"name": NAME}
# Workflow tasks, and the commands of each.
TASKS, ACTIVITIES, MARKERS = 500, 20, 77
WAIT = timedelta(seconds=30)


async def grow(client: Client) -> None:
    service = client.workflow_service
    marker = {
        "command_type": CommandType.COMMAND_TYPE_RECORD_MARKER,
        "record_marker_command_attributes": {"marker_name": NAME, "details": {"data": {"payloads": [{"data": bytes(1150)}]}}}}
    await client.start_workflow(NAME, id=NAME, task_queue=NAME)
    task = await service.poll_workflow_task_queue(api.PollWorkflowTaskQueueRequest(namespace=NAME, task_queue=QUEUE), timeout=WAIT)
    for at in range(1, TASKS + 1):
        activities = [{
            "command_type": CommandType.COMMAND_TYPE_SCHEDULE_ACTIVITY_TASK,
            "schedule_activity_task_command_attributes": {
                "activity_id": f"{at}-{nth}", "activity_type": {"name": NAME}, "task_queue": QUEUE,
                "start_to_close_timeout": {"seconds": 3600}},
        } for nth in range(ACTIVITIES)]
        task = (await service.respond_workflow_task_completed(api.RespondWorkflowTaskCompletedRequest(
            namespace=NAME, task_token=task.task_token, commands=activities + [marker] * MARKERS,
            sticky_attributes={"worker_task_queue": {"name": "sticky"}, "schedule_to_start_timeout": {"seconds": 5}},
            force_create_new_workflow_task=at < TASKS, return_new_workflow_task=True), retry=True)).workflow_task


async def history(client: Client) -> list[bytes]:
    """A digest of each event."""
    events = client.get_workflow_handle(NAME).fetch_history_events(page_size=10, rpc_metadata=HERE)
    return [hashlib.sha256(event.SerializeToString(deterministic=True)).digest() async for event in events]


async def interrupted(active: InteropCluster, standby: InteropCluster) -> dict:
    """In the namespace NAME, which has one cluster so far. The standby shows a beginning of the history, gets the rest, and goes on."""
    client = await active.client(NAME)
    await grow(client)
    whole, info = await history(client), (await client.get_workflow_handle(NAME).describe()).raw_info
    await accepted(active, "namespace", "update", "--namespace", NAME, "--clusters", ",".join(NAMES))
    other = await standby.client(NAME)
    await typed(active, "replication", "repair", "--namespace", NAME, "--query", f"WorkflowId = '{NAME}'")
    await until("its first events", lambda: other.get_workflow_handle(NAME).describe(rpc_metadata=HERE), seconds=60, every=0.01)
    active.kill()
    part = await history(other)
    assert part == whole[:len(part)], "the standby shows something else than a beginning"
    await active.start_with(is_global=True)
    began = time.monotonic()
    await accepted(active, "namespace", "switchover", "--namespace", NAME, "--to", standby.name)
    seconds = time.monotonic() - began
    assert await history(other) == whole, "the histories differ"
    poll = api.PollActivityTaskQueueRequest(namespace=NAME, task_queue=QUEUE)
    task = await other.workflow_service.poll_activity_task_queue(poll, timeout=WAIT, retry=True)
    await other.get_async_activity_handle(task_token=task.task_token).complete(rpc_metadata=HERE)
    return {"events": len(whole), "MB": info.history_size_bytes / 1e6, "events there at the kill": len(part), "seconds until moved": seconds}
