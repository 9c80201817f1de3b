"""Runs the same cases on Temporal Server and on Meridian, and compares what both did; see README.md beside this file."""

import argparse
import asyncio
import json
import sys
import time
from pathlib import Path

import servers
from servers import CACHE

ATTRIBUTES = {"Word": "KEYWORD", "Number": "INT", "Tags": "KEYWORD_LIST"}
# What is off by default on both servers, and has cases.
SWITCHES = ["frontend.workflowRulesAPIsEnabled", "history.enableWorkflowTaskCompletionPagination"]


async def record(address: str, only: str) -> dict:
    """Plays the cases against a server, in a new namespace."""
    import logging
    import uuid

    from google.protobuf.duration_pb2 import Duration
    from temporalio.api.enums.v1 import IndexedValueType
    from temporalio.api.operatorservice.v1 import AddSearchAttributesRequest
    from temporalio.api.workflowservice.v1 import RegisterNamespaceRequest
    from temporalio.client import Client
    from temporalio.service import RPCError

    import steps
    from cases import activities, cli, ending, families, looking, schedules, sdk, starting, tasks  # noqa: F401

    # The SDK's worker tells about every failure, and here they are wanted.
    logging.disable()
    namespace = "compat-" + uuid.uuid4().hex[:8]
    registration = RegisterNamespaceRequest(
        namespace=namespace, workflow_execution_retention_period=Duration(seconds=86400))
    types = {name: IndexedValueType.Value("INDEXED_VALUE_TYPE_" + kind) for name, kind in ATTRIBUTES.items()}
    end = time.monotonic() + 30
    client = None
    while True:
        try:
            if client is None:
                client = await Client.connect(address, namespace=namespace, identity="hand")
                await client.workflow_service.register_namespace(registration)
            await client.operator_service.add_search_attributes(
                AddSearchAttributesRequest(namespace=namespace, search_attributes=types))
            break
        except (RPCError, RuntimeError):  # the server, or the namespace, is not known everywhere yet
            if time.monotonic() > end:
                raise
            await asyncio.sleep(0.2)
    # What a process has remembered about the namespace has to pass.
    await asyncio.sleep(2)

    names = [name for name in steps.CASES if only in name]
    at_once = asyncio.Semaphore(12)

    async def play(name: str):
        async with at_once:
            return await steps.run(client, namespace, name)

    return dict(zip(names, await asyncio.gather(*map(play, names))))


def commands() -> tuple[list[str], list[str]]:
    """How Temporal Server and Meridian are started, but for their ports."""
    settings = ["system.forceSearchAttributesCacheRefreshOnRead=true", "frontend.namespaceRPS.visibility=1000"]
    settings += [f"{switch}=true" for switch in SWITCHES]
    theirs = [servers.temporal_server(), *(part for setting in settings for part in ["-set", setting])]
    ours = CACHE / "settings.yaml"
    ours.write_text(json.dumps({switch: [{"value": True}] for switch in SWITCHES}))
    return theirs, [servers.meridian(), "up", "--clusters", "1", "--ephemeral", "--settings", str(ours)]


def served(name: str, command: list[str], port: int, only: str) -> Path:
    """Starts a server, records the cases, stops it."""
    print(f"{name} on port {port}", flush=True)
    log = CACHE / f"{name}.log"
    log.unlink(missing_ok=True)
    server = servers.started(command, log, port)
    try:
        return write(CACHE / f"{name}.json", f"127.0.0.1:{port}", only)
    finally:
        servers.stop(server)


def write(file: Path, address: str, only: str) -> Path:
    recorded = asyncio.run(record(address, only))
    file.write_text(json.dumps(recorded, indent=1, ensure_ascii=False))
    return file


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--only", default="", help="cases whose name contains this")
    parser.add_argument("--port", type=int, default=27233, help="for Temporal; Meridian takes the one 100 above it")
    modes = parser.add_subparsers(dest="command")
    one = modes.add_parser("record", help="play the cases against a running server")
    one.add_argument("address")
    one.add_argument("file", type=Path)
    two = modes.add_parser("compare", help="compare two recordings")
    two.add_argument("temporal", type=Path)
    two.add_argument("meridian", type=Path)
    arguments = parser.parse_args()
    servers.in_environment()
    from compare import report

    if arguments.command == "record":
        write(arguments.file, arguments.address, arguments.only)
        return
    if arguments.command == "compare":
        files = [arguments.temporal, arguments.meridian]
    else:
        temporal, meridian = commands()
        theirs, ours = arguments.port, arguments.port + 100
        files = [
            served("temporal", [*temporal, "-port", str(theirs)], theirs, arguments.only),
            served("meridian", [*meridian, "--port-base", str(ours)], ours, arguments.only),
        ]
    sys.exit(0 if report(*(json.loads(file.read_text()) for file in files), whole=not arguments.only) else 1)


if __name__ == "__main__":
    main()
