"""Checks that a production pair's cost stays flat through expiry, a snapshot, a starved priority and a burst of timers.

See docs/reference/performance.md.
"""

import argparse
import asyncio
import contextlib
import json
import os
import sys
import tempfile
from dataclasses import asdict, dataclass
from pathlib import Path
from statistics import median

# This import also installs missing packages.
from scenarios.comparison.production import POSTGRES_OPTIONS

# isort: split
from matplotlib.figure import Figure

from scenarios.comparison import builds, soak_load, usage
from scenarios.comparison.frontends import NAMESPACE, bench
from scenarios.comparison.production_pair import ProductionPair, production_pair
from scenarios.comparison.run import executable, positive, prepare_process
from scenarios.harness.postgres import postgres_server
from scenarios.python.program import run_and_exit

# The run has 30 periods of equal length. The burst's timers start, fire and expire within its periods.
PERIODS = range(30)
USUAL = range(3, 8)
SNAPSHOT = range(8, 18)
BURST = range(11, 15)
RECOVERED = range(21, 25)
LAST = range(26, 30)
TIMERS = 100_000
STATEMENTS = """
    SELECT sum(shared_blks_hit + shared_blks_read), toplevel, left(regexp_replace(query, '\\s+', ' ', 'g'), 80)
    FROM pg_stat_statements WHERE query NOT LIKE '%/* soak */%' GROUP BY 2, 3 ORDER BY 1 DESC"""


@dataclass
class Sample:
    """One period, in both clusters together."""

    p50_ms: float
    p99_ms: float
    buffers_per_workflow: float
    database_mb: float
    proportional_memory_mb: float
    backlog_rows: int
    # The statements that touched the most buffers for each workflow, including those inside functions.
    statements: dict[str, float]


async def run_period(pair: ProductionPair, seconds: float, rate: float) -> Sample:
    pair.postgres.query("postgres", "SELECT pg_stat_statements_reset()")
    section = await bench(pair.active, "w2", seconds, "--rate", str(rate))
    rows = [line.split("|", 2) for line in pair.postgres.query("postgres", STATEMENTS).splitlines()]
    workflows = section["total_workflows"]
    [latency] = [step for step in section["steps"] if step["step"] == "start to result"]
    return Sample(
        p50_ms=latency["p50_ms"],
        p99_ms=latency["p99_ms"],
        buffers_per_workflow=sum(int(count) for count, is_top_level, _ in rows if is_top_level == "t") / workflows,
        database_mb=sum(int(pair.query(one, "SELECT /* soak */ pg_database_size(current_database())")) for one in (pair.active, pair.standby)) / 1e6,
        proportional_memory_mb=sum(usage.proportional_memory_mb(pid) for pid in pair.pids.values()),
        backlog_rows=int(pair.query(pair.active, "SELECT /* soak */ count(*) FROM backlog_task")),
        statements={text: int(count) / workflows for count, _, text in rows[:25]},
    )


async def soak(pair: ProductionPair, arguments: argparse.Namespace) -> list[Sample]:
    seconds = 60 * arguments.minutes / len(PERIODS)
    rate = arguments.rate or (await bench(pair.active, "w2", 30))["per_second"] / 2
    print(f"starting {rate:.0f} workflows a second", file=sys.stderr)
    client = await pair.active.client(NAMESPACE)
    samples = []
    with contextlib.ExitStack() as snapshots:
        async with asyncio.TaskGroup() as tasks:
            starving = tasks.create_task(soak_load.starve_a_priority(client))
            for period in PERIODS:
                if period == SNAPSHOT.start:
                    for cluster in (pair.active, pair.standby):
                        snapshots.enter_context(soak_load.snapshot(pair, cluster))
                elif period == BURST.start:
                    burst = tasks.create_task(soak_load.fire_timers(client, TIMERS, seconds))
                elif period == SNAPSHOT.stop:
                    snapshots.close()
                samples.append(await run_period(pair, seconds, rate))
                write(arguments.out, samples, seconds / 60)
                figures = ", ".join(f"{name} {value:.0f}" for name, value in asdict(samples[-1]).items() if name != "statements")
                print(f"[{period + 1}/{len(PERIODS)}] {figures}", file=sys.stderr, flush=True)
            starving.cancel()
    print(f"{TIMERS:,} timers fired within {burst.result():.0f} s")
    return samples


