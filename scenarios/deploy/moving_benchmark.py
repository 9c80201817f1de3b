"""Moves a large namespace between two generated pairs on PostgreSQL, and back, under a stock SDK.

Usage: moving_benchmark.py [RUNS] [--idle]. It prints the rate of the copy, the write pauses, and the latency of
another namespace in the old pair. It fails if a call fails, or if a write is lost or doubled.
During the move, each pair has half of the CPUs, for its processes and its PostgreSQL server. The clients share the old pair's.
With --idle, there are no clients, and it measures only how fast the copy can be.
"""

import argparse
import json
import os
import statistics
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import partial
from typing import Any

from scenarios.deploy.application import entries
from scenarios.deploy.guide import certificate, profile
from scenarios.deploy.hosts import BRIDGE, SUBNET, Network
from scenarios.deploy.moving import APPLICATION, GATEWAY, Move, SecondPair
from scenarios.deploy.running_pair import RunningPair
from scenarios.deploy.sandbox import meridian, run, sandbox, wait_for
from scenarios.harness.postgres import Postgres, postgres_server

OLD_SITES, NEW_SITES = ("west", "east"), ("north", "south")
MOVE_SECONDS_MAX = 4 * 3_600
NEIGHBOUR = "-n reports -w w2 --rate 5 --warmup 1s --duration 20s --workflow-pollers 8 --activity-pollers 4"


def start_databases(network: Network, port: int, sites: tuple[str, str]) -> Postgres:
    network.box.folder.chmod(0o755)
    folder = network.box.folder / f"databases-{port}"
    folder.mkdir()
    options = f"-c listen_addresses=127.0.0.1,{BRIDGE} -c max_connections=200 -c shared_buffers=1GB"
    server = network.box.stack.enter_context(postgres_server(folder, port, options))
    for site in sites:
        server.create(site)
    with (folder / "postgres/pg_hba.conf").open("a") as rules:
        rules.write(f"host all all {SUBNET}.0/24 trust\n")
    server.query(sites[0], "SELECT pg_reload_conf()")
    return server


def databases(server: Postgres, sites: tuple[str, str]) -> str:
    return " ".join(f"--database {site}=postgres://meridian@{BRIDGE}:{server.port}/{site}?sslmode=disable" for site in sites)


def confine(pid: int, cpus: list[int]) -> None:
    """Moves a process and its descendants to these CPUs. Their later threads and children inherit that."""
    with suppress(ProcessLookupError, FileNotFoundError):
        for thread in os.listdir(f"/proc/{pid}/task"):
            os.sched_setaffinity(int(thread), cpus)
    children = subprocess.run(["pgrep", "--parent", str(pid)], capture_output=True, text=True, check=False)
    for child in children.stdout.split():
        confine(int(child), cpus)


def divide_cpus(old_server: Postgres, new: RunningPair, new_server: Postgres) -> None:
    cpus = sorted(os.sched_getaffinity(0))
    half = len(cpus) // 2
    assert half > 0, "each pair needs a CPU"
    for pid in (os.getpid(), old_server.pid):
        confine(pid, cpus[:half])
    for pid in (new_server.pid, *(process.pid for process in new.running.values())):
        confine(pid, cpus[half:])


def bench(pair: RunningPair, options: str) -> Any:
    report = meridian(f"bench --address {GATEWAY} {certificate(pair.pair, 'client')} -o json {options}")
    [section] = json.loads(report)["sections"]
    assert section["errors"] == [], section
    return section


def fill(pair: RunningPair, wanted_runs: int) -> int:
    runs = 0
    while runs < wanted_runs:
        runs += bench(pair, f"-n orders -w w1 --warmup 0s --duration 2m --workflows {wanted_runs - runs}")["total_workflows"]
        print(f"{runs} runs are complete")
    return runs


def neighbours_start(pair: RunningPair) -> dict[str, Any]:
    [start] = (step for step in bench(pair, NEIGHBOUR)["steps"] if step["step"] == "start call")
    return dict(start)


def median_latency(samples: list[dict[str, Any]]) -> dict[str, float]:
    medians = {key: statistics.median(it[key] for it in samples) for key in ("p50_ms", "p99_ms")}
    return medians | {"worst_p50_ms": max(it["p50_ms"] for it in samples)}


def switchover_pauses(pair: RunningPair) -> list[int]:
    pauses = []
    for source, target in (("west", "east"), ("east", "west")):
        command = f"namespace switchover -n orders --to {target} -o json {profile(pair.pair, source)}"
        pauses.append(json.loads(wait_for(f"a switchover to {target}", partial(meridian, command)))["pause_ms"])
    wait_for("the pair is armed again", lambda: meridian(f"pair apply --dir {pair.pair}"))
    return pauses


def timed_move(move: Move, runs: int) -> dict[str, Any]:
    began = time.monotonic()
    report = move.run(0, seconds_max=MOVE_SECONDS_MAX)
    seconds = time.monotonic() - began
    assert report["state"] == "moved", report
    return {"seconds": round(seconds, 1), "runs_per_second": round(runs / seconds), "pause_ms": report["pause_ms"]}


def move_beside_neighbour(move: Move, runs: int) -> dict[str, Any]:
    with ThreadPoolExecutor(1) as threads:
        moving, samples = threads.submit(timed_move, move, runs), []
        while not moving.done():
            samples.append(neighbours_start(move.old))
    return moving.result() | {"neighbour": median_latency(samples)}


def move_there_and_back(move: Move, runs: int) -> dict[str, Any]:
    """Measures the move while an application uses the namespace, and checks the application's writes."""
    old = move.old
    record = old.box.write("record", "")
    arguments = (record, GATEWAY, old.pair / "client")
    client = old.box.start("application", *APPLICATION, "run", *arguments)
    wait_for("the application works", lambda: entries(record, "payment"))
    figures: dict[str, Any] = {"switchover_pauses_ms": switchover_pauses(old)}
    figures["neighbour_before"] = median_latency([neighbours_start(old) for _ in range(3)])
    figures["move"] = move_beside_neighbour(move, runs)
    figures["back_pause_ms"] = move.run(0, "--back", MOVE_SECONDS_MAX)["pause_ms"]
    assert entries(record, "failed") == [] and client.poll() is None, entries(record, "failed")
    print(run(*APPLICATION, "verify", *arguments))
    return figures


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("runs", type=int, nargs="?", default=100_000)
    parser.add_argument("--idle", action="store_true")
    options = parser.parse_args()
    with sandbox() as box:
        network = Network(box)
        old_server, new_server = start_databases(network, 5432, OLD_SITES), start_databases(network, 5433, NEW_SITES)
        old = RunningPair(network, databases(old_server, OLD_SITES))
        old.describe('\n[[namespace]]\nname = "reports"\nprotection = "automatic"\n')
        old.steps("apply")
        old.install()
        new = SecondPair(network, old, databases(new_server, NEW_SITES))
        new.install()
        move = Move(old, new)
        move.connect()
        wait_for("the gateway works", lambda: meridian(f"namespace describe -n orders --address {GATEWAY} {certificate(old.pair, 'client')}"))
        runs = fill(old, options.runs)
        if options.idle:
            figures = {"move": timed_move(move, runs)}
        else:
            divide_cpus(old_server, new, new_server)
            figures = move_there_and_back(move, runs)
        for site in NEW_SITES:
            assert runs <= int(new_server.query(site, "SELECT count(*) FROM run")), site
        print(json.dumps({"runs": runs} | figures, indent=2))


if __name__ == "__main__":
    main()
