"""The ways in which a running workflow waits through an automatic failover."""

from dataclasses import dataclass, replace
from enum import Enum

from temporalio.api.enums.v1 import EventType

UNLIMITED = 0
LONG_HEARTBEAT_TIMEOUT_SECONDS = 22
SLOW_HEARTBEAT_INTERVAL_SECONDS = 10
SLOW_HEARTBEAT_COPIES = 8
ACTIVITY_LOOP_COPIES = 3
BACKLOG_COPIES = 3


class Release(Enum):
    """When the trial lets a workflow's activities return."""

    # From the start. The workflow repeats its step, so the fault hits it at a random point.
    LOOP = "loop"
    # While no cluster serves, so the worker has to deliver the result after the failover.
    OUTAGE = "outage"
    # After the heal, so the run has no new event when the old cluster's events arrive.
    HEALED = "healed"


@dataclass(frozen=True)
class Wait:
    """One workflow. `python/waiting_worker.py` implements the steps. Times are seconds."""

    step: str
    release: Release
    progress_event: EventType.ValueType = EventType.EVENT_TYPE_WORKFLOW_EXECUTION_COMPLETED
    attempts: int = 1
    heartbeat_timeout: float = 0
    heartbeat_interval: float = 0
    # Whether its worker dies with the active cluster, and another one takes its task queue.
    is_regional: bool = False


def list_waits(*, moves_namespace: bool, loses_workers: bool, short_heartbeat_timeout: float) -> dict[str, Wait]:
    """Returns the workflows of one round, by the suffix of their ids."""
    waits = {
        "timer-loop": Wait("timer", Release.LOOP, EventType.EVENT_TYPE_TIMER_STARTED),
        "child-loop": Wait("child", Release.LOOP, EventType.EVENT_TYPE_CHILD_WORKFLOW_EXECUTION_COMPLETED, UNLIMITED),
        "nexus-loop": Wait("nexus-instant", Release.LOOP, EventType.EVENT_TYPE_NEXUS_OPERATION_COMPLETED),
        "schedule-loop": Wait("schedule", Release.LOOP, EventType.EVENT_TYPE_WORKFLOW_EXECUTION_SIGNALED),
        "fast-heartbeat": Wait("activity", Release.HEALED, heartbeat_timeout=short_heartbeat_timeout, heartbeat_interval=1),
    }
    for step in ("activity", "queued", "child", "update", "nexus-workflow"):
        for release in (Release.OUTAGE, Release.HEALED):
            waits[f"{step}-{release.value}"] = Wait(step, release)

    # An isolated cluster fires no timer on a shard that has an unconfirmed write, such as a
    # heartbeat. With rare heartbeats and several copies, some of these timers still fire there.
    for copy in range(SLOW_HEARTBEAT_COPIES):
        waits[f"slow-heartbeat{copy}"] = Wait(
            "activity", Release.HEALED, heartbeat_timeout=LONG_HEARTBEAT_TIMEOUT_SECONDS, heartbeat_interval=SLOW_HEARTBEAT_INTERVAL_SECONDS
        )

    for copy in range(ACTIVITY_LOOP_COPIES):
        waits[f"activity-loop{copy}"] = Wait("activity", Release.LOOP, EventType.EVENT_TYPE_ACTIVITY_TASK_COMPLETED, UNLIMITED)

    if loses_workers:
        regional = {
            "activity-outage": Wait("activity", Release.OUTAGE),
            "heartbeat-outage": Wait("activity", Release.OUTAGE, heartbeat_timeout=600, heartbeat_interval=1),
            "child-outage": Wait("child", Release.OUTAGE),
            "update-outage": Wait("update", Release.OUTAGE),
            "activity-loop": Wait("activity", Release.LOOP, EventType.EVENT_TYPE_ACTIVITY_TASK_COMPLETED),
            "timer-loop": Wait("timer", Release.LOOP, EventType.EVENT_TYPE_TIMER_STARTED),
        }
        waits |= {f"regional-{name}": replace(wait, attempts=UNLIMITED, is_regional=True) for name, wait in regional.items()}

    # A slow worker drains these backlogs, so activities start while the standby cannot confirm them.
    # They would not always survive a takeover: if the active cluster dies just after the standby has
    # stored the start of a counted attempt, the standby cannot know whether a worker has the task.
    if not moves_namespace:
        for copy in range(BACKLOG_COPIES):
            waits[f"backlog-loop{copy}"] = Wait("backlog", Release.LOOP, EventType.EVENT_TYPE_ACTIVITY_TASK_COMPLETED)
    return waits