def write(folder: Path, samples: list[Sample], minutes_each: float) -> None:
    (folder / "soak.json").write_text(json.dumps([asdict(sample) for sample in samples], indent=2))
    panels = {
        "Latency, ms (p50, p99)": ["p50_ms", "p99_ms"],
        "Buffers per workflow": ["buffers_per_workflow"],
        "Databases, MB": ["database_mb"],
        "Memory, MB": ["proportional_memory_mb"],
    }
    figure = Figure(figsize=(8, 8), layout="constrained")
    minutes = [(period + 0.5) * minutes_each for period in range(len(samples))]
    for axes, (title, fields) in zip(figure.subplots(len(panels), sharex=True), panels.items()):
        for field in fields:
            axes.plot(minutes, [getattr(sample, field) for sample in samples])
        for label, periods, colour in [("Open snapshot", SNAPSHOT, "#e8e8e8"), ("Burst of timers", BURST, "#f5deb3")]:
            axes.axvspan(periods.start * minutes_each, periods.stop * minutes_each, color=colour, label=label)
        axes.set(ylabel=title, ylim=(0, None))
    figure.axes[0].legend()
    figure.supxlabel("Minutes")
    figure.savefig(folder / "soak.svg")


def check(samples: list[Sample]) -> bool:
    """Prints each figure with its limit. All are counts or ratios, so a busy machine matters little."""
    buffers = [sample.buffers_per_workflow for sample in samples]
    memory = [sample.proportional_memory_mb for sample in samples]
    usual = median(buffers[n] for n in USUAL)
    figures = [
        ("buffers under the snapshot, relative to before", max(buffers[n] for n in SNAPSHOT if n not in BURST) / usual, 1.5),
        ("buffers at the end, relative to before", median(buffers[n] for n in LAST) / usual, 1.2),
        ("memory at the end, relative to five periods earlier", median(memory[n] for n in LAST) / median(memory[n] for n in RECOVERED), 1.05),
        ("rows of backlogs at the end", min(samples[n].backlog_rows for n in LAST), 500),
    ]
    for name, value, limit in figures:
        print(f"{'passed' if value <= limit else 'FAILED'}: {name}: {value:.2f} (at most {limit})")
    return all(value <= limit for _, value, limit in figures)


async def run(arguments: argparse.Namespace, binary: Path) -> list[Sample]:
    options = f"{POSTGRES_OPTIONS} -c shared_preload_libraries=pg_stat_statements -c pg_stat_statements.track=all"
    with tempfile.TemporaryDirectory(prefix="soak-") as name, postgres_server(Path(name), arguments.port_base + 20, options) as postgres:
        postgres.execute("postgres", "CREATE EXTENSION pg_stat_statements")
        async with production_pair(binary, postgres, 512, arguments.port_base, Path(name, "pair")) as pair:
            return await soak(pair, arguments)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--minutes", type=positive, default=30, help="the whole duration (default: 30)")
    parser.add_argument("--rate", type=positive, help="workflows a second (default: half of what the pair completes)")
    parser.add_argument("--binary", type=executable, help="use this binary instead of building the tree")
    parser.add_argument("--out", type=Path, default=Path("target/soak"), help="the folder for soak.json and soak.svg (default: target/soak)")
    parser.add_argument("--port-base", type=int, default=23700, help="first of 21 ports (default: 23700)")
    arguments = parser.parse_args()
    prepare_process(arguments.port_base)
    arguments.out.mkdir(parents=True, exist_ok=True)
    binary = arguments.binary or builds.current("release")
    os.environ["MERIDIAN_BIN"] = str(binary)
    return 0 if check(asyncio.run(run(arguments, binary))) else 1


if __name__ == "__main__":
    run_and_exit(main)
