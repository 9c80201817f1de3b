"""The state that format 6 adds.

The parts of earlier formats also write its history rows with several batches, its heartbeat keys,
and the shards' progress rows on PostgreSQL.

| namespace | kind |
| --- | --- |
| `backed-up` | global, active in west, with a continuous backup |
| `paused-restore` | only in west; restored from that backup, and not resumed |
| `fenced` | global; west took it over without loss, and it has a worker reconnect timeout |
"""

import asyncio
from datetime import UTC, datetime
from functools import partial

from scenarios.frozen.format1 import SIGNALED, delete
from scenarios.frozen.format4 import COMPLETE
from scenarios.frozen.multi_cluster import (
    register,
    wait_until_active,
    wait_until_replicated,
)
from scenarios.frozen.sample import (
    DUE,
    NEVER,
    Sample,
    Workflow,
    command,
    event,
    payloads,
)
from scenarios.frozen.server import wait_until
from scenarios.harness.cluster import Json

BACKED_UP = "backed-up"
PAUSED = "paused-restore"
# The test restores this namespace from the release's objects.
RESTORED_LATER = "later-restore"
FENCED = "fenced"


def priorities(sample: Sample) -> None:
    """Writes a backlog whose dispatch order is the reverse of its task ids."""
    workflow = Workflow(sample, "priorities").start()
    activity = {"activityType": {"name": "Charge"}, "taskQueue": {"name": workflow.name}, "startToCloseTimeout": NEVER}
    priority_keys = [5, 3, 1]
    workflow.decide(*(
        command("SCHEDULE_ACTIVITY_TASK", activityId=str(key), priority={"priorityKey": key}, **activity)
        for key in priority_keys
    ))
    for key in reversed(priority_keys):
        sample.later_poll("Activity", workflow.queue, {"activityId": str(key)}, {})
    workflow.later_complete(event("ACTIVITY_TASK_COMPLETED"))


def callback_keys(sample: Sample) -> None:
    """Writes a second callback key, which signs the tokens of the later Nexus parts."""
    sample.west.command("namespace update --namespace orders --rotate-callback-key")


def fenced_namespace(sample: Sample) -> None:
    """Writes a takeover without loss, and the pending check of an activity's lost worker.

    The check is due after an hour, which is the longest timeout. The test passes from then on.
    """
    west, east = sample.west, sample.east
    register(west, FENCED, "east")
    wait_until_active(east, FENCED, "east")
    selector = {"namespace": FENCED}
    east.command(f"namespace update --namespace {FENCED} --durability sync --worker-reconnect-timeout 1h")

    def is_guaranteed() -> bool:
        data = west.call("DescribeNamespace", selector)["namespaceInfo"]["data"]
        return str(data.get("meridian.syncPhase")).startswith("guaranteed")

    wait_until("the synchronous guarantee", is_guaranteed)
    workflow = Workflow(sample, "fenced", FENCED)
    workflow.cluster = east
    workflow.start().schedule_activity().take("Activity")
    asyncio.run(east.stop())
    west.command(f"namespace failover --namespace {FENCED} --to west")
    east.start_and_connect()
    wait_until_active(east, FENCED, "west")
    wait_until_replicated(workflow)
    sample.expect_unchanged(west, "GetWorkflowExecutionHistory", workflow.selector, "history")
    workflow.later_finish_activity(attempt=2)


def backup_and_restore(sample: Sample) -> None:
    """Writes a running backup and a paused restore from it.

    The test resumes the restore, restores the same time again, and expects the backup to continue.
    """
    west = sample.west
    register(west, BACKED_UP, "west")
    wait_until_active(sample.east, BACKED_UP, "west")
    restore = f"namespace restore --from file://{sample.backups}/shop"

    def wait_for_backup() -> str:
        """Returns the present time, once the backup can restore it."""
        now = datetime.now(UTC).isoformat(timespec="milliseconds")
        wait_until("the backup reaches the present", partial(west.command, f"{restore} --at {now} --dry-run"))
        return now

    # The base has these two runs.
    Workflow(sample, "closed", BACKED_UP).start().decide(COMPLETE)
    charging = Workflow(sample, "charging", BACKED_UP).start().schedule_activity()
    west.command(f"namespace backup enable --namespace {BACKED_UP} --to file://{sample.backups}/shop --retention 3650d")
    wait_until("the first base", partial(west.command, f"{restore} --dry-run"))
    # Later segments have these two.
    timer = command("START_TIMER", timerId="due", startToFireTimeout=DUE)
    sleeping = Workflow(sample, "sleeping", BACKED_UP).start().decide(timer)
    mistake = Workflow(sample, "deleted-by-mistake", BACKED_UP).start().decide().signal("kept")
    before_mistake = wait_for_backup()
    delete(mistake)
    charging.later_finish_activity()
    sleeping.later_complete(event("TIMER_FIRED"))

    restore_before = f"{restore} --at {before_mistake}"
    restored = west.command(f"{restore_before} --as {PAUSED}")
    assert (restored["state"], restored["open_runs"], restored["closed_runs"]) == ("paused", 3, 1), restored
    repeat_restore(sample, f"{restore_before} --as {RESTORED_LATER}", restored)
    for namespace in (PAUSED, RESTORED_LATER):
        complete_restore(sample, namespace)

    wait_for_backup()
    # Only a backup that continues in the test has the ends of `charging` and `sleeping`.
    latest = {"open_runs": 0, "closed_runs": 3, "incomplete_runs": 0}
    sample.finished.append({"on": "west", "command": f"{restore} --dry-run", "response": latest})


def repeat_restore(sample: Sample, words: str, restored: Json) -> None:
    """Records that this command restores the same histories as the release's restore has."""
    sample.work.append({"on": "west", "command": words, "response": {**restored, "namespace": RESTORED_LATER}})
    for name in ("closed", "charging", "sleeping", "deleted-by-mistake"):
        selector = Workflow(sample, name, PAUSED).selector
        sample.expect_unchanged(sample.west, "GetWorkflowExecutionHistory", selector, "history")
        sample.work.append({**sample.stored[-1], "request": {**selector, "namespace": RESTORED_LATER}})


def complete_restore(sample: Sample, namespace: str) -> None:
    """Records that a restored namespace is still paused, and that its runs complete after a resume."""
    charging, sleeping, deleted = (
        Workflow(sample, name, namespace) for name in ("charging", "sleeping", "deleted-by-mistake"))
    # The overdue timer has not fired: its start is the fifth event.
    sample.later("DescribeWorkflowExecution", sleeping.selector, response={"workflowExecutionInfo": {"historyLength": "5"}})
    sample.work.append({"on": "west", "command": f"namespace resume --namespace {namespace}"})
    sample.later_poll("Activity", charging.queue, {"input": payloads("card")}, {})
    completed = {"workflowExecutionInfo": {"status": "WORKFLOW_EXECUTION_STATUS_COMPLETED"}}
    for workflow, task in ((charging, event("ACTIVITY_TASK_COMPLETED")), (sleeping, event("TIMER_FIRED")), (deleted, SIGNALED)):
        workflow.later_decide(task, COMPLETE)
        step = {"on": "west", "read": "DescribeWorkflowExecution", "request": workflow.selector}
        sample.finished.append({**step, "response": completed})
