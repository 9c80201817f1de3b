"""Two clusters on PostgreSQL with one process for each service, their links, and HAProxy."""

import asyncio
import json
import shutil
import sys
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import AsyncExitStack, asynccontextmanager, closing
from pathlib import Path
from typing import Any

from temporalio.client import Client, TLSConfig

from scenarios.harness.client import NAMESPACE
from scenarios.harness.cluster import SEPARATE_SERVICES, Cluster
from scenarios.harness.pair import Pair
from scenarios.harness.postgres import Postgres, postgres_server
from scenarios.harness.process import Processes, succeed
from scenarios.harness.wait import until
from scenarios.interop.link import Link
from scenarios.manual.processes import is_listening

ROOT = Path(__file__).resolve().parents[2]
SHARDS = 64
PORT_COUNT = 300
EXIT_UNKNOWN = 3
# Offsets from a cluster's first port, and from the trial's first port.
LINK_OFFSET = 50
BALANCER_OFFSET, POSTGRES_OFFSET, ETCD_OFFSET = 200, 201, 202
GATEWAY_OFFSET = 220


def require_environment(binary: Path, programs: Sequence[str], first_port: int) -> None:
    if not binary.is_file():
        sys.exit(f"{binary} does not exist; run `cargo build`, or set MERIDIAN_BIN")
    for program in programs:
        if not shutil.which(program):
            sys.exit(f"{program} is not on the PATH; install it")
    if first_port % 100 != 0 or not 1024 < first_port < 65536 - PORT_COUNT:
        sys.exit("--port must be a multiple of 100 from 1100 to 65200")
    for port in filter(is_listening, range(first_port, first_port + PORT_COUNT)):
        sys.exit(f"port {port} is in use; choose another range with --port")


async def is_healthy(port: int, route: str) -> bool:
    """Whether a health route returns 200."""
    try:
        reader, writer = await asyncio.open_connection("127.0.0.1", port)
        with closing(writer):
            writer.write(f"GET {route} HTTP/1.0\r\n\r\n".encode())
            return b" 200 " in await asyncio.wait_for(reader.readline(), 10)
    except OSError:
        return False


class TrialCluster(Cluster):
    """Four processes. `link` carries the peer's connections to this cluster."""

    def __init__(self, name: str, binary: Path, folder: Path, port: int, postgres: Postgres, witness_port: int, shards: int) -> None:
        datastore = {**postgres.create(name), "maxConns": 8}
        super().__init__(name, binary, folder, port, datastore=datastore, shards=shards, layout=SEPARATE_SERVICES)
        self.command_log = folder / f"{name}-commands.log"
        self.health_port = self.hosts[0].metrics_port
        self.link = Link(port)
        self.link_port = port + LINK_OFFSET
        self.peer_address = f"127.0.0.1:{self.link_port}"
        self.witness_link = Link(witness_port)
        self.set_settings({})
        self.serve_metrics()
        self._require_mutual_tls(folder / "certs")

    def set_settings(self, settings: Mapping[str, object]) -> None:
        """Replaces the dynamic configuration, except for the witness's address."""
        self.write_settings({"system.witnessAddress": f"127.0.0.1:{self.link_port + 1}", **settings})

    def _require_mutual_tls(self, certificates: Path) -> None:
        ca = [str(certificates / "ca.pem")]
        own = {"certFile": f"{certificates}/{self.name}.pem", "keyFile": f"{certificates}/{self.name}.key"}
        server = {"server": {**own, "clientCaFiles": ca, "requireClientAuth": True}}
        client = {"client": {**own, "rootCaFiles": ca}}
        self.configure({"global": {"tls": {"frontend": server, "internode": server | client, "remoteClusters": {"*": client}}}})
        files = {"ca": "ca.pem", "cert": "operator.pem", "key": "operator.key"}
        self.cli_options = [f"--tls-{flag}-path={certificates / name}" for flag, name in files.items()]

    async def cli(self, words: str) -> Any:
        """Also logs the command and its output."""
        output = await super().cli(words)
        with self.command_log.open("a") as log:
            log.write(f"$ meridian {words}\n{json.dumps(output, indent=2)}\n")
        return output

    async def try_cli(self, words: str) -> Any:
        """Returns a command's JSON output, or None if the command fails."""
        result = await self.run_cli(words)
        return json.loads(result.stdout) if result.returncode == 0 else None

    async def is_active(self) -> bool:
        """Whether the cluster has stored itself as the namespace's active cluster."""
        described = await self.try_cli(f"namespace describe -n {NAMESPACE}")
        return described is not None and described["active_cluster"] == self.name

    async def read_ledger(self) -> Any:
        """Returns the report, also if the ledger is incomplete, or None if the command fails."""
        result = await self.run_cli(f"ledger show -n {NAMESPACE}")
        return json.loads(result.stdout) if result.returncode in (0, EXIT_UNKNOWN) else None


