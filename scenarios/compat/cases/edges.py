"""Edge cases that applications meet: long chains, delays, retried requests, and workers that shut down."""

import asyncio
import time
from datetime import datetime

from scenarios.compat.cases.activities import schedule
from scenarios.compat.cases.attempts import be_seen, sticky
from scenarios.compat.cases.chains import CONTINUE
from scenarios.compat.cases.families import child
from scenarios.compat.cases.pausing import pause, unpause
from scenarios.compat.steps import (
    Steps,
    alone,
    application_failure,
    case,
    command,
    complete,
)


async def event_types(t: Steps) -> list[str]:
    """The event types of the current run, without recording its history."""
    answer = await t.call("GetWorkflowExecutionHistory", quiet=True, **t.execution())
    return [event["eventType"].removeprefix("EVENT_TYPE_") for event in answer["history"]["events"]]


async def respond(t: Steps, task: dict, *commands: dict) -> None:
    await t.call("RespondWorkflowTaskCompleted", quiet=True, taskToken=task["taskToken"], commands=list(commands))


async def queue_sticky_task(t: Steps, timeout: str) -> dict:
    """Starts a run and returns its sticky queue once a workflow task waits there."""
    await t.start()
    attributes = sticky(t, timeout)
    queue = attributes["workerTaskQueue"]
    await t.turn(stickyAttributes=attributes)
    await be_seen(t, queue)
    await t.signal("waits")
    while True:
        # Temporal counts the task in the backlog. Meridian keeps it in memory, and shows it only in the add rate.
        status = await t.call("DescribeTaskQueue", quiet=True, taskQueue=queue, includeTaskQueueStatus=True)
        stats = await t.call("DescribeTaskQueue", quiet=True, taskQueue=queue, reportStats=True) or {}
        if status["taskQueueStatus"].get("backlogCountHint") or stats.get("stats", {}).get("tasksAddRate"):
            return queue
        await asyncio.sleep(0.05)


@case
@alone
async def edge_reset_across_103_runs(t: Steps) -> None:
    first = await t.start()
    await respond(t, await t.quietly())
    for number in range(103):
        # Signal-with-start ends the second that a server waits between two runs.
        await t.call("SignalWithStartWorkflowExecution", quiet=True, **t.starting(signalName=str(number)))
        await respond(t, await t.quietly(), CONTINUE)
    await t.call("SignalWithStartWorkflowExecution", quiet=True, **t.starting(signalName="written"))
    await t.quietly()
    await t.signal("buffered")
    await t.reset(4, first)
    answer = await t.call("GetWorkflowExecutionHistory", quiet=True, **t.execution())
    signals = [event.get("workflowExecutionSignaledEventAttributes") for event in answer["history"]["events"]]
    t.note("reapplied signals", [signal["signalName"] for signal in signals if signal])


@case
async def edge_signal_with_start_ends_a_delay(t: Steps) -> None:
    for wait in [{"workflowStartDelay": "600s"}, {"cronSchedule": "@every 8760h"}]:
        creates = t.starting(signalName="creates", **wait)
        await t.call("SignalWithStartWorkflowExecution", **creates)
        await t.call("SignalWithStartWorkflowExecution", quiet=True, **creates)
        await t.signal("plain")
        t.note("while it waits", await event_types(t))
        await t.call("SignalWithStartWorkflowExecution", **t.starting(signalName="wakes"))
        await respond(t, await t.quietly())
        t.note("after signal-with-start", await event_types(t))
        await t.terminate()


@case
async def edge_scheduled_time_of_a_retry(t: Steps) -> None:
    await t.start()
    await t.turn(schedule(t, retryPolicy={"initialInterval": "20s"}))
    task = await t.activity()
    await t.call("RespondActivityTaskFailed", taskToken=task["taskToken"], failure=application_failure("planned"))
    pending = (await t.describe())["pendingActivities"][0]
    wait = datetime.fromisoformat(pending["scheduledTime"]) - datetime.fromisoformat(pending["lastAttemptCompleteTime"])
    t.note("seconds from the failure to the scheduled time", round(wait.total_seconds()))


