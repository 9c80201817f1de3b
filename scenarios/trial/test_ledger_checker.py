"""Gives the ledger checker true and wrong ledgers. Run `python -m unittest discover -t . -s scenarios/trial`."""

import unittest
from typing import Any

from temporalio.api.history.v1 import HistoryEvent

from scenarios.trial.checker import Call, History
from scenarios.trial.ledger_checker import (
    CONFLICT_REASON,
    Entry,
    Execution,
    Histories,
    check_calls,
    check_dispositions,
    check_repeats,
    check_restored,
    find_repeats,
)
from scenarios.trial.test_checker import event, payloads, running

OLD_VERSION, NEW_VERSION = 1, 2
COMMANDED = 10
SIGNAL = Call("a", "signal", "note:1", 1, 2, request_id="r")
UPDATE = Call("a", "update", "u", 1, 2)
START = Call("a", "start", [], 1, 2, response="run")
LOST_RUN = event("workflow_execution_terminated", reason=CONFLICT_REASON)


def signal(version: int) -> HistoryEvent:
    signaled = event("workflow_execution_signaled", request_id="r")
    signaled.version = version
    return signaled


def entry(disposition: str = "superseded", **fields: Any) -> Entry:
    """By default, the entry of the signal `r`, which the old cluster wrote as event 2."""
    place = {"workflow_id": "a", "run_id": "run", "event_id": 2, "version": OLD_VERSION, "event_type": "workflow_execution_signaled"}
    names = {"name": "", "request_id": "r", "update_id": "", "reapplied_run_id": None, "reapplied_event_id": None, "side_effect": None}
    return {**place, **names, "disposition": disposition, **fields}


def repeated(event_type: str, name: str = "", **fields: Any) -> Entry:
    return entry(**{"event_type": event_type, "name": name, "side_effect": "activity_may_run_twice", **fields})


def only(history: History) -> Histories:
    return Histories({"a": history}, {"run": history})


def charge(attempt: int) -> History:
    scheduled = event("activity_task_scheduled", activity_type={"name": "charge"}, input=payloads("1"))
    return running(scheduled, event("activity_task_started", scheduled_event_id=2, attempt=attempt))


class CallsTest(unittest.TestCase):
    def expect(self, kinds: str, call: Call, history: History, *entries: Entry) -> None:
        found = check_calls(entries, [call], only(history), OLD_VERSION, COMMANDED)
        self.assertEqual([violation.kind for violation in found], kinds.split())

    def test_a_missing_request_needs_its_own_entry(self) -> None:
        self.expect("", SIGNAL, running(signal(OLD_VERSION)))
        self.expect("", SIGNAL, running(), entry("discarded"))
        self.expect("unlisted-write", SIGNAL, running())
        self.expect("unlisted-write", SIGNAL, running(), entry("discarded", request_id="other"), entry("discarded", workflow_id="b"))
        self.expect("", Call("a", "signal", "note:1", 1, request_id="r"), running())

    def test_the_outcome_of_an_update_does_not_list_its_request(self) -> None:
        self.expect("unlisted-write", UPDATE, running(), entry(event_type="workflow_execution_update_completed", update_id="u"))
        self.expect("", UPDATE, running(), entry("discarded", event_type="workflow_execution_update_accepted", update_id="u"))

    def test_a_reapplied_request_needs_an_entry(self) -> None:
        self.expect("unlisted-write", SIGNAL, running(signal(NEW_VERSION)))
        self.expect("", SIGNAL, running(signal(NEW_VERSION)), entry("reapplied"))
        self.expect("", Call("a", "signal", "note:1", 1, 11, request_id="r"), running(signal(NEW_VERSION)))

    def test_rejects_a_request_that_was_delivered_twice(self) -> None:
        self.expect("duplicate-write", SIGNAL, running(signal(OLD_VERSION), signal(NEW_VERSION)), entry("reapplied"))
        admitted = event("workflow_execution_update_admitted", request={"meta": {"update_id": "u"}})
        accepted = event("workflow_execution_update_accepted", protocol_instance_id="u")
        self.expect("", UPDATE, running(admitted, accepted))
        direct = event("workflow_execution_update_accepted", protocol_instance_id="u", accepted_request={"meta": {"update_id": "u"}})
        self.expect("duplicate-write", UPDATE, running(direct, admitted, accepted))

    def test_a_start_whose_run_lost_needs_an_entry(self) -> None:
        self.expect("", START, running())
        self.expect("unlisted-write", START, [])
        self.expect("unlisted-write", START, running(LOST_RUN))
        self.expect("", START, running(LOST_RUN), entry("discarded", event_type="workflow_execution_started"))


