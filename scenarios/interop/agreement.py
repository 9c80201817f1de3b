"""Whether two clusters say the same of every run of a namespace, each asked for what it has itself."""

import asyncio
import json
import subprocess
from collections.abc import Iterator
from datetime import datetime, timedelta

from scenarios.compat import servers
from scenarios.interop.clusters import HERE, InteropCluster
from google.protobuf import json_format
from scenarios.compat.steps import NOTHING
from temporalio.api.common.v1 import WorkflowExecution
from temporalio.api.workflowservice.v1 import (
    DescribeWorkflowExecutionRequest,
    GetWorkflowExecutionHistoryRequest,
    ListWorkflowExecutionsRequest,
)
from temporalio.client import Client

# What each cluster counts or notes for itself. Callbacks are judged by what their target gets.
OWN = {"taskId", "historySizeBytes", "stateTransitionCount", "callbacks"}
# What a Temporal Server does not derive from events alone, neither from another one's nor from Meridian's: which requests made a
# run, what a reset made of it, its root, and which builds of workers had it.
NOT_IN_EVENTS = {
    "requestIdInfos", "resetRunId", "rootExecution", "autoResetPoints", "mostRecentWorkerVersionStamp", "BuildIds", "BinaryChecksums",
}

# What a Temporal Server takes from its own clock and not from events: after a reset, or where a start has to end another run.
OWN |= {"startTime", "executionTime", "lastResetTime", "executionDuration"}

Run = tuple[str, str]


async def runs(client: Client, query: str = "") -> dict[Run, str]:
    """The runs that a cluster lists, with their status."""
    found, request = {}, ListWorkflowExecutionsRequest(namespace=client.namespace, query=query, page_size=1000)
    while True:
        page = await client.workflow_service.list_workflow_executions(request, metadata=HERE, retry=True)
        for each in page.executions:
            found[each.execution.workflow_id, each.execution.run_id] = _plain(each)["status"]
        if not page.next_page_token:
            return found
        request.next_page_token = page.next_page_token


async def history(client: Client, run: Run) -> list[dict]:
    """All events of a run."""
    events = []
    request = GetWorkflowExecutionHistoryRequest(namespace=client.namespace, execution=_execution(run))
    while True:
        page = await client.workflow_service.get_workflow_execution_history(request, metadata=HERE, retry=True)
        events += [_plain(event) for event in page.history.events]
        if not page.next_page_token:
            return events
        request.next_page_token = page.next_page_token


async def description(client: Client, run: Run) -> dict:
    """The answer of DescribeWorkflowExecution."""
    request = DescribeWorkflowExecutionRequest(namespace=client.namespace, execution=_execution(run))
    described = await client.workflow_service.describe_workflow_execution(request, metadata=HERE, retry=True)
    if described.workflow_execution_info.HasField("close_time"):
        # Each shows in its own way what was pending when the run was terminated.
        described.ClearField("pending_workflow_task")
        described.ClearField("pending_activities")
        described.ClearField("pending_nexus_operations")
    # Temporal before 1.33 has it only in the start event, which is compared.
    described.workflow_extended_info.ClearField("propagated_nexus_serialization_context")
    for activity in described.pending_activities:
        # Its name says it all; see ../compat/intended.toml.
        activity.activity_options.task_queue.ClearField("kind")
        activity.activity_options.task_queue.ClearField("normal_name")
    return _plain(described)


async def states(cluster: InteropCluster, namespace: str, asked: list[Run]) -> list[dict]:
    """What operators are told of the stored state of runs."""
    return [_essence(json.loads(line)) for line in await in_go("describe", cluster, namespace, asked)]


async def in_go(verb: str, cluster: InteropCluster, namespace: str, asked: list[Run]) -> list[str]:
    """What a client in Go prints about runs."""
    process = await asyncio.create_subprocess_exec(
        servers.temporal_server(), verb, cluster.address, namespace,
        env=cluster.environment, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
    answer, errors = await process.communicate("".join(f"{id} {run}\n" for id, run in asked).encode())
    if process.returncode:
        raise RuntimeError(errors.decode()[-600:])
    return answer.decode().splitlines()


def _essence(state: dict | None) -> dict | None:
    """What decides how a run goes on: the rest of its stored state is each server's own."""
    if state is None:
        return None
    info, execution = state["executionInfo"], state["executionState"]
    histories = info["versionHistories"]
    pending = ["activityInfos", "timerInfos", "childExecutionInfos", "requestCancelInfos", "signalInfos"]
    return {
        "state": execution.get("state"), "status": execution.get("status"), "nextEventId": state["nextEventId"],
        "branch": histories["histories"][histories.get("currentVersionHistoryIndex", 0)]["items"],
        "updates": sorted(info.get("updateInfos", {})),
        **{kind: sorted(state.get(kind, {})) for kind in pending},
    }


def brief(events: list[dict]) -> str:
    """Events in a line each, for somebody who asks why a run does not go on."""
    return "; ".join(
        f"{event['eventId']} {event['eventType'][11:]} v{event.get('version', 0)} {event['eventTime'][11:23]}" for event in events)


def timers(events: list[dict]) -> Iterator[tuple[str, str]]:
    """Timers that fired more than once, too early, whatever the cluster."""
    started, fired = {}, []
    for event in events:
        attributes = event.get("timerStartedEventAttributes") or event.get("timerFiredEventAttributes") or {}
        if event["eventType"] == "EVENT_TYPE_TIMER_STARTED":
            started[event["eventId"]] = event, attributes
        elif event["eventType"] == "EVENT_TYPE_TIMER_FIRED":
            fired.append(attributes["startedEventId"])
            begin, asked = started[attributes["startedEventId"]]
            due = _moment(begin["eventTime"]) + timedelta(seconds=float(asked["startToFireTimeout"].rstrip("s")))
            if _moment(event["eventTime"]) < due - timedelta(milliseconds=1):
                yield "fired", f"timer {attributes['timerId']} before it was due"
    for id in set(fired):
        if fired.count(id) > 1:
            yield "fired", f"the timer of event {id}, {fired.count(id)} times"


def differences(one, other, path: str = "") -> list[tuple[str, str]]:
    """Where two JSON values differ, and how."""
    if isinstance(one, dict) and isinstance(other, dict):
        keys = [key for key in {**one, **other} if key not in OWN | NOT_IN_EVENTS]
        return [found for key in keys for found in differences(one.get(key), other.get(key), f"{path}.{key}")]
    if isinstance(one, list) and isinstance(other, list) and len(one) == len(other):
        return [found for pair in zip(one, other) for found in differences(*pair, f"{path}[]")]
    if one == other or all(_says_nothing(value) for value in [one, other]):
        return []
    return [(path[1:], f"{_short(one)} / {_short(other)}")]


def _says_nothing(value) -> bool:
    if isinstance(value, dict):
        return all(key in OWN | NOT_IN_EVENTS or _says_nothing(item) for key, item in value.items())
    return value is None or value in NOTHING


def _execution(run: Run) -> WorkflowExecution:
    return WorkflowExecution(workflow_id=run[0], run_id=run[1])


def _plain(message) -> dict:
    return json_format.MessageToDict(message)


def _moment(text: str) -> datetime:
    # Nanoseconds are more than Python reads.
    whole, _, rest = text.rstrip("Z").partition(".")
    return datetime.fromisoformat(f"{whole}.{rest[:6]:0<6}+00:00")


def _short(value) -> str:
    text = json.dumps(value)
    return text if len(text) < 120 else text[:117] + "…"
