"""Applies each grey failure to the active cluster and to the standby, and reports what clients saw.

Tests the binary in MERIDIAN_BIN. Needs root, iproute2, PostgreSQL, HAProxy, etcd and the packages of
scenarios/python/requirements.txt. See docs/internals/application-trial.md.
"""

import argparse
import asyncio
import json
import os
import shutil
import signal
import sys
import tempfile
import traceback
from contextlib import ExitStack
from dataclasses import asdict
from pathlib import Path

from temporalio.runtime import Runtime, TelemetryConfig

from scenarios.python.program import run_and_exit

from .cell import Cell, Outcome, Side
from .deployment import Deployment
from .faults import FAULTS, Scope


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m scenarios.trial.grey", description=__doc__)
    parser.add_argument("--fault", choices=FAULTS, nargs="+", action="extend", help="the faults, in order (default: all)")
    parser.add_argument("--side", choices=["active", "standby"], help="the cluster that has the faults (default: each in turn)")
    parser.add_argument("--keep", action="store_true", help="keep the logs also if every cell passes")
    parser.add_argument("--output", choices=["text", "json"], default="text", help="the format of the report")
    return parser.parse_args()


def list_cells(arguments: argparse.Namespace) -> list[tuple[str, Side]]:
    faults = arguments.fault or list(FAULTS)
    sides: list[Side] = [arguments.side] if arguments.side else ["active", "standby"]
    cells = [(fault, side) for side in sides for fault in faults if FAULTS[fault].scope is not Scope.SHARED]
    cells += [(fault, "both") for fault in faults if FAULTS[fault].scope is Scope.SHARED]
    return cells


def require_environment(binary: Path) -> None:
    if os.geteuid() != 0 or not Path("/dev/net/tun").exists():
        sys.exit("the matrix creates network namespaces; run it as root, on Linux with /dev/net/tun")
    if not binary.is_file():
        sys.exit(f"{binary} does not exist; run `cargo build`, or set MERIDIAN_BIN")
    for program in ("ip", "haproxy", "etcd", "etcdctl"):
        if not shutil.which(program):
            sys.exit(f"{program} is not on the PATH; install it")


def describe(outcome: Outcome) -> str:
    summary = (
        f"{outcome.fault} ({outcome.side}): {'FAILED' if outcome.violations else 'passed'};"
        f" writes paused for {outcome.pause_seconds} s and workflows for {outcome.stall_seconds} s; writable {outcome.writable_share:.0%};"
        f" {outcome.acknowledged_writes} writes acknowledged and {outcome.failed_writes} failed;"
        f" failovers {outcome.failovers}, continued alone {outcome.continued_alone}; armed {outcome.rearm_seconds} s after the fault"
    )
    return "\n  ".join([summary, *([f"status: {outcome.cause}"] if outcome.cause else []), *outcome.violations])


async def run_cells(deployment: Deployment, arguments: argparse.Namespace, outcomes: list[Outcome]) -> None:
    # SIGTERM stops the servers as Ctrl-C does.
    task = asyncio.current_task()
    assert task is not None
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, task.cancel)
    # The SDK would log each retry. The clients' record has the errors.
    Runtime.set_default(Runtime(telemetry=TelemetryConfig(logging=None)))
    await deployment.start()
    cells = list_cells(arguments)
    for number, (fault, side) in enumerate(cells, 1):
        print(f"cell {number} of {len(cells)}: {fault} ({side})", file=sys.stderr)
        outcomes.append(await Cell(deployment, number, fault, side).run())
        if arguments.output == "text":
            print(describe(outcomes[-1]), flush=True)


def main() -> int:
    arguments = parse_arguments()
    binary = Path(os.environ.get("MERIDIAN_BIN", "target/debug/meridian")).resolve()
    require_environment(binary)
    # No proxy is reachable from the machines.
    os.environ["no_proxy"] = "*"
    folder = Path(tempfile.mkdtemp(prefix="meridian-grey-"))
    print(f"starting two clusters in {folder}", file=sys.stderr)
    outcomes: list[Outcome] = []
    error = None
    try:
        with ExitStack() as stack:
            asyncio.run(run_cells(Deployment(stack, binary, folder), arguments, outcomes))
    except (Exception, KeyboardInterrupt, asyncio.CancelledError) as raised:  # noqa: BLE001 - the report includes the cells that finished
        traceback.print_exc()
        error = repr(raised)
    passed_cells = sum(not outcome.violations for outcome in outcomes)
    passed = error is None and passed_cells == len(outcomes)
    if passed and not arguments.keep:
        shutil.rmtree(folder)
    else:
        print(f"the logs, statuses and writes are in {folder}", file=sys.stderr)
    if arguments.output == "json":
        print(json.dumps({"passed": passed, "error": error, "cells": [asdict(outcome) for outcome in outcomes]}, indent=2))
    else:
        print(f"{passed_cells} of {len(list_cells(arguments))} cells passed")
    return 0 if passed else 1


if __name__ == "__main__":
    run_and_exit(main)
