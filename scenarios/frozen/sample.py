"""Drives workflows on the release, and records the steps that the Rust test runs later.

`cluster/meridian/tests/it/frozen/steps.rs` defines the kinds of steps.
"""

import base64
import json
from dataclasses import dataclass, field
from typing import Any

from scenarios.frozen.server import SampleCluster
from scenarios.frozen.stores import Store
from scenarios.harness.cluster import Json
from scenarios.harness.witness import Witness

# Every duration is one of these two, so that a sample behaves the same on any later date.
DUE_SECONDS = 40
DUE = f"{DUE_SECONDS}s"
NEVER = f"{80 * 365 * 86400}s"


def payload(value: object, **metadata: str) -> Json:
    """Returns a JSON payload."""
    metadata["encoding"] = "json/plain"
    return {
        "metadata": {key: encode(text) for key, text in metadata.items()},
        "data": encode(json.dumps(value)),
    }


def payloads(value: object) -> Json:
    """Returns a list of one JSON payload."""
    return {"payloads": [payload(value)]}


def encode(text: str) -> str:
    """Returns the JSON form of a bytes field."""
    return base64.b64encode(text.encode()).decode()


def command(kind: str, **attributes: object) -> Json:
    """Returns a workflow command. `kind` is a name such as `START_TIMER`."""
    first, *rest = kind.lower().split("_")
    name = first + "".join(word.title() for word in rest)
    return {"commandType": f"COMMAND_TYPE_{kind}", f"{name}CommandAttributes": attributes}


def event(kind: str) -> Json:
    """Returns a pattern for a history that has an event of this type."""
    return {"history": {"events": [{"eventType": f"EVENT_TYPE_{kind}"}]}}


@dataclass
class Sample:
    """The clusters that write a sample, and its steps by phase."""

    format: int
    west: SampleCluster
    east: SampleCluster
    # Runs from format 5.
    witness: Witness
    store: Store
    # The folder in archival URIs. The test replaces it with another of the same length.
    archive: str
    # The folder of the backups, from format 6. The test replaces it in the same way.
    backups: str
    # Reads that show the stored state, before the test changes anything.
    stored: list[Json] = field(default_factory=list)
    # Calls that complete the pending work.
    work: list[Json] = field(default_factory=list)
    # Reads that show the result.
    finished: list[Json] = field(default_factory=list)
    # Writes that west acknowledges immediately before the test kills it.
    before_takeover: list[Json] = field(default_factory=list)
    # Steps that succeed only if east takes over with those writes.
    after_takeover: list[Json] = field(default_factory=list)

    def expect_unchanged(self, cluster: SampleCluster, method: str, request: Json, *keys: str) -> None:
        """Records that later releases must return these fields of the response unchanged."""
        response = cluster.call(method, request)
        kept = {key: response[key] for key in keys if key in response}
        if not kept:
            raise RuntimeError(f"{method} returned none of {keys}: {response}")
        self.stored.append(
            {"on": cluster.name, "read": method, "request": request, "response": kept}
        )

    def later(self, method: str, request: Json, **expected: Any) -> None:
        """Records a call to west for the work phase."""
        self.work.append({"on": "west", "call": method, "request": request, **expected})

    def later_poll(self, kind: str, request: Json, response: Json, reply: Json) -> None:
        """Records that a worker takes and completes a `Workflow`, `Activity` or `Nexus` task."""
        step = {"on": "west", "poll": f"Poll{kind}TaskQueue", "request": request}
        step |= {"response": response, "reply": f"Respond{kind}TaskCompleted", "with": reply}
        self.work.append(step)


