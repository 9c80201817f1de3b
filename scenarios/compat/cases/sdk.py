"""Workflows, most of them from `scenarios/python`, run by the SDK's own worker: what it makes of a server's answers."""

from datetime import timedelta

from temporalio import workflow
from temporalio.client import WorkflowFailureError
from temporalio.common import RetryPolicy
from temporalio.exceptions import ActivityError, ChildWorkflowError
from temporalio.worker import UnsandboxedWorkflowRunner, Worker

from scenarios.compat.steps import case

from scenarios.python import workflows as w

# The sandbox imports each workflow again, which blocks the event loop of all cases. Debug mode turns
# off the SDK's limit of two seconds for a workflow task. The throttle leaves heartbeats time to arrive.
WORKER_OPTIONS: dict = {
    "workflow_runner": UnsandboxedWorkflowRunner(), "debug_mode": True, "max_heartbeat_throttle_interval": timedelta(seconds=0.5)}


def is_idle(description: dict) -> bool:
    """True if the run has no task left for its worker."""
    waiting = [each for each in description.get("pendingActivities", []) if each["state"].endswith("SCHEDULED")]
    return "closeTime" in description["workflowExecutionInfo"] or not (waiting or "pendingWorkflowTask" in description)


@workflow.defn
class Gated:
    """Waits for a signal from the case, so that the order of events does not depend on speed."""

    def __init__(self) -> None:
        self.released = False

    @workflow.signal
    def release(self) -> None:
        self.released = True

    @workflow.run
    async def run(self, what: str):
        if what == "cancel":
            handle = workflow.start_activity(
                w.heartbeats_until_cancelled, start_to_close_timeout=w.QUICK, heartbeat_timeout=timedelta(seconds=10),
                cancellation_type=workflow.ActivityCancellationType.WAIT_CANCELLATION_COMPLETED)
            await workflow.wait_condition(lambda: self.released)
            handle.cancel()
            return await handle
        await workflow.wait_condition(lambda: self.released)
        return await (w.Fails().run() if what == "fails" else w.Hello().run("child"))


@workflow.defn
class ParentOfGated:
    @workflow.run
    async def run(self, what: str) -> str:
        try:
            return await workflow.execute_child_workflow(Gated.run, what, id=f"{workflow.info().workflow_id}-child")
        except ChildWorkflowError as error:
            return str(error.cause)


@workflow.defn
class ActivityDeadline:
    """Its activity has time to start before the schedule-to-close timeout."""

    @workflow.run
    async def run(self) -> str:
        try:
            return await workflow.execute_activity(
                w.sleeps, 30.0, schedule_to_close_timeout=timedelta(seconds=4), retry_policy=RetryPolicy(maximum_attempts=1))
        except ActivityError as error:
            return error.cause.type.name


RUNS = {
    "hello": (w.Hello.run, ["Python"]), "retries": (w.Retries.run, []), "timers": (w.Timers.run, [1]),
    "local": (w.LocalAndPatched.run, []), "countdown": (w.Countdown.run, [1]), "upserts": (w.Upserts.run, []),
    "fails": (w.Fails.run, []), "parent": (ParentOfGated.run, ["result"]), "orphan": (ParentOfGated.run, ["fails"]),
    **{what: (w.ActivityOutcomes.run, [what]) for what in ["non-retryable", "start-to-close"]},
    "schedule-to-close": (ActivityDeadline.run, []), "cancel": (Gated.run, ["cancel"]),
}


@case
async def sdk_workflows(t):
    workflows = [*w.ALL_WORKFLOWS, Gated, ParentOfGated, ActivityDeadline]
    async with Worker(t.client, task_queue=t.name, workflows=workflows, activities=w.ALL_ACTIVITIES, **WORKER_OPTIONS):
        for name, (function, arguments) in RUNS.items():
            handle = await t.client.start_workflow(function, args=arguments, id=f"{t.name}-{name}", task_queue=t.name)
            if function is Gated.run:
                await t.wait_for(is_idle, "DescribeWorkflowExecution", **t.execution(handle.id))
                await t.signal("release", workflow_id=handle.id, quiet=True)
            if function is ParentOfGated.run:
                await t.wait_for(lambda answer: is_idle(answer) and "runId" in answer["pendingChildren"][0], "DescribeWorkflowExecution", **t.execution(handle.id))
                await t.signal("release", workflow_id=handle.id + "-child", quiet=True)
            try:
                await handle.result()
            except WorkflowFailureError:
                pass
            await t.history(handle.id, handle.first_execution_run_id)
