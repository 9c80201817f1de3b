"""Starting workflows: what a run gets from its start, which ids can be used again, and what is refused."""

import asyncio

from scenarios.compat.steps import application_failure, case, command, complete, fields, payload, payloads


@case
async def start_with_every_option(t):
    link = {"workflowEvent": {
        "namespace": "elsewhere", "workflowId": "w", "runId": "11111111-1111-4111-8111-111111111111",
        "eventRef": {"eventId": "1", "eventType": "EVENT_TYPE_WORKFLOW_EXECUTION_STARTED"},
    }}
    await t.start(
        input=payloads("in", 7), workflowExecutionTimeout="100s", workflowRunTimeout="90s", workflowTaskTimeout="7s",
        retryPolicy={
            "initialInterval": "2s", "backoffCoefficient": 3, "maximumInterval": "20s", "maximumAttempts": 4,
            "nonRetryableErrorTypes": ["Bad"],
        },
        memo=fields(note="memo", empty=None), header=fields(trace="id"),
        searchAttributes={"indexedFields": {"Word": payload("blue"), "Number": payload(7), "Tags": payload(["a", "b"])}},
        userMetadata={"summary": payload("short"), "details": payload("long")}, links=[link],
        priority={"priorityKey": 2, "fairnessKey": "tenant", "fairnessWeight": 1.5}, workflowStartDelay="4s", requestId="fixed",
    )
    await t.describe()
    await t.turn(complete("out"))
    await t.closed()
    await t.listed("Completed")


@case
async def start_with_defaults(t):
    await t.start(retryPolicy={"maximumAttempts": 2}, workflowRunTimeout="200s", workflowTaskTimeout="1000s")
    await t.describe()
    await t.call("TerminateWorkflowExecution", workflowExecution={"workflowId": t.name})
    await t.closed()


@case
async def start_with_callbacks(t):
    for url in ["http://127.0.0.1:1/done", "ftp://127.0.0.1/done", "nowhere"]:
        await t.start(completionCallbacks=[{"nexus": {"url": url}}])
    await t.start(completionCallbacks=[{}])


@case
async def start_eagerly(t):
    answer = await t.call("StartWorkflowExecution", **t.starting(requestEagerExecution=True))
    if task := answer.get("eagerWorkflowTask"):
        await t.done(task, complete())
    await t.history()


@case
async def eager_task_that_is_not_answered(t):
    request = t.starting(requestEagerExecution=True, workflowTaskTimeout="2s", searchAttributes={"indexedFields": {"Word": payload("eager")}})
    await t.call("StartWorkflowExecution", **request)
    task = await t.task()
    await t.call("StartWorkflowExecution", **request)
    await t.done(task)
    replacing = {"workflowIdConflictPolicy": "WORKFLOW_ID_CONFLICT_POLICY_TERMINATE_EXISTING", "retryPolicy": {"initialInterval": "1s"}}
    answer = await t.call("StartWorkflowExecution", **t.starting(requestEagerExecution=True, **replacing))
    await t.done(answer["eagerWorkflowTask"], command("FailWorkflowExecution", failure=application_failure("planned")))
    await t.turn(complete())


@case
async def id_while_running(t):
    await t.start(requestId="one")
    await t.start(requestId="one")
    await t.start()
    for policy in ["FAIL", "USE_EXISTING", "TERMINATE_EXISTING"]:
        await t.start(workflowIdConflictPolicy="WORKFLOW_ID_CONFLICT_POLICY_" + policy)
    attach = {"attachRequestId": True, "attachLinks": True}
    await t.start(requestId="two", workflowIdConflictPolicy="WORKFLOW_ID_CONFLICT_POLICY_USE_EXISTING", onConflictOptions=attach)
    await t.start(requestId="two")
    await t.start(workflowIdReusePolicy="WORKFLOW_ID_REUSE_POLICY_TERMINATE_IF_RUNNING")
    await t.start(
        workflowIdReusePolicy="WORKFLOW_ID_REUSE_POLICY_TERMINATE_IF_RUNNING",
        workflowIdConflictPolicy="WORKFLOW_ID_CONFLICT_POLICY_FAIL")
    await t.start(
        workflowIdReusePolicy="WORKFLOW_ID_REUSE_POLICY_REJECT_DUPLICATE",
        workflowIdConflictPolicy="WORKFLOW_ID_CONFLICT_POLICY_TERMINATE_EXISTING")
    for run in t.runs:
        await t.history(run_id=run)


