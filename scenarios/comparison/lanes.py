"""Measures how commit lanes raise the throughput of a host whose database is slow. See docs/reference/performance.md.

A lane is one session of the database, so one core there bounds it. A trigger that sleeps for each written run imitates
that core without taking CPU time, which lets a small machine show the gain of a large one.
"""

import argparse
import asyncio
import json
import os
import runpy
import sys
import tempfile
from pathlib import Path

if not __package__:
    runpy.run_path(str(Path(__file__).resolve().parents[1] / "as_module.py"))

from scenarios.comparison.run import executable, positive, prepare_process, run_and_exit

# isort: split
from scenarios.comparison import builds, frontends
from scenarios.comparison.cases import CaseFailed
from scenarios.harness.postgres import Postgres, postgres_server
from scenarios.interop.clusters import MERIDIAN, Pairing, accepted

LANES = [1, 2, 4, 8, 16]
SHARDS = 512
# Enough to keep a lane busy. With many more, the server sheds starts, which invalidates the run.
IN_FLIGHT_PER_LANE = 6
# Commits get a fifth of a pool.
CONNECTIONS_PER_LANE = 5
DELAY = """
    CREATE FUNCTION delay() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep({seconds}); RETURN NULL; END';
    CREATE TRIGGER delay AFTER INSERT OR UPDATE ON run FOR EACH ROW EXECUTE FUNCTION delay()"""


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    parser.add_argument("--binary", type=executable, help="use this binary instead of building the tree")
    parser.add_argument("--delay", type=positive, default=5, metavar="MS", help="the database's time for each written run")
    parser.add_argument("--duration", type=positive, default=8, help="seconds of load for each number of lanes")
    parser.add_argument("--output", choices=["table", "json"], default="table")
    parser.add_argument("--port-base", type=int, default=23800, help="first of 21 ports")
    return parser.parse_args()


async def workflows_per_second(lanes: int, arguments: argparse.Namespace, postgres: Postgres, folder: Path) -> float:
    pairing = Pairing((MERIDIAN, MERIDIAN), (SHARDS, SHARDS), tuning={"history.commitLanes": lanes})
    async with pairing.clusters(arguments.port_base, folder) as (cluster, _):
        with frontends.on_postgres(cluster, postgres, arguments.binary):
            pool = {"maxConns": CONNECTIONS_PER_LANE * max(LANES)}
            cluster.configure({"persistence": {"datastores": {"meridian": {"sql": pool}}}})
            await frontends.start(cluster, arguments.binary, is_global=False)
            await accepted(cluster, "namespace", "register", "--namespace", frontends.NAMESPACE)
            await frontends.warm_up(cluster, cluster)
            postgres.execute(f"{cluster.name}_meridian", DELAY.format(seconds=arguments.delay / 1000))
            section = await frontends.bench(cluster, "w2", arguments.duration, "--in-flight", str(IN_FLIGHT_PER_LANE * lanes))
    return float(section["total_workflows"] / section["total_seconds"])


async def measure(arguments: argparse.Namespace, folder: Path) -> dict[int, float]:
    rates = {}
    with postgres_server(folder, arguments.port_base + 20) as postgres:
        for lanes in LANES:
            rates[lanes] = await workflows_per_second(lanes, arguments, postgres, folder / str(lanes))
            print(f"lanes: {lanes}; workflows/s: {rates[lanes]:.0f}", file=sys.stderr, flush=True)
    return rates


def main() -> int:
    arguments = parse_arguments()
    prepare_process(arguments.port_base)
    arguments.binary = arguments.binary or builds.current("release")
    os.environ["MERIDIAN_BIN"] = str(arguments.binary)
    with tempfile.TemporaryDirectory(prefix="lanes-") as folder:
        try:
            rates = asyncio.run(measure(arguments, Path(folder)))
        except (CaseFailed, TimeoutError) as error:
            print(f"error: {error}", file=sys.stderr)
            return 1
    if arguments.output == "json":
        print(json.dumps({"workflows_per_second_by_lanes": rates}, indent=2))
    else:
        print("| Lanes | W2, workflows/s |\n|---|---|", *(f"| {lanes} | {rate:.0f} |" for lanes, rate in rates.items()), sep="\n")
    return 0


if __name__ == "__main__":
    run_and_exit(main)
