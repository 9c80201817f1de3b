"""Process groups, which also contain the processes that a page starts in the background."""

import contextlib
import os
import signal
import socket
import subprocess
from collections.abc import Iterable, Mapping, Sequence
from functools import partial
from pathlib import Path

from scenarios.harness.process import Process, spawn
from scenarios.harness.wait import block_until

# Seconds that one code block or one condition may take on a busy machine.
TIMEOUT = 90
POLL_INTERVAL = 0.1

_groups: set[int] = set()


class Failure(Exception):
    """A page or the product did not behave as documented."""


def require(condition: object, message: str) -> None:
    if not condition:
        raise Failure(message)


wait_for = partial(block_until, seconds=TIMEOUT, every=POLL_INTERVAL)


def is_listening(port: int) -> bool:
    with socket.socket() as probe:
        # Lingering connections of a stopped server do not count.
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind(("127.0.0.1", port))
        except OSError:
            return True
    return False


def require_free(ports: Iterable[int]) -> None:
    """Keeps the commands of a page away from servers that this run did not start."""
    for port in ports:
        require(not is_listening(port), f"port {port} is in use; stop the server that listens on it")


def start(command: Sequence[str], folder: Path, env: Mapping[str, str], log: str, pass_fds: Sequence[int] = ()) -> Process:
    """Starts a command in a new process group, which its children join."""
    process = spawn(command, folder / log, cwd=folder, env=env, stdin=subprocess.PIPE, pass_fds=pass_fds, start_new_session=True)
    _groups.add(process.pid)
    return process


def stop(process: Process) -> None:
    """Kills the group of a process that `start` returned."""
    if process.pid in _groups:
        _kill_group(process.pid)
    process.wait()
    if process.stdin:
        process.stdin.close()


def stop_all() -> None:
    for group in list(_groups):
        _kill_group(group)


def _kill_group(group: int) -> None:
    _groups.discard(group)
    with contextlib.suppress(ProcessLookupError):
        os.killpg(group, signal.SIGKILL)
