"""Measures Meridian and Temporal Server with `meridian bench`. Each run has a new server and database."""

import asyncio
import contextlib
import json
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from scenarios.comparison import usage
from scenarios.comparison.cases import LONE, PAIR, Case, CaseFailed
from scenarios.compat import servers
from scenarios.harness.pair import Pair
from scenarios.harness.postgres import Postgres
from scenarios.interop.clusters import (
    HERE,
    MERIDIAN,
    THRIFT,
    InteropCluster,
    Pairing,
    accepted,
    until,
)

NAMESPACE = "default"
QUOTAS = [
    "frontend.rps", "frontend.namespaceRPS", "frontend.namespaceRPS.visibility", "history.rps", "matching.rps",
    "frontend.persistenceMaxQPS", "history.persistenceMaxQPS", "matching.persistenceMaxQPS",
]
# Meridian runs with its defaults. Temporal's would limit the rate and run jobs that no workload needs.
TEMPORAL_SETTINGS = THRIFT | dict.fromkeys(QUOTAS, 100_000)


@dataclass(frozen=True)
class Setup:
    # The Meridian binaries by server name. The one named "meridian" also generates the load.
    binaries: dict[str, Path]
    postgres: Postgres | None
    port: int
    duration: float
    pair_rate: float


async def measure(case: Case, setup: Setup, folder: Path) -> dict[str, float]:
    is_temporal = case.server == "temporal"
    release, settings = ("1.32", TEMPORAL_SETTINGS) if is_temporal else (MERIDIAN, {})
    pairing = Pairing((release, release), tuning=settings)
    with contextlib.ExitStack() as databases:
        async with pairing.clusters(setup.port, folder) as (cluster, standby):
            if case.workload == PAIR:
                return await measure_pair(case, setup, cluster, standby)
            pids = {}
            if case.store == "postgres":
                assert setup.postgres
                databases.enter_context(on_postgres(cluster, setup.postgres, setup.binaries.get(case.server)))
                pids["database"] = setup.postgres.pid
            elif is_temporal:
                sync_commits(cluster)
            pids["server"] = await start(cluster, setup.binaries.get(case.server), is_global=False)
            await accepted(cluster, "namespace", "register", "--namespace", NAMESPACE)
            return await measure_cluster(case, setup, cluster, pids)


async def measure_cluster(case: Case, setup: Setup, cluster: InteropCluster, pids: dict[str, int]) -> dict[str, float]:
    earlier = await warm_up(cluster, cluster)
    meter = usage.CpuMeter(**pids)
    workload = "w3" if case.workload == LONE else case.workload
    section = await bench(cluster, workload, case.seconds(setup.duration), "--in-flight", str(case.in_flight))
    if case.workload == LONE:
        latencies = {step["step"]: step["p50_ms"] for step in section["steps"]}
        if "start to result" not in latencies:
            raise CaseFailed("no workflow finished in time; raise --duration")
        return {"p50_ms": latencies["start to result"]}
    workflows = section["total_workflows"]
    await wait_until_listed(cluster, earlier + workflows)
    return meter.per_workflow(workflows) | {
        "per_second": workflows / section["total_seconds"],
        "peak_memory_mb": usage.peak_memory_mb(pids["server"]),
    }


async def measure_pair(case: Case, setup: Setup, active: InteropCluster, standby: InteropCluster) -> dict[str, float]:
    """The rate is fixed, because a faster server would otherwise also get larger batches."""
    pair = Pair(active, standby)
    active_pid, standby_pid = [await start(cluster, setup.binaries[case.server], is_global=True) for cluster in pair]
    await pair.connect_clusters(retry=True)
    await pair.register(NAMESPACE, retry=True)
    earlier = await warm_up(active, standby)
    meter = usage.CpuMeter(server=active_pid, standby=standby_pid)
    sent = active.link.bytes + standby.link.bytes
    workflows = (await bench(active, "w1", setup.duration, "--rate", str(setup.pair_rate)))["total_workflows"]
    await wait_until_listed(standby, earlier + workflows)
    return meter.per_workflow(workflows) | {"replicated_bytes": (active.link.bytes + standby.link.bytes - sent) / workflows}


