"""Two replicating clusters without TLS, each on its own loopback address."""

import subprocess
from typing import Any

from scenarios.deploy.harness import MERIDIAN, Sandbox, get, meridian, wait_for

HOSTS = {"west": "127.0.0.1", "east": "127.0.0.2"}


def configuration(name: str) -> dict[str, Any]:
    host = HOSTS[name]
    return {
        "persistence": {
            "numHistoryShards": 1,
            "datastores": {"default": {"sql": {"pluginName": "sqlite", "databaseName": f"{name}.db"}}},
        },
        "global": {"metrics": {"prometheus": {"listenAddress": f"{host}:${{METRICS_PORT:-9090}}"}}},
        "services": {service: {"rpc": {"bindOnIP": host}} for service in ("frontend", "history", "matching", "worker")},
        "clusterMetadata": {
            "enableGlobalNamespace": True,
            "masterClusterName": "west",
            "currentClusterName": name,
            "clusterInformation": {name: {"initialFailoverVersion": list(HOSTS).index(name) + 1}},
        },
    }


def start(box: Sandbox, name: str, config: Any = None, *flags: str, env: dict[str, str] | None = None) -> subprocess.Popen[bytes]:
    server = box.start(
        name, MERIDIAN, "server", "--config", box.write(f"{name}.yaml", config or configuration(name)), *flags, env=env
    )
    wait_for(f"{name} is ready", lambda: get(f"http://{HOSTS[name]}:9090/health/ready"))
    return server


def connect() -> None:
    """Connects the clusters, and registers the namespace `default` with west active."""
    for own, other in (("west", "east"), ("east", "west")):
        meridian(f"cluster upsert --address {HOSTS[own]}:7233 --frontend-address {HOSTS[other]}:7233")
    meridian("namespace register -n default --clusters west,east")
    wait_for("replication", lambda: meridian("replication status"))