@case
async def id_after_the_end(t):
    await t.start(requestId="one")
    await t.turn(complete())
    await t.start(requestId="one")
    for policy in ["REJECT_DUPLICATE", "ALLOW_DUPLICATE_FAILED_ONLY"]:
        await t.start(workflowIdReusePolicy="WORKFLOW_ID_REUSE_POLICY_" + policy)
    await t.start()
    await t.turn(command("FailWorkflowExecution", failure=application_failure("planned")))
    await t.start(workflowIdReusePolicy="WORKFLOW_ID_REUSE_POLICY_REJECT_DUPLICATE")
    await t.start(workflowIdReusePolicy="WORKFLOW_ID_REUSE_POLICY_ALLOW_DUPLICATE_FAILED_ONLY")


@case
async def starts_that_are_refused(t):
    seconds = {"initialInterval": "1s"}
    for number, wrong in enumerate([
        {"workflowId": ""}, {"workflowId": "x" * 1001}, {"workflowType": {}}, {"workflowType": {"name": "x" * 1001}},
        {"taskQueue": {}}, {"taskQueue": {"name": "x" * 1001}}, {"taskQueue": {"name": "/_sys/x"}}, {"requestId": "x" * 1001},
        {"namespace": ""}, {"namespace": "nowhere"},
        {"workflowExecutionTimeout": "-1s"}, {"workflowRunTimeout": "-1s"}, {"workflowTaskTimeout": "-1s"},
        {"workflowStartDelay": "-1s"}, {"workflowStartDelay": "1s", "cronSchedule": "* * * * *"},
        {"workflowStartDelay": "1s", "requestEagerExecution": True},
        {"cronSchedule": "nonsense"}, {"cronSchedule": "61 * * * *"}, {"cronSchedule": "@every x"},
        {"retryPolicy": {"initialInterval": "-1s"}}, {"retryPolicy": {**seconds, "backoffCoefficient": 0.5}},
        {"retryPolicy": {**seconds, "maximumInterval": "-1s"}}, {"retryPolicy": {"initialInterval": "5s", "maximumInterval": "1s"}},
        {"retryPolicy": {**seconds, "maximumAttempts": -1}}, {"retryPolicy": {"nonRetryableErrorTypes": ["TemporalTimeout:x"]}},
        {"searchAttributes": {"indexedFields": {"Unheard": payload("x")}}},
        {"searchAttributes": {"indexedFields": {"Number": payload("x")}}},
        {"searchAttributes": {"indexedFields": {"ExecutionStatus": payload("Running")}}},
        {"searchAttributes": {"indexedFields": {"StartTime": payload("2020-01-01T00:00:00Z")}}},
        {"searchAttributes": {"indexedFields": {"Word": payload("x" * 3000)}}},
        {"priority": {"priorityKey": -1}}, {"priority": {"priorityKey": 9}}, {"priority": {"fairnessKey": "x" * 65}},
        {"priority": {"fairnessWeight": -1}},
        {"links": [{"workflowEvent": {}}]}, {"links": [{"batchJob": {}}]},
        {"workflowIdConflictPolicy": "WORKFLOW_ID_CONFLICT_POLICY_USE_EXISTING", "onConflictOptions": {"attachLinks": True}},
        {"versioningOverride": {"behavior": "VERSIONING_BEHAVIOR_PINNED"}},
        {"input": payloads("x" * 2100000)}, {"memo": fields(large="x" * 2100000)},
        # Only Temporal starts these runs. They come last, so that the other runs have equal numbers.
        {"userMetadata": {"summary": payload("x" * 500)}}, {"userMetadata": {"details": payload("x" * 30000)}},
    ]):
        await t.start(**{"workflowId": f"{t.name}-{number}", **wrong})


