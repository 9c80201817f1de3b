"""Runs commands, and starts and stops processes that write to a log."""

import asyncio
import os
import re
import socket
import subprocess
import sys
from collections.abc import Iterator, Mapping, Sequence
from contextlib import AsyncExitStack, ExitStack, contextmanager
from pathlib import Path
from typing import Any

from scenarios.harness.wait import TIMEOUT, block_until

Process = subprocess.Popen[bytes]
Result = subprocess.CompletedProcess[str]
Environment = Mapping[str, str]


class CommandFailed(RuntimeError):
    """A command exited with a code other than 0."""


def run(*line: str | Path, cwd: Path | None = None, env: Environment | None = None, timeout: float = TIMEOUT) -> Result:
    """Runs a command and returns its result, whatever the exit code."""
    if env is None:
        # The user's variables and profiles would send the command to other servers.
        inherited = {name: value for name, value in os.environ.items() if not name.startswith("TEMPORAL_")}
        env = inherited | {"TEMPORAL_CONFIG_FILE": os.devnull}
    return subprocess.run(line, cwd=cwd, env=env, capture_output=True, text=True, timeout=timeout, check=False)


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


def spawn(line: Sequence[object], log: Path, **options: Any) -> Process:
    """Starts a process that appends its output to `log`. `options` are those of `subprocess.Popen`."""
    with log.open("ab") as output:
        return subprocess.Popen([str(word) for word in line], stdout=output, stderr=output, **options)


def stop(process: Process, seconds: float = TIMEOUT) -> None:
    """Stops the process as a service manager does, and expects exit code 0."""
    process.terminate()
    if process.wait(seconds) != 0:
        raise ChildProcessError(f"{process.args!r} exited with {process.returncode} after SIGTERM")


def stop_or_kill(process: Process) -> None:
    """Sends SIGTERM and accepts any exit code. Kills the process if it still runs after 30 s."""
    process.terminate()
    try:
        process.wait(30)
    except subprocess.TimeoutExpired:  # Temporal Server can keep waiting for a peer that has stopped
        kill(process)


def kill(process: Process | None) -> None:
    """Kills the process, if it runs, and waits until it has exited."""
    if process is not None:
        process.kill()
        process.wait()


def require_running(process: Process, log: Path) -> None:
    if process.poll() is not None:
        tail = log.read_text(errors="replace")[-2000:]
        raise ChildProcessError(f"{log.stem} exited with {process.returncode}; the end of {log}:\n{tail}")


def accepts_connections(port: int, host: str = "127.0.0.1") -> bool:
    try:
        socket.create_connection((host, port), 1).close()
    except OSError:
        return False
    return True


def wait_for_port(process: Process, log: Path, port: int, host: str = "127.0.0.1", seconds: float = TIMEOUT) -> None:
    """Waits until the port accepts connections. Fails if the process exits first."""

    def is_open() -> bool:
        require_running(process, log)
        return accepts_connections(port, host)

    block_until(f"{host}:{port} accepts connections; see {log}", is_open, seconds=seconds, every=0.1)


def wait_for_output(process: Process, log: Path, pattern: str, seconds: float = TIMEOUT) -> re.Match[str]:
    """Waits until the log matches the regular expression. Fails if the process exits first."""

    def search() -> re.Match[str] | None:
        require_running(process, log)
        return re.search(pattern, log.read_text(errors="replace"))

    found = block_until(f"{log} contains {pattern!r}", search, seconds=seconds, every=0.1)
    assert found
    return found


@contextmanager
def log_on_failure(log: Path) -> Iterator[None]:
    """Prints the end of the log if the block fails, because the log's folder is often temporary."""
    try:
        yield
    except Exception:
        print(f"--- {log.name}\n{log.read_text(errors='replace')[-4000:]}", file=sys.stderr)
        raise


@contextmanager
def running(line: Sequence[object], log: Path) -> Iterator[Process]:
    """Runs a process until the block ends. Empties the log first, so that no wait matches an earlier run."""
    log.parent.mkdir(parents=True, exist_ok=True)
    log.write_bytes(b"")
    process = spawn(line, log)
    try:
        with log_on_failure(log):
            yield process
    finally:
        stop_or_kill(process)


@contextmanager
def listening(line: Sequence[object], log: Path, port: int) -> Iterator[Process]:
    """`running` for a server. The block begins when the port accepts connections."""
    with running(line, log) as process:
        wait_for_port(process, log, port)
        yield process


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
