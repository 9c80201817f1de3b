"""Serves a test suite from two Meridian clusters with automatic failover, through their gateway."""

import json
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from scenarios.compat.servers import meridian, settings_file
from scenarios.harness.process import CommandFailed, output_of, run
from scenarios.harness.up import meridian_up
from scenarios.harness.wait import block_until

# `meridian up --witness` arms only this namespace.
NAMESPACE = "default"
# Offsets from the `--port-base` of `meridian up`.
GATEWAY_OFFSET = 7
EAST_OFFSET = 100
VERIFY_SECONDS = 600


@contextmanager
def armed_pair(settings: dict[str, object], port: int, log: Path) -> Iterator[None]:
    """Runs the pair until the block ends. The gateway serves gRPC on `port`, and HTTP on the next.

    Raises an error unless failover is armed before and after the block, and `meridian verify
    --full` then exits with 0.
    """
    west = port - GATEWAY_OFFSET
    options: list[str | Path] = ["--processes", "--witness", "--settings", settings_file(settings, port)]
    with tempfile.TemporaryDirectory(dir=log.parent) as data, meridian_up(meridian(), Path(data), log, west, *options):
        _wait_until_armed(west)
        yield
        _wait_until_armed(west)
        verify = run(meridian(), "verify", "--full", "--address", f"127.0.0.1:{west}", timeout=VERIFY_SECONDS)
        print(output_of(verify), end="", flush=True)


def _wait_until_armed(west: int) -> None:
    """Waits until both clusters report armed failover, and prints the active cluster."""

    def armed_in() -> str | None:
        ours, theirs = _read_status(west), _read_status(west + EAST_OFFSET)
        return ours["active"] if ours["automatic_state"] == theirs["automatic_state"] == "armed" else None

    active = block_until("failover is armed", armed_in, retry_on=(CommandFailed,))
    print(f"failover is armed, and {active} is active", flush=True)


def _read_status(port: int) -> dict[str, str]:
    report = run(meridian(), "status", "--namespace", NAMESPACE, "--address", f"127.0.0.1:{port}", "--output", "json")
    status: dict[str, str] = json.loads(report.stdout or output_of(report))["namespaces"][0]
    return status