@case
async def edge_retry_interval_out_of_range(t: Steps) -> None:
    # JSON cannot express more than 10,000 years; both servers treat all intervals over 292 years alike.
    policy = {"initialInterval": "315576000000s"}
    await t.start(retryPolicy=policy)
    await t.call("SignalWithStartWorkflowExecution", **t.starting(signalName="s", retryPolicy=policy))
    await t.start(retryPolicy={**policy, "maximumInterval": "315576000000s"})
    await t.terminate()
    for bad in [schedule(t, retryPolicy=policy), child(t, retryPolicy=policy), command("ContinueAsNewWorkflowExecution", retryPolicy=policy)]:
        await t.start()
        await t.done(await t.quietly(), bad)
        t.note("events", (await event_types(t))[:4])
        await t.terminate()


@case
async def edge_activity_canceled_by_the_closing_task(t: Steps) -> None:
    await t.start()
    await t.turn(schedule(t))
    await t.signal("cancel")
    await t.turn(command("RequestCancelActivityTask", scheduledEventId="5"), complete())
    await t.closed()


@case
async def edge_reset_parent_of_a_closed_child(t: Steps) -> None:
    await t.start()
    await t.turn(child(t, parentClosePolicy="PARENT_CLOSE_POLICY_ABANDON"))
    await t.turn(complete())
    await t.turn(complete("result"), queue=t.name + "-child")
    # Nothing shows when the child has reported to the closed parent. A later report reaches the new run on both servers.
    await asyncio.sleep(3)
    await t.reset(9)
    end = time.monotonic() + 10
    while not (received := "CHILD_WORKFLOW_EXECUTION_COMPLETED" in await event_types(t)) and time.monotonic() < end:
        await asyncio.sleep(0.1)
    t.note("received the result", received)


@case
async def edge_pause_and_unpause_are_retried(t: Steps) -> None:
    await t.start()
    await t.turn()
    await pause(t, requestId="A")
    await unpause(t, requestId="B")
    await unpause(t, requestId="B")
    await pause(t, requestId="A")
    t.note("pauses", (await event_types(t)).count("WORKFLOW_EXECUTION_PAUSED"))


@case
async def edge_shutdown_with_a_sticky_task(t: Steps) -> None:
    queue = await queue_sticky_task(t, "5s")
    await t.call("ShutdownWorker", stickyTaskQueue=queue["name"])
    await asyncio.sleep(6)
    await respond(t, await t.quietly(), complete())
    t.note("timeouts", (await event_types(t)).count("WORKFLOW_TASK_TIMED_OUT"))


@case
async def edge_sticky_reset_with_a_waiting_task(t: Steps) -> None:
    await queue_sticky_task(t, "5s")
    await t.call("ResetStickyTaskQueue", **t.execution())
    await t.turn(complete())
    await t.closed()


@case
async def edge_workflow_reset_with_a_sticky_task(t: Steps) -> None:
    await queue_sticky_task(t, "60s")
    await t.reset(4)
    task = await t.quietly()
    t.note("queue of the new run's task", task["history"]["events"][-2]["workflowTaskScheduledEventAttributes"]["taskQueue"])
    await respond(t, task, complete())
    t.note("events", await event_types(t))


@case
@alone
async def dead_tasks_do_not_use_up_a_rate_limit(t: Steps) -> None:
    await t.start()
    await t.turn(*(schedule(t, str(n)) for n in range(40)))
    await t.terminate()
    await t.start()
    await t.turn(schedule(t, "live"))
    await t.activity(taskQueueMetadata={"maxTasksPerSecond": 1}, wait=30)


@case
async def cron_chain_times_out(t: Steps) -> None:
    await t.start(cronSchedule="@every 4s", workflowExecutionTimeout="6.5s")
    await t.done(await t.quietly(), complete())
    wait = {"waitNewEvent": True, "historyEventFilterType": "HISTORY_EVENT_FILTER_TYPE_CLOSE_EVENT"}
    answer = await t.call("GetWorkflowExecutionHistory", quiet=True, **t.execution(), **wait)
    t.note("close event", answer["history"]["events"][-1]["eventType"])


@case
async def run_ids_ignore_case(t: Steps) -> None:
    run_id = await t.start()
    await t.call("SignalWorkflowExecution", workflowExecution={"workflowId": t.name, "runId": run_id.upper()}, signalName="s")
