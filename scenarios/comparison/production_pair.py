"""Two clusters as production runs them: separate services, PostgreSQL, mutual TLS, and expiring runs."""

import asyncio
import contextlib
import json
import subprocess
from collections.abc import AsyncIterator
from dataclasses import dataclass
from pathlib import Path

from scenarios.comparison.cases import CaseFailed
from scenarios.comparison.frontends import NAMESPACE, TEMPORAL_SETTINGS, on_postgres
from scenarios.compat import servers
from scenarios.frozen.stores import Postgres
from scenarios.interop.clusters import (
    MERIDIAN,
    NAMES,
    Cluster,
    Pairing,
    accepted,
    until,
)

# Longer than the timeouts of the workloads, whose timers would otherwise read deleted runs.
RETENTION_SECONDS = 15
# A protobuf duration of one day, and one of RETENTION_SECONDS that is padded to the same length.
ONE_DAY, SHORT = bytes([8, 0x80, 0xA3, 5]), bytes([8, 0x80 | RETENTION_SECONDS, 0x80, 0])
SETTINGS = TEMPORAL_SETTINGS | {"system.clusterMetadataRefreshInterval": "3s", "history.retentionTimerJitterDuration": "1s"}
# At the default of 100, the results of a wide fan-out fail the running workflow task, and a failed call invalidates the run.
MERIDIAN_SETTINGS = {"history.maximumBufferedEventsBatch": 4_000}


@dataclass
class Pair:
    active: Cluster
    standby: Cluster
    postgres: Postgres
    # The server processes, by names such as "standby history".
    pids: dict[str, int]

    def query(self, cluster: Cluster, sql: str) -> str:
        database = f"{cluster.name}_{'temporal' if cluster.is_temporal else 'meridian'}"
        return str(self.postgres.query(database, sql))

    def runs(self) -> list[tuple[int, int]]:
        """Returns how many runs each cluster has ever stored, and how many it stores now."""
        table = "executions" if self.active.is_temporal else "run"
        sql = f"SELECT n_tup_ins, (SELECT count(*) FROM {table}) FROM pg_stat_user_tables WHERE relname = '{table}'"
        rows = (self.query(cluster, sql).partition("|") for cluster in (self.active, self.standby))
        return [(int(inserted), int(stored)) for inserted, _, stored in rows]

    async def wait_until_expired(self, before: list[tuple[int, int]], workflows: int) -> None:
        """Waits until both clusters have stored the new workflows and deleted them again."""
        async def have_expired() -> bool:
            for cluster, now, then in zip((self.active, self.standby), self.runs(), before):
                if now[0] < then[0] + workflows or now[1] > then[1]:
                    raise RuntimeError(f"cluster {cluster.name} has stored {now[0] - then[0]}, and still has {now[1] - then[1]}")
            return True

        await asyncio.sleep(RETENTION_SECONDS)
        await until(have_expired, f"{workflows} workflows to be replicated and to expire", 180, every=1)


@contextlib.asynccontextmanager
async def production_pair(binary: Path | None, postgres: Postgres, shards: int, port: int, folder: Path) -> AsyncIterator[Pair]:
    """Runs two clusters of the Meridian binary, or of Temporal Server if there is none."""
    release, settings = (MERIDIAN, MERIDIAN_SETTINGS) if binary else ("1.32", SETTINGS)
    pairing = Pairing((release, release), (shards, shards), tls=True, tuning=settings)
    with contextlib.ExitStack() as stack:
        active, standby = (Cluster(pairing, at, port + 10 * at, folder) for at in range(2))
        pair = Pair(active, standby, postgres, {})
        for side, cluster in [("active", active), ("standby", standby)]:
            stack.enter_context(on_postgres(cluster, postgres, binary))
            pair.pids |= {f"{side} {name}".strip(): pid for name, pid in start(cluster, binary, stack).items()}
        await accepted(active, "cluster", "upsert", "--frontend-address", standby.address)
        await accepted(standby, "cluster", "upsert", "--frontend-address", active.address)
        await accepted(active, "namespace", "register", "-n", NAMESPACE, "--retention-days", "1", "--clusters", ",".join(NAMES), "--active-cluster", NAMES[0])
        for cluster in (active, standby):
            await cluster.client(NAMESPACE)
        # A replication message from before the edit can undo it.
        while shorten_retention(pair, active) | shorten_retention(pair, standby):
            await asyncio.sleep(4)
        yield pair


def start(cluster: Cluster, binary: Path | None, stack: contextlib.ExitStack) -> dict[str, int]:
    """Starts a process for each service. Temporal has one process, in which its services also use gRPC."""
    cluster.configuration["clusterMetadata"]["enableGlobalNamespace"] = True
    file = cluster.folder / "configuration.yaml"
    file.write_text(json.dumps(cluster.configuration))
    commands = {name: [str(binary), "server", "--services", name] for name in cluster.configuration["services"]} if binary else {"": [servers.temporal_server()]}
    processes = {}
    for name, command in commands.items():
        log = stack.enter_context(cluster.log.open("a"))
        processes[name] = stack.enter_context(subprocess.Popen([*command, "--config", str(file)], stdout=log, stderr=log))
        stack.callback(processes[name].kill)
    try:
        servers.wait_for(next(iter(processes.values())), cluster.port, cluster.log)
    except SystemExit as error:
        raise CaseFailed(f"the server did not start: {cluster.log.read_text()[-1000:]}") from error
    return {name: process.pid for name, process in processes.items()}


def shorten_retention(pair: Pair, cluster: Cluster) -> bool:
    """Edits the stored namespace, because the servers accept no retention below a day. Returns whether it had to."""
    table, counter, column = ("namespaces", "namespace_metadata", "notification_version") if cluster.is_temporal else ("namespace", "namespace_counter", "version")
    stored = bytes.fromhex(pair.query(cluster, f"SELECT encode(data, 'hex') FROM {table} WHERE name = '{NAMESPACE}'"))
    if SHORT in stored:
        return False
    if stored.count(ONE_DAY) != 1:
        raise CaseFailed(f"cannot find the retention in the stored namespace of {cluster.name}")
    pair.query(cluster, f"""
        UPDATE {table} SET data = decode('{stored.replace(ONE_DAY, SHORT).hex()}', 'hex'), notification_version = (SELECT {column} FROM {counter})
        WHERE name = '{NAMESPACE}';
        UPDATE {counter} SET {column} = {column} + 1""")
    return True
