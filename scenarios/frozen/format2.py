"""The state that format 2 adds."""

from datetime import UTC, datetime, timedelta

from scenarios.frozen.format1 import SIGNALED, STARTED
from scenarios.frozen.sample import (
    DUE,
    DUE_SECONDS,
    NEVER,
    Sample,
    Workflow,
    command,
    event,
    payload,
    payloads,
)
from scenarios.frozen.server import wait_until
from scenarios.harness.cluster import Json

ORDERS = {"namespace": "orders"}

SETTINGS = {
    "callback.retryPolicy.initialInterval": DUE,
    "component.nexusoperations.retryPolicy.initialInterval": DUE,
    "frontend.WorkflowPauseEnabled": True,
    "frontend.WorkflowTimeSkippingEnabled": True,
    "frontend.workflowRulesAPIsEnabled": True,
    # Keeps a batch job unfinished until the server is killed.
    "worker.batcherRPS": 0.01,
}

# Name, type, a value, and a filter that finds the value.
ATTRIBUTES = [
    ("CustomerId", "KEYWORD", "c9", "= 'c9'"),
    ("Amount", "INT", -5, "< 0"),
    ("Express", "BOOL", True, "= true"),
    ("Weight", "DOUBLE", 1.5, "> 1.25"),
    ("Ordered", "DATETIME", "2020-01-02T03:04:05Z", "< '2021-01-01T00:00:00Z'"),
    ("Tags", "KEYWORD_LIST", ["red", "large"], "= 'large'"),
    ("Notes", "TEXT", "Leave at the door", "= 'door'"),
]


def namespace_settings(sample: Sample) -> None:
    """Writes search attributes of every type, a workflow rule and a task queue configuration."""
    west = sample.west
    types = {name: f"INDEXED_VALUE_TYPE_{kind}" for name, kind, _, _ in ATTRIBUTES}
    west.call("AddSearchAttributes", {**ORDERS, "searchAttributes": types})
    sample.expect_unchanged(west, "ListSearchAttributes", ORDERS, "customAttributes")
    values = {name: payload(value) for name, _, value, _ in ATTRIBUTES}
    workflow = Workflow(sample, "attributes-typed").start(
        searchAttributes={"indexedFields": values}
    )
    workflow.later_complete(STARTED)
    query = {**ORDERS, "query": " AND ".join(f"{name} {test}" for name, _, _, test in ATTRIBUTES)}
    wait_until("the visibility row", lambda: west.call("CountWorkflowExecutions", query))
    sample.expect_unchanged(west, "CountWorkflowExecutions", query, "count")

    trigger = {"predicate": "ActivityType = 'Refund'"}
    rule = {"id": "hold-refunds", "activityStart": trigger, "actions": [{"activityPause": {}}]}
    west.call("CreateWorkflowRule", {**ORDERS, "spec": rule})
    sample.expect_unchanged(west, "ListWorkflowRules", ORDERS, "rules")

    kind = {**ORDERS, "taskQueueType": "TASK_QUEUE_TYPE_ACTIVITY"}
    limit = {"rateLimit": {"requestsPerSecond": 50}, "reason": "slow backend"}
    west.call(
        "UpdateTaskQueueConfig", {**kind, "taskQueue": "limited", "updateQueueRateLimit": limit}
    )
    described = {**kind, "taskQueue": {"name": "limited"}, "reportConfig": True}
    sample.expect_unchanged(west, "DescribeTaskQueue", described, "config")


def update_message(update_id: str, kind: str, **body: object) -> Json:
    """Returns a worker's `Acceptance` or `Response` message for an update."""
    typed = {"@type": f"type.googleapis.com/temporal.api.update.v1.{kind}", **body}
    return {"id": f"{update_id}/{kind}", "protocolInstanceId": update_id, "body": typed}


