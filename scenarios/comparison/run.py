"""Compares this tree with an earlier commit, Temporal Server and Restate. See docs/reference/performance.md."""

import argparse
import asyncio
import contextlib
import math
import os
import runpy
import signal
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterable
from pathlib import Path

if not __package__:
    runpy.run_path(str(Path(__file__).resolve().parents[1] / "as_module.py"))

from scenarios.compat import servers
from scenarios.python.program import run_and_exit

servers.in_environment(Path(__file__).with_name("requirements.txt"), ("temporalio", "matplotlib"))

from scenarios.comparison import builds, frontends, report, restate
from scenarios.comparison.cases import (
    PAIR,
    SERVERS,
    STORES,
    WORKLOADS,
    Case,
    CaseFailed,
    Run,
    schedule,
)
from scenarios.harness.postgres import postgres_server


def subset_of(choices: Iterable[str]) -> Callable[[str], list[str]]:
    def parse(text: str) -> list[str]:
        names = list(dict.fromkeys(text.lower().split(",")))
        if unknown := [name for name in names if name not in choices]:
            raise argparse.ArgumentTypeError(f"unknown name {unknown[0]!r}; choose from {', '.join(choices)}")
        return names

    return parse


def positive(text: str) -> float:
    if not 0 < float(text) < math.inf:
        raise argparse.ArgumentTypeError("must be greater than 0")
    return float(text)


def executable(text: str) -> Path:
    if not (Path(text).is_file() and os.access(text, os.X_OK)):
        raise argparse.ArgumentTypeError(f"{text} is not an executable file")
    return Path(text).resolve()


def prepare_process(port_base: int) -> None:
    """Exits if a port is taken, since the load would go to that server. Makes SIGTERM clean up as Ctrl-C does."""
    for port in range(port_base, port_base + 21):
        try:
            socket.create_server(("127.0.0.1", port)).close()
        except (OSError, OverflowError) as error:
            sys.exit(f"error: cannot use port {port}: {error}; choose another --port-base")
    signal.signal(signal.SIGTERM, lambda *_: signal.raise_signal(signal.SIGINT))


def parse_arguments() -> tuple[argparse.Namespace, list[Case]]:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    for name, choices in [("servers", list(SERVERS)), ("stores", list(STORES)), ("workloads", WORKLOADS)]:
        parser.add_argument(f"--{name}", type=subset_of(choices), default=",".join(choices), help=f"comma-separated {name}")
    parser.add_argument("--duration", type=positive, default=3, help="seconds of load in each run; twice as many for Temporal")
    parser.add_argument("--in-flight", type=int, default=64, help="concurrent workflows; an eighth for Temporal's long ones")
    parser.add_argument("--rounds", type=int, default=1, help="repetitions of A/B/B/A")
    parser.add_argument("--pair-rate", type=positive, default=500, help=f"workflows per second in the workload {PAIR}")
    parser.add_argument("--baseline", default="6aaaa8d5", help="the earlier commit")
    parser.add_argument("--profile", choices=["release", "dist"], default="release", help="Cargo profile of both builds")
    parser.add_argument("--binary", type=executable, help="use this binary instead of building the tree; it also generates the load")
    parser.add_argument("--baseline-binary", type=executable, help="use this binary instead of building the earlier commit")
    parser.add_argument("--output", type=Path, default=servers.ROOT / "target/comparison", help="folder for the results")
    parser.add_argument("--port-base", type=int, default=23700, help="first of 21 ports")
    arguments = parser.parse_args()
    if min(arguments.rounds, arguments.in_flight) < 1:
        parser.error("--rounds and --in-flight must be at least 1")
    cases = schedule(arguments.servers, arguments.stores, arguments.workloads, arguments.rounds, arguments.in_flight)
    if not cases:
        parser.error("none of these servers runs these workloads on these stores")
    return arguments, cases


def prepare(arguments: argparse.Namespace, selected: set[str]) -> dict[str, Path]:
    """Builds and installs everything before the first run. Returns the Meridian binaries."""
    binaries = {}
    if "restate" in selected:
        restate.install()
    if "temporal" in selected:
        servers.temporal_server()
    if "baseline" in selected:
        binaries["baseline"] = arguments.baseline_binary or builds.earlier(arguments.baseline, arguments.profile)
    if selected != {"restate"}:
        binaries["meridian"] = arguments.binary or builds.current(arguments.profile)
        os.environ["MERIDIAN_BIN"] = str(binaries["meridian"])
    return binaries


def run_case(case: Case, setup: frontends.Setup) -> Run:
    run = Run(case, os.getloadavg()[0])
    with tempfile.TemporaryDirectory(prefix="comparison-") as folder:
        try:
            if case.server == "restate":
                run.figures = restate.measure(case, setup.duration, Path(folder))
            else:
                run.figures = asyncio.run(frontends.measure(case, setup, Path(folder)))
        except (CaseFailed, TimeoutError, subprocess.CalledProcessError) as error:
            run.error = str(error)
    return run


def main() -> int:
    arguments, cases = parse_arguments()
    prepare_process(arguments.port_base)
    arguments.output.mkdir(parents=True, exist_ok=True)
    binaries = prepare(arguments, {case.server for case in cases})
    conditions = {SERVERS[name]: subprocess.check_output([binary, "--version"], text=True).strip() for name, binary in binaries.items()}
    conditions |= {
        "Cores": str(len(os.sched_getaffinity(0))),
        "Seconds per run": f"{arguments.duration:g}",
        "Workflows in flight": str(arguments.in_flight),
        "Load average before the runs": f"{os.getloadavg()[0]:.1f}",
    }
    runs: list[Run] = []
    with contextlib.ExitStack() as stack:
        postgres = None
        if any(case.store == "postgres" for case in cases):
            folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="comparison-")))
            postgres = stack.enter_context(postgres_server(folder, arguments.port_base + 20))
        setup = frontends.Setup(binaries, postgres, arguments.port_base, arguments.duration, arguments.pair_rate)
        began = time.monotonic()
        # An interrupted comparison still reports its finished runs.
        with contextlib.suppress(KeyboardInterrupt):
            for case in cases:
                print(f"[{len(runs) + 1}/{len(cases)}, {time.monotonic() - began:.0f} s] {report.describe(case)}: ", end="", flush=True)
                runs.append(run := run_case(case, setup))
                figures = ", ".join(f"{name} {report.number(value)}" for name, value in run.figures.items())
                print(f"FAILED: {run.error}" if run.error else figures, flush=True)
    if runs:
        report.write(arguments.output, conditions, runs)
        print(f"\nWrote comparison.json, comparison.md and comparison.svg to {arguments.output}")
    return int(len(runs) < len(cases) or any(run.error for run in runs))


if __name__ == "__main__":
    run_and_exit(main)
