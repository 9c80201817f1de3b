"""Writes the results as JSON, Markdown tables and an SVG plot."""

import dataclasses
import json
from pathlib import Path
from statistics import median

import matplotlib
from matplotlib.axes import Axes
from matplotlib.figure import Figure
from matplotlib.patches import Patch

from scenarios.comparison.cases import LONE, METRICS, PAIR, SERVERS, STORES, Case, Run

# Okabe and Ito's palette, which stays distinct with colour blindness.
COLOURS = {"meridian": "#0072b2", "baseline": "#56b4e9", "temporal": "#e69f00", "restate": "#009e73"}

# The values of one metric, by store and workload, and then by server.
Rows = dict[tuple[str, str], dict[str, list[float]]]


def write(folder: Path, conditions: dict[str, str], runs: list[Run]) -> None:
    document = {"conditions": conditions, "runs": [dataclasses.asdict(run) for run in runs]}
    (folder / "comparison.json").write_text(json.dumps(document, indent=2) + "\n")
    (folder / "comparison.md").write_text(markdown(conditions, runs))
    plot(runs, folder / "comparison.svg")


def rows_of(metric: str, runs: list[Run]) -> Rows:
    rows: Rows = {}
    for run in runs:
        if metric in run.figures:
            rows.setdefault((run.case.store, run.case.workload), {}).setdefault(run.case.server, []).append(run.figures[metric])
    return rows


def number(value: float) -> str:
    return f"{value:,.0f}" if value >= 100 else f"{value:.3g}"


def describe(case: Case) -> str:
    return f"{case.workload}, {STORES[case.store]}, {SERVERS[case.server]}"


def markdown(conditions: dict[str, str], runs: list[Run]) -> str:
    lines = [f"* {name}: {value}" for name, value in conditions.items()]
    loads = [run.load_average for run in runs]
    lines.append(f"* Load average during the runs: {min(loads):.1f}–{max(loads):.1f}")
    lines += [f"* **Failed:** {describe(run.case)}" for run in runs if run.error]
    lines += ["", "Each cell has the median and the range. Restate uses its own embedded store, and is listed with SQLite."]
    for metric, title in METRICS.items():
        if rows := rows_of(metric, runs):
            lines += ["", f"### {title}", "", *table(rows)]
    return "\n".join(lines) + "\n"


def table(rows: Rows) -> list[str]:
    servers = [server for server in SERVERS if any(server in row for row in rows.values())]
    others = servers[1:] if servers[0] == "meridian" else []
    header = ["Workload", "Store", *(SERVERS[server] for server in servers), *(f"Meridian ÷ {SERVERS[other]}" for other in others)]
    lines = [header, ["---"] * len(header)]
    for (store, workload), row in rows.items():
        cells = [cell(row.get(server)) for server in servers]
        lines.append([workload, STORES[store], *cells, *(ratio(row.get("meridian"), row.get(other)) for other in others)])
    return [f"| {' | '.join(line)} |" for line in lines]


def cell(values: list[float] | None) -> str:
    return f"{number(median(values))} ({number(min(values))}–{number(max(values))})" if values else ""


def ratio(ours: list[float] | None, theirs: list[float] | None) -> str:
    return f"{median(ours) / median(theirs):.2f}" if ours and theirs and median(theirs) else ""


def plot(runs: list[Run], file: Path) -> None:
    """Draws one panel for each metric, store and workload. Each has its own scale, which starts at zero."""
    loaded = [run for run in runs if run.case.workload not in (LONE, PAIR)]
    strips = []
    for metric, better in [("per_second", "higher"), ("server_cpu_ms", "lower")]:
        rows = rows_of(metric, loaded)
        for store, name in STORES.items():
            if panels := [(workload, row) for (at, workload), row in rows.items() if at == store]:
                strips.append((f"{METRICS[metric]} ({name}; {better} is better)", panels))
    titles = {"p50_ms": "Lone W3, p50, ms", "standby_cpu_ms": "Standby's CPU, ms", "replicated_bytes": "Replicated bytes"}
    if panels := [(f"{title}\n{STORES[store]}", row) for metric, title in titles.items() for (store, _), row in rows_of(metric, runs).items()]:
        strips.append(("Latency and replication, per workflow (lower is better)", panels))

    # The background is opaque, so that the plot is also legible on a dark page.
    figure = Figure(figsize=(10, 0.4 + 1.9 * len(strips)), layout="constrained", facecolor="white")
    legend, *subfigures = figure.subfigures(len(strips) + 1, height_ratios=[0.4] + [1.9] * len(strips), squeeze=False).flat
    measured = [server for server in SERVERS if any(run.case.server == server for run in runs)]
    legend.legend(handles=[Patch(color=COLOURS[server], label=SERVERS[server]) for server in measured], loc="center", ncols=4, frameon=False)
    for subfigure, (title, panels) in zip(subfigures, strips):
        subfigure.suptitle(title, x=0.01, ha="left", fontsize=11, fontweight="bold")
        for axes, (label, row) in zip(subfigure.subplots(1, len(panels), squeeze=False).flat, panels):
            draw_bars(axes, label, row, len(measured))
    with matplotlib.rc_context({"svg.hashsalt": "meridian"}):
        figure.savefig(file, metadata={"Date": None})


def draw_bars(axes: Axes, label: str, row: dict[str, list[float]], slots: int) -> None:
    servers = [server for server in SERVERS if server in row]
    medians = [median(row[server]) for server in servers]
    bars = axes.bar(range(len(servers)), medians, color=[COLOURS[server] for server in servers])
    axes.bar_label(bars, [number(value) for value in medians], fontsize=8)
    middle = (len(servers) - 1) / 2
    axes.set(xticks=[], yticks=[], xlim=(middle - slots / 2, middle + slots / 2), ymargin=0.2)
    axes.set_xlabel(label, fontsize=9)
    axes.spines[["left", "right", "top"]].set_visible(False)