class Workflow:
    """A workflow with a task queue of its own name.

    Methods whose names start with `later` record steps. The others call the release now.
    """

    def __init__(self, sample: Sample, name: str, namespace: str = "orders") -> None:
        self.sample = sample
        self.name = name
        self.cluster = sample.west
        self.namespace = {"namespace": namespace}
        self.execution = {"workflowId": name}
        self.queue: Json = {**self.namespace, "taskQueue": {"name": name}}
        self.target: Json = {**self.namespace, "workflowExecution": self.execution}
        self.selector: Json = {**self.namespace, "execution": self.execution}
        self.definition: Json = {
            "workflowId": name,
            "workflowType": {"name": "Order"},
            "taskQueue": {"name": name},
            "workflowTaskTimeout": "120s",
        }
        self.run_id = ""

    def start_request(self, **options: object) -> Json:
        """Returns the request that starts the workflow."""
        request_id = f"start-{self.cluster.name}"
        return {**self.namespace, **self.definition, "requestId": request_id, **options}

    def start(self, **options: object) -> Workflow:
        """Starts the workflow."""
        started = self.cluster.call("StartWorkflowExecution", self.start_request(**options))
        self.run_id = started["runId"]
        return self

    def take(self, kind: str) -> Json:
        """Takes a `Workflow` or `Activity` task."""
        task = self.cluster.call(f"Poll{kind}TaskQueue", {**self.queue, "identity": "worker"})
        if "taskToken" not in task:
            raise RuntimeError(f"workflow {self.name} received no {kind} task")
        return task

    def token(self, kind: str) -> Json:
        """Takes a task and returns the request fields that identify it."""
        return {**self.namespace, "taskToken": self.take(kind)["taskToken"]}

    def decide(self, *commands: Json, **options: object) -> Workflow:
        """Takes a workflow task and completes it."""
        request = {**self.token("Workflow"), "commands": list(commands), **options}
        self.cluster.call("RespondWorkflowTaskCompleted", request)
        return self

    def schedule_activity(self, **options: object) -> Workflow:
        """Completes a workflow task with one activity."""
        activity: Json = {
            "activityId": "charge",
            "activityType": {"name": "Charge"},
            "taskQueue": {"name": self.name},
            "input": payloads("card"),
            "startToCloseTimeout": NEVER,
        }
        return self.decide(command("SCHEDULE_ACTIVITY_TASK", **{**activity, **options}))

    def signal_request(self, name: str) -> Json:
        """Returns the request that sends a signal."""
        return {**self.target, "signalName": name, "requestId": name, "input": payloads(name)}

    def signal(self, name: str) -> Workflow:
        """Sends a signal."""
        self.cluster.call("SignalWorkflowExecution", self.signal_request(name))
        return self

    def history(self, cluster: SampleCluster) -> list[Json]:
        """Returns the events of the current run."""
        return list(cluster.call("GetWorkflowExecutionHistory", self.selector)["history"]["events"])

    def keep_description(self) -> Workflow:
        """Records the pending work that DescribeWorkflowExecution reports."""
        keys = [
            "executionConfig",
            "pendingActivities",
            "pendingChildren",
            "pendingNexusOperations",
            "callbacks",
        ]
        self.sample.expect_unchanged(
            self.cluster, "DescribeWorkflowExecution", self.selector, *keys
        )
        # Release 0.1.0 reports a timeout that is not set as zero. Later releases omit it.
        recorded = self.sample.stored[-1]["response"]
        config = recorded["executionConfig"]
        recorded["executionConfig"] = {key: value for key, value in config.items() if value != "0s"}
        return self

    def later_decide(self, task: Json, *commands: Json, **options: object) -> Workflow:
        """Records that a worker completes the first workflow task that matches `task`."""
        self.sample.later_poll(
            "Workflow", self.queue, task, {"commands": list(commands), **options}
        )
        return self

    def later_complete(self, task: Json) -> None:
        """Records that the workflow completes in the first workflow task that matches `task`."""
        self.later_decide(task, command("COMPLETE_WORKFLOW_EXECUTION")).ends("COMPLETED")

    def later_wake(self) -> Workflow:
        """Records a signal, which gives an idle workflow a task."""
        self.sample.later("SignalWorkflowExecution", self.signal_request("wake"))
        return self

    def later_finish_activity(self, **task: object) -> None:
        """Records that a worker completes the activity, and then the workflow."""
        self.sample.later_poll("Activity", self.queue, {"input": payloads("card"), **task}, {})
        self.later_complete(event("ACTIVITY_TASK_COMPLETED"))

    def ends(self, status: str) -> None:
        """Records the final status of the current run, in every cluster of the namespace."""
        response = {"workflowExecutionInfo": {"status": f"WORKFLOW_EXECUTION_STATUS_{status}"}}
        for name in ["west"] if self.namespace["namespace"] == "local" else ["west", "east"]:
            step = {"on": name, "read": "DescribeWorkflowExecution", "request": self.selector}
            self.sample.finished.append({**step, "response": response})
