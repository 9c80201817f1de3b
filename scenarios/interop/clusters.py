"""Two clusters that can replicate to each other, each a Temporal Server or a Meridian, and the commands that operators type at them."""

import asyncio
import contextlib
import json
import os
import re
import ssl
import subprocess
import time
from dataclasses import dataclass, field
from datetime import timedelta
from functools import partial
from pathlib import Path

from scenarios.compat import servers
from scenarios.harness import wait
from scenarios.harness.cluster import HTTP_OFFSET, ONE_PROCESS, Cluster, Layout
from scenarios.harness.pair import Pair
from scenarios.harness.process import stop_or_kill
from scenarios.interop.link import Link
from temporalio.client import Client
from temporalio.service import RPCError, RPCStatusCode, TLSConfig

# The first is what a Temporal Server is called that nobody gave a name.
NAMES = ["active", "meridian"]
MERIDIAN = "meridian"
# Answered by the cluster that is asked, wherever the namespace is active.
HERE = {"xdc-redirection": "false"}
SETTINGS = {
    # The moments after which a change of clusters or namespaces counts everywhere; by default up to a minute.
    "system.clusterMetadataRefreshInterval": "1s",
    "system.forceSearchAttributesCacheRefreshOnRead": True,
    # A Temporal Server deletes a run when it has stored that its tasks are done; 1.31 tells others of it only when asked to.
    "history.transferProcessorUpdateAckInterval": "1s",
    "history.visibilityProcessorUpdateAckInterval": "1s",
    "history.enableDeleteWorkflowExecutionReplication": True,
    # Polls that a move has left at a Temporal Server stay there for so long; by default a minute.
    "matching.longPollExpirationInterval": "5s",
    "frontend.sendTaskQueueConfigToTemporal": True,
    "frontend.workerVersioningRuleAPIs": True,
    # An operation that is refused for a while must not wait for minutes after that.
    "component.nexusoperations.retryPolicy.maxInterval": "3s",
    "history.outboundQueue.circuitBreakerSettings": {"Timeout": "1s"},
    "limit.numPendingActivities.error": 10_000,
    "callback.allowedAddresses": [{"Pattern": "*", "AllowInsecure": True}],
    "component.callbacks.allowedAddresses": [{"Pattern": "*", "AllowInsecure": True}],
}
# What costs a Temporal Server time and is no part of replication. migrate.py has one that does it all.
THRIFT = {
    "matching.numTaskqueueReadPartitions": 1,
    "matching.numTaskqueueWritePartitions": 1,
    "worker.perNamespaceWorkerCount": 0,
    "worker.historyScannerEnabled": False,
    "worker.taskQueueScannerEnabled": False,
}
FORMS = {
    "default": {},
    "state": {"history.enableTransitionHistory": True},
    "events": {"history.enableTransitionHistory": False, "history.enableCHASMCallbacks": False},
}


@dataclass(frozen=True)
class Pairing:
    """How two clusters are set up."""

    # MERIDIAN, or a release of Temporal Server.
    servers: tuple[str, str]
    shards: tuple[int, int] = (4, 4)
    # What both send: a key of FORMS.
    form: str = "default"
    tls: bool = False
    # Dynamic configuration of both.
    tuning: dict = field(default_factory=SETTINGS.copy)

    def __str__(self) -> str:
        return "-".join([*self.servers, self.form, *map(str, self.shards), "tls" if self.tls else "plain"])

    @property
    def has_standalone(self) -> bool:
        """A Temporal Server has standalone activities since 1.32, and replicates them by state alone."""
        return "1.31" not in self.servers and self.form != "events"

    def settings(self) -> dict:
        """Streams have two lanes where the second cluster has fewer shards."""
        return self.tuning | FORMS[self.form] | {"history.EnableReplicationTaskTieredProcessing": self.shards[0] > self.shards[1]}

    @contextlib.asynccontextmanager
    async def clusters(self, port: int, folder: Path):
        """The two, on 20 ports, yet to be started."""
        both = Pair(*(InteropCluster(self, at, port + 10 * at, folder / str(self)) for at in range(2)))
        listeners = [await cluster.link.listen() for cluster in both]
        for cluster in both:
            cluster.peer_address = cluster.link.address
        try:
            yield both
        finally:
            for cluster, listener in zip(both, listeners):
                cluster.kill()
                cluster.link.cut()
                listener.close()


