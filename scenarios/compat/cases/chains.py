"""One workflow id over time: what its starts bring and are told, and runs that follow one another, children among them."""

import asyncio
import time
from datetime import datetime

from scenarios.compat.cases.families import child
from scenarios.compat.cases.starting import answer_updates
from scenarios.compat.steps import application_failure, case, command, complete, fields, payload, payloads

CONFLICT, REUSE = "WORKFLOW_ID_CONFLICT_POLICY_", "WORKFLOW_ID_REUSE_POLICY_"
FAIL = command("FailWorkflowExecution", failure=application_failure("planned"))
CONTINUE = command("ContinueAsNewWorkflowExecution")
# Runs of a chain keep a second between them, and less than that is made up for by a measured length of time.
PACE = 1.05


def with_update(t, update="u", **start) -> dict:
    """The operations of an update-with-start."""
    request = {"meta": {"updateId": update}, "input": {"name": "change"}}
    waits = {"lifecycleStage": "UPDATE_WORKFLOW_EXECUTION_LIFECYCLE_STAGE_COMPLETED"}
    start = t.starting(namespace=t.namespace, **start)
    update = {"namespace": t.namespace, "workflowExecution": {"workflowId": start["workflowId"]}, "waitPolicy": waits, "request": request}
    return {"operations": [{"startWorkflow": start}, {"updateWorkflow": update}]}


def seconds(info: dict, since: str, until: str) -> int:
    return round((datetime.fromisoformat(info[until]) - datetime.fromisoformat(info[since])).total_seconds())


@case
async def names_of_the_server_are_refused(t):
    own = {"taskQueue": {"name": "temporal-sys-per-ns-tq"}}
    await t.start(**own)
    await t.call("SignalWithStartWorkflowExecution", **t.starting(signalName="go", **own))
    await t.call("ExecuteMultiOperation", **with_update(t, workflowIdConflictPolicy=CONFLICT + "FAIL", **own))
    for name in ["TemporalWorkerDeployment", "TemporalWorkerDeploymentVersion", "TemporalWorkflowVersioningBehavior"]:
        await t.start(searchAttributes={"indexedFields": {name: payload("x")}})
    for refused in [child(t, **own), command("ContinueAsNewWorkflowExecution", **own)]:
        await t.start()
        await t.turn(refused)
        await t.turn(complete())


@case
async def starts_attach_what_they_are_asked_to(t):
    existing = {"workflowIdConflictPolicy": CONFLICT + "USE_EXISTING", "links": [{"batchJob": {"jobId": "job"}}]}
    attach = {"onConflictOptions": {"attachRequestId": True, "attachLinks": True}}
    await t.start(requestId="first")
    await t.start(requestId="second", **existing)
    await t.history()
    for request in ["second", "second", "first"]:
        await t.start(requestId=request, **existing, **attach)
    await t.history()


@case
async def execution_timeout_includes_the_start_delay(t):
    await t.start(workflowStartDelay="60s", workflowExecutionTimeout="1s")
    await t.closed()


@case
async def retried_start_finds_the_reset_run(t):
    first = await t.start(requestId="first")
    await t.turn()
    await t.reset(4, first)
    await t.start(requestId="first")


@case
async def starts_are_told_the_first_run(t):
    async def ask():
        await t.start()
        await t.start(workflowIdConflictPolicy=CONFLICT + "USE_EXISTING")
        await t.call("SignalWithStartWorkflowExecution", **t.starting(signalName="go"))

    async def reset(run: str):
        await t.reset(4, run, resetReapplyType="RESET_REAPPLY_TYPE_NONE")
        await ask()

    first = await t.start(requestId="first", retryPolicy={"initialInterval": "1.1s"})
    await t.start(requestId="first")
    await ask()
    await t.done(await t.quietly(), FAIL)
    await ask()
    task = await t.quietly()
    await t.done(task, CONTINUE)
    await ask()
    await reset(task["workflowExecution"]["runId"])
    await t.start(workflowIdConflictPolicy=CONFLICT + "TERMINATE_EXISTING")
    await ask()
    await reset(first)


