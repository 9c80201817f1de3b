"""A cluster on loopback: its configuration, its server processes and its CLI."""

import asyncio
import json
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from scenarios.harness import process
from scenarios.harness.process import CommandFailed, Environment, Process, Result
from scenarios.harness.wait import TIMEOUT, until

Json = dict[str, Any]
# The services of each host.
Layout = Sequence[Sequence[str]]

SERVICES = ["frontend", "history", "matching", "worker"]
ONE_PROCESS: Layout = [SERVICES]
SEPARATE_SERVICES: Layout = [[service] for service in SERVICES]
# Offsets from a host's first port, which is the frontend's. The gRPC ports come first.
MEMBERSHIP_OFFSET = 4
HTTP_OFFSET = 8
METRICS_OFFSET = 9
PORTS_PER_HOST = 10


class Cluster:
    """A cluster of any Meridian release, or of Temporal Server, which reads the same keys.

    The constructor only writes the configuration. A suite changes it with `configure`.
    """

    is_temporal = False
    # Seconds that a host may take to start or to stop.
    timeout: float = TIMEOUT

    def __init__(
        self,
        name: str,
        binary: Path,
        folder: Path,
        port: int,
        *,
        datastore: Json | None = None,
        shards: int = 4,
        layout: Layout = ONE_PROCESS,
        port_step: int = PORTS_PER_HOST,
    ) -> None:
        """`datastore` is an `sql` section, by default of SQLite in `folder`.

        Each host's ports begin `port_step` after those of the previous host.
        """
        self.name = name
        self.binary = binary
        self.folder = folder
        self.port = port
        self.address = f"127.0.0.1:{port}"
        # The address that other clusters call. A suite can point it at a relay.
        self.peer_address = self.address
        self.settings = folder / f"{name}-settings.yaml"
        self.server_environment: Environment | None = None
        self.cli_environment: Environment | None = None
        self.cli_options: list[str] = []
        self.hosts = [
            Host(self, name if len(layout) == 1 else f"{name}-{n}-{services[0]}", port + port_step * n, services)
            for n, services in enumerate(layout)
        ]

        sql = datastore or {"pluginName": "sqlite", "databaseName": str(folder / f"{name}.db")}
        own = {"enabled": True, "initialFailoverVersion": 1 if name == "west" else 2, "rpcAddress": self.address}
        self.configuration: Json = {}
        self.configure({
            "log": {"level": "info", "format": "json"},
            "persistence": {"numHistoryShards": shards, "defaultStore": "default", "datastores": {"default": {"sql": sql}}},
            "clusterMetadata": {
                "enableGlobalNamespace": True,
                "failoverVersionIncrement": 100,
                "masterClusterName": "west",
                "currentClusterName": name,
                "clusterInformation": {name: own},
            },
            "dcRedirectionPolicy": {"policy": "all-apis-forwarding"},
        })

    def configure(self, changes: Json) -> None:
        """Merges `changes` into the configuration of every host. A value of None removes its key."""
        self.configuration = _merge(self.configuration, changes)
        for host in self.hosts:
            host.write_config()

    def serve_metrics(self) -> None:
        """Configures each host to serve metrics and health routes on its `metrics_port`."""
        for host in self.hosts:
            host.listeners["global"] = {"metrics": {"prometheus": {"listenAddress": f"127.0.0.1:{host.metrics_port}"}}}
            host.write_config()

    def write_settings(self, settings: Mapping[str, object]) -> None:
        """Replaces the dynamic configuration."""
        self.settings.write_text(json.dumps({key: [{"value": value}] for key, value in settings.items()}))
        self.configure({"dynamicConfigClient": {"filepath": str(self.settings)}})

    async def schema(self, action: str) -> None:
        await process.succeed(self.binary, "schema", action, "--config", self.config, env=self.cli_environment)

    async def start(self, binary: Path | None = None) -> None:
        """Starts every host, and waits for it. `binary` also applies to later starts and commands."""
        self.binary = binary or self.binary
        await asyncio.gather(*(host.start(self.binary) for host in self.hosts))

    async def stop(self) -> None:
        await asyncio.gather(*(host.stop() for host in self.hosts))

    def kill(self) -> None:
        for host in self.hosts:
            host.kill()

    def send_signal(self, number: int) -> None:
        for host in self.hosts:
            assert host.process is not None
            host.process.send_signal(number)

    @property
    def config(self) -> Path:
        """The first host's configuration file, which also serves commands such as `schema`."""
        return self.hosts[0].config

    @property
    def log(self) -> Path:
        """The log of the only host."""
        [host] = self.hosts
        return host.log

    @property
    def pid(self) -> int:
        """The process id of the only host."""
        [host] = self.hosts
        return host.pid

    @property
    def cli_binary(self) -> Path:
        return self.binary

    async def run_cli(self, words: str) -> Result:
        """Runs `meridian WORDS` against this cluster with JSON output, whatever the exit code."""
        options = ["--address", self.address, *self.cli_options, "--output", "json"]
        return await process.command(self.cli_binary, *words.split(), *options, env=self.cli_environment)

    async def cli(self, words: str) -> Any:
        """Returns the JSON output of a command that must succeed."""
        return json.loads(process.output_of(await self.run_cli(words)) or "null")

    async def retry_cli(self, words: str) -> None:
        """Repeats a command until it succeeds, as the runbooks' `until` loops do."""

        async def succeeds() -> bool:
            process.output_of(await self.run_cli(words))
            return True

        await until(f"`meridian {words}` succeeds in {self.name}", succeeds, retry_on=(CommandFailed,))


