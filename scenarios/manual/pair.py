"""The clusters of a page. They start as a reader's do, from `meridian up` or the generated start.sh."""

import json
import shutil
import ssl
import urllib.error
import urllib.request
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from scenarios.harness.process import Process, Result, kill, require_running, run
from scenarios.manual import processes
from scenarios.manual.processes import TIMEOUT, require, wait_for

PORT = 7233
HTTP_OFFSET = 10


@dataclass
class Site:
    name: str
    ip: str
    port: int
    folder: Path
    env: Mapping[str, str]
    # None for the tutorial's clusters.
    tls: ssl.SSLContext | None = None

    @property
    def address(self) -> str:
        return f"{self.ip}:{self.port}"

    def command(self, *arguments: str) -> Result:
        line = ["meridian", *arguments, "--address", self.address, "--output", "json"]
        return run(*line, cwd=self.folder, env=self.env, timeout=TIMEOUT)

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

    def set_link(self, peer: Site, *flags: str) -> None:
        self.cli("cluster", "upsert", "--frontend-address", peer.address, *flags)

    def http(self, path: str, body: object = None) -> tuple[int, Any]:
        """Sends a GET, or a POST if there is a body. Returns the status and the JSON response."""
        url = f"{'https' if self.tls else 'http'}://{self.ip}:{self.port + HTTP_OFFSET}/namespaces/{path}"
        # The clusters are on loopback, so a configured proxy must not be used.
        client = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=self.tls))
        data = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(url, data, {"Content-Type": "application/json"})
        try:
            with client.open(request, timeout=TIMEOUT) as response:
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


class GeneratedPair:
    """A pair from `meridian pair init`, and the workers that run the tutorial's workflow.

    Each process has a loopback address in `subnet`. `folder` is west's, so a page's shell is on west's host.
    """

    def __init__(self, folder: Path, env: Mapping[str, str], subnet: str) -> None:
        self.folder = folder
        self.directory = folder / "pair"
        self.env = {**env, "TEMPORAL_CONFIG_FILE": f"{self.directory}/temporal.toml", "TEMPORAL_PROFILE": "west"}
        self.west = Site("west", f"{subnet}.1", PORT, folder, self.env)
        self.east = Site("east", f"{subnet}.2", PORT, folder / "east", self.env)
        self._witness = f"{subnet}.3"
        self._started: list[Process] = []
        self._servers: dict[str, Process] = {}

    def up(self, settings: Mapping[str, object] | None = None, *, automatic: bool = False, config: str = "") -> None:
        """Generates and starts the pair, and waits until the namespace `default` is protected.

        `config` is appended to each site's meridian.yaml.
        """
        sites = [f"--site={cluster.name}={cluster.ip}" for cluster in (self.west, self.east)]
        self.run("meridian", "pair", "init", "--shards=4", *sites, *([f"--witness={self._witness}"] if automatic else []))
        tls = ssl.create_default_context(cafile=self.directory / "operator/ca.pem")
        tls.load_cert_chain(self.directory / "operator/operator.pem", self.directory / "operator/operator.key")
        if automatic:
            script = self.directory / "witness/start.sh"
            script.write_text(script.read_text().replace("0.0.0.0", self._witness))
            self._start([str(script)], "servers.log")
        for cluster in (self.west, self.east):
            cluster.tls = tls
            with (self.directory / cluster.name / "meridian.yaml").open("a") as file:
                file.write(config)
            self._install(cluster, settings or {})
            self._serve(cluster)
        self.run("meridian", "pair", "apply")

    def kill(self, cluster: Site) -> None:
        kill(self._servers.pop(cluster.name))

    def restart(self, cluster: Site) -> None:
        server = self._serve(cluster)

        def serves() -> bool:
            require_running(server, self.folder / "servers.log")
            return cluster.has_namespace()

        wait_for(f"{cluster.name} serves", serves)

    def worker(self, cluster: Site) -> None:
        self._start(["python", "secured.py", cluster.address, "work"], "workers.log")

    def run(self, *command: str, folder: Path | None = None) -> None:
        done = run(*command, cwd=folder or self.folder, env=self.env, timeout=TIMEOUT)
        require(done.returncode == 0, f"`{' '.join(command)}` exited with {done.returncode}:\n{done.stdout}{done.stderr}")

    def close(self) -> None:
        for process in self._started:
            processes.stop(process)

    def _install(self, cluster: Site, settings: Mapping[str, object]) -> None:
        """Changes only the listen addresses, because the sites share a machine."""
        files = self.directory / cluster.name
        internal = "".join(f"  {service}: {{ rpc: {{ bindOnIP: 0.0.0.0 }} }}\n" for service in ("history", "matching", "worker"))
        config = (files / "meridian.yaml").read_text().replace("\nservices:\n", f"\nservices:\n{internal}")
        (files / "meridian.yaml").write_text(config.replace("0.0.0.0", cluster.ip).replace("127.0.0.1", cluster.ip))
        with (files / "settings.yaml").open("a") as lines:
            lines.writelines(f"{key}:\n  - value: {json.dumps(value)}\n" for key, value in settings.items())
        shutil.copytree(files, cluster.folder, dirs_exist_ok=True)

    def _serve(self, cluster: Site) -> Process:
        self._servers[cluster.name] = self._start([str(cluster.folder / "start.sh")], "servers.log")
        return self._servers[cluster.name]

    def _start(self, command: list[str], log: str) -> Process:
        self._started.append(processes.start(command, self.folder, self.env, log))
        return self._started[-1]
