"""Meridian clusters of one process on temporary Cassandra nodes."""

import asyncio
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import Any

from scenarios.cassandra.nodes import Nodes
from scenarios.compat import servers
from scenarios.harness import process
from scenarios.harness.cluster import Cluster
from scenarios.harness.wait import block_until

WAIT_SECONDS = 180


def call(*arguments: str) -> process.Result:
    return process.run(servers.meridian(), *arguments, timeout=900)


def succeed(*arguments: str) -> str:
    return process.output_of(call(*arguments))


def fail(cause: str, *arguments: str) -> None:
    result = call(*arguments)
    assert result.returncode == 1 and cause in result.stderr, (cause, result)
    print(f"rejected: {result.stderr.strip().splitlines()[-1]}")


wait_until = partial(block_until, seconds=WAIT_SECONDS, every=0.5)


def eventually(*arguments: str) -> None:
    """Repeats a command until it succeeds. A frontend's port opens before it serves."""
    wait_until(f"`{' '.join(arguments)}` succeeds", lambda: call(*arguments).returncode == 0)


class CassandraCluster(Cluster):
    """A cluster with a keyspace of the same name, and visibility on SQLite."""

    timeout = WAIT_SECONDS

    def __init__(self, nodes: Nodes, name: str, port: int, shards: int = 4) -> None:
        super().__init__(name, Path(servers.meridian()), nodes.folder, port, shards=shards)
        self.keyspace: dict[str, Any] = {"hosts": "127.0.0.1", "port": nodes.port, "keyspace": name}
        self.visibility: dict[str, Any] = self.configuration["persistence"]["datastores"]["default"]["sql"]
        self.write_settings({})
        self.configure({
            "log": {"level": "warn", "format": None},
            "persistence": {"visibilityStore": "visibility"},
            "global": {"membership": {"broadcastAddress": "127.0.0.1"}},
            "clusterMetadata": {"masterClusterName": name},
            "dcRedirectionPolicy": None,
            "dynamicConfigClient": {"pollInterval": "10s"},
        })

    def config_option(self, **changes: Any) -> list[str]:
        """Writes the configuration with these changes to the `cassandra` section, and returns its option."""
        stores = {"default": {"cassandra": self.keyspace | changes}, "visibility": {"sql": self.visibility}}
        # A merge would keep the changes of earlier calls.
        self.configure({"persistence": {"datastores": None}})
        self.configure({"persistence": {"datastores": stores}})
        return ["--config", str(self.config)]

    def set_up(self) -> None:
        succeed("schema", "setup", *self.config_option(replicationFactor=1))

    @contextmanager
    def serving(self) -> Iterator[None]:
        self.config_option()
        [host] = self.hosts
        try:
            with process.log_on_failure(self.log):
                asyncio.run(self.start())
                eventually("namespace", "list", "--address", self.address)
                yield
        finally:
            if host.process:
                process.stop_or_kill(host.process)


def run_workflows(address: str, *options: str) -> None:
    """Completes a few workflows with an activity, and checks their histories."""
    limits = ["--workflows", "20", "--in-flight", "4", "--warmup", "0s", "--duration", "120s", "--verify-every", "1"]
    succeed("bench", "--address", address, "-w", "w2", *limits, *options)
