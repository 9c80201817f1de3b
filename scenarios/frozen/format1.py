"""The state of workflows that every release can store."""

from scenarios.frozen.sample import (
    DUE,
    NEVER,
    Sample,
    Workflow,
    command,
    event,
    payload,
    payloads,
)
from scenarios.frozen.server import wait_until

STARTED = event("WORKFLOW_EXECUTION_STARTED")
SIGNALED = event("WORKFLOW_EXECUTION_SIGNALED")
BUSY = {"message": "busy", "applicationFailureInfo": {"type": "Busy"}}


def closed_runs(sample: Sample) -> None:
    """Writes a run with each closed status, and a deleted run."""
    completed = Workflow(sample, "completed").start(
        input=payloads("order"),
        memo={"fields": {"note": payload("gift")}},
        header={"fields": {"trace": payload("t1")}},
        userMetadata={"summary": payload("An order")},
        priority={"priorityKey": 2},
    )
    completed.schedule_activity()
    result = {**completed.token("Activity"), "result": payloads("charged")}
    sample.west.call("RespondActivityTaskCompleted", result)
    completed.decide(
        command("RECORD_MARKER", markerName="version", details={"id": payloads(1)}),
        command("MODIFY_WORKFLOW_PROPERTIES", upsertedMemo={"fields": {"paid": payload(True)}}),
        command("COMPLETE_WORKFLOW_EXECUTION", result=payloads("paid")),
    ).ends("COMPLETED")
    failure = command("FAIL_WORKFLOW_EXECUTION", failure={"message": "declined"})
    Workflow(sample, "failed").start().decide(failure).ends("FAILED")
    canceled = Workflow(sample, "canceled").start()
    sample.west.call("RequestCancelWorkflowExecution", canceled.target)
    canceled.decide(command("CANCEL_WORKFLOW_EXECUTION")).ends("CANCELED")
    terminated = Workflow(sample, "terminated").start()
    sample.west.call("TerminateWorkflowExecution", {**terminated.target, "reason": "fraud"})
    terminated.ends("TERMINATED")
    Workflow(sample, "timed-out").start(workflowRunTimeout="1s").ends("TIMED_OUT")
    delete(Workflow(sample, "deleted").start())


def delete(workflow: Workflow) -> None:
    """Deletes the workflow, and records that it stays deleted in both clusters."""
    workflow.cluster.call("DeleteWorkflowExecution", workflow.target)
    for name in ("west", "east"):
        step = {"on": name, "read": "DescribeWorkflowExecution", "request": workflow.selector}
        workflow.sample.finished.append({**step, "error": "NotFound"})


def open_runs(sample: Sample) -> None:
    """Writes runs that wait for a worker or a client."""
    Workflow(sample, "in-local-namespace", "local").start().later_complete(STARTED)

    waiting = Workflow(sample, "task-waiting").start().signal("first")
    duplicate = {"runId": waiting.run_id}
    sample.later("StartWorkflowExecution", waiting.start_request(), response=duplicate)
    sample.later("SignalWorkflowExecution", waiting.signal_request("first"))
    # The repeated signal must add no event, so the task starts with event 4.
    waiting.later_complete({"startedEventId": "4"})

    failing = Workflow(sample, "task-failed").start()
    cause = "WORKFLOW_TASK_FAILED_CAUSE_WORKFLOW_WORKER_UNHANDLED_FAILURE"
    sample.west.call("RespondWorkflowTaskFailed", {**failing.token("Workflow"), "cause": cause})
    failing.later_complete({"attempt": 2})

    timer = Workflow(sample, "timer-pending").start()
    timer.decide(command("START_TIMER", timerId="t", startToFireTimeout=NEVER)).later_wake()
    finish = command("COMPLETE_WORKFLOW_EXECUTION")
    timer.later_decide(SIGNALED, command("CANCEL_TIMER", timerId="t"), finish).ends("COMPLETED")

    canceling = Workflow(sample, "cancel-requested").start().decide()
    sample.west.call("RequestCancelWorkflowExecution", {**canceling.target, "requestId": "cancel"})
    requested = event("WORKFLOW_EXECUTION_CANCEL_REQUESTED")
    canceling.later_decide(requested, command("CANCEL_WORKFLOW_EXECUTION")).ends("CANCELED")

    continued = Workflow(sample, "continued").start()
    continued.decide(command("CONTINUE_AS_NEW_WORKFLOW_EXECUTION")).later_complete(STARTED)

    reset = Workflow(sample, "reset").start()
    reset.decide(binaryChecksum="build-1").signal("reapplied")
    point = {"workflowTaskFinishEventId": 4, "requestId": "reset", "reason": "bad build"}
    sample.west.call("ResetWorkflowExecution", {**reset.target, **point})
    reset.later_complete(SIGNALED)

    parent, child, orphan = (Workflow(sample, name) for name in ("parent", "child", "orphan"))
    policy = {"parentClosePolicy": "PARENT_CLOSE_POLICY_TERMINATE"}
    starts = [
        command("START_CHILD_WORKFLOW_EXECUTION", **w.definition, **policy) for w in (child, orphan)
    ]
    parent.start().decide(*starts)
    started = "EVENT_TYPE_CHILD_WORKFLOW_EXECUTION_STARTED"
    wait_until(
        "children",
        lambda: [e["eventType"] for e in parent.history(sample.west)].count(started) == 2,
    )
    child.later_complete(STARTED)
    parent.keep_description().later_complete(event("CHILD_WORKFLOW_EXECUTION_COMPLETED"))
    orphan.ends("TERMINATED")


