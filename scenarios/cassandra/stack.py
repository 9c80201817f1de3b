"""Meridian clusters of one process on temporary Cassandra nodes."""

import json
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import Any

from scenarios.cassandra.nodes import Nodes
from scenarios.compat import servers
from scenarios.harness.wait import block_until

ROLES = ["frontend", "history", "matching", "worker"]


def call(*arguments: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run([servers.meridian(), *arguments], capture_output=True, text=True, check=False, timeout=900)


def succeed(*arguments: str) -> str:
    result = call(*arguments)
    assert result.returncode == 0, result
    return result.stdout


def fail(cause: str, *arguments: str) -> None:
    result = call(*arguments)
    assert result.returncode == 1 and cause in result.stderr, (cause, result)
    print(f"rejected: {result.stderr.strip().splitlines()[-1]}")


wait_until = partial(block_until, seconds=180, every=0.5)


def eventually(*arguments: str) -> None:
    """Repeats a command until it succeeds. A frontend's port opens before it serves."""
    wait_until(f"`{' '.join(arguments)}` succeeds", lambda: call(*arguments).returncode == 0)


@contextmanager
def running(command: list[str], log: Path, port: int) -> Iterator[int]:
    """Yields the process id, and prints the end of the log after a failure."""
    with open(log, "a") as output:
        process = subprocess.Popen(command, stdout=output, stderr=output, cwd=log.parent)
    try:
        servers.wait_for(process, port, log, 180)
        yield process.pid
    except BaseException:
        print(f"--- {log.name}\n{log.read_text()[-4000:]}", file=sys.stderr)
        raise
    finally:
        servers.stop(process)


class Cluster:
    """A cluster with a keyspace of the same name. It uses eight ports from `port`. Temporal reads the same file."""

    def __init__(self, nodes: Nodes, name: str, port: int, shards: int = 4, failover_version: int = 1) -> None:
        self.nodes, self.name, self.port, self.address = nodes, name, port, f"127.0.0.1:{port}"
        self.log, self.settings = nodes.folder / f"{name}.log", nodes.folder / f"{name}-settings.yaml"
        self.settings.write_text("{}")
        self.keyspace: dict[str, Any] = {"hosts": "127.0.0.1", "port": nodes.port, "keyspace": name}
        self.visibility: dict[str, Any] = {"pluginName": "sqlite", "databaseName": str(nodes.folder / f"{name}.db")}
        self.shards, self.failover_version = shards, failover_version

    def config(self, **changes: Any) -> list[str]:
        """Writes the configuration with these changes to the `cassandra` section, and returns its option."""
        stores = {"main": {"cassandra": self.keyspace | changes}, "visibility": {"sql": self.visibility}}
        rpc = [{"grpcPort": self.port + n, "membershipPort": self.port + 4 + n, "bindOnIP": "127.0.0.1"} for n in range(4)]
        own = {"enabled": True, "initialFailoverVersion": self.failover_version, "rpcAddress": self.address}
        file = self.nodes.folder / f"{self.name}.yaml"
        file.write_text(json.dumps({
            "log": {"level": "warn"},
            "persistence": {
                "numHistoryShards": self.shards, "defaultStore": "main", "visibilityStore": "visibility", "datastores": stores,
            },
            "global": {"membership": {"broadcastAddress": "127.0.0.1"}},
            "services": {role: {"rpc": ports} for role, ports in zip(ROLES, rpc)},
            "clusterMetadata": {
                "enableGlobalNamespace": True, "failoverVersionIncrement": 10, "masterClusterName": self.name,
                "currentClusterName": self.name, "clusterInformation": {self.name: own},
            },
            "dynamicConfigClient": {"filepath": str(self.settings), "pollInterval": "10s"},
        }))
        return ["--config", str(file)]

    def set_up(self) -> None:
        succeed("schema", "setup", *self.config(replicationFactor=1))

    @contextmanager
    def serving(self, program: list[str] | None = None) -> Iterator[int]:
        command = [*(program or [servers.meridian(), "server"]), *self.config()]
        with running(command, self.log, self.port) as pid:
            eventually("namespace", "list", "--address", self.address)
            yield pid


def run_workflows(address: str, *options: str) -> None:
    """Completes a few workflows with an activity, and checks their histories."""
    limits = ["--workflows", "20", "--in-flight", "4", "--warmup", "0s", "--duration", "120s", "--verify-every", "1"]
    succeed("bench", "--address", address, "-w", "w2", *limits, *options)