def updates(sample: Sample) -> None:
    """Writes a completed update and an accepted one."""
    workflow = Workflow(sample, "updates").start().decide()
    outcome = {"success": payloads("changed")}
    for name in ("completed", "accepted"):
        meta = {"updateId": name}
        request = {"meta": meta, "input": {"name": "change"}}
        policy = {"lifecycleStage": "UPDATE_WORKFLOW_EXECUTION_LIFECYCLE_STAGE_ACCEPTED"}
        update = {**workflow.target, "request": request, "waitPolicy": policy}
        pending = sample.west.begin_call("UpdateWorkflowExecution", update)
        task = workflow.take("Workflow")
        origin = {
            "acceptedRequestMessageId": task["messages"][0]["id"],
            "acceptedRequestSequencingEventId": task["messages"][0]["eventId"],
        }
        messages = [update_message(name, "Acceptance", acceptedRequest=request, **origin)]
        response = update_message(name, "Response", meta=meta, outcome=outcome)
        if name == "completed":
            messages.append(response)
        else:
            workflow.later_wake().later_decide(
                SIGNALED,
                command("PROTOCOL_MESSAGE", messageId=response["id"]),
                command("COMPLETE_WORKFLOW_EXECUTION"),
                messages=[response],
            )
        reply = {**ORDERS, "taskToken": task["taskToken"], "messages": messages}
        sample.west.call("RespondWorkflowTaskCompleted", reply)
        pending.result()
        poll = {**ORDERS, "updateRef": {"workflowExecution": workflow.execution, **meta}}
        step = {"on": "west", "read": "PollWorkflowExecutionUpdate", "request": poll}
        sample.finished.append({**step, "response": {"outcome": outcome}})
    workflow.ends("COMPLETED")


def pauses(sample: Sample) -> None:
    """Writes a paused workflow, and activities that were paused, changed and paused by a rule."""
    paused = Workflow(sample, "paused").start().decide()
    request = {**ORDERS, **paused.execution, "reason": "audit"}
    sample.west.call("PauseWorkflowExecution", {**request, "requestId": "pause"})
    sample.later("UnpauseWorkflowExecution", {**request, "requestId": "unpause"})
    paused.signal("while-paused").later_complete(SIGNALED)

    changed = Workflow(sample, "activity-paused").start().schedule_activity()
    activity = {**changed.selector, "id": "charge"}
    options = {"activityOptions": {"heartbeatTimeout": "600s"}, "updateMask": "heartbeatTimeout"}
    sample.west.call("UpdateActivityOptions", {**activity, **options})
    sample.west.call("PauseActivity", {**activity, "reason": "audit"})
    sample.later("UnpauseActivity", activity)
    changed.keep_description().later_finish_activity(heartbeatTimeout="600s")

    held = (
        Workflow(sample, "activity-held").start().schedule_activity(activityType={"name": "Refund"})
    )
    # The rule applies when a worker tries to start the activity. That worker receives no task.
    sample.west.begin_call("PollActivityTaskQueue", held.queue)
    wait_until(
        "the rule",
        lambda: "pauseInfo" in str(sample.west.call("DescribeWorkflowExecution", held.selector)),
    )
    sample.later("DeleteWorkflowRule", {**ORDERS, "ruleId": "hold-refunds"})
    sample.later("UnpauseActivity", {**held.selector, "id": "charge"})
    held.keep_description().later_finish_activity()


def time_skipping(sample: Sample) -> None:
    """Writes a run whose clock is a day ahead, with a fast-forward still pending."""
    config = {"enabled": True, "fastForwardConfig": {"id": "far", "duration": NEVER}}
    workflow = Workflow(sample, "time-skipping").start(timeSkippingConfig=config)
    workflow.decide(command("START_TIMER", timerId="t", startToFireTimeout="86400s"))
    workflow.schedule_activity().later_finish_activity()


