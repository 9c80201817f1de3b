"""The grey matrix notices lost writes and long pauses."""

import unittest

from scenarios.trial.grey.writes import (
    Write,
    check_results,
    longest_pause,
    writable_share,
)


def acknowledged(workflow_id, times):
    return [Write(workflow_id, str(time), time, acknowledged=time) for time in times]


class WritesTest(unittest.TestCase):
    def test_one_working_workflow_does_not_hide_another(self):
        writes = acknowledged("working", range(30)) + acknowledged("stopped", range(5))
        self.assertEqual(longest_pause(writes, 0, 30), 26)

    def test_failed_writes_do_not_end_a_pause(self):
        writes = [*acknowledged("a", [1, 2, 9]), Write("a", "failed", 5, error="UNAVAILABLE")]
        self.assertEqual(longest_pause(writes, 0, 10), 7)
        self.assertAlmostEqual(writable_share(writes, 0, 10), 0.3)

    def test_an_acknowledged_signal_must_apply_once_and_a_failed_one_at_most_once(self):
        writes = [*acknowledged("a", [1]), Write("a", "failed", 2)]
        for keys, violations in [(["1"], 0), (["1", "failed"], 0), (["failed"], 1), (["1", "1"], 1), (["1", "failed", "failed"], 1)]:
            self.assertEqual(len(list(check_results(writes, {"a": keys}))), violations, keys)