def activities(sample: Sample) -> None:
    """Writes activities without a due timeout, and keeps the task tokens of the started ones."""
    waiting = Workflow(sample, "activity-waiting").start().schedule_activity()
    waiting.keep_description().later_finish_activity(attempt=1)

    running = Workflow(sample, "activity-running").start().schedule_activity(heartbeatTimeout=NEVER)
    token = running.token("Activity")
    sample.west.call("RecordActivityTaskHeartbeat", {**token, "details": payloads(40)})
    sample.later("RecordActivityTaskHeartbeat", token, response={"cancelRequested": False})
    sample.later("RespondActivityTaskCompleted", token)
    running.keep_description().later_complete(event("ACTIVITY_TASK_COMPLETED"))

    canceling = Workflow(sample, "activity-canceling").start().schedule_activity()
    token = canceling.token("Activity")
    canceling.signal("cancel").decide(command("REQUEST_CANCEL_ACTIVITY_TASK", scheduledEventId=5))
    sample.later("RecordActivityTaskHeartbeat", token, response={"cancelRequested": True})
    sample.later("RespondActivityTaskCanceled", token)
    canceling.keep_description().later_complete(event("ACTIVITY_TASK_CANCELED"))


def search_attributes(sample: Sample) -> None:
    """Writes runs with custom search attributes. Format 1 stores them without a registration."""
    customer = {"CustomerId": payload("c1", type="Keyword")}
    closed = Workflow(sample, "attributes-closed")
    closed.start(searchAttributes={"indexedFields": {**customer, "Amount": payload(7, type="Int")}})
    closed.decide(command("COMPLETE_WORKFLOW_EXECUTION")).ends("COMPLETED")

    untyped = {"CustomerId": payload("c1"), "Amount": payload("many" if sample.format == 1 else 0)}
    waiting = Workflow(sample, "attributes-open").start(searchAttributes={"indexedFields": untyped})
    waiting.later_complete(STARTED)

    changed = {"CustomerId": payload("c2", type="Keyword"), "Amount": payload(9, type="Int")}
    upserted = Workflow(sample, "attributes-upserted").start(
        searchAttributes={"indexedFields": customer}
    )
    upserted.decide(
        command("UPSERT_WORKFLOW_SEARCH_ATTRIBUTES", searchAttributes={"indexedFields": changed})
    )
    upserted.later_wake().later_complete(SIGNALED)


