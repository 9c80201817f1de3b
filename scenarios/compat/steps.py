"""What the cases of a comparison work with: calls to a server, each recorded with its answer or its error.

A case plays client and worker by hand, so that both servers see the same requests in the same order. Requests are the
JSON form of their messages, and so is what is recorded, made equal where it has to differ between two runs.
"""

import asyncio
import base64
import json
import re
import time
import traceback
import uuid
from datetime import datetime, timedelta, timezone

import temporalio.api.errordetails.v1  # details of errors are found among the imported messages
import temporalio.api.operatorservice.v1 as operator
import temporalio.api.update.v1  # and so are the messages of updates
import temporalio.api.workflowservice.v1 as workflow
from google.protobuf import json_format
from temporalio.client import Client
from temporalio.service import RPCError

CASES = {}
ALONE = set()
UUID = re.compile(r"[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}|\b[0-9a-f]{32}\b")
TIME = re.compile(r"\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d(\.\d+)?( [+-]\d{4} UTC|Z|\+00:00)")
# What depends on clocks, sizes and software, and says nothing about behaviour.
VARIES = {
    "taskToken", "nextPageToken", "historySize", "executionDuration", "stateTransitionCount", "conflictToken",
    "binaryChecksum", "taskId", "nextPollToken", "longPollToken", "temporal-callback-token", "ownerHostName", "last_access_time",
}
# Sizes and measured rates. They are dropped and not replaced, because a field that is zero is absent.
MEASUREMENTS = {"historySizeBytes", "stateSizeBytes", "tasksAddRate", "tasksDispatchRate", "backlogIncreaseRate"}
# What most readers cannot tell from an absent field.
NOTHING = ("0s", "0001-01-01T00:00:00Z", {}, [])
# Lists without an order, and what to sort them by.
UNORDERED = {
    "coreUsedFlags": int, "langUsedFlags": int, "pendingActivities": lambda item: item["activityId"],
    "stats": lambda item: item.get("taskQueueType", "") if isinstance(item, dict) else "",
    "pollers": lambda item: item.get("taskQueueType", ""),
}
# Lengths of time that were measured, and moments inside of what SDKs encode.
MEASURED = re.compile(r"\b\d+\.\d{4,}s\b")
MOMENT = re.compile(r'"seconds":\d{9,},"nanos":\d+')


def case(function):
    """Registers a case under the name of its function, which is also its workflow id and its task queue."""
    CASES[function.__name__] = function
    return function


def alone(function):
    """Marks a case that runs with no other beside it, because it makes many writes or updates a namespace.

    Temporal Server has one SQLite connection, and loses a task whose start takes more than a second to write.
    It also rejects an update of a namespace if any other namespace changes at the same time.
    """
    ALONE.add(function.__name__)
    return function


def payload(value, **metadata) -> dict:
    """A value as the SDKs encode it; None is the empty payload that deletes."""
    encoding = "binary/null" if value is None else "json/plain"
    coded = {key: _coded(text) for key, text in {"encoding": encoding, **metadata}.items()}
    return {"metadata": coded, "data": "" if value is None else _coded(json.dumps(value))}


def payloads(*values) -> dict:
    return {"payloads": [payload(value) for value in values]}


def fields(**values) -> dict:
    """Named payloads: of a memo or a header."""
    return {"fields": {name: payload(value) for name, value in values.items()}}


def command(kind: str, **attributes) -> dict:
    """A command of a workflow task; `kind` is its type as messages write it: StartTimer."""
    outer = {key: attributes.pop(key) for key in ["userMetadata"] if key in attributes}
    return {
        "commandType": "COMMAND_TYPE_" + _snake(kind).upper(),
        kind[0].lower() + kind[1:] + "CommandAttributes": attributes,
        **outer,
    }


def complete(*results) -> dict:
    return command("CompleteWorkflowExecution", **({"result": payloads(*results)} if results else {}))


def application_failure(message: str, kind: str = "Planned", **more) -> dict:
    return {"message": message, "source": "hand", "applicationFailureInfo": {"type": kind, **more}}


