"""Runs the same cases on Temporal Server and on Meridian, and compares what both did; see README.md beside this file."""

import argparse
import asyncio
import json
import runpy
import sys
from pathlib import Path

if not __package__:
    runpy.run_path(str(Path(__file__).resolve().parents[1] / "as_module.py"))

from scenarios.compat import intended, servers
from scenarios.compat.compare import MERIDIAN_ONLY_PREFIX, report
from scenarios.harness.process import listening
from scenarios.python.program import run_and_exit
from scenarios.compat.servers import CACHE

GATEWAY_OFFSET = 50
ATTRIBUTES = {"Word": "KEYWORD", "Number": "INT", "Tags": "KEYWORD_LIST"}
# What is off by default on both servers, and has cases.
SWITCHES = [
    "frontend.workflowRulesAPIsEnabled", "history.enableWorkflowTaskCompletionPagination", "frontend.WorkflowPauseEnabled",
    "nexusoperation.enableStandalone", "history.enableSignalWithStartFromWorkflow", "history.enableStandaloneActivityOperatorCommands",
    "activity.enableCallbacks"]
# Long enough for cases that expect a draining version, and short enough for a case that waits until one is drained.
SETTINGS = dict.fromkeys(SWITCHES, True) | {
    "matching.wv.VersionDrainageStatusVisibilityGracePeriod": "30s", "matching.wv.VersionDrainageStatusRefreshInterval": "5s"}
# Long enough to describe an operation while it backs off.
SETTINGS["component.nexusoperations.retryPolicy.initialInterval"] = "4s"


async def record(address: str, only: str, is_temporal: bool) -> dict:
    """Plays the cases against a server, in a new namespace."""
    import logging
    import uuid

    from scenarios.compat import steps
    from scenarios.compat.cases import batches, filters, finding, nexus, operations, pausing, versioning  # noqa: F401
    from scenarios.compat.cases import activities, cli, ending, families, looking, schedules, sdk, starting, tasks  # noqa: F401
    from scenarios.compat.cases import attempts, chains, edges, resetting, standalone, updating  # noqa: F401
    from scenarios.compat.cases import field_reports, newer_api, releases, reported, standalone_callbacks, standalone_operators  # noqa: F401
    from scenarios.compat.cases import constrained, freshness  # noqa: F401

    # The SDK's worker tells about every failure, and here they are wanted.
    logging.disable()
    namespace = "compat-" + uuid.uuid4().hex[:8]
    client = await servers.with_namespace(address, namespace, ATTRIBUTES)

    names = [name for name in steps.CASES if only in name and not (is_temporal and name.startswith(MERIDIAN_ONLY_PREFIX))]
    at_once = asyncio.Semaphore(8)

    async def play(name: str):
        async with at_once:
            return await steps.run(client, namespace, name, is_temporal)

    together = [name for name in names if name not in steps.ALONE]
    # These wait more than half a minute for a version or a task queue to drain, so they start first.
    together.sort(key=lambda name: not name.startswith(("release_drains", "release_drops", "reported_drained", "field_drainage")))
    recorded = dict(zip(together, await asyncio.gather(*map(play, together))))
    return recorded | {name: await play(name) for name in names if name in steps.ALONE}


def served(name: str, port: int, only: str) -> Path:
    """Starts a server, records the cases, stops it."""
    from scenarios.compat.cases.constrained import CONSTRAINED_SETTINGS

    print(f"{name} on port {port}", flush=True)
    with listening(servers.command(name, SETTINGS, port, CONSTRAINED_SETTINGS), CACHE / f"{name}.log", port):
        return write(CACHE / f"{name}.json", f"127.0.0.1:{port}", only, is_temporal=name == "temporal")


def served_through_gateway(port: int, only: str) -> Path:
    """Like `served`, for a Meridian server behind a gateway."""
    from scenarios.compat.cases.constrained import CONSTRAINED_SETTINGS

    gateway = [servers.meridian(), "gateway", "--cluster", f"127.0.0.1:{port}", "--listen", f"127.0.0.1:{port + GATEWAY_OFFSET}"]
    print(f"meridian behind a gateway on port {port + GATEWAY_OFFSET}", flush=True)
    with (
        listening(servers.command("meridian", SETTINGS, port, CONSTRAINED_SETTINGS), CACHE / "behind-gateway.log", port),
        listening(gateway, CACHE / "gateway.log", port + GATEWAY_OFFSET),
    ):
        return write(CACHE / "gateway.json", f"127.0.0.1:{port + GATEWAY_OFFSET}", only)


def write(file: Path, address: str, only: str, is_temporal: bool = False) -> Path:
    recorded = asyncio.run(record(address, only, is_temporal))
    file.write_text(json.dumps(recorded, indent=1, ensure_ascii=False))
    return file


def read(file: Path, only: str) -> dict:
    try:
        recorded = json.loads(file.read_text())
    except (OSError, ValueError) as error:
        sys.exit(f"cannot read the recording {file}: {error}")
    return {name: steps for name, steps in recorded.items() if only in name}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--only", default="", help="cases whose name contains this")
    parser.add_argument("--port", type=int, default=27233, help="for Temporal; Meridian takes the one 100 above it")
    parser.add_argument("--gateway", action="store_true", help="also play the cases through a gateway")
    modes = parser.add_subparsers(dest="command")
    one = modes.add_parser("record", help="play the cases against a running server")
    one.add_argument("address")
    one.add_argument("file", type=Path)
    one.add_argument("--temporal", action="store_true", help="the server is Temporal Server")
    two = modes.add_parser("compare", help="compare two recordings")
    two.add_argument("temporal", type=Path)
    two.add_argument("meridian", type=Path)
    arguments = parser.parse_args()
    servers.in_environment()
    try:
        entries, of_gateway = intended.load(), intended.load(intended.GATEWAY_FILE)
    except intended.MalformedEntry as error:
        sys.exit(str(error))

    if arguments.command == "record":
        write(arguments.file, arguments.address, arguments.only, arguments.temporal)
        return
    if arguments.command == "compare":
        files = [arguments.temporal, arguments.meridian]
    else:
        files = [served("temporal", arguments.port, arguments.only), served("meridian", arguments.port + 100, arguments.only)]
    temporal, meridian = (read(file, arguments.only) for file in files)
    has_passed = report(temporal, meridian, whole=not arguments.only, entries=entries)
    if arguments.gateway:
        gateway = read(served_through_gateway(arguments.port + 200, arguments.only), arguments.only)
        # The gateway refuses some calls, so entries about their responses match nothing here.
        has_passed &= report(temporal, gateway, whole=False, entries=[*entries, *of_gateway])
    sys.exit(0 if has_passed else 1)


if __name__ == "__main__":
    run_and_exit(main)