@case
async def id_that_is_used_again_begins_small(t):
    sizes = []
    for _ in range(2):
        await t.start(input=payloads("x" * 1000))
        sizes.append(int((await t.describe())["workflowExecutionInfo"]["historySizeBytes"]))
        await t.terminate()
    t.note("both are of one size", abs(sizes[0] - sizes[1]) < 100)


@case
async def names_and_bytes_come_back_as_they_went(t):
    opaque = {"payloads": [{"metadata": {"encoding": "/wD+"}, "data": "AP8BgMMo"}]}
    for name in ["!\"#$%&'()*+,-./:;<=>?@[\\]^_`{|}~ ", "a\t\r\n\x01\x7f", "x" * 999, "name-bin", "注文 é 🚀"]:
        await t.start(workflowType={"name": name}, input=opaque)
        task = await t.turn(command("CompleteWorkflowExecution", result=opaque))
        last = (await t.history())["history"]["events"][-1]["workflowExecutionCompletedEventAttributes"]
        first = task["history"]["events"][0]["workflowExecutionStartedEventAttributes"]
        assert (task["workflowType"]["name"], first["input"], last["result"]) == (name, opaque, opaque)


@case
async def every_kind_of_start_brings_memo_and_metadata(t):
    brought = {
        "userMetadata": {"summary": payload("short"), "details": payload("long")}, "memo": fields(note="memo", nothing=None),
        "searchAttributes": {"indexedFields": {"Word": payload("blue"), "Number": payload(None)}},
    }
    await t.call("SignalWithStartWorkflowExecution", **t.starting(signalName="go", **brought))
    await t.describe()
    await t.listed("Running")
    await t.turn(complete())
    called = t.later("ExecuteMultiOperation", **with_update(t, workflowIdConflictPolicy=CONFLICT + "FAIL", **brought))
    await answer_updates(t, await t.task(), complete())
    await called
    await t.describe()
    await t.start(memo=fields(nothing=None), searchAttributes={"indexedFields": {"Number": payload(None)}})
    await t.describe()
    await t.history()


@case
async def signal_with_start_obeys_policies(t):
    async def send(**more):
        await t.call("SignalWithStartWorkflowExecution", **t.starting(signalName="go", **more))

    for job in ["starts", "signals"]:
        await send(links=[{"batchJob": {"jobId": job}}])
    await t.turn(complete())
    for policy in ["REJECT_DUPLICATE", "ALLOW_DUPLICATE_FAILED_ONLY", "ALLOW_DUPLICATE"]:
        await send(workflowIdReusePolicy=REUSE + policy)
    await send(workflowIdConflictPolicy=CONFLICT + "TERMINATE_EXISTING")
    await send(workflowIdReusePolicy=REUSE + "TERMINATE_IF_RUNNING")
    await t.terminate()
    await send(workflowIdReusePolicy=REUSE + "ALLOW_DUPLICATE_FAILED_ONLY", workflowStartDelay="100s")
    t.note("seconds until it begins", seconds((await t.describe())["workflowExecutionInfo"], "startTime", "executionTime"))
    for run in list(t.runs):
        await t.history(run_id=run)


@case
async def retries_of_a_workflow_wait_longer_up_to_a_limit(t):
    await t.start(retryPolicy={"initialInterval": "1s", "backoffCoefficient": 10, "maximumInterval": "2s", "maximumAttempts": 3})
    for _ in range(3):
        await t.turn(FAIL)
    await t.closed()


@case
async def timeouts_of_a_run_and_of_its_chain(t):
    await t.start(workflowRunTimeout="100s", workflowExecutionTimeout="100s")
    await asyncio.sleep(PACE)
    await t.turn(command("ContinueAsNewWorkflowExecution", workflowRunTimeout="1s"))
    await t.closed()
    await t.listed("TimedOut")

    first = await t.start(workflowId=t.name + "-2", taskQueue={"name": t.name + "-2"}, workflowExecutionTimeout="5s")
    await asyncio.sleep(2)
    await t.done(await t.quietly(t.name + "-2"), command("ContinueAsNewWorkflowExecution", workflowRunTimeout="100s"))
    about = t.execution(t.name + "-2")
    end = await t.call("GetWorkflowExecutionHistory", **about, waitNewEvent=True, historyEventFilterType="HISTORY_EVENT_FILTER_TYPE_CLOSE_EVENT")
    begun = (await t.describe(t.name + "-2", first))["workflowExecutionInfo"]
    t.note("the first run's deadline holds", 5 <= seconds(begun | end["history"]["events"][0], "startTime", "eventTime") < 7)


