"""Gives the checker correct and corrupted histories. Run `python -m unittest discover -t . -s scenarios/trial`."""

import json
import unittest
from typing import Any

from temporalio.api.common.v1 import Payload, Payloads
from temporalio.api.enums.v1 import EventType
from temporalio.api.history.v1 import HistoryEvent

from scenarios.trial.checker import (
    Call,
    History,
    State,
    check,
    count_lost_events,
    is_idle,
)

FAILED_OVER = 10


def payloads(value: object) -> Payloads:
    return Payloads(payloads=[Payload(data=json.dumps(value).encode())])


def event(name: str, **attributes: Any) -> HistoryEvent:
    fields: dict[str, Any] = {f"{name}_event_attributes": attributes}
    return HistoryEvent(event_type=EventType.Value(f"EVENT_TYPE_{name.upper()}"), **fields)


def signal(operation: str) -> HistoryEvent:
    return event("workflow_execution_signaled", input=payloads(operation))


def update(key: str) -> HistoryEvent:
    return event("workflow_execution_update_accepted", accepted_request={"input": {"args": payloads(key)}})


def refund(result: str) -> list[HistoryEvent]:
    """Returns events 2 to 4 of a history."""
    return [
        signal("refund:1"),
        event("activity_task_scheduled", activity_type={"name": "refund"}, input=payloads("1")),
        event("activity_task_completed", scheduled_event_id=3, result=payloads(result)),
    ]


def state(signals: str = "", updates: str = "", results: str = "") -> State:
    return {"signals": signals.split(), "updates": updates.split(), "results": results.split()}


def running(*events: HistoryEvent) -> History:
    history = [event("workflow_execution_started", input=payloads([])), *events]
    for number, each in enumerate(history, 1):
        each.event_id = number
    return history


def completed(*events: HistoryEvent, result: State) -> History:
    closed = {**result, "signals": [*result["signals"], "close:"]}
    return running(*events, signal("close:"), event("workflow_execution_completed", result=payloads(closed)))


def call(method: str, argument: str | None = None, response: State | None = None, sent: float = 20) -> Call:
    return Call("a", method, argument, sent, sent + 1, response)


class CheckerTest(unittest.TestCase):
    def expect(self, kinds: str, history: History, *calls: Call) -> None:
        self.assertEqual([found.kind for found in check({"a": history}, calls, FAILED_OVER)], kinds.split())

    def deposits(self) -> History:
        events = [signal("note:7"), update("u"), signal("note:100"), update("v")]
        return completed(*events, result=state("note:7 note:100", "u v"))

    def test_accepts_every_kind_of_operation(self) -> None:
        history = completed(
            *refund("refund:a:1:x"),
            signal("local:2"),
            event("marker_recorded", details={"result": payloads("local:a:2:y")}),
            signal("child:3"),
            event("child_workflow_execution_completed", result=payloads(state(results="charge:a.3:3:z"))),
            update("u"),
            result=state("refund:1 local:2 child:3", "u", "refund:a:1:x local:a:2:y charge:a.3:3:z"),
        )
        self.expect("", history)

    def test_reads_a_reapplied_update_from_its_admission(self) -> None:
        admitted = event("workflow_execution_update_admitted", request={"meta": {"update_id": "id"}, "input": {"args": payloads("u")}})
        accepted = event("workflow_execution_update_accepted", protocol_instance_id="id")
        self.expect("", completed(admitted, accepted, result=state(updates="u")))

    def test_rejects_a_result_from_a_stale_cache(self) -> None:
        self.expect("wrong-result", completed(signal("note:7"), signal("note:100"), result=state("note:100 note:100")))

    def test_rejects_the_result_of_another_execution_of_the_same_activity(self) -> None:
        self.expect("wrong-result", completed(*refund("refund:a:1:x"), result=state("refund:1", results="refund:a:1:y")))

    def test_rejects_the_result_of_another_activity(self) -> None:
        for result in ("charge:a:1:x", "refund:b:1:x", "refund:a:11:x"):
            self.expect("foreign-result", completed(*refund(result), result=state("refund:1", results=result)))

    def test_rejects_the_result_of_another_child(self) -> None:
        child = event("child_workflow_execution_completed", result=payloads(state(results="charge:a.2:2:z")))
        self.expect("wrong-command", completed(signal("child:1"), child, result=state("child:1", results="charge:a.2:2:z")))

    def test_rejects_a_skipped_operation(self) -> None:
        self.expect("wrong-command", completed(signal("charge:1"), result=state("charge:1")))

    def test_rejects_an_open_workflow(self) -> None:
        self.expect("not-completed", running(signal("close:")))

    def test_rejects_non_determinism_even_if_a_retry_succeeds(self) -> None:
        failed = event("workflow_task_failed", cause="WORKFLOW_TASK_FAILED_CAUSE_NON_DETERMINISTIC_ERROR")
        self.expect("non-determinism", completed(failed, result=state()))
        self.expect("", completed(event("workflow_task_failed", cause="WORKFLOW_TASK_FAILED_CAUSE_FAILOVER_CLOSE_COMMAND"), result=state()))

    def test_a_query_must_return_a_prefix_of_the_final_state(self) -> None:
        self.expect("", self.deposits(), call("query", response=state("note:7")))
        self.expect("wrong-query", self.deposits(), call("query", response=state("note:100")))
        self.expect("wrong-query", self.deposits(), call("query", response=state(results="local:a:1:x")))

    def test_a_query_must_include_acknowledged_writes(self) -> None:
        self.expect("wrong-query", self.deposits(), call("signal", "note:7", sent=15), call("query", response=state()))
        self.expect("", self.deposits(), call("signal", "note:7", sent=19.5), call("query", response=state()))

    def test_an_update_must_return_its_own_state(self) -> None:
        self.expect("", self.deposits(), call("update", "u", state("note:7", "u")))
        self.expect("wrong-update", self.deposits(), call("update", "u", state("note:100", "u")))
        self.expect("wrong-update", self.deposits(), call("update", "v", state("note:7", "u")))

    def test_only_calls_before_the_failover_may_be_lost(self) -> None:
        self.expect("", self.deposits(), call("signal", "note:1", sent=5), call("query", response=state("note:1"), sent=5))
        self.expect("", [], call("start", sent=5))
        self.expect("", self.deposits(), Call("a", "signal", "note:1", sent=20))
        self.expect("lost-write", self.deposits(), call("signal", "note:1"))
        self.expect("lost-write", [], call("start"))

    def test_counts_replaced_and_missing_events_as_lost(self) -> None:
        before, final = running(signal("note:1"), signal("note:2")), running(signal("note:1"))
        self.assertEqual(count_lost_events(final, before), 0)
        self.assertEqual(count_lost_events(before, final), 1)
        final[1].version = 2
        self.assertEqual(count_lost_events(before, final), 2)

    def test_a_workflow_with_unfinished_work_is_not_idle(self) -> None:
        self.assertTrue(is_idle(running(signal("note:1"), event("workflow_task_completed"))))
        self.assertFalse(is_idle(running(signal("charge:1"), event("workflow_task_completed"))))
        self.assertFalse(is_idle(running(signal("note:1"))))
