"""Runs one Elasticsearch or OpenSearch node on the loopback address."""

import contextlib
import json
import os
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path

from scenarios.harness.process import Process, spawn, stop_or_kill, wait_for_output

START_SECONDS = 240
JVM_OPTIONS = "-Xms768m -Xmx768m -XX:-AlwaysPreTouch -XX:TieredStopAtLevel=1"
JAVA_17 = Path.home() / ".cache/meridian/tools/openjdk-17/lib/jvm"
# Both products refuse to run as root.
USER = "nobody" if os.geteuid() == 0 else None


class Engine:
    """A private copy of an installation. It uses `port` and the next port."""

    def __init__(self, installation: Path, folder: Path, port: int) -> None:
        self.home = Path(shutil.copytree(installation, folder / "home"))
        self.product = "opensearch" if (self.home / "bin/opensearch").exists() else "elasticsearch"
        self.address = f"127.0.0.1:{port}"
        self.process: Process | None = None
        self.settings: dict[str, object] = {
            "discovery.type": "single-node",
            "network.host": "127.0.0.1",
            "http.port": port,
            "transport.port": port + 1,
            "cluster.routing.allocation.disk.threshold_enabled": False,
        }
        if self.product == "elasticsearch":
            self.settings["xpack.security.enabled"] = False
        (self.home / "plugins").mkdir(exist_ok=True)
        # OpenSearch 3 needs the Java of its conda-forge package. The others need Java 17, whose security
        # manager later releases have removed.
        packaged = installation.parents[1] / "lib/jvm"
        if packaged.exists() and any(self.home.glob("lib/opensearch-3.*")):
            java = Path(shutil.copytree(packaged, folder / "java", ignore_dangling_symlinks=True))
        else:
            java = Path(shutil.copytree(JAVA_17, folder / "java", ignore_dangling_symlinks=True))
        prefix = "ES" if self.product == "elasticsearch" else "OPENSEARCH"
        self.environment = {
            "PATH": os.defpath,
            f"{prefix}_JAVA_HOME": str(java),
            f"{prefix}_JAVA_OPTS": JVM_OPTIONS,
            # The agent would otherwise query cloud metadata addresses.
            "ELASTIC_APM_ENABLED": "false",
            "ELASTIC_APM_CLOUD_PROVIDER": "NONE",
        }

    def start(self) -> None:
        (self.home / f"config/{self.product}.yml").write_text(json.dumps(self.settings))
        if USER:
            subprocess.run(["chown", "-R", USER, self.home.parent], check=True)
        log = self.home / "output.log"
        log.write_bytes(b"")
        self.process = spawn([self.home / "bin" / self.product], log, cwd=self.home, env=self.environment, user=USER)
        for pattern in (r"\] started", "indices into cluster_state"):
            wait_for_output(self.process, log, pattern, START_SECONDS)

    def stop(self) -> None:
        if self.process is not None:
            stop_or_kill(self.process)


@contextlib.contextmanager
def running(installation: Path, port: int) -> Iterator[Engine]:
    with tempfile.TemporaryDirectory(prefix="meridian-search-") as folder:
        engine = Engine(installation, Path(folder), port)
        try:
            engine.start()
            yield engine
        finally:
            engine.stop()