@case
async def cron_goes_on_after_a_timeout(t):
    # The next backoff is a second shorter if the timeout fires in a later second than it was due.
    await asyncio.sleep(1.01 - time.time() % 1)
    first = await t.start(cronSchedule="@every 4s", workflowRunTimeout="1s")
    await t.closed(run_id=first)
    await t.terminate()
    await t.closed()


@case
async def children_know_their_root(t):
    await t.start()
    await t.turn(child(t, taskQueue={"name": t.name + "-child"}))
    await t.turn(child(t, "grandchild"), queue=t.name + "-child")
    await t.task(t.name + "-grandchild")
    await t.describe(t.name + "-grandchild")


@case
async def parent_sees_the_end_of_a_chain_alone(t):
    await t.start()
    for name, last in [("recovers", complete("third")), ("fails", FAIL)]:
        await t.turn(child(t, name, retryPolicy={"initialInterval": "1s", "backoffCoefficient": 1, "maximumAttempts": 3}))
        await t.turn()
        for end in [FAIL, FAIL, last]:
            await t.turn(end, queue=f"{t.name}-{name}")
    await t.turn(child(t, "cron", cronSchedule="@every 3s"))
    await t.turn()
    await t.done(await t.quietly(t.name + "-cron"), complete("first"))
    await t.terminate(t.name + "-cron")
    info = (await t.describe(t.name + "-cron"))["workflowExecutionInfo"]
    t.note("it ended before it was due", seconds(info, "closeTime", "executionTime") > 0)
    await t.turn(complete())


@case
async def child_ends_with_its_parent_in_any_run(t):
    await t.start()
    await t.turn(child(t))
    await t.turn()
    await asyncio.sleep(PACE)
    await t.turn(CONTINUE, queue=t.name + "-child")
    await t.terminate()
    await t.closed(t.name + "-child")


@case
async def child_that_is_deleted_tells_its_parent_first(t):
    await t.start()
    for name in ["running", "terminated", "completed"]:
        await t.turn(child(t, name))
        await t.turn()
        task, about = await t.task(f"{t.name}-{name}"), t.execution(f"{t.name}-{name}")
        listed = f"WorkflowId = '{t.name}-{name}'"
        if name == "terminated":
            await t.terminate(f"{t.name}-{name}")
        if name == "completed":
            await t.done(task, complete())
            # Temporal keeps a row that is written after its deletion.
            await t.until(lambda answer: answer, "CountWorkflowExecutions", query=listed + " AND CloseTime IS NOT NULL")
        await t.call("DeleteWorkflowExecution", workflowExecution=task["workflowExecution"])
        await t.until_refused("DescribeWorkflowExecution", **about)
        await t.call("GetWorkflowExecutionHistory", **about)
    await t.until(lambda answer: not answer, "CountWorkflowExecutions", query=listed)
    await t.turn(complete())


@case
async def other_workflows_by_run_and_after_their_end(t):
    other = await t.start(workflowId=t.name + "-other", taskQueue={"name": t.name + "-other"})
    to = {"workflowId": t.name + "-other", "runId": other}
    await t.start()
    await t.turn(command("SignalExternalWorkflowExecution", execution=to, signalName="go"))
    await t.turn(command("SignalExternalWorkflowExecution", execution=to, signalName="not a child", childWorkflowOnly=True))
    await t.has_event("SIGNAL_EXTERNAL_WORKFLOW_EXECUTION_FAILED")
    await t.turn(complete(), queue=t.name + "-other")
    await t.turn(command("RequestCancelExternalWorkflowExecution", **to))
    await t.turn(complete())
    await t.history(t.name + "-other")
