"""What the recorder drops, keeps and rejects. Run: python -m unittest discover -t . -s scenarios/compat"""

import unittest
from unittest import mock

from scenarios.compat.cases.cli import EXPECTS_USAGE, check_usage
from scenarios.compat.steps import Steps

USAGE = "Usage:\n  temporal schedule [command]\n"


class Recorder(unittest.TestCase):
    def test_sizes_and_measured_rates_are_dropped_and_limits_are_kept(self) -> None:
        steps = Steps(mock.Mock(), "namespace", "case")
        limits = {"requestsPerSecond": 2.0, "ratePerSecond": 100.0}
        measured = {"historySizeBytes": "512", "tasksAddRate": 0.3, "tasksDispatchRate": 0.2}
        self.assertEqual(steps._equal({"stats": measured | limits}), {"stats": limits})

    def test_retry_interval_is_rounded_and_kept(self) -> None:
        steps = Steps(mock.Mock(), "namespace", "case")
        self.assertEqual(steps._equal({"currentRetryInterval": "49.999871s"}), {"currentRetryInterval": "50s"})

    def test_usage_must_be_expected(self) -> None:
        check_usage("schedule list", "No schedules")
        check_usage("schedule nonsense" + EXPECTS_USAGE, USAGE)
        with self.assertRaisesRegex(AssertionError, "printed its usage"):
            check_usage("schedule nonsense", USAGE)
        with self.assertRaisesRegex(AssertionError, "did not print"):
            check_usage("schedule list" + EXPECTS_USAGE, "No schedules")