class Deployment(Pair[TrialCluster]):
    """The clusters in their current roles, and the processes that end with the trial."""

    def __init__(self, stack: AsyncExitStack, binary: Path, folder: Path, port: int, shards: int = SHARDS) -> None:
        self.stack = stack
        self.port = port
        self.binary = binary
        self.folder = folder
        self.address = f"127.0.0.1:{port + BALANCER_OFFSET}"
        self.closed_address = f"127.0.0.1:{port + PORT_COUNT - 1}"
        self.postgres = stack.enter_context(postgres_server(folder, port + POSTGRES_OFFSET))
        self.etcd_port = port + ETCD_OFFSET
        west = TrialCluster("west", binary, folder, port, self.postgres, self.etcd_port, shards)
        east = TrialCluster("east", binary, folder, port + 100, self.postgres, self.etcd_port, shards)
        super().__init__(west, east)
        self.processes = Processes(stack, folder)

    async def start(self) -> None:
        await succeed(self.binary, "certs", "issue", "--dir", self.folder / "certs", "--clusters", "west,east,witness,gateway")
        for cluster in self.clusters:
            self.stack.callback(cluster.kill)
            for offset, link in enumerate((cluster.link, cluster.witness_link)):
                relay = await asyncio.start_server(link.serve, "127.0.0.1", cluster.link_port + offset)
                self.stack.callback(relay.close)
            await cluster.schema("setup")
        await super().start()
        await self.connect_clusters(retry=True)
        await self.register(NAMESPACE, retry=True)
        await self.active.retry_cli("replication status")

    def witness_urls(self) -> tuple[str, str]:
        """Returns etcd's URLs for clients and for peers."""
        return f"https://127.0.0.1:{self.etcd_port}", f"http://127.0.0.1:{self.etcd_port + 1}"

    def etcdctl_tls(self) -> list[str]:
        """Returns the flags with which etcdctl authenticates as the operator."""
        files = {"cacert": "ca.pem", "cert": "operator.pem", "key": "operator.key"}
        return [f"--{flag}={self.folder / 'certs' / name}" for flag, name in files.items()]

    async def start_witness(self, name: str = "etcd") -> None:
        """Starts etcd with mutual TLS, on the data directory `name`."""
        clients, peers = self.witness_urls()
        urls = f"--listen-client-urls={clients} --advertise-client-urls={clients} --listen-peer-urls={peers}"
        members = f"--initial-advertise-peer-urls={peers} --initial-cluster=default={peers}"
        tls = "--client-cert-auth --trusted-ca-file=certs/ca.pem --cert-file=certs/witness.pem --key-file=certs/witness.key"
        self.processes.spawn(name, f"etcd --data-dir={name} {urls} {members} {tls}".split())

        async def serves() -> bool:
            return "ready to serve client requests" in (self.folder / f"{name}.log").read_text()

        await until("etcd serves", serves)

    async def start_balancer(self) -> None:
        # The socket's path is relative because its length is limited.
        variables = {"NAMESPACE": NAMESPACE, "LISTEN_ADDRESS": self.address, "ADMIN_SOCKET": "unix@haproxy.sock"}
        variables["CLOSED_ADDRESS"] = self.closed_address
        for cluster in self.clusters:
            variables[f"{cluster.name.upper()}_ADDRESS"] = cluster.address
            variables[f"{cluster.name.upper()}_HEALTH_PORT"] = str(cluster.health_port)
        self.processes.spawn("haproxy", ["haproxy", "-f", ROOT / "deploy/haproxy/haproxy.cfg"], variables)
        await self.wait_for_balancer(self.active)

    def require_running(self) -> None:
        for cluster in self.clusters:
            for host in cluster.hosts:
                host.require_running()
        self.processes.require_running()

    async def connect(self, address: str, *, lazy: bool = True) -> Client:
        ca, certificate, key = ((self.folder / "certs" / name).read_bytes() for name in ("ca.pem", "operator.pem", "operator.key"))
        tls = TLSConfig(server_root_ca_cert=ca, client_cert=certificate, client_private_key=key)
        return await Client.connect(address, namespace=NAMESPACE, tls=tls, lazy=lazy)

    async def balancer_command(self, line: str) -> str:
        reader, writer = await asyncio.open_unix_connection(self.folder / "haproxy.sock")
        writer.write(f"{line}\n".encode())
        response = await reader.read()
        writer.close()
        return response.decode()

    async def wait_for_balancer(self, *clusters: TrialCluster) -> None:
        """Waits until exactly these clusters have passed HAProxy's last check."""
        names = {cluster.name for cluster in clusters}

        async def matches() -> bool:
            try:
                table = await self.balancer_command("show stat temporal 4 -1")
            except (FileNotFoundError, ConnectionRefusedError):
                # HAProxy is still starting.
                return False
            rows = [row.split(",") for row in table.split("\n")[1:] if row]
            status, check_status = 17, 36
            return names == {row[1] for row in rows if row[status] == "UP" and row[check_status].endswith("L7OK")}

        await until(f"HAProxy reports {sorted(names)} as active", matches)

    def stall_links(self) -> None:
        """Holds back all data between the clusters, without closing a connection."""
        self.delay_links(3600)

    def delay_links(self, seconds: float) -> None:
        for cluster in self.clusters:
            cluster.link.delay = seconds

    def cut_links(self) -> None:
        """Drops the data in flight with its connections, and refuses new connections."""
        for cluster in self.clusters:
            cluster.link.cut()

    def reset_links(self) -> None:
        """Drops the data in flight with its connections, and lets new connections through."""
        self.cut_links()
        for cluster in self.clusters:
            if cluster.witness_link.delay:
                cluster.witness_link.cut()
            for link in (cluster.link, cluster.witness_link):
                link.delay = 0
                link.heal()


@asynccontextmanager
async def deploy(binary: Path, folder: Path, port: int) -> AsyncIterator[Deployment]:
    async with AsyncExitStack() as stack:
        deployment = Deployment(stack, binary, folder, port)
        await deployment.start()
        await deployment.start_balancer()
        yield deployment