class DispositionsTest(unittest.TestCase):
    def accepted(self, history: History, **fields: Any) -> list[str]:
        dispositions = ["kept", "reapplied", "superseded", "discarded", "pending"]
        named = {"reapplied_run_id": "run", "reapplied_event_id": 3, **fields}
        return [each for each in dispositions if not check_dispositions([entry(each, **named)], only(history))]

    def test_each_history_allows_one_disposition_of_a_request(self) -> None:
        other = event("workflow_execution_signaled", request_id="other")
        self.assertEqual(self.accepted(running(signal(OLD_VERSION))), ["kept"])
        self.assertEqual(self.accepted(running(other, signal(NEW_VERSION))), ["reapplied"])
        self.assertEqual(self.accepted(running(other)), ["discarded"])

    def test_rejects_a_reapplied_entry_that_names_another_event(self) -> None:
        self.assertEqual(self.accepted(running(signal(NEW_VERSION))), [])
        self.assertNotIn("reapplied", self.accepted(running(), reapplied_event_id=None))

    def test_progress_is_kept_unless_its_run_lost(self) -> None:
        completed = event("workflow_task_completed")
        completed.version = OLD_VERSION
        self.assertEqual(self.accepted(running(completed), event_type="workflow_task_completed"), ["kept"])
        self.assertNotIn("kept", self.accepted(running(completed, LOST_RUN), event_type="workflow_task_completed"))


class RepeatsTest(unittest.TestCase):
    def is_accepted(self, lines: list[str], history: History, *entries: Entry) -> bool:
        repeats = find_repeats([Execution.parse(line) for line in lines], only(history))
        return not list(check_repeats(entries, repeats))

    def test_a_repeated_activity_needs_an_entry_with_its_id_and_a_side_effect(self) -> None:
        twice = ["charge:a:1 run 5", "charge:a:1 run 9"]
        self.assertTrue(self.is_accepted(twice[:1], charge(1)))
        self.assertTrue(self.is_accepted(twice, charge(1), repeated("activity_task_scheduled", "5")))
        for wrong in ({"name": "6"}, {"run_id": "other"}, {"side_effect": None}):
            self.assertFalse(self.is_accepted(twice, charge(1), {**repeated("activity_task_scheduled", "5"), **wrong}))

    def test_a_history_explains_only_as_many_executions_as_it_has_attempts(self) -> None:
        self.assertTrue(self.is_accepted(["charge:a:1 run 5"] * 2, charge(2)))
        self.assertFalse(self.is_accepted(["charge:a:1 run 5"] * 3, charge(2)))
        self.assertFalse(self.is_accepted(["charge:a:1 other 5", "charge:a:1 run 5"], charge(2)))

    def test_a_local_activity_that_a_failover_repeated_needs_an_entry(self) -> None:
        twice = ["local:a:1 run 1"] * 2
        failed_over = running(event("workflow_task_failed", cause="WORKFLOW_TASK_FAILED_CAUSE_FAILOVER_CLOSE_COMMAND"))
        self.assertFalse(self.is_accepted(twice, failed_over, repeated("activity_task_scheduled", "1")))
        self.assertTrue(self.is_accepted(twice, failed_over, repeated("workflow_task_scheduled")))
        self.assertTrue(self.is_accepted(twice, running(event("workflow_task_timed_out", timeout_type="TIMEOUT_TYPE_START_TO_CLOSE"))))
        self.assertFalse(self.is_accepted(twice, running(event("workflow_task_timed_out", timeout_type="TIMEOUT_TYPE_SCHEDULE_TO_START"))))

    def test_naming_a_child_is_not_enough_if_its_activity_arrived_late(self) -> None:
        twice = ["charge:a:1 run 1", "charge:a:1 other 1"]
        child = entry(workflow_id="parent", run_id="parent", name="a", side_effect="call_may_repeat")
        self.assertTrue(self.is_accepted(twice, charge(1), child))
        self.assertFalse(self.is_accepted(twice, charge(1), child, entry("kept", event_type="activity_task_completed", name="1")))


class RestoreTest(unittest.TestCase):
    def test_rejects_every_claim_of_completeness(self) -> None:
        for is_complete, operation_id, state, is_accepted in [
            (False, "restore", "source_lost", True),
            (False, "restore", "complete", False),
            (True, "earlier", "complete", False),
        ]:
            report = {"is_complete": is_complete, "failovers": [{"operation_id": operation_id, "state": state}]}
            self.assertEqual(not check_restored(report, "restore"), is_accepted)