class Host:
    """One server process of a cluster."""

    def __init__(self, cluster: Cluster, name: str, port: int, services: Sequence[str]) -> None:
        self.cluster = cluster
        self.name = name
        self.port = port
        self.metrics_port = port + METRICS_OFFSET
        self.services = list(services)
        self.config = cluster.folder / f"{name}.yaml"
        self.log = cluster.folder / f"{name}.log"
        self.process: Process | None = None
        # The part of the configuration that differs between hosts.
        self.listeners: Json = {
            "services": {
                service: {"rpc": {"grpcPort": number, "membershipPort": number + MEMBERSHIP_OFFSET, "bindOnIP": "127.0.0.1"}}
                for number, service in enumerate(SERVICES, port)
            },
        }

    def write_config(self) -> None:
        # JSON is valid YAML.
        self.config.write_text(json.dumps(_merge(self.cluster.configuration, self.listeners)))

    async def start(self, binary: Path) -> None:
        """Starts the process and waits until it serves.

        Only Meridian logs that, at the level `info`. For other servers this waits for the
        frontend's port, which opens earlier, so the caller must retry its first call.
        """
        cluster = self.cluster
        arguments = [] if cluster.is_temporal else ["server", "--services", ",".join(self.services)]
        logs_its_start = not cluster.is_temporal and cluster.configuration["log"]["level"] == "info"
        # The log also has the lines of earlier starts.
        offset = self.log.stat().st_size if self.log.exists() else 0
        self.process = process.spawn([binary, *arguments, "--config", self.config], self.log, env=cluster.server_environment)

        async def has_started() -> bool:
            self.require_running()
            if not logs_its_start:
                return "frontend" not in self.services or process.accepts_connections(self.port)
            written = self.log.read_bytes()[offset:]
            # The message differs between releases.
            return b"node started" in written or b"node serves" in written

        await until(f"{self.name} starts", has_started, seconds=cluster.timeout, every=0.1)

    async def stop(self) -> None:
        """Sends SIGTERM, and expects exit code 0."""
        assert self.process is not None
        await asyncio.to_thread(process.stop, self.process, self.cluster.timeout)

    def kill(self) -> None:
        process.kill(self.process)

    def require_running(self) -> None:
        assert self.process is not None
        process.require_running(self.process, self.log)

    @property
    def pid(self) -> int:
        assert self.process is not None
        return self.process.pid


def _merge(base: Json, changes: Json) -> Json:
    merged = dict(base)
    for key, value in changes.items():
        if value is None:
            merged.pop(key, None)
        elif isinstance(value, dict):
            merged[key] = _merge(base.get(key, {}), value)
        else:
            merged[key] = value
    return merged
