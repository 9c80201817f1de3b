"""Long runs for an optimised binary: the benchmark, and a switchover after many deletions."""

import re
import subprocess
import time
from pathlib import Path

from scenarios.cassandra.checks import ONE_REPLICA
from scenarios.cassandra.nodes import Nodes
from scenarios.cassandra.stack import (
    CassandraCluster,
    eventually,
    run_workflows,
    succeed,
)
from scenarios.compat import servers

# Both servers get these, so that no quota limits the result.
QUOTAS = ["frontend.rps", "frontend.namespaceRPS"]
TEMPORAL_QUOTAS = ["history.rps", "matching.rps", "history.persistenceMaxQPS", "matching.persistenceMaxQPS"]


def set_up_temporal(nodes: Nodes, keyspace: str) -> None:
    """Creates the tables from the schema in Temporal's Go module."""
    source, version = servers.temporal_schema("cassandra/temporal")
    schema = re.sub(r"--.*", "", (source / "schema.cql").read_text())
    nodes.cql(
        f"CREATE KEYSPACE {keyspace} WITH {ONE_REPLICA}", f"USE {keyspace}",
        *(statement for statement in schema.split(";") if statement.strip()),
        "CREATE TABLE schema_version (keyspace_name text PRIMARY KEY, curr_version text)",
        f"INSERT INTO schema_version (keyspace_name, curr_version) VALUES ('{keyspace}', '{version}')",
    )


def bench(nodes: Nodes, port: int, shards: int, options: list[str]) -> None:
    ours, theirs = (CassandraCluster(nodes, name, port, shards) for name in ["meridian", "temporal"])
    ours.set_up()
    set_up_temporal(nodes, theirs.name)
    theirs.visibility |= {"connectAddr": "localhost", "connectProtocol": "tcp"}
    theirs.visibility["connectAttributes"] = {"setup": "true", "cache": "private", "journal_mode": "wal"}
    theirs.binary, theirs.is_temporal = Path(servers.temporal_server()), True
    for cluster, quotas in [(ours, QUOTAS), (theirs, QUOTAS + TEMPORAL_QUOTAS)]:
        print(f"\n== {cluster.name}", flush=True)
        cluster.write_settings(dict.fromkeys(quotas, 100_000))
        with cluster.serving():
            eventually("namespace", "register", "--address", cluster.address, "--namespace", "default")
            pids = f"{cluster.pid},{nodes.processes[0].pid}"
            load = [servers.meridian(), "bench", "--address", cluster.address]
            # Java compiles the paths of each server only after they have run for a while.
            subprocess.run([*load, "-w", "w2", "--duration", "10s"], check=True, stdout=subprocess.DEVNULL)
            subprocess.run([*load, "-w", "w1,w2", "--pid", pids, *options], check=True)


def scale(nodes: Nodes, port: int, delete_runs: list[str]) -> None:
    """`delete_runs` is the command of schema/cassandra's example. One shard has all the deleted runs."""
    west, east = CassandraCluster(nodes, "west", port, 1), CassandraCluster(nodes, "east", port + 10, 1)
    west.set_up()
    east.set_up()
    namespace = ["--namespace", "default", "--address", west.address]
    with west.serving(), east.serving():
        for own, other in [(west, east), (east, west)]:
            eventually("cluster", "upsert", "--address", own.address, "--frontend-address", other.address)
        eventually("namespace", "register", *namespace, "--clusters", "west,east")
        run_workflows(west.address)
        eventually("verify", *namespace)
    for cluster in [west, east]:
        subprocess.run([*delete_runs, nodes.addresses, cluster.name, "200000"], check=True)
    with west.serving(), east.serving():
        run_workflows(west.address)
        for command in [["verify", "--full"], ["namespace", "switchover", "--to", "east"]]:
            began = time.monotonic()
            print(f"{succeed(*command, *namespace)}`{' '.join(command)}` took {time.monotonic() - began:.1f} s", flush=True)
        run_workflows(east.address)
    log = (nodes.folder / "node1/output.log").read_text()
    assert "tombstones during query" not in log and "tombstone cells" not in log, "Cassandra complained about tombstones"
