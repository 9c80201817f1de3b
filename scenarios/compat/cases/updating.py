"""Updates in every position to the workflow tasks that carry them, and to the end of their run."""

import asyncio

from scenarios.compat.cases.attempts import BEAT, be_seen, sticky
from scenarios.compat.cases.chains import CONFLICT, FAIL, REUSE, with_update
from scenarios.compat.cases.ending import change
from scenarios.compat.cases.starting import answer_updates
from scenarios.compat.steps import case, command, complete

TIMER = command("StartTimer", timerId="t", startToFireTimeout="100s")


async def admitted(t, name: str, stage="COMPLETED", **more) -> asyncio.Task:
    """Sends an update, and returns its call once the run has it."""
    called = t.later("UpdateWorkflowExecution", **change(t, name, stage, **more))
    about = {"workflowExecution": {"workflowId": t.name}, "updateId": name}
    await t.until(lambda answer: True, "PollWorkflowExecutionUpdate", updateRef=about)
    return called


@case
async def updates_ride_on_tasks_that_are_there(t):
    for reject in [False, True]:
        run = await t.start()
        first = await admitted(t, "first", "ACCEPTED", workflowExecution={"workflowId": t.name, "runId": run})
        await answer_updates(t, await t.task(), TIMER, reject=reject)
        await first
        # This task is speculative, and the first to bring the timer's event.
        second = await admitted(t, "second")
        await answer_updates(t, await t.task(), reject=reject)
        await second
        await t.history()
        await t.signal("go")
        third = await admitted(t, "third")
        same = t.later("UpdateWorkflowExecution", **change(t, "third"))
        await answer_updates(t, await t.task(), reject=False)
        await asyncio.gather(third, same)
        await t.terminate()
        await t.history()


@case
async def updates_find_the_sticky_worker_or_any(t):
    await t.start()
    attributes = sticky(t, "2s")
    await t.turn(stickyAttributes=attributes)
    # Nobody has polled its queue yet.
    called = await admitted(t, "gone")
    await answer_updates(t, await t.task(), stickyAttributes=attributes)
    await called
    await be_seen(t, attributes["workerTaskQueue"])
    for name, queue in [("there", attributes["workerTaskQueue"]), ("late", None)]:
        called = await admitted(t, name)
        await answer_updates(t, await t.task(queue), stickyAttributes=attributes)
        await called
    await t.history()


@case
async def update_meets_tasks_that_fail(t):
    await t.start()
    await t.turn()
    called = await admitted(t, "malformed")
    task = await t.task()
    body = {"@type": "type.googleapis.com/temporal.api.update.v1.Acceptance", "acceptedRequestMessageId": "x"}
    await t.done(task, messages=[{"id": "m", "protocolInstanceId": "unknown", "body": body}])
    await called
    task = await t.task()
    await t.done(task)
    called = await admitted(t, "kept")
    await t.fail(await t.task())
    await answer_updates(t, await t.task())
    await called
    called = await admitted(t, "overlooked")
    await t.done(await t.task())
    await called
    called = await admitted(t, "slow")
    task = await t.task()
    answer = await t.done(task, **BEAT)
    await answer_updates(t, task | {"taskToken": answer["workflowTask"]["taskToken"]}, reject=True)
    await called
    await t.history()


@case
async def updates_end_with_their_run_in_every_way(t):
    for end in [complete(), FAIL, command("ContinueAsNewWorkflowExecution"), "terminated", "timed out"]:
        limit = {"workflowRunTimeout": "8s"} if end == "timed out" else {}
        run = await t.start(workflowIdConflictPolicy=CONFLICT + "TERMINATE_EXISTING", **limit)
        of_run = {"workflowExecution": {"workflowId": t.name, "runId": run}}
        done = await admitted(t, "done", **of_run)
        await answer_updates(t, await t.task())
        accepted = await admitted(t, "accepted", **of_run)
        await answer_updates(t, await t.task(), accept_only=True)
        await t.signal("end")
        task = await t.task()
        waiting = await admitted(t, "admitted", **of_run)
        if isinstance(end, dict):
            await t.done(task, end)
        elif end == "terminated":
            await t.terminate()
        await asyncio.gather(done, accepted, waiting)
        for name in ["done", "accepted"]:
            await t.call("UpdateWorkflowExecution", **change(t, name, **of_run))


@case
async def update_ends_with_the_speculative_task_that_has_it(t):
    await t.start()
    await t.turn()
    called = await admitted(t, "u")
    task = await t.task()
    await t.terminate()
    await called
    await answer_updates(t, task)
    await t.history()


@case
async def update_goes_on_to_the_retry_of_a_run_that_timed_out(t):
    await t.start(workflowRunTimeout="4s", retryPolicy={"initialInterval": "1s", "maximumAttempts": 2})
    await t.quietly()

    async def as_sdks_do():
        # Temporal leaves it to them to send it to the next run.
        for _ in range(2):
            if answer := await t.call("UpdateWorkflowExecution", quiet=True, **change(t)):
                return answer["outcome"]

    called = asyncio.create_task(as_sdks_do())
    task = await t.quietly()
    t.note("attempt", task["history"]["events"][0]["workflowExecutionStartedEventAttributes"]["attempt"])
    await answer_updates(t, task)
    t.note("outcome", await called)


@case
async def update_outlasts_too_many_queries(t):
    await t.start()
    await t.turn()
    called = await admitted(t, "u")
    task = await t.quietly()
    ask = {**t.execution(), "query": {"queryType": "q"}, "quiet": True, "wait": 2}
    await asyncio.gather(t.call("QueryWorkflow", **ask), t.call("QueryWorkflow", **ask))
    # Temporal drops the task along with the queries, and makes another.
    while await answer_updates(t, task, quiet=True) is None:
        task = await t.quietly()
    await called
    await t.history()


@case
async def update_with_start_obeys_policies(t):
    async def send(update: str, policy: str, answered=True, **more):
        called = t.later("ExecuteMultiOperation", **with_update(t, update, workflowIdConflictPolicy=CONFLICT + policy, **more))
        if answered:
            await answer_updates(t, await t.task())
        await called

    await send("a", "FAIL")
    await t.call("PollWorkflowExecutionUpdate", updateRef={"workflowExecution": {"workflowId": t.name}, "updateId": "a"})
    await send("b", "USE_EXISTING")
    await send("c", "FAIL", answered=False)
    await send("c", "TERMINATE_EXISTING")
    await t.terminate()
    await send("c", "FAIL", answered=False)
    await send("d", "FAIL", answered=False, workflowIdReusePolicy=REUSE + "REJECT_DUPLICATE")
    await send("d", "FAIL", workflowIdReusePolicy=REUSE + "ALLOW_DUPLICATE")
    for run in list(t.runs):
        await t.history(run_id=run)
