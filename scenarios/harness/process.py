"""Runs commands, and starts and stops processes that write to a log."""

import asyncio
import os
import socket
import subprocess
from collections.abc import Mapping, Sequence
from contextlib import AsyncExitStack, ExitStack
from pathlib import Path

from scenarios.harness.wait import TIMEOUT

Process = subprocess.Popen[bytes]
Result = subprocess.CompletedProcess[str]
Environment = Mapping[str, str]


class CommandFailed(RuntimeError):
    """A command exited with a code other than 0."""


def run(*line: str | Path, env: Environment | None = None, timeout: float = TIMEOUT) -> Result:
    """Runs a command and returns its result, whatever the exit code."""
    if env is None:
        # The user's variables and profiles would send the command to other servers.
        inherited = {name: value for name, value in os.environ.items() if not name.startswith("TEMPORAL_")}
        env = inherited | {"TEMPORAL_CONFIG_FILE": os.devnull}
    return subprocess.run(line, env=env, capture_output=True, text=True, timeout=timeout, check=False)


def output_of(result: Result) -> str:
    """Returns the output of a command that must have exited with 0."""
    if result.returncode != 0:
        raise CommandFailed(f"{result.args} exited with {result.returncode}:\n{result.stdout}{result.stderr}")
    return result.stdout


async def command(*line: str | Path, env: Environment | None = None) -> Result:
    """Calls `run` without blocking the event loop."""
    return await asyncio.to_thread(run, *line, env=env)


async def succeed(*line: str | Path, env: Environment | None = None) -> str:
    """Runs a command that must exit with 0, and returns its output."""
    return output_of(await command(*line, env=env))


def spawn(line: Sequence[object], log: Path, *, cwd: Path | None = None, env: Environment | None = None) -> Process:
    """Starts a process that appends its output to `log`."""
    with log.open("ab") as output:
        return subprocess.Popen([str(word) for word in line], cwd=cwd, env=env, stdout=output, stderr=output)


def stop(process: Process, seconds: float = TIMEOUT) -> None:
    """Stops the process as a service manager does, and expects exit code 0."""
    process.terminate()
    if process.wait(seconds) != 0:
        raise ChildProcessError(f"{process.args!r} exited with {process.returncode} after SIGTERM")


def kill(process: Process | None) -> None:
    """Kills the process, if it runs, and waits until it has exited."""
    if process is not None:
        process.kill()
        process.wait()


def require_running(process: Process, log: Path) -> None:
    if process.poll() is not None:
        tail = log.read_text(errors="replace")[-2000:]
        raise ChildProcessError(f"{log.stem} exited with {process.returncode}; the end of {log}:\n{tail}")


def accepts_connections(port: int) -> bool:
    try:
        socket.create_connection(("127.0.0.1", port), 1).close()
    except OSError:
        return False
    return True


class Processes(dict[str, Process]):
    """The latest process of each name. Each logs to `folder`, and is killed when `stack` closes."""

    def __init__(self, stack: ExitStack | AsyncExitStack, folder: Path) -> None:
        super().__init__()
        self._stack = stack
        self._folder = folder

    def spawn(self, name: str, line: Sequence[object], variables: Environment | None = None, cwd: Path | None = None) -> Process:
        """Starts a process whose environment has only `PATH` and `variables`."""
        env = {"PATH": os.environ["PATH"], **(variables or {})}
        self[name] = spawn(line, self._folder / f"{name}.log", cwd=cwd or self._folder, env=env)
        self._stack.callback(kill, self[name])
        return self[name]

    def require_running(self) -> None:
        """Fails if a process has exited. Remove a process before stopping it on purpose."""
        for name, process in self.items():
            require_running(process, self._folder / f"{name}.log")