def due_runs(sample: Sample) -> None:
    """Writes runs whose timers become due shortly after the server is killed."""
    timer = Workflow(sample, "timer-due").start()
    timer.decide(command("START_TIMER", timerId="t", startToFireTimeout=DUE))
    timer.later_complete(event("TIMER_FIRED"))

    Workflow(sample, "delayed").start(workflowStartDelay=DUE).later_complete(STARTED)
    Workflow(sample, "run-timeout").start(workflowRunTimeout=DUE).ends("TIMED_OUT")
    chain = Workflow(sample, "execution-timeout").start(workflowExecutionTimeout=DUE)
    chain.decide(command("CONTINUE_AS_NEW_WORKFLOW_EXECUTION")).ends("TIMED_OUT")

    retried = Workflow(sample, "workflow-retry").start(retryPolicy={"initialInterval": DUE})
    retried.decide(command("FAIL_WORKFLOW_EXECUTION", failure=BUSY))
    retried.later_complete(
        {"history": {"events": [{"workflowExecutionStartedEventAttributes": {"attempt": 2}}]}}
    )

    cron = Workflow(sample, "cron").start(cronSchedule=f"@every {DUE}")
    cron.later_decide(STARTED, command("COMPLETE_WORKFLOW_EXECUTION", result=payloads("report")))
    sample.later("TerminateWorkflowExecution", cron.target)
    cron.ends("TERMINATED")

    sticky = Workflow(sample, "sticky").start()
    queue = {"name": "sticky-worker", "kind": "TASK_QUEUE_KIND_STICKY", "normalName": "sticky"}
    sticky.decide(stickyAttributes={"workerTaskQueue": queue, "scheduleToStartTimeout": DUE})
    sticky.signal("first").later_complete(SIGNALED)

    buffered = Workflow(sample, "signals-buffered").start(workflowTaskTimeout=DUE)
    token = buffered.token("Workflow")
    buffered.signal("first").signal("second")
    signals = [
        {"workflowExecutionSignaledEventAttributes": {"signalName": n}} for n in ("first", "second")
    ]
    buffered.later_complete({"history": {"events": signals}})
    # A workflow task lasts two minutes at most. Its token must be recognized as expired.
    sample.later("RespondWorkflowTaskCompleted", token, error="NotFound")


def due_activities(sample: Sample) -> None:
    """Writes activities whose retries and timeouts become due shortly after the server is killed."""
    retrying = Workflow(sample, "activity-retrying").start()
    token = retrying.schedule_activity(retryPolicy={"initialInterval": DUE}).token("Activity")
    sample.west.call("RecordActivityTaskHeartbeat", {**token, "details": payloads(40)})
    sample.west.call("RespondActivityTaskFailed", {**token, "failure": BUSY})
    retrying.later_finish_activity(attempt=2, heartbeatDetails=payloads(40))

    for name in ("heartbeat", "startToClose", "scheduleToStart", "scheduleToClose"):
        workflow = Workflow(sample, f"activity-{name}-timeout").start()
        workflow.schedule_activity(retryPolicy={"maximumAttempts": 1}, **{f"{name}Timeout": DUE})
        if name != "scheduleToStart":
            workflow.take("Activity")
        workflow.later_complete(event("ACTIVITY_TASK_TIMED_OUT"))


def external_calls(sample: Sample) -> None:
    """Writes a signal, a cancellation and a child start that have not reached their targets."""
    signaled, canceled, child = (
        Workflow(sample, f"blocked-{n}") for n in ("signaled", "canceled", "child")
    )
    signaled.start()
    canceled.start()
    caller = Workflow(sample, "external-calls").start()
    sample.store.stall_runs("west", "blocked-")
    caller.decide(
        command(
            "SIGNAL_EXTERNAL_WORKFLOW_EXECUTION", execution=signaled.execution, signalName="hello"
        ),
        command("REQUEST_CANCEL_EXTERNAL_WORKFLOW_EXECUTION", **canceled.execution),
        command("START_CHILD_WORKFLOW_EXECUTION", **child.definition),
    )
    signaled.later_complete(SIGNALED)
    canceled.later_complete(event("WORKFLOW_EXECUTION_CANCEL_REQUESTED"))
    child.later_complete(STARTED)
    results = [
        "EXTERNAL_WORKFLOW_EXECUTION_SIGNALED",
        "EXTERNAL_WORKFLOW_EXECUTION_CANCEL_REQUESTED",
        "CHILD_WORKFLOW_EXECUTION_COMPLETED",
    ]
    caller.later_complete(
        {"history": {"events": [{"eventType": f"EVENT_TYPE_{r}"} for r in results]}}
    )