class Steps:
    """One case on one server: its calls, and the record of them."""

    def __init__(self, client: Client, namespace: str, name: str, is_temporal: bool = False) -> None:
        self.client, self.namespace, self.name = client, namespace, name
        # Lets a case wait on Temporal Server for a state that Meridian must return immediately.
        self.is_temporal = is_temporal
        self.address = client.service_client.config.target_host
        self.record: list[dict] = []
        self.runs: dict[str, str] = {}
        self.began = datetime.now(timezone.utc) - timedelta(hours=1)
        self.pending: list[asyncio.Task] = []

    async def call(self, rpc: str, *, quiet=False, wait=20, **request):
        """Calls an RPC and records it. Returns the answer, or None after an error."""
        step = {"call": rpc}
        if not quiet:
            self.record.append(step)
        return await self._call(step, rpc, wait, request)

    def later(self, rpc: str, *, wait=20, **request) -> asyncio.Task:
        """Like `call`, without waiting: for calls that something else has to answer."""
        step = {"call": rpc}
        self.record.append(step)
        task = asyncio.create_task(self._call(step, rpc, wait, request))
        self.pending.append(task)
        return task

    async def until(self, condition, rpc: str, seconds=15, **request):
        """Calls until the condition holds of the answer, and records the last call."""
        end = time.monotonic() + seconds
        while True:
            step = {"call": rpc}
            answer = await self._call(step, rpc, 20, request)
            if (answer is not None and condition(answer)) or time.monotonic() > end:
                self.record.append(step)
                return answer
            await _back_off(end - seconds)

    async def wait_for(self, condition, rpc: str, seconds=30, **request):
        """Calls until the condition holds of the response, and records nothing. A timeout stops the case."""
        end = time.monotonic() + seconds
        while (answer := await self.call(rpc, quiet=True, **request)) is None or not condition(answer):
            if time.monotonic() > end:
                raise TimeoutError(f"{rpc} did not return the expected state within {seconds} s")
            await _back_off(end - seconds)
        return answer

    async def wait_for_task(self, workflow_id: str | None = None):
        """Waits until a run has a workflow task. A child gets its first task only after its parent has recorded the start."""
        await self.wait_for(lambda answer: "pendingWorkflowTask" in answer, "DescribeWorkflowExecution", **self.execution(workflow_id))

    async def until_refused(self, rpc: str, seconds=25, **request):
        """Calls until the answer is an error, and records the last call."""
        end = time.monotonic() + seconds
        while await self.call(rpc, quiet=True, **request) is not None and time.monotonic() < end:
            await _back_off(end - seconds)
        await self.call(rpc, **request)

    def note(self, what: str, value) -> None:
        """Records what a case has worked out of parts that are not recorded, such as times and sizes."""
        self.record.append({"call": what, "answer": value})

    async def _call(self, step: dict, rpc: str, wait: float, request: dict):
        package, service = workflow, self.client.workflow_service
        if hasattr(operator, rpc + "Request"):
            package, service = operator, self.client.operator_service
        message = getattr(package, rpc + "Request")()
        names = message.DESCRIPTOR.fields_by_camelcase_name
        defaults = {"namespace": self.namespace, "identity": "hand"}
        request = {**{key: value for key, value in defaults.items() if key in names}, **request}
        json_format.ParseDict(request, message)
        try:
            answer = await getattr(service, _snake(rpc))(message, timeout=timedelta(seconds=wait))
        except RPCError as error:
            status = error.grpc_status
            details = [json_format.MessageToDict(detail) for detail in status.details]
            step["error"] = self._equal({"code": error.status.name, "message": error.message, "details": details})
            return None
        answer = json_format.MessageToDict(answer)
        step["answer"] = self._equal(answer)
        return answer

    async def start(self, **more):
        """Starts a workflow of the case's name on its queue."""
        answer = await self.call("StartWorkflowExecution", **self.starting(**more))
        return answer and answer["runId"]

    def starting(self, **more) -> dict:
        return {
            "workflowId": self.name, "workflowType": {"name": "Hand"}, "taskQueue": {"name": self.name},
            "requestId": str(uuid.uuid4()), **more,
        }

    async def task(self, queue: str | dict | None = None, **more):
        """The next workflow task."""
        queue = queue if isinstance(queue, dict) else {"name": queue or self.name}
        return await self.call("PollWorkflowTaskQueue", taskQueue=queue, **more)

    async def quietly(self, queue: str | None = None):
        """The next workflow task, which is not recorded."""
        return await self.task(queue, quiet=True)

    async def fail(self, task: dict, cause="WORKFLOW_WORKER_UNHANDLED_FAILURE"):
        """Fails a workflow task."""
        return await self.call("RespondWorkflowTaskFailed", taskToken=task["taskToken"], cause="WORKFLOW_TASK_FAILED_CAUSE_" + cause)

    async def done(self, task: dict, *commands: dict, **more):
        """Completes a workflow task."""
        return await self.call("RespondWorkflowTaskCompleted", taskToken=task["taskToken"], commands=list(commands), **more)

    async def turn(self, *commands: dict, queue: str | None = None, **more):
        """Takes a workflow task and completes it."""
        task = await self.task(queue)
        await self.done(task, *commands, **more)
        return task

    async def activity(self, queue: str | None = None, **more):
        return await self.call("PollActivityTaskQueue", taskQueue={"name": queue or self.name}, **more)

    async def signal(self, name: str, *arguments, workflow_id: str | None = None, **more):
        execution = {"workflowId": workflow_id or self.name}
        request = {"workflowExecution": execution, "signalName": name, "input": payloads(*arguments), **more}
        return await self.call("SignalWorkflowExecution", **request)

    async def terminate(self, workflow_id: str | None = None):
        return await self.call("TerminateWorkflowExecution", workflowExecution={"workflowId": workflow_id or self.name})

    async def reset(self, point: int, run_id: str | None = None, **more):
        request = {"workflowExecution": self.execution(run_id=run_id)["execution"], "workflowTaskFinishEventId": point, "reason": "why"}
        return await self.call("ResetWorkflowExecution", **request, requestId=str(uuid.uuid4()), **more)

    async def listed(self, status: str):
        """Waits until lists have a run of the case's workflow with this status."""
        query = f"WorkflowId = '{self.name}' AND ExecutionStatus = '{status}'"
        return await self.until(lambda answer: answer.get("executions"), "ListWorkflowExecutions", query=query)

    def execution(self, workflow_id: str | None = None, run_id: str | None = None) -> dict:
        return {"execution": {"workflowId": workflow_id or self.name, "runId": run_id or ""}}

    async def describe(self, workflow_id: str | None = None, run_id: str | None = None):
        return await self.call("DescribeWorkflowExecution", **self.execution(workflow_id, run_id))

    async def history(self, workflow_id: str | None = None, run_id: str | None = None):
        return await self.call("GetWorkflowExecutionHistory", **self.execution(workflow_id, run_id))

    async def closed(self, workflow_id: str | None = None, run_id: str | None = None):
        """Waits until a run has closed; records its history and its description."""
        execution = self.execution(workflow_id, run_id)
        await self.until(
            lambda answer: answer["workflowExecutionInfo"].get("status") not in (None, "WORKFLOW_EXECUTION_STATUS_RUNNING"),
            "DescribeWorkflowExecution", **execution)
        return await self.call("GetWorkflowExecutionHistory", **execution)

    async def another_namespace(self) -> str:
        """Registers a namespace of the case's own, and waits until it is served."""
        name = f"{self.namespace}-{self.name}"
        await self.call("RegisterNamespace", quiet=True, namespace=name, workflowExecutionRetentionPeriod="86400s")
        await self.until(lambda answer: True, "CountWorkflowExecutions", seconds=30, namespace=name)
        return name

    async def found(self, query: str, count: int = 1):
        """Waits until a filter finds so many runs, and records them."""
        return await self.until(lambda answer: len(answer.get("executions", [])) == count, "ListWorkflowExecutions", query=query)

    async def has_event(self, kind: str, workflow_id: str | None = None, run_id: str | None = None):
        """Waits until a history has an event of this type, and records it."""
        return await self.until(
            lambda answer: any(event["eventType"] == "EVENT_TYPE_" + kind for event in answer["history"]["events"]),
            "GetWorkflowExecutionHistory", **self.execution(workflow_id, run_id))

    def _equal(self, value, key: str = ""):
        """What is recorded of a value: the same for two servers that behave alike."""
        if isinstance(value, dict):
            if "metadata" in value and set(value) <= {"metadata", "data", "externalPayloads"} and "entries" not in value["metadata"]:
                return self._payload(value)
            return {
                self._text(name): "<varies>" if name in VARIES else self._equal(item, name)
                for name, item in value.items() if item not in NOTHING and name not in MEASUREMENTS
            }
        if isinstance(value, list):
            if key in UNORDERED:
                value = sorted(value, key=UNORDERED[key])
            return [self._equal(item, key) for item in value]
        if key == "currentRetryInterval":
            # Temporal subtracts two readings of its clock, so its interval is slightly off.
            return f"{round(float(value.removesuffix('s')))}s"
        if isinstance(value, str):
            if key.lower().endswith("runid") and UUID.fullmatch(value):
                self.runs.setdefault(value, f"<run {len(self.runs) + 1}>")
            return self._text(value)
        return value

    def _payload(self, value: dict):
        metadata = {name: _decoded(text) for name, text in value["metadata"].items()}
        encoding = metadata.pop("encoding", "")
        data = self._text(_decoded(value.get("data", "")))
        return f"{encoding} {data}" + (f" {json.dumps(metadata, sort_keys=True)}" if metadata else "")

    def _text(self, text: str) -> str:
        text = UUID.sub(lambda found: self.runs.get(found[0], "<uuid>"), text)
        text = MOMENT.sub("<now>", MEASURED.sub("<span>", TIME.sub(self._time, text)))
        return text.replace(self.namespace, "<namespace>")

    def _time(self, found) -> str:
        at = datetime.fromisoformat(found[0][:19].replace(" ", "T") + "+00:00")
        return "<now>" if at > self.began else found[0]


async def run(client: Client, namespace: str, name: str, is_temporal: bool) -> list[dict]:
    """Plays a case; what stops it is part of its record."""
    steps = Steps(client, namespace, name, is_temporal)
    try:
        async with asyncio.timeout(180):
            await CASES[name](steps)
            await asyncio.gather(*steps.pending)
    except Exception as error:
        line = traceback.extract_tb(error.__traceback__)
        place = next((frame for frame in reversed(line) if "cases" in frame.filename), line[-1])
        steps.record.append({"stopped": f"{type(error).__name__}: {error} ({place.name}: {place.line})"})
    for task in steps.pending:
        task.cancel()
    return steps.record


async def _back_off(began: float) -> None:
    """Polls less often as a wait gets longer, so that long waits do not load the server."""
    await asyncio.sleep(min(0.05 + (time.monotonic() - began) / 4, 1))


def _snake(name: str) -> str:
    return re.sub(r"(?<=[a-z0-9])(?=[A-Z])", "_", name).lower()


def _coded(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


def _decoded(text: str) -> str:
    return base64.b64decode(text).decode(errors="replace")
