"""Runs the recommended deployment under load, so that an instrumented binary records its profile.

`cargo xtask dist` calls this. It covers the code that `meridian up` on SQLite never runs: PostgreSQL,
calls between processes, TLS, confirmations, the witness and the gateway.
"""

import argparse
import asyncio
import os
import tempfile
from pathlib import Path

from scenarios.compat import servers
from scenarios.python.program import run_and_exit

servers.in_environment(Path(__file__).with_name("requirements.txt"), ("temporalio", "matplotlib"))

from scenarios.comparison.frontends import bench
from scenarios.comparison.production import POSTGRES_OPTIONS
from scenarios.comparison.production_pair import production_pair
from scenarios.comparison.run import executable, prepare_process
from scenarios.harness.postgres import postgres_server

SHARDS = 64
SECONDS = 3


async def train(binary: Path, workloads: list[str], port: int, folder: Path) -> None:
    with postgres_server(folder, port + 20, POSTGRES_OPTIONS) as postgres:
        async with production_pair(binary, postgres, SHARDS, port, folder / "pair", is_protected=True) as pair:
            before, workflows = pair.runs(), 0
            for workload in workloads:
                section = await bench(pair.active, workload, SECONDS, "--in-flight", "16", through=pair.address)
                workflows += section["total_workflows"]
                print(f"{workload}: {section['total_workflows']} workflows", flush=True)
            await pair.wait_until_expired(before, workflows)
            # A process that is killed writes no counters.
            await pair.stop()


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binary", type=executable, required=True, help="the instrumented binary")
    parser.add_argument("--workloads", required=True, help="comma-separated workloads of `meridian bench`")
    parser.add_argument("--port-base", type=int, required=True, help="first of 21 ports")
    arguments = parser.parse_args()
    prepare_process(arguments.port_base)
    os.environ["MERIDIAN_BIN"] = str(arguments.binary)
    with tempfile.TemporaryDirectory(prefix="training-") as folder:
        asyncio.run(train(arguments.binary, arguments.workloads.split(","), arguments.port_base, Path(folder)))
    return 0


if __name__ == "__main__":
    run_and_exit(main)