@case
async def signal_with_start(t):
    signal = {"signalName": "go", "signalInput": payloads("one"), "header": fields(trace="id")}
    await t.call("SignalWithStartWorkflowExecution", **t.starting(input=payloads("in"), **signal))
    await t.call("SignalWithStartWorkflowExecution", **t.starting(**signal))
    await t.turn(complete())
    await t.closed()
    await t.call("SignalWithStartWorkflowExecution", **t.starting(
        **signal, workflowIdReusePolicy="WORKFLOW_ID_REUSE_POLICY_REJECT_DUPLICATE"))
    await t.call("SignalWithStartWorkflowExecution", **t.starting(signalName="go", workflowStartDelay="0.3s"))
    await t.turn(complete())
    await t.closed()
    for wrong in [
        {"signalName": ""}, {"signalName": "x" * 1001}, {"workflowIdConflictPolicy": "WORKFLOW_ID_CONFLICT_POLICY_FAIL"},
        {"workflowId": ""}, {"workflowType": {}}, {"taskQueue": {}}, {"workflowRunTimeout": "-1s"}, {"cronSchedule": "x"},
        {"signalName": "go", "workflowStartDelay": "1s", "cronSchedule": "* * * * *"},
    ]:
        await t.call("SignalWithStartWorkflowExecution", **t.starting(**{"signalName": "go", **wrong}))


@case
async def update_with_start(t):
    start = {"startWorkflow": {**t.starting(workflowIdConflictPolicy="WORKFLOW_ID_CONFLICT_POLICY_USE_EXISTING"), "namespace": t.namespace}}
    update = {"updateWorkflow": {
        "namespace": t.namespace, "workflowExecution": {"workflowId": t.name},
        "waitPolicy": {"lifecycleStage": "UPDATE_WORKFLOW_EXECUTION_LIFECYCLE_STAGE_COMPLETED"},
        "request": {"meta": {"updateId": "u", "identity": "hand"}, "input": {"name": "change", "args": payloads(1)}},
    }}
    called = t.later("ExecuteMultiOperation", operations=[start, update])
    await answer_updates(t, await t.task(), complete())
    await called
    await t.closed()
    fail = {"startWorkflow": {**start["startWorkflow"], "workflowIdReusePolicy": "WORKFLOW_ID_REUSE_POLICY_REJECT_DUPLICATE"}}
    other = {"updateWorkflow": {**update["updateWorkflow"], "workflowExecution": {"workflowId": "other"}}}
    unnamed = {"updateWorkflow": {**update["updateWorkflow"], "request": {"meta": {"updateId": "u"}, "input": {}}}}
    cron = {"startWorkflow": {**start["startWorkflow"], "cronSchedule": "* * * * *"}}
    for operations in [[], [start], [update, start], [start, start], [start, other], [start, unnamed], [cron, update], [fail, update]]:
        await t.call("ExecuteMultiOperation", operations=operations)


async def answer_updates(t, task, *commands, reject=False, accept_only=False, **more):
    """Completes a workflow task whose updates are all accepted and completed, or all rejected."""
    messages, ends = [], []
    for message in task.get("messages", []):
        update, request = message["protocolInstanceId"], message["body"]
        sent = {"protocolInstanceId": update}
        kind = "type.googleapis.com/temporal.api.update.v1."
        about = {"acceptedRequestMessageId": message["id"], "acceptedRequestSequencingEventId": message.get("eventId", "0")}
        if reject:
            messages.append({**sent, "id": update + "/reject", "body": {
                "@type": kind + "Rejection", "rejectedRequestMessageId": message["id"], "rejectedRequest": _bare(request),
                "rejectedRequestSequencingEventId": message.get("eventId", "0"), "failure": application_failure("no")}})
            continue
        messages.append({**sent, "id": update + "/accept", "body": {
            "@type": kind + "Acceptance", **about, "acceptedRequest": _bare(request)}})
        if not accept_only:
            messages.append({**sent, "id": update + "/complete", "body": {
                "@type": kind + "Response", "meta": request["meta"], "outcome": {"success": payloads("changed")}}})
    ends = [command("ProtocolMessage", messageId=message["id"]) for message in messages if not reject]
    return await t.done(task, *ends, *commands, messages=messages, **more)


def _bare(request: dict) -> dict:
    return {key: value for key, value in request.items() if key != "@type"}


