"""Kills the active cluster within 3 s after `auto enable` has returned, with etcd 160 ms away.

Every round must end in a takeover, and keep the start that was acknowledged just before the kill.
"""

import argparse
import asyncio
import json
import os
import random
import sys
import tempfile
import time
from pathlib import Path

from scenarios.harness.client import NAMESPACE
from scenarios.harness.wait import until
from scenarios.python.program import run_and_exit
from scenarios.trial.deployment import ROOT, Deployment, TrialCluster, deploy

ROUND_TRIP_SECONDS = 0.16
# Leaves time for the start that precedes the kill.
WAIT_SECONDS_MAX = 2.5


async def run_round(deployment: Deployment, active: TrialCluster, standby: TrialCluster, number: int) -> float:
    """Returns the seconds from the kill to the takeover."""
    client = await deployment.connect(active.address)
    workflow_id = f"round-{number}"
    # The policy differs from the last round's, so the command arms the witness itself.
    await active.cli(f"auto enable -n {NAMESPACE} --min-interval {number % 2}s")
    await asyncio.sleep(random.uniform(0, WAIT_SECONDS_MAX))
    await client.start_workflow("order", id=workflow_id, task_queue="orders")
    active.kill()
    killed = time.monotonic()
    await until(f"{standby.name} takes over in round {number}", standby.is_active)
    seconds = time.monotonic() - killed
    await (await deployment.connect(standby.address)).get_workflow_handle(workflow_id).describe()
    await active.start()
    return round(seconds, 1)


async def run_rounds(binary: Path, folder: Path, port: int, rounds: int) -> list[float]:
    async with deploy(binary, folder, port) as deployment:
        active, standby = deployment.clusters
        await deployment.start_witness()
        for cluster in deployment.clusters:
            cluster.witness_link.delay = ROUND_TRIP_SECONDS / 2
        await active.cli(f"namespace update -n {NAMESPACE} --durability sync")
        takeovers = []
        for number in range(1, rounds + 1):
            takeovers.append(await run_round(deployment, active, standby, number))
            print(f"round {number} of {rounds}: {standby.name} took over after {takeovers[-1]} s", file=sys.stderr)
            active, standby = standby, active
        return takeovers


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=4, help="the number of kills (default: 4)")
    parser.add_argument("--port", type=int, default=23000, help="the first port; a multiple of 100 (default: 23000)")
    parser.add_argument("--output", choices=["text", "json"], default="text", help="the format of the report")
    arguments = parser.parse_args()
    if arguments.rounds < 1:
        parser.error("--rounds must be positive")
    binary = Path(os.environ.get("MERIDIAN_BIN", ROOT / "target/debug/meridian")).resolve()
    with tempfile.TemporaryDirectory(prefix="meridian-armed-") as folder:
        try:
            takeovers = asyncio.run(run_rounds(binary, Path(folder), arguments.port, arguments.rounds))
        except TimeoutError as error:
            print(f"FAIL: {error}", file=sys.stderr)
            return 1
    if arguments.output == "json":
        print(json.dumps({"takeover_seconds": takeovers}))
    else:
        print(f"PASS: {len(takeovers)} takeovers, the slowest after {max(takeovers)} s")
    return 0


if __name__ == "__main__":
    run_and_exit(main)