class Refused(Exception):
    """A command that ended with another exit code than 0."""


class InteropCluster(Cluster):
    """One of the two, and its configuration file: both read the same keys."""

    timeout = 60

    def __init__(self, pairing: Pairing, at: int, port: int, folder: Path, layout: Layout = ONE_PROCESS) -> None:
        name, shards, self.release = NAMES[at], pairing.shards[at], pairing.servers[at]
        self.is_temporal = self.release != MERIDIAN
        self.link = Link(port)
        (folder / name).mkdir(parents=True)
        http_address = f"127.0.0.1:{port + HTTP_OFFSET}"
        self.http_url, self.http_tls = f"http://{http_address}", None
        store = {"pluginName": "sqlite", "databaseName": str(folder / name / "store.db")}
        if self.is_temporal:
            store |= {"connectAddr": "localhost", "connectProtocol": "tcp", "maxConns": 1, "maxIdleConns": 1}
            store["connectAttributes"] = {"cache": "private", "setup": "true", "journal_mode": "wal", "synchronous": "0"}
        binary = Path(servers.temporal_server(self.release) if self.is_temporal else servers.meridian())
        # No two hosts run the same service, so they can share one range of ports.
        super().__init__(name, binary, folder / name, port, datastore=store, shards=shards, layout=layout, port_step=0)
        self.write_settings(pairing.settings())
        self.configure({
            "log": {"level": "warn", "format": None},
            "persistence": {"visibilityStore": "default"},
            "global": {"membership": {"maxJoinDuration": "30s", "broadcastAddress": "127.0.0.1"}},
            "services": {"frontend": {"rpc": {"httpPort": port + HTTP_OFFSET}}},
            "clusterMetadata": {
                "failoverVersionIncrement": 10, "masterClusterName": name,
                "clusterInformation": {name: {"initialFailoverVersion": at + 1, "httpAddress": http_address}},
            },
            "dcRedirectionPolicy": None,
            "publicClient": {"hostPort": self.address},
            "dynamicConfigClient": {"pollInterval": "10s"},
        })
        # How clients get in. Without the variable the Go SDK takes a second without a processor for a deadlock.
        self.tls, self.environment = False, os.environ | {"TEMPORAL_DEBUG": "true"}
        if pairing.tls:
            self.secure(folder / "certs")
        self.cli_environment = self.environment

    @property
    def cli_binary(self) -> Path:
        """This tree's CLI also operates Temporal Server and earlier releases."""
        return Path(servers.meridian())

    def secure(self, certs: Path) -> None:
        """Mutual TLS on the frontend's port, for the other cluster and for clients."""
        issue = [servers.meridian(), "certs", "issue", "--dir", certs, "--clusters", ",".join(NAMES)]
        subprocess.run(issue, check=True, capture_output=True)
        authority, certificate, key = (certs / file for file in ["ca.pem", "operator.pem", "operator.key"])
        own = {"certFile": str(certs / f"{self.name}.pem"), "keyFile": str(certs / f"{self.name}.key")}
        trust = {"rootCaFiles": [str(authority)]}
        mutual = {"server": own | {"clientCaFiles": [str(authority)], "requireClientAuth": True}, "client": trust}
        self.configure({"global": {"tls": {
            "frontend": mutual, "remoteClusters": {"127.0.0.1": mutual}, "systemWorker": own | {"client": trust}}}})
        self.tls = TLSConfig(
            server_root_ca_cert=authority.read_bytes(), client_cert=certificate.read_bytes(), client_private_key=key.read_bytes())
        self.http_url, self.http_tls = self.http_url.replace("http", "https"), ssl.create_default_context(cafile=authority)
        self.http_tls.load_cert_chain(certificate, key)
        self.environment |= {
            "TEMPORAL_TLS_SERVER_CA_CERT_PATH": authority, "TEMPORAL_TLS_CLIENT_CERT_PATH": certificate,
            "TEMPORAL_TLS_CLIENT_KEY_PATH": key}

    async def start_with(self, *, is_global: bool, printed: str = "", binary: Path | None = None) -> None:
        """Starts it. Only with global namespaces it can replicate. The sections of `printed`, which is YAML, replace its own."""
        self.configure({
            "clusterMetadata": {"enableGlobalNamespace": is_global},
            "dcRedirectionPolicy": {"policy": "all-apis-forwarding" if is_global else "noop"},
        })
        replaced = re.findall(r"(?m)^(\w+):", printed)
        own = [f"{key}: {json.dumps(value)}\n" for key, value in json.loads(self.config.read_text()).items() if key not in replaced]
        self.config.write_text("".join([*own, printed]))
        await self.start(binary)

    async def stop(self) -> None:
        """Accepts any exit code, and kills a Temporal Server that keeps waiting for its peer."""
        for host in self.hosts:
            await asyncio.to_thread(stop_or_kill, host.process)

    async def client(self, namespace: str) -> Client:
        """A client of a namespace that this cluster knows."""
        async def connected():
            client = await Client.connect(self.address, namespace=namespace, identity="interop", tls=self.tls)
            await client.count_workflows()
            return client

        return await until(f"{self.name} to serve {namespace}", connected)