async def start(cluster: InteropCluster, binary: Path | None, *, is_global: bool) -> int:
    try:
        await cluster.start_with(is_global=is_global, binary=binary)
    except (ChildProcessError, TimeoutError) as error:
        raise CaseFailed(f"the server did not start: {cluster.log.read_text()[-1000:]}") from error
    return cluster.pid


async def warm_up(cluster: InteropCluster, listing: InteropCluster) -> int:
    """Loads shards and opens connections. Returns the number of workflows that this took."""
    await cluster.client(NAMESPACE)
    options = ["--in-flight", "8", "--workflows", "32"]
    workflows: int = (await bench(cluster, "w2", 60, *options))["total_workflows"]
    await wait_until_listed(listing, workflows)
    return workflows


async def bench(
    cluster: InteropCluster, workload: str, seconds: float, *options: str, namespace: str = NAMESPACE, through: str | None = None,
) -> dict[str, Any]:
    """Runs the load generator and returns its report. Any failed call invalidates the run. `through` is a gateway's address."""
    command = [servers.meridian(), "bench", "--address", through or cluster.address, "--namespace", namespace, "--output", "json"]
    command += ["--workload", workload, "--warmup", "0s", "--duration", f"{round(seconds * 1000)}ms", *options]
    result = await asyncio.to_thread(subprocess.run, command, capture_output=True, text=True, check=False, env=cluster.environment)
    # The generator warns on standard error about workflows that stayed open. Its exit code is also 1 if all
    # workflows finished after the duration, but the totals are valid then.
    if result.stderr or not result.stdout:
        raise CaseFailed(f"meridian bench -w {workload} exited with {result.returncode}: {result.stderr.strip()}")
    section: dict[str, Any] = json.loads(result.stdout)["sections"][0]
    if section["errors"] or not section["total_workflows"]:
        raise CaseFailed(f"meridian bench -w {workload}: {section['total_workflows']} finished; failed calls: {section['errors']}")
    return section


async def wait_until_listed(cluster: InteropCluster, workflows: int) -> None:
    """Visibility and replication are asynchronous, and their cost belongs to the run."""
    client = await cluster.client(NAMESPACE)

    async def are_listed() -> bool:
        return bool((await client.count_workflows("ExecutionStatus = 'Completed'", rpc_metadata=HERE)).count >= workflows)

    await until(f"{workflows} completed workflows to be listed", are_listed)


def sync_commits(temporal: InteropCluster) -> None:
    """Gives Temporal on SQLite the same durability as Meridian."""
    temporal.configure({"persistence": {"datastores": {"default": {"sql": {"connectAttributes": {"synchronous": "2"}}}}}})


@contextlib.contextmanager
def on_postgres(cluster: InteropCluster, postgres: Postgres, binary: Path | None) -> Iterator[None]:
    """Creates the cluster's databases. Drops them afterwards, so that no later run pays for their vacuum."""
    names = ["temporal", "visibility"] if cluster.is_temporal else ["meridian"]
    datastores = {name: {"sql": postgres.create(f"{cluster.name}_{name}")} for name in names}
    try:
        if cluster.is_temporal:
            for name, datastore in datastores.items():
                datastore["sql"] |= {"pluginName": "postgres12_pgx", "connectProtocol": "tcp", "maxConns": 16, "maxIdleConns": 16}
                source, version = servers.temporal_schema(f"postgresql/v12/{name}")
                database = datastore["sql"]["databaseName"]
                postgres.execute(database, f"""{(source / "schema.sql").read_text()};
                    CREATE TABLE schema_version AS SELECT 0 AS version_partition, '{database}' AS db_name, '{version}' AS curr_version""")
        replaced = {"default": None, **datastores}
        cluster.configure({"persistence": {"datastores": replaced, "defaultStore": names[0], "visibilityStore": names[-1]}})
        if not cluster.is_temporal:
            subprocess.run([str(binary), "schema", "setup", "--config", cluster.config], check=True, stdout=subprocess.DEVNULL)
        yield
    finally:
        for datastore in datastores.values():
            postgres.drop(datastore["sql"]["databaseName"])
