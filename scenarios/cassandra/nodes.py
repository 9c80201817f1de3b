"""Starts temporary Cassandra nodes on loopback addresses, from the jars that `need_cassandra` installs."""

import json
import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from cassandra.cluster import Cluster  # type: ignore

from scenarios.compat import servers
from scenarios.harness.process import Process, kill, spawn, wait_for_port

TOOLS = Path(os.environ.get("CACHE", Path.home() / ".cache/meridian")) / "tools"
# Cassandra 4.1 does not run on Java 17.
JAVA = {"5.0.9": "openjdk-17", "4.1.10": "openjdk-11"}
OPENED_PACKAGES = {
    "java.base": "java.io java.lang java.lang.reflect java.lang.module java.net java.nio java.math java.util"
    " java.util.concurrent java.util.concurrent.atomic sun.nio.ch jdk.internal.misc jdk.internal.ref"
    " jdk.internal.loader jdk.internal.reflect jdk.internal.math jdk.internal.module jdk.internal.util.jar",
    "jdk.management": "com.sun.management.internal",
    "java.rmi": "sun.rmi.registry sun.rmi.server",
    "java.sql": "java.sql",
    "java.management.rmi": "com.sun.jmx.remote.internal.rmi",
}
LOGGING = """<configuration>
  <appender name="out" class="ch.qos.logback.core.ConsoleAppender">
    <encoder><pattern>%date %level %logger{0} %msg%n</pattern></encoder>
  </appender>
  <root level="INFO"><appender-ref ref="out"/></root>
</configuration>"""
START_SECONDS = 300


class Nodes:
    """Nodes at 127.0.0.1, 127.0.0.2 and so on. They serve CQL on `port`, and gossip on the next one."""

    def __init__(self, folder: Path, port: int, version: str) -> None:
        self.folder, self.port, self.version = folder, port, version
        self.processes: list[Process] = []
        self.heap = "1g"

    @property
    def addresses(self) -> str:
        return ",".join(f"127.0.0.{n + 1}:{self.port}" for n in range(len(self.processes)))

    @contextmanager
    def running(self, count: int = 1, **settings: Any) -> Iterator[None]:
        """`settings` go into cassandra.yaml. The nodes are killed at the end, and their data stays."""
        try:
            for index in range(count):
                self.start(index, count, settings)
            yield
        finally:
            while self.processes:
                kill(self.processes.pop())

    def start(self, index: int, count: int, settings: dict[str, Any]) -> None:
        address, home = f"127.0.0.{index + 1}", self.folder / f"node{index + 1}"
        home.mkdir(parents=True, exist_ok=True)
        seeds = {"class_name": "org.apache.cassandra.locator.SimpleSeedProvider", "parameters": [{"seeds": "127.0.0.1"}]}
        (home / "logback.xml").write_text(LOGGING)
        (home / "cassandra.yaml").write_text(json.dumps({
            "cluster_name": "meridian", "partitioner": "Murmur3Partitioner", "endpoint_snitch": "SimpleSnitch",
            "seed_provider": [seeds], "listen_address": address, "rpc_address": address,
            "native_transport_port": self.port, "storage_port": self.port + 1,
            "num_tokens": 1, "initial_token": str(2**64 * index // count - 2**62 * 3 // 2),
            "auto_bootstrap": False, "auto_snapshot": False, "commitlog_sync": "batch", "paxos_variant": "v2",
            # A busy test machine can pause a node for longer than the defaults allow.
            "write_request_timeout": "8s", "cas_contention_timeout": "8s", "read_request_timeout": "8s",
        } | settings))
        jars = TOOLS / f"cassandra-{self.version}/lib"
        servers.lacks(not jars.is_dir(), f"Cassandra's jars in {jars}; see need_cassandra in .ci/needs.sh")
        opens = [f"--add-opens={module}/{name}=ALL-UNNAMED" for module, names in OPENED_PACKAGES.items() for name in names.split()]
        command = [
            str(TOOLS / JAVA[self.version] / "bin/java"), f"-Xms{self.heap}", f"-Xmx{self.heap}", "-XX:+UseSerialGC", *opens,
            # Java's optimising compiler would occupy a core for minutes.
            "-XX:TieredStopAtLevel=1",
            f"-javaagent:{next(jars.glob('jamm-*.jar'))}", "-Djdk.attach.allowAttachSelf=true",
            f"-Dcassandra.config=file://{home}/cassandra.yaml", f"-Dcassandra.storagedir={home}",
            f"-Dlogback.configurationFile={home}/logback.xml", "-Dcassandra-foreground=yes",
            "-Dcassandra.skip_wait_for_gossip_to_settle=0", "-Dcassandra.superuser_setup_delay_ms=0",
            f"-Dcassandra.ring_delay_ms={1000 if count == 1 else 30000}",
            "-cp", f"{jars}/*", "org.apache.cassandra.service.CassandraDaemon",
        ]
        log = home / "output.log"
        self.processes.append(spawn(command, log))
        # A node that starts before its seed gives up.
        wait_for_port(self.processes[-1], log, self.port, address, START_SECONDS)

    def cql(self, *statements: str, **options: Any) -> list[Any]:
        """Runs statements on the first node, and returns the rows of the last."""
        timeouts = {"connect_timeout": 60, "control_connection_timeout": 60}
        with Cluster(["127.0.0.1"], self.port, protocol_version=4, **timeouts, **options) as cluster:
            session = cluster.connect()
            return [list(session.execute(statement, timeout=120)) for statement in statements][-1]
