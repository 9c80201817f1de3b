"""The harness must report failures, because every suite relies on it for its assertions."""

import asyncio
import contextlib
import io
import tempfile
import unittest
from pathlib import Path

from scenarios.harness.cluster import Cluster
from scenarios.harness.process import CommandFailed, listening
from scenarios.harness.up import meridian_up
from scenarios.harness.wait import block_until, until


def until_in_a_loop(description, condition, **options):
    return asyncio.run(until(description, lambda: asyncio.to_thread(condition), **options))


class Failures(unittest.TestCase):
    def cluster(self, script):
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        binary = folder / "server"
        binary.write_text(f"#!/bin/sh\n{script}\n")
        binary.chmod(0o755)
        cluster = Cluster("west", binary, folder, 24000)
        self.addCleanup(cluster.kill)
        return cluster

    def test_a_wait_times_out_and_retries_only_the_named_errors(self):
        for wait in (block_until, until_in_a_loop):
            self.assertEqual(wait("a value", [7, 0].pop, every=0), 7)
            with self.assertRaisesRegex(TimeoutError, "a value"):
                wait("a value", lambda: False, seconds=0)
            with self.assertRaisesRegex(TimeoutError, "empty list"):
                wait("a value", [].pop, seconds=0, retry_on=(IndexError,))
            with self.assertRaises(IndexError):
                wait("a value", [].pop, retry_on=(OSError,))

    def test_an_earlier_start_does_not_hide_a_failed_one(self):
        cluster = self.cluster("sleep 0.2; echo no schema; exit 1")
        cluster.log.write_text("node started\n")
        with self.assertRaisesRegex(ChildProcessError, "no schema"):
            asyncio.run(cluster.start())

    def test_a_server_that_exits_fails_the_wait_and_prints_its_log(self):
        cluster = self.cluster("sleep 0.2; echo no schema; exit 1")
        binary, log, port = cluster.binary, cluster.log, cluster.port
        for server in (meridian_up(binary, cluster.folder, log, port), listening([binary], log, port)):
            log.write_text("Ctrl-C drains\n")
            with contextlib.redirect_stderr(io.StringIO()) as printed, self.assertRaises(ChildProcessError), server:
                self.fail("the block ran")
            self.assertIn("no schema", printed.getvalue())

    def test_a_stop_needs_exit_code_0(self):
        cluster = self.cluster("echo node started; exec sleep 600")
        asyncio.run(cluster.start())
        with self.assertRaisesRegex(ChildProcessError, "after SIGTERM"):
            asyncio.run(cluster.stop())

    def test_a_command_needs_exit_code_0(self):
        with self.assertRaisesRegex(CommandFailed, "exited with 3"):
            asyncio.run(self.cluster("exit 3").cli("status"))