def standalone_activities(sample: Sample) -> None:
    """Writes a waiting, a running and a completed standalone activity."""
    for state in ("waiting", "running", "completed"):
        worker = Workflow(sample, f"standalone-{state}")
        selector = {**ORDERS, "activityId": worker.name}
        options: Json = {
            "activityType": {"name": "Charge"},
            "startToCloseTimeout": NEVER,
            "requestId": state,
        }
        sample.west.call(
            "StartActivityExecution",
            {**selector, **worker.queue, **options, "input": payloads("card")},
        )
        result = {"result": payloads(state)}
        if state == "waiting":
            sample.later_poll("Activity", worker.queue, {"input": payloads("card")}, result)
        elif state == "running":
            sample.later("RespondActivityTaskCompleted", {**worker.token("Activity"), **result})
        else:
            sample.west.call("RespondActivityTaskCompleted", {**worker.token("Activity"), **result})
        for name in ("west", "east"):
            step: Json = {
                "on": name,
                "read": "DescribeActivityExecution",
                "request": {**selector, "includeOutcome": True},
            }
            sample.finished.append({**step, "response": {"outcome": result}})
    step = {"on": "west", "read": "CountActivityExecutions", "request": ORDERS}
    sample.stored.append({**step, "response": {"count": "3"}})


def call_nexus(caller: Workflow, **options: object) -> Json:
    """Makes the workflow call an endpoint of its own name, and returns the handler's task."""
    target = {"worker": {**ORDERS, "taskQueue": caller.name}}
    caller.cluster.call("CreateNexusEndpoint", {"spec": {"name": caller.name, "target": target}})
    operation = {
        "endpoint": caller.name,
        "service": "payments",
        "operation": "pay",
        "input": payload("card"),
    }
    caller.start().decide(command("SCHEDULE_NEXUS_OPERATION", **operation, **options))
    return Workflow(caller.sample, caller.name).take("Nexus")


def start_handler(caller: Workflow, **options: object) -> Workflow:
    """Makes the workflow start an asynchronous operation, and returns the workflow behind it."""
    handler = Workflow(caller.sample, f"{caller.name}-handler")
    return accept_with_workflow(handler, call_nexus(caller, **options))


def accept_with_workflow(handler: Workflow, task: Json) -> Workflow:
    """Responds to a Nexus task with an asynchronous operation, which `handler` completes."""
    request = task["request"]["startOperation"]
    callback = {"nexus": {"url": request["callback"], "header": request["callbackHeader"]}}
    handler.start(completionCallbacks=[callback])
    accepted = {"response": {"startOperation": {"asyncSuccess": {"operationToken": "op"}}}}
    handler.cluster.call(
        "RespondNexusTaskCompleted", {**ORDERS, "taskToken": task["taskToken"], **accepted}
    )
    return handler


def nexus_from_east(sample: Sample) -> None:
    """Writes an operation whose caller is active in east."""
    caller = Workflow(sample, "nexus-remote", "remote")
    caller.cluster = sample.east
    start_handler(caller)
    caller.decide()


def undelivered_callback(sample: Sample) -> None:
    """Completes the operation of `nexus_from_east`. Its callback fails, because east is down."""
    Workflow(sample, "nexus-remote-handler").decide(command("COMPLETE_WORKFLOW_EXECUTION")).ends(
        "COMPLETED"
    )
    Workflow(sample, "nexus-remote", "remote").later_complete(event("NEXUS_OPERATION_COMPLETED"))


def nexus(sample: Sample) -> None:
    """Writes Nexus operations that are started, being canceled, being retried and timing out."""
    west = sample.west
    started = Workflow(sample, "nexus-started")
    start_handler(started).keep_description().later_complete(STARTED)
    started.decide().keep_description().later_complete(event("NEXUS_OPERATION_COMPLETED"))

    expiring = Workflow(sample, "nexus-timeout")
    call_nexus(expiring, scheduleToCloseTimeout=DUE)
    expiring.later_complete(event("NEXUS_OPERATION_TIMED_OUT"))

    canceling = Workflow(sample, "nexus-canceling")
    handler = start_handler(canceling)
    canceling.decide(command("REQUEST_CANCEL_NEXUS_OPERATION", scheduledEventId=5))
    cancel = {"request": {"cancelOperation": {"operationToken": "op"}}}
    sample.later_poll("Nexus", canceling.queue, cancel, {"response": {"cancelOperation": {}}})
    canceling.later_complete(event("NEXUS_OPERATION_CANCEL_REQUEST_COMPLETED"))
    handler.later_complete(STARTED)

    retrying = Workflow(sample, "nexus-retrying")
    task = call_nexus(retrying)
    error = {"errorType": "UNAVAILABLE", "failure": {"message": "busy"}}
    west.call("RespondNexusTaskFailed", {**ORDERS, "taskToken": task["taskToken"], "error": error})
    start = {"request": {"startOperation": {"payload": payload("card")}}}
    sample.later_poll(
        "Nexus", retrying.queue, start, {"response": {"startOperation": {"syncSuccess": {}}}}
    )
    retrying.later_complete(event("NEXUS_OPERATION_COMPLETED"))
    sample.expect_unchanged(west, "ListNexusEndpoints", {}, "endpoints")


