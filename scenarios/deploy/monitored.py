"""The pair whose metrics and traces are checked. West has the CLI's default address."""

import asyncio
import os
from functools import partial
from pathlib import Path

from scenarios.deploy.sandbox import LOGS, MERIDIAN, Sandbox, get, meridian, wait_for
from scenarios.harness.cluster import ONE_PROCESS, Cluster, Json, Layout
from scenarios.harness.pair import Pair


def configure(box: Sandbox, west_datastore: Json | None = None, west_layout: Layout = ONE_PROCESS) -> Pair[Cluster]:
    west = Cluster("west", Path(MERIDIAN), box.folder, 7233, shards=1, datastore=west_datastore, layout=west_layout)
    east = Cluster("east", Path(MERIDIAN), box.folder, 7333, shards=1)
    for cluster in (west, east):
        cluster.timeout = 60
        cluster.serve_metrics()
        # The checks expect the standby to forward calls by default.
        cluster.configure({"dcRedirectionPolicy": None})
        for host in cluster.hosts:
            host.log = LOGS / host.log.name
    return box.stack.enter_context(Pair(west, east))


def start(cluster: Cluster, variables: dict[str, str] | None = None) -> None:
    cluster.server_environment = {"PATH": os.environ["PATH"], **(variables or {})}
    asyncio.run(cluster.start())
    for host in cluster.hosts:
        wait_for(f"{host.name} is ready", partial(get, f"http://127.0.0.1:{host.metrics_port}/health/ready"))


def replicate(pair: Pair[Cluster]) -> None:
    """Connects the clusters, and registers the namespace `default` with west active."""
    asyncio.run(pair.connect_clusters())
    asyncio.run(pair.register("default"))
    wait_for("replication", lambda: meridian("replication status"))