@case
async def start_with_a_delay(t):
    await t.start(workflowStartDelay="100s")
    await t.describe()
    await t.signal("early")
    await t.call("RequestCancelWorkflowExecution", workflowExecution={"workflowId": t.name})
    await t.history()
    await t.describe()
    await t.call("TerminateWorkflowExecution", workflowExecution={"workflowId": t.name})


@case
async def start_with_cron(t):
    await t.start(cronSchedule="@every 1s", input=payloads("in"), memo=fields(note="kept"), workflowRunTimeout="50s")
    await t.turn(complete("first"))
    await t.turn(command("FailWorkflowExecution", failure=application_failure("planned")))
    task = await t.task()
    await t.call("TerminateWorkflowExecution", workflowExecution={"workflowId": t.name}, reason="enough", details=payloads("d"))
    for run in list(t.runs):
        await t.history(run_id=run)
    await t.describe()


@case
async def workflow_is_retried(t):
    policy = {"initialInterval": "0.1s", "backoffCoefficient": 2, "maximumAttempts": 3, "nonRetryableErrorTypes": ["Fatal"]}
    await t.start(retryPolicy=policy, memo=fields(note="kept"), workflowExecutionTimeout="100s")
    await asyncio.sleep(1)  # a run that lived shorter is followed by one that waits
    await t.turn(command("FailWorkflowExecution", failure=application_failure("once")))
    task = await t.task()
    await asyncio.sleep(1)  # the same here: Temporal's timers are late enough to hide it
    await t.done(task, command("FailWorkflowExecution", failure=application_failure("twice")))
    await t.turn(command("FailWorkflowExecution", failure=application_failure("thrice")))
    for run in list(t.runs):
        await t.history(run_id=run)
    await t.start(retryPolicy=policy)
    await t.turn(command("FailWorkflowExecution", failure=application_failure("at once", "Fatal")))
    await t.closed()
    await t.start(retryPolicy=policy)
    await t.turn(command("FailWorkflowExecution", failure=application_failure("for good", nonRetryable=True)))
    await t.closed()
    await t.start(retryPolicy=policy)
    await asyncio.sleep(1)
    await t.turn(command("FailWorkflowExecution", failure=application_failure("later", nextRetryDelay="0.2s")))
    await t.turn(complete())
    await t.closed()


@case
async def workflow_timeouts(t):
    await t.start(workflowRunTimeout="1s", retryPolicy={"maximumAttempts": 1})
    await t.closed()
    await t.start(workflowExecutionTimeout="4s", retryPolicy={"initialInterval": "10s"})
    await t.turn(command("FailWorkflowExecution", failure=application_failure("once")))
    await t.closed()
    first = await t.start(workflowRunTimeout="4s", retryPolicy={"initialInterval": "0.1s", "maximumAttempts": 2})
    await t.wait_for(lambda answer: answer["workflowExecutionInfo"]["execution"]["runId"] != first, "DescribeWorkflowExecution", **t.execution())
    await t.closed()


@case
async def continue_as_new(t):
    await t.start(
        input=payloads("in"), memo=fields(note="kept"), header=fields(trace="id"), workflowRunTimeout="80s",
        searchAttributes={"indexedFields": {"Word": payload("blue")}}, priority={"priorityKey": 2},
        userMetadata={"summary": payload("short")}, retryPolicy={"initialInterval": "1s", "maximumAttempts": 5})
    await t.signal("one")
    await asyncio.sleep(1)
    await t.turn(command("ContinueAsNewWorkflowExecution"))
    await asyncio.sleep(1)
    await t.turn(command(
        "ContinueAsNewWorkflowExecution", workflowType={"name": "Next"}, taskQueue={"name": t.name + "-2"}, input=payloads("new"),
        workflowRunTimeout="70s", workflowTaskTimeout="5s", backoffStartInterval="0.1s", memo=fields(other="memo"), header=fields(h="h"),
        searchAttributes={"indexedFields": {"Number": payload(3)}}, failure=application_failure("why"),
        lastCompletionResult=payloads("last"), initiator="CONTINUE_AS_NEW_INITIATOR_WORKFLOW"))
    await t.turn(complete(), queue=t.name + "-2")
    for run in list(t.runs):
        await t.history(run_id=run)
    await t.describe()
