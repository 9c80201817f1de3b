"""Two clusters as production runs them: separate services, PostgreSQL, mutual TLS, and expiring runs."""

import asyncio
import contextlib
from collections.abc import AsyncIterator
from pathlib import Path

from scenarios.comparison.cases import CaseFailed
from scenarios.comparison.frontends import NAMESPACE, TEMPORAL_SETTINGS, on_postgres
from scenarios.harness.cluster import SEPARATE_SERVICES, Layout
from scenarios.harness.pair import Pair
from scenarios.harness.postgres import Postgres
from scenarios.harness.process import Process, kill, spawn, stop_or_kill, wait_for_port
from scenarios.interop.clusters import (
    MERIDIAN,
    NAMES,
    InteropCluster,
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
# From the first port. The clusters leave these two free.
WITNESS_OFFSET = 9
GATEWAY_OFFSET = 19


class ProductionPair(Pair[InteropCluster]):
    def __init__(self, active: InteropCluster, standby: InteropCluster, postgres: Postgres) -> None:
        super().__init__(active, standby)
        self.postgres = postgres
        # The server processes, by names such as "standby history".
        self.pids: dict[str, int] = {}
        # Where clients and workers connect.
        self.address = active.address
        # The witness and the gateway, if the pair has them.
        self.companions: list[Process] = []

    async def stop(self) -> None:
        """Lets every process exit by itself."""
        await asyncio.gather(*(cluster.stop() for cluster in self), *(asyncio.to_thread(stop_or_kill, it) for it in self.companions))

    def query(self, cluster: InteropCluster, sql: str) -> str:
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
        await until(f"{workflows} workflows to be replicated and to expire", have_expired, seconds=180, every=1)


@contextlib.asynccontextmanager
async def production_pair(
    binary: Path | None, postgres: Postgres, shards: int, port: int, folder: Path, layout: Layout = SEPARATE_SERVICES,
    *, is_protected: bool = False,
) -> AsyncIterator[ProductionPair]:
    """Runs two clusters of the Meridian binary, or of Temporal Server if there is none.

    A protected pair is the recommended deployment: synchronous, with a witness and a gateway.
    """
    release, settings = (MERIDIAN, dict[str, object](MERIDIAN_SETTINGS)) if binary else ("1.32", SETTINGS)
    if is_protected:
        settings["system.witnessAddress"] = f"127.0.0.1:{port + WITNESS_OFFSET}"
    pairing = Pairing((release, release), (shards, shards), tls=True, tuning=settings)
    with contextlib.ExitStack() as stack:
        active, standby = (InteropCluster(pairing, at, port + 10 * at, folder, layout) for at in range(2))
        pair = ProductionPair(active, standby, postgres)
        for side, cluster in [("active", active), ("standby", standby)]:
            stack.enter_context(on_postgres(cluster, postgres, binary))
            stack.callback(cluster.kill)
            try:
                await cluster.start(binary)
            except ChildProcessError as error:
                raise CaseFailed(f"the server did not start: {error}") from error
            pair.pids |= {f"{side} {host.services[0]}" if len(layout) > 1 else side: host.pid for host in cluster.hosts}
        await pair.connect_clusters(retry=True)
        await pair.register(NAMESPACE, "--retention-days 1", retry=True)
        for cluster in (active, standby):
            await cluster.client(NAMESPACE)
        if is_protected:
            await protect(pair, folder, stack)
        # A replication message from before the edit can undo it.
        while shorten_retention(pair, active) | shorten_retention(pair, standby):
            await asyncio.sleep(4)
        yield pair


async def protect(pair: ProductionPair, folder: Path, stack: contextlib.ExitStack) -> None:
    """Starts the witness and the gateway, and arms the namespace."""
    port = pair.active.port
    own = f"--tls-cert certs/{pair.active.name}.pem --tls-key certs/{pair.active.name}.key"
    clusters = " ".join(f"--cluster {cluster.address}" for cluster in pair)
    as_client = "--cluster-ca certs/ca.pem --cluster-cert certs/operator.pem --cluster-key certs/operator.key"
    for name, offset, options in [
        ("witness", WITNESS_OFFSET, f"{own} --tls-client-ca certs/ca.pem --allow {','.join(NAMES)}"),
        ("gateway", GATEWAY_OFFSET, f"{own} --client-ca certs/ca.pem {clusters} {as_client}"),
    ]:
        log = folder / f"{name}.log"
        process = spawn([pair.active.binary, name, "--listen", f"127.0.0.1:{port + offset}", *options.split()], log, cwd=folder)
        stack.callback(kill, process)
        await asyncio.to_thread(wait_for_port, process, log, port + offset)
        pair.companions.append(process)
        pair.pids[name] = process.pid
    pair.address = f"127.0.0.1:{port + GATEWAY_OFFSET}"
    await accepted(pair.active, "namespace", "update", "-n", NAMESPACE, "--durability", "sync")
    await accepted(pair.active, "auto", "enable", "-n", NAMESPACE)


def shorten_retention(pair: ProductionPair, cluster: InteropCluster) -> bool:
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
