"""Real clusters: their CLI, their HTTP API and their processes."""

import json
import os
import signal
import subprocess
import urllib.error
import urllib.request
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import processes
from processes import TIMEOUT, Failure, require, wait_for

# Port offsets of `meridian up`.
EAST_OFFSET, PEER_OFFSET, HTTP_OFFSET = 100, 3, 10
METRICS_OFFSET = 20

# The clusters are on loopback, so a configured proxy must not be used.
_http = urllib.request.build_opener(urllib.request.ProxyHandler({}))


@dataclass
class Cluster:
    name: str
    port: int
    folder: Path
    env: Mapping[str, str]

    @property
    def address(self) -> str:
        return f"127.0.0.1:{self.port}"

    def command(self, *arguments: str) -> subprocess.CompletedProcess[str]:
        line = ["meridian", *arguments, "--address", self.address, "--output", "json"]
        return subprocess.run(
            line, cwd=self.folder, env=self.env, capture_output=True, text=True, timeout=TIMEOUT, check=False
        )

    def cli(self, *arguments: str, exit_code: int = 0) -> Any:
        """Runs a command that must exit with `exit_code`, and returns its JSON output."""
        done = self.command(*arguments)
        require(
            done.returncode == exit_code,
            f"`{' '.join(done.args)}` exited with {done.returncode}, not {exit_code}:\n{done.stdout}{done.stderr}",
        )
        return json.loads(done.stdout or "null")

    def namespace(self, name: str = "default") -> Any:
        return self.cli("namespace", "describe", "--namespace", name)

    def has_namespace(self, name: str = "default") -> bool:
        return self.command("namespace", "describe", "--namespace", name).returncode == 0

    def require_active(self, expected: str) -> None:
        active = self.namespace()["active_cluster"]
        require(active == expected, f"{self.name} reports {active} as active, not {expected}")

    def wait_until_replicated(self) -> None:
        wait_for(
            f"the peer of {self.name} has every run", lambda: self.command("replication", "status").returncode == 0
        )

    def require_replicated(self, runs: int) -> None:
        """Requires that the peer has all runs of the default namespace, and that there are at least `runs`."""
        [found] = [n["completeness"] for n in self.cli("replication", "status")["namespaces"]]
        require(found["checked_runs"] >= runs, f"{self.name} compared {found['checked_runs']} runs, not {runs}")

    def set_link(self, peer: "Cluster", *flags: str) -> None:
        self.cli("cluster", "upsert", "--frontend-address", f"127.0.0.1:{peer.port + PEER_OFFSET}", *flags)

    def http(self, path: str, body: object = None) -> tuple[int, Any]:
        """Sends a GET, or a POST if there is a body. Returns the status and the JSON response."""
        url = f"http://127.0.0.1:{self.port + HTTP_OFFSET}/namespaces/{path}"
        data = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(url, data, {"Content-Type": "application/json"})
        try:
            with _http.open(request, timeout=TIMEOUT) as response:
                return response.status, json.load(response)
        except urllib.error.HTTPError as error:
            with error:
                return error.code, json.load(error)

    def call(self, path: str, body: object = None) -> Any:
        status, response = self.http(path, body)
        require(status == 200, f"{self.name} returned {status} for {path}: {response}")
        return response

    def try_start(self, order: str, namespace: str = "default") -> tuple[int, Any]:
        """Starts the tutorial's workflow."""
        body = {"workflowType": {"name": "Order"}, "taskQueue": {"name": "orders"}, "input": [order]}
        return self.http(f"{namespace}/workflows/{order}", body)

    def start_order(self, order: str) -> str:
        status, response = self.try_start(order)
        require(status == 200, f"{self.name} returned {status} for the start of {order}: {response}")
        return str(response["runId"])

    def pay(self, order: str) -> None:
        self.call(f"default/workflows/{order}/signal/pay", {"requestId": f"pay-{order}"})

    def has_order(self, order: str) -> bool:
        status, response = self.http(f"default/workflows/{order}")
        require(status in (200, 404), f"{self.name} returned {status} for {order}: {response}")
        return status == 200

    def is_completed(self, order: str) -> bool:
        info = self.call(f"default/workflows/{order}")["workflowExecutionInfo"]
        return bool(info["status"] == "WORKFLOW_EXECUTION_STATUS_COMPLETED")

    def wait_until_completed(self, *orders: str) -> None:
        wait_for(f"{', '.join(orders)} completed", lambda: all(map(self.is_completed, orders)))


class Pair:
    """The clusters of `meridian up --processes`, and the workers that run the tutorial's workflow."""

    def __init__(self, folder: Path, env: Mapping[str, str], port: int) -> None:
        self.folder = folder
        self.west = Cluster("west", port, folder, env)
        self.east = Cluster("east", port + EAST_OFFSET, folder, env)
        self.metrics_port = port + METRICS_OFFSET
        self._env = env
        self._started: list[subprocess.Popen[bytes]] = []
        self._pids: dict[str, int] = {}
        self._flags: Sequence[str] = ()

    def up(self, settings: Mapping[str, object] | None = None, flags: Sequence[str] = ()) -> None:
        """Starts both clusters. `flags` go to `meridian up`, also when a cluster restarts."""
        self._flags = flags
        lines = [f"{key}:\n  - value: {json.dumps(value)}\n" for key, value in (settings or {}).items()]
        (self.folder / "settings.yaml").write_text("".join(lines))
        parent = self._serve(self.east, "--processes")
        for cluster in (self.west, self.east):
            child = subprocess.check_output(["pgrep", "-P", str(parent), "-f", f"only {cluster.name}"])
            self._pids[cluster.name] = int(child)

        def connected(cluster: Cluster) -> bool:
            remotes = cluster.cli("replication", "status", "--streams-only")["remotes"]
            return bool(remotes) and remotes[0]["connected_shards"] == remotes[0]["shards"]

        wait_for("the streams are connected", lambda: connected(self.west) and connected(self.east))

    def kill(self, cluster: Cluster) -> None:
        os.kill(self._pids.pop(cluster.name), signal.SIGKILL)
        ports = [cluster.port + offset for offset in (0, PEER_OFFSET, HTTP_OFFSET)]
        wait_for(f"{cluster.name} is dead", lambda: not any(map(processes.is_listening, ports)))

    def restart(self, cluster: Cluster) -> None:
        self._pids[cluster.name] = self._serve(cluster, "--only", cluster.name)

    def worker(self, cluster: Cluster) -> None:
        self._start(["python", "orders.py", cluster.address, "work"], "workers.log")

    def run(self, *command: str) -> None:
        done = subprocess.run(
            command, cwd=self.folder, env=self._env, capture_output=True, text=True, timeout=TIMEOUT, check=False
        )
        require(done.returncode == 0, f"`{' '.join(command)}` exited with {done.returncode}:\n{done.stderr}")

    def close(self) -> None:
        for process in self._started:
            processes.stop(process)

    def _serve(self, cluster: Cluster, *mode: str) -> int:
        ports = ["--port-base", str(self.west.port), "--metrics-port", str(self.metrics_port)]
        command = ["meridian", "up", *mode, *self._flags, *ports, "--settings", "settings.yaml"]
        server = self._start(command, "servers.log")

        def serves() -> bool:
            if server.poll() is not None:
                raise Failure(f"`meridian up {' '.join(mode)}` exited with {server.returncode}")
            return cluster.has_namespace()

        wait_for(f"{cluster.name} serves", serves)
        return server.pid

    def _start(self, command: list[str], log: str) -> subprocess.Popen[bytes]:
        self._started.append(processes.start(command, self.folder, self._env, log))
        return self._started[-1]
