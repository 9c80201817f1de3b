"""The checker of the stock clients finds each kind of violation."""

import unittest

from scenarios.trial.call_checker import StockCall, check_call, check_history
from scenarios.trial.every_rpc import count_effects

RECORD = [StockCall("signal", "a", 0, 1), StockCall("signal", "failed", 1, 2, error="timeout"), StockCall("update", "u", 2, 3)]


def check(signals, updates):
    return list(check_call(StockCall("result", "-", 0, 4, {"signals": signals, "updates": updates}), RECORD))


class CallCheckerTest(unittest.TestCase):
    def test_an_error_is_a_violation(self):
        self.assertEqual(list(check_call(RECORD[1], RECORD)), ["signal failed after 1.0 s: timeout"])

    def test_a_failed_write_is_applied_at_most_once(self):
        self.assertEqual(check(["a"], ["u"]), [])
        self.assertEqual(check(["a", "failed"], ["u"]), [])
        self.assertEqual(check(["a", "failed", "failed"], ["u"]), ["signal failed was applied 2 times"])

    def test_an_acknowledged_write_is_applied_exactly_once(self):
        self.assertEqual(check([], ["u"]), ["signal a was acknowledged, but is missing from the result"])
        self.assertEqual(check(["a"], ["u", "u"]), ["update u was applied 2 times"])

    def test_a_write_needs_a_call(self):
        self.assertEqual(check(["a", "b"], ["u"]), ["signal b was applied, but never sent"])

    def test_a_reader_receives_each_event_once_until_the_end(self):
        first, last = {"eventId": "1"}, {"eventId": "2", "workflowExecutionCompletedEventAttributes": {}}
        self.assertEqual(list(check_history([first, last])), [])
        self.assertEqual(list(check_history([first, first, last])), ["the history's reader received the events [1, 1, 2]"])
        self.assertEqual(list(check_history([first])), ["the history's reader ended before the run did"])

    def test_a_second_effect_is_a_violation(self):
        response = {"events": [{"signaled": {}}, {"signaled": {}}, {"terminated": {}}]}
        self.assertEqual(list(count_effects(response, {"signaled": 1, "terminated": 1})), ["signaled appears 2 times instead of 1"])