until = partial(wait.until, seconds=60, retry_on=(RPCError, RuntimeError, Refused))


async def is_active(client: Client) -> bool:
    """What the service that writes has heard, which may be seconds behind DescribeNamespace. Raises during a hand-over."""
    try:
        await client.get_workflow_handle("nobody").signal("nothing", rpc_metadata=HERE)
    except RPCError as error:
        if error.status not in [RPCStatusCode.NOT_FOUND, RPCStatusCode.FAILED_PRECONDITION]:
            raise
        return error.status == RPCStatusCode.NOT_FOUND
    return True


async def has_moved(to: Client, away: Client, seconds: float = 60) -> None:
    """Waits until both clusters act on a move."""
    async def both_know() -> bool:
        return await is_active(to) and not await is_active(away)

    await until("both clusters to act on the move", both_know, seconds=seconds, every=0.5)


async def typed(at: InteropCluster, *words: str) -> dict:
    """What an operator types, `meridian WORDS --address …`, and its answer."""
    command = [servers.meridian(), *words, "--address", at.address, "--output", "json"]
    process = await asyncio.create_subprocess_exec(
        *command, env=at.environment, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
    answer, errors = await process.communicate()
    if process.returncode:
        told = " ".join((errors + answer).decode().split())
        raise Refused(f"meridian {' '.join(words)} --address {at.address} ended with {process.returncode}: {told[:1000]}")
    return json.loads(answer) if answer.strip() else {}


async def accepted(at: InteropCluster, *words: str) -> dict:
    """Types it again while it is refused: what was changed before takes a moment until it counts everywhere."""
    async def again():
        return [await typed(at, *words)]

    return (await until(f"meridian {' '.join(words)}", again, seconds=120))[0]


async def operated(at: InteropCluster, kind: str, parameters: dict, seconds: float = 240) -> None:
    """Runs one of the workflows that Temporal Server has for its operators."""
    client = await Client.connect(at.address, namespace="temporal-system", tls=at.tls)
    await client.execute_workflow(
        kind, parameters, id=f"{kind}-{parameters['Namespace']}-{time.time_ns()}", task_queue="default-worker-tq",
        execution_timeout=timedelta(seconds=seconds))
