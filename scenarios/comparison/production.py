"""Measures a production deployment: a replicated pair with separate services. See docs/reference/performance.md."""

import argparse
import asyncio
import json
import os
import runpy
import subprocess
import sys
import tempfile
from pathlib import Path
from statistics import median

if not __package__:
    runpy.run_path(str(Path(__file__).resolve().parents[1] / "as_module.py"))

from scenarios.compat import servers
from scenarios.python.program import run_and_exit

servers.in_environment(Path(__file__).with_name("requirements.txt"), ("temporalio", "matplotlib"))

from scenarios.comparison import builds, pair_workloads, report
from scenarios.comparison.cases import SERVERS, CaseFailed
from scenarios.comparison.production_pair import production_pair
from scenarios.comparison.run import executable, positive, prepare_process, subset_of
from scenarios.harness.cluster import ONE_PROCESS, SEPARATE_SERVICES
from scenarios.harness.postgres import postgres_server

# Temporal keeps a pool for each service and store. The counts are read from the log.
POSTGRES_OPTIONS = "-c max_connections=400 -c shared_buffers=512MB -c wal_keep_size=512MB"
# Temporal's services use gRPC even within one process.
LAYOUTS = {
    "recommended": SEPARATE_SERVICES, "meridian": SEPARATE_SERVICES, "combined": ONE_PROCESS, "baseline": SEPARATE_SERVICES, "temporal": ONE_PROCESS,
}
TITLES = SERVERS | {"recommended": "Meridian, recommended", "meridian": "Meridian, asynchronous", "combined": "Meridian, one process"}

# The values of each figure, by figure and then by server.
Results = dict[str, dict[str, list[float]]]


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    for name, choices in [("servers", list(LAYOUTS)), ("workloads", list(pair_workloads.WORKLOADS))]:
        parser.add_argument(f"--{name}", type=subset_of(choices), default=",".join(choices), help=f"comma-separated {name}")
    parser.add_argument("--shards", type=int, default=512, help="history shards of each cluster")
    parser.add_argument("--duration", type=positive, default=15, help="seconds of load for each workload")
    parser.add_argument("--passes", type=int, default=2, help="passes over the servers; every second one is in reverse order")
    parser.add_argument("--baseline", default="81da5409", help="the earlier commit")
    parser.add_argument("--binary", type=executable, help="use this binary instead of building the tree; it also generates the load")
    parser.add_argument("--baseline-binary", type=executable, help="use this binary instead of building the earlier commit")
    parser.add_argument("--output", choices=["table", "json"], default="table")
    parser.add_argument("--port-base", type=int, default=23700, help="first of 21 ports")
    arguments = parser.parse_args()
    if min(arguments.passes, arguments.shards) < 1:
        parser.error("--passes and --shards must be at least 1")
    return arguments


def prepare(arguments: argparse.Namespace) -> dict[str, Path]:
    """Builds everything before the first run. Returns the Meridian binaries."""
    binaries = dict.fromkeys(["recommended", "meridian", "combined"], arguments.binary or builds.current("release"))
    os.environ["MERIDIAN_BIN"] = str(binaries["meridian"])
    if "baseline" in arguments.servers:
        binaries["baseline"] = arguments.baseline_binary or builds.earlier(arguments.baseline, "release")
    if "temporal" in arguments.servers:
        servers.temporal_server()
    if "go-sdk" in arguments.workloads:
        pair_workloads.go_program()
    return binaries


async def measure_all(arguments: argparse.Namespace, binaries: dict[str, Path], results: Results, failures: list[str]) -> None:
    order = [server for nth in range(arguments.passes) for server in arguments.servers[:: -1 if nth % 2 else 1]]
    with tempfile.TemporaryDirectory(prefix="production-") as name, postgres_server(Path(name), arguments.port_base + 20, POSTGRES_OPTIONS) as postgres:
        for nth, server in enumerate(order, 1):
            step, folder = "start", Path(name, str(nth))
            try:
                async with production_pair(
                    binaries.get(server), postgres, arguments.shards, arguments.port_base, folder, LAYOUTS[server], is_protected=server == "recommended",
                ) as pair:
                    for step in arguments.workloads:
                        figures = await pair_workloads.WORKLOADS[step](pair, arguments.duration)
                        text = ", ".join(f"{figure} {report.number(value)}" for figure, value in figures.items())
                        print(f"[{nth}/{len(order)}] {TITLES[server]}, {step}: {text or 'not measured'}", file=sys.stderr, flush=True)
                        for figure, value in figures.items():
                            results.setdefault(f"{step}: {figure}", {}).setdefault(server, []).append(value)
            except (CaseFailed, TimeoutError, subprocess.CalledProcessError) as error:
                failures.append(f"{TITLES[server]}, {step}: {error}")
                print(f"FAILED: {failures[-1]}", file=sys.stderr, flush=True)


def print_table(results: Results, names: list[str]) -> None:
    print(f"| Median | {' | '.join(TITLES[name] for name in names)} |\n|{'---|' * (len(names) + 1)}")
    for figure, row in results.items():
        print(f"| {figure} | {' | '.join(report.number(median(row[name])) if name in row else '' for name in names)} |")


def main() -> int:
    arguments = parse_arguments()
    prepare_process(arguments.port_base)
    binaries = prepare(arguments)
    load_average = os.getloadavg()[0]
    results: Results = {}
    failures: list[str] = []
    asyncio.run(measure_all(arguments, binaries, results, failures))
    if arguments.output == "json":
        print(json.dumps({"shards": arguments.shards, "load_average": load_average, "figures": results, "failures": failures}, indent=2))
    else:
        print(f"{arguments.shards} shards; the load average before the runs was {load_average:.1f}.\n")
        print_table(results, arguments.servers)
    return int(bool(failures))


if __name__ == "__main__":
    run_and_exit(main)
