"""Moves namespaces between Temporal Server and Meridian while workflows run; see README.md beside this file."""

import argparse
import asyncio
import json
import logging
import os
import runpy
import sys
import tempfile
from pathlib import Path

if not __package__:
    runpy.run_path(str(Path(__file__).resolve().parents[1] / "as_module.py"))

from scenarios.compat import servers
from scenarios.python.program import run_and_exit


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--temporal", default="1.32,1.31", help="releases of Temporal Server")
    parser.add_argument("--forms", default="state,events", help="what both send: state, events, or default, which is each one's own")
    parser.add_argument("--shards", default="4:4,4:16,16:4", help="shards of Temporal Server and of Meridian")
    parser.add_argument("--security", default="plain,tls", help="plain, or tls for mutual TLS")
    parser.add_argument("--baseline", action="store_true", help="each pair once more with a second Temporal Server in Meridian's place")
    parser.add_argument("--jobs", type=int, default=4, help="pairs at a time")
    parser.add_argument("--port", type=int, default=28000, help="the first of 20 ports for each pair")
    parser.add_argument("--output", choices=["text", "json"], default="text")
    parser.add_argument("--keep", type=Path, help="a new folder for what the servers write")
    arguments = parser.parse_args()
    servers.in_environment()
    releases = arguments.temporal.split(",")
    servers.meridian(), servers.temporal_server(), *map(servers.temporal_server, releases)
    logging.basicConfig(level=logging.CRITICAL)
    from temporalio.runtime import LoggingConfig, Runtime, TelemetryConfig

    from scenarios.interop.clusters import MERIDIAN, SETTINGS, THRIFT, Pairing

    # The SDK tells of everything that a move interrupts, and here that is wanted.
    Runtime.set_default(Runtime(telemetry=TelemetryConfig(logging=LoggingConfig(filter="off"))))
    # Programs in Go take more memory for less of the processors.
    os.environ.setdefault("GOGC", "400")

    pairings = [
        Pairing((release, new), tuple(map(int, shards.split(":"))), form, security == "tls", SETTINGS | THRIFT)
        for release in releases for form in arguments.forms.split(",") for shards in arguments.shards.split(",")
        for security in arguments.security.split(",") for new in [MERIDIAN, release][:1 + arguments.baseline]]
    with tempfile.TemporaryDirectory(prefix="interop-") as temporary:
        folder = arguments.keep or Path(temporary)
        cells = asyncio.run(play_all(pairings, arguments.jobs, arguments.port, folder))
    print(json.dumps(cells, indent=1) if arguments.output == "json" else table(cells))
    sys.exit(1 if any(cell["differs"] for cell in cells if MERIDIAN in cell["pair"]) else 0)


async def play_all(pairings: list, jobs: int, port: int, folder: Path) -> list[dict]:
    from scenarios.interop.cells import play

    turns = asyncio.Semaphore(jobs)

    async def in_turn(at: int, pairing) -> list[dict]:
        async with turns:
            return await play(pairing, port + 20 * at, folder)

    return [cell for pair in await asyncio.gather(*(in_turn(*each) for each in enumerate(pairings))) for cell in pair]


def table(cells: list[dict]) -> str:
    rows = [["PAIR", "CELL", "RUNS", "WRITES", "SECONDS", "RESULT"]]
    for cell in cells:
        rows.append([*(str(cell[key]) for key in ["pair", "cell", "runs", "writes", "seconds"]),
                     "ok" if not cell["differs"] else f"{len(cell['differs'])} differ"])
        rows[-1][-1] += "".join(f"\n    {what}" for what in cell["differs"][:20])
    widths = [max(len(row[at]) for row in rows) for at in range(5)]
    return "\n".join("  ".join([*(text.ljust(width) for text, width in zip(row, widths)), row[5]]) for row in rows)


if __name__ == "__main__":
    run_and_exit(main)
