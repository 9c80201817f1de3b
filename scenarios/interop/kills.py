"""Runs a command that is killed as soon as it reports a step."""

import asyncio
import re
import subprocess
import sys
from collections.abc import Callable

from scenarios.interop.clusters import InteropCluster, Refused
from scenarios.interop.guide import Guide

UNREACHABLE = 4


class Killer:
    def __init__(self, guide: Guide, command: str) -> None:
        self.guide, self.command = guide, command
        # Progress lines without their numbers.
        self.killed_at: set[str] = set()

    async def kill_at(self, step: str) -> None:
        if not await asyncio.to_thread(self._run, lambda line: step in line):
            raise RuntimeError(f"{self.command} never reported '{step}'")

    async def kill_cluster_at(self, cluster: InteropCluster, step: str, last: str | None = None) -> None:
        """Kills the cluster at `step`, and the command at `last`. Without `last`, the command must report the outage."""
        was_killed = False

        def on_step(line: str) -> bool:
            nonlocal was_killed
            if step in line:
                cluster.kill()
                was_killed = True
            return last is not None and last in line

        await asyncio.wait_for(asyncio.to_thread(self._run, on_step, UNREACHABLE if last is None else None), 90)
        if not was_killed:
            raise RuntimeError(f"{self.command} never reported '{step}'")

    async def kill_at_each_step(self, phases: list[str], last: str | None = None) -> None:
        """Repeats the command until it succeeds, or reports `last`. Each run is killed at the first step that is new."""
        while step := await asyncio.to_thread(self._run, lambda line: line not in self.killed_at):
            if last is not None and last in step:
                break
        if missing := [phase for phase in phases if not any(re.search(phase, step) for step in self.killed_at)]:
            raise RuntimeError(f"{self.command} was never killed at {missing}")

    def _run(self, is_fatal: Callable[[str], bool], exit_code: int | None = 0) -> str | None:
        """Returns the step at which the command was killed. It runs in a thread, so that a busy event loop does not delay the kill."""
        self.guide.log(f"$ {self.command}")
        with subprocess.Popen(
                f"exec {self.command}", shell=True, env=self.guide.environment, text=True,
                stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as process:
            assert process.stdout is not None and process.stderr is not None
            for line in process.stderr:
                step = re.sub(r"\d+", "", ":".join(line.strip().split(":")[:2]))
                if not step.startswith("error") and is_fatal(step):
                    process.kill()
                    self.killed_at.add(step)
                    self.guide.log(f"  killed at {line.strip()}")
                    return step
                self.guide.log(f"  {line.strip()}")
            printed = process.stdout.read()
        print(printed, file=sys.stderr, flush=True)
        if process.returncode != exit_code:
            raise Refused(f"{self.command} exited with {process.returncode}: {printed}")
        return None
