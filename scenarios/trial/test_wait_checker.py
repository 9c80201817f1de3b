"""Gives the checker of running workflows healthy and harmed histories."""

import unittest

from temporalio.api.enums.v1 import EventType
from temporalio.api.history.v1 import HistoryEvent

from scenarios.trial.test_checker import event
from scenarios.trial.wait_checker import check_wait, find_progress

STARTED = event("workflow_execution_started")
COMPLETED = event("workflow_execution_completed")


def kinds(*events: HistoryEvent) -> list[str]:
    return [violation.kind for violation in check_wait("waiter", [STARTED, *events])]


def event_at(seconds: int, name: str) -> HistoryEvent:
    timed = event(name)
    timed.event_time.FromSeconds(seconds)
    return timed


class HarmTest(unittest.TestCase):
    def test_events_of_a_takeover_are_harmless(self) -> None:
        rescheduled = event("workflow_task_failed", cause="WORKFLOW_TASK_FAILED_CAUSE_FAILOVER_CLOSE_COMMAND")
        sticky = event("workflow_task_timed_out", timeout_type="TIMEOUT_TYPE_SCHEDULE_TO_START")
        self.assertEqual(kinds(rescheduled, sticky, event("workflow_execution_options_updated"), COMPLETED), [])

    def test_only_the_first_harm_is_reported(self) -> None:
        self.assertEqual(kinds(event("activity_task_timed_out"), event("workflow_execution_failed")), ["timed-out"])

    def test_reconnect_timeout_is_harmless_only_if_the_worker_was_lost(self) -> None:
        failure = {"message": "activity worker did not reconnect after a failover", "timeout_failure_info": {}}
        retried = event("activity_task_started", attempt=2, last_failure=failure)
        self.assertEqual(kinds(retried, COMPLETED), ["timed-out"])
        self.assertEqual(check_wait("waiter", [STARTED, retried, COMPLETED], is_worker_lost=True), [])

    def test_timeout_is_reported_although_the_workflow_completed(self) -> None:
        for timeout in (
            event("workflow_task_timed_out", timeout_type="TIMEOUT_TYPE_START_TO_CLOSE"),
            event("activity_task_started", attempt=2, last_failure={"timeout_failure_info": {}}),
            event("nexus_operation_timed_out"),
        ):
            with self.subTest(timeout):
                self.assertEqual(kinds(timeout, COMPLETED), ["timed-out"])

    def test_failure_is_reported_although_the_workflow_completed(self) -> None:
        for failure in (
            event("workflow_task_failed", cause="WORKFLOW_TASK_FAILED_CAUSE_NON_DETERMINISTIC_ERROR"),
            event("child_workflow_execution_terminated"),
            event("nexus_operation_canceled"),
        ):
            with self.subTest(failure):
                self.assertEqual(kinds(failure, COMPLETED), ["failed"])

    def test_open_workflow_is_stuck(self) -> None:
        self.assertEqual(kinds(event("activity_task_scheduled")), ["stuck"])

    def test_missing_workflow_is_a_lost_write(self) -> None:
        self.assertEqual([violation.kind for violation in check_wait("waiter", [])], ["lost-write"])


class ProgressTest(unittest.TestCase):
    def test_progress_is_the_first_step_after_the_decision(self) -> None:
        history = [event_at(seconds, "activity_task_completed") for seconds in (9, 12, 13)]
        self.assertEqual(find_progress(history, EventType.EVENT_TYPE_ACTIVITY_TASK_COMPLETED, since=10), 12)

    def test_other_events_are_not_progress(self) -> None:
        history = [event_at(9, "activity_task_completed"), event_at(11, "workflow_task_completed")]
        self.assertIsNone(find_progress(history, EventType.EVENT_TYPE_ACTIVITY_TASK_COMPLETED, since=10))