def schedules(sample: Sample) -> None:
    """Writes a schedule with a due action, and a paused one with a buffered action."""
    due = datetime.now(UTC).replace(microsecond=0) + timedelta(seconds=DUE_SECONDS)
    spec = {
        "interval": [{"interval": "1s"}],
        "startTime": due.isoformat(),
        "endTime": due.isoformat(),
    }
    trigger = {"triggerImmediately": {"overlapPolicy": "SCHEDULE_OVERLAP_POLICY_BUFFER_ALL"}}
    for name, actions in (("schedule-due", 1), ("schedule-paused", 2)):
        worker = Workflow(sample, name)
        selector = {**ORDERS, "scheduleId": name}
        schedule = {
            "spec": spec,
            "action": {"startWorkflow": worker.definition},
            "policies": {"catchupWindow": NEVER},
            "state": {"paused": name == "schedule-paused"},
        }
        sample.west.call("CreateSchedule", {**selector, "schedule": schedule, "requestId": name})
        for n in range(actions):
            if name == "schedule-paused":
                sample.west.call(
                    "PatchSchedule", {**selector, "patch": trigger, "requestId": f"trigger-{n}"}
                )
            worker.later_decide(STARTED, command("COMPLETE_WORKFLOW_EXECUTION"))
        sample.expect_unchanged(sample.west, "DescribeSchedule", selector, "schedule")
        step = {"on": "west", "read": "ListSchedules", "request": ORDERS}
        sample.stored.append({**step, "response": {"schedules": [{"scheduleId": name}]}})
        for cluster in ("west", "east"):
            step = {"on": cluster, "read": "DescribeSchedule", "request": selector}
            sample.finished.append({**step, "response": {"info": {"actionCount": str(actions)}}})


def batch_job(sample: Sample) -> None:
    """Writes a batch job that has workflows left to signal."""
    targets = [Workflow(sample, f"batch-target-{n}").start().decide() for n in range(3)]
    job = {**ORDERS, "jobId": "batch"}
    operation = {"signalOperation": {"signal": "batch"}, "reason": "recall"}
    sample.west.call(
        "StartBatchOperation", {**job, **operation, "executions": [t.execution for t in targets]}
    )
    for target in targets:
        target.later_complete(SIGNALED)
    done = {"state": "BATCH_OPERATION_STATE_COMPLETED", "completeOperationCount": "3"}
    sample.finished.append(
        {"on": "west", "read": "DescribeBatchOperation", "request": job, "response": done}
    )


def visibility_dead_letter(sample: Sample) -> None:
    """Writes a task to the dead-letter queue of west. The test replays it."""
    sample.store.reject_visibility("west", "unlisted")
    workflow = Workflow(sample, "unlisted", "local").start()
    wait_until("a dead letter", lambda: sample.west.command("dlq read --kind visibility"))
    read = {"on": "west", "command": "dlq read --kind visibility"}
    sample.stored.append({**read, "response": [{"workflow_id": workflow.name}]})
    sample.work.append({"on": "west", "command": "dlq replay --kind visibility"})
    step = {"on": "west", "read": "ListWorkflowExecutions", "request": workflow.namespace}
    sample.work.append({**step, "response": {"executions": [{"execution": workflow.execution}]}})
    sample.finished.append({**read, "response": []})
    workflow.later_complete(STARTED)


def audit_log(sample: Sample) -> None:
    """Records that the audit log keeps its entries and its hash chain."""
    entries = sample.west.command("audit list --what orders")
    sample.stored.append({"on": "west", "command": "audit list --what orders", "response": entries})
    sample.finished += [{"on": name, "command": "audit verify"} for name in ("west", "east")]
