"""A pair from `meridian pair init`, with two hosts, a database and a balancer at each site."""

import asyncio
import json
import os
import subprocess
import sys
import time
import urllib.request
from collections.abc import Mapping, Sequence
from contextlib import ExitStack
from pathlib import Path
from typing import Any

from temporalio.client import Client

from scenarios.harness.client import NAMESPACE
from scenarios.harness.postgres import postgres_server
from scenarios.harness.process import Processes, command, stop, succeed
from scenarios.harness.wait import until

from .network import Network, both_ways
from .screens import Screen
from .worker import connect

HERE = Path(__file__).resolve().parent
# The machine of the clients, the worker, the pair's HAProxy and the operator.
APPLICATION = "10.77.0.1"
WITNESS = "10.77.3.1"
WITNESS_PORTS = [2379, 2479, 2579]
WITNESS_QUOTA_MIB = 32
ONE_WAY_SECONDS = 0.02
# An exit code of `meridian pair apply`.
STEPS_REMAIN = 5


class Site:
    def __init__(self, name: str, subnet: str) -> None:
        self.name = name
        self.balancer = f"{subnet}.1"
        self.database = f"{subnet}.2"
        # Each host runs all four services.
        self.hosts = [f"{subnet}.11", f"{subnet}.12"]
        self.machines = frozenset([self.balancer, self.database, *self.hosts])


SITES = [Site("west", "10.77.1"), Site("east", "10.77.2")]


def peer_of(site: Site) -> Site:
    return SITES[1 - SITES.index(site)]


class Deployment:
    """Its processes end with `stack`."""

    def __init__(self, stack: ExitStack, binary: Path, folder: Path) -> None:
        self.stack = stack
        self.binary = binary
        self.folder = folder
        self.pair = folder / "pair"
        self.processes = Processes(stack, folder)
        west, east = (site.machines for site in SITES)
        self.network = Network(stack, APPLICATION, [*west, *east, WITNESS])
        for one, other in ((west, east), (west | east, frozenset([WITNESS]))):
            stack.enter_context(self.network.applying(both_ways(one, other, delay_seconds=ONE_WAY_SECONDS)))
        folder.chmod(0o755)
        (folder / "pg_hba.conf").write_text("host all all all trust\n")
        self.databases = {}
        for site in SITES:
            self.volume(site).mkdir(parents=True)
            subprocess.run(["mount", "-t", "tmpfs", "-o", "size=512m,mode=700,uid=postgres", "tables", self.volume(site)], check=True)
            stack.callback(subprocess.check_call, ["umount", "--lazy", str(self.volume(site))])
            with self.network.on(site.database):
                options = f"-c listen_addresses=0.0.0.0 -c hba_file={folder}/pg_hba.conf -c max_connections=400 -c logging_collector=on"
                self.databases[site] = stack.enter_context(postgres_server(self.volume(site).parent, 5432, options))
            self.sql(site, f"CREATE TABLESPACE volume LOCATION '{self.volume(site)}'")
            self.sql(site, "CREATE DATABASE meridian TABLESPACE volume")

    async def start(self) -> None:
        sites = [f"--site={site.name}={site.balancer}" for site in SITES]
        databases = [f"--database={site.name}=postgres://meridian@{site.database}/meridian" for site in SITES]
        others = [f"--balancer={APPLICATION}", f"--witness={WITNESS}", f"--namespace={NAMESPACE}", f"--dir={self.pair}"]
        await succeed(self.binary, "pair", "init", *sites, *databases, *others)
        await self._describe()
        self._start_witness()
        await asyncio.gather(*map(self._start_site, SITES))
        self._spawn("haproxy", APPLICATION, ["haproxy", "-f", "haproxy.cfg"], self.pair, {"ADMIN_SOCKET": "unix@haproxy.sock"})
        await succeed(self.binary, "pair", "apply", f"--dir={self.pair}")
        self._spawn("worker", APPLICATION, [sys.executable, HERE / "worker.py", f"{APPLICATION}:7233", NAMESPACE], self.pair / "client")

    def volume(self, site: Site) -> Path:
        """Returns the file system with the site's tables. The write-ahead log is not on it."""
        return self.folder / f"{site.name}-database/tables"

    def sql(self, site: Site, statement: str) -> None:
        with self.network.on(site.database):
            self.databases[site].query("postgres", statement)

    async def start_host(self, site: Site, host: str) -> None:
        self._spawn(host, host, [self.binary, "server", "--config", "meridian.yaml"], self.pair / site.name, {"HOST_IP": host})
        await until(f"{host} is ready", lambda: self.is_ready(host))

    async def stop_host(self, host: str) -> None:
        await asyncio.to_thread(stop, self.processes.pop(host))

    async def is_ready(self, host: str) -> bool:
        """Raises if any process has exited."""
        self.processes.require_running()
        try:
            (await asyncio.to_thread(urllib.request.urlopen, f"http://{host}:9090/health/ready", timeout=2)).close()
        except OSError:
            return False
        return True

    async def cli(self, site: Site, words: str) -> Any:
        """Returns the JSON output of a command that must succeed."""
        return json.loads(await succeed(self.binary, *self._arguments(site, words)))

    async def status(self, site: Site) -> Any:
        """Returns the report of `meridian status`, or None if it has none."""
        result = await command(self.binary, *self._arguments(site, "status"))
        report = json.loads(result.stdout or "{}")
        return report if "namespaces" in report else None

    async def screen(self, site: Site) -> Screen | None:
        """Returns the text of `meridian status`, or None if the site does not respond."""
        began = time.time()
        result = await command(self.binary, *self._arguments(site, "status", "text"))
        return Screen(site.name, began, result.returncode, result.stdout) if result.stdout else None

    async def etcdctl(self, *words: str, value: bytes = b"") -> subprocess.CompletedProcess[bytes]:
        endpoints = ",".join(f"https://{WITNESS}:{port}" for port in WITNESS_PORTS)
        tls = ["--cacert=ca.pem", "--cert=operator.pem", "--key=operator.key"]
        line = ["etcdctl", f"--endpoints={endpoints}", "--command-timeout=60s", *tls, *words]
        return await asyncio.to_thread(lambda: subprocess.run(line, cwd=self.pair / "operator", input=value, capture_output=True, check=False))

    async def client(self, machine: str) -> Client:
        return await connect(f"{machine}:7233", NAMESPACE, self.pair / "client")

    def _arguments(self, site: Site, words: str, output: str = "json") -> list[str]:
        profile = [f"--config-file={self.pair}/temporal.toml", f"--profile={site.name}"]
        return [*words.split(), f"--namespace={NAMESPACE}", *profile, f"--output={output}"]

    async def _describe(self) -> None:
        """Adds the hosts and the members of etcd to pair.toml, and generates their files."""
        description = self.pair / "pair.toml"
        members = json.dumps([f"{WITNESS}:{port}" for port in WITNESS_PORTS])
        text = description.read_text().replace(f'witness = "{WITNESS}"', f"etcd = {members}")
        for site in SITES:
            hosts = ", ".join(f'{{ ip = "{host}" }}' for host in site.hosts)
            text = text.replace(f'name = "{site.name}"', f'name = "{site.name}"\nhosts = [{hosts}]')
        description.write_text(text.replace("protection = ", 'min_interval = "0s"\nprotection = '))
        result = await command(self.binary, "pair", "apply", f"--dir={self.pair}")
        if result.returncode != STEPS_REMAIN:
            raise RuntimeError(f"pair apply exited with {result.returncode}: {result.stderr}")

    def _start_witness(self) -> None:
        members = ",".join(f"{port}=http://127.0.0.1:{port + 1}" for port in WITNESS_PORTS)
        for port in WITNESS_PORTS:
            flags = [
                f"--name={port}",
                f"--initial-cluster={members}",
                f"--quota-backend-bytes={WITNESS_QUOTA_MIB << 20}",
                "--auto-compaction-retention=5m",
                *(f"--{flag}-client-urls=https://{WITNESS}:{port}" for flag in ("listen", "advertise")),
                *(f"--{flag}-peer-urls=http://127.0.0.1:{port + 1}" for flag in ("listen", "initial-advertise")),
                *["--client-cert-auth", "--trusted-ca-file=ca.pem", "--cert-file=witness.pem", "--key-file=witness.key"],
            ]
            self._spawn(f"etcd-{port}", WITNESS, ["etcd", *flags], self.pair / "witness")

    async def _start_site(self, site: Site) -> None:
        home = self.pair / site.name
        await succeed(self.binary, "schema", "setup", "--config", home / "meridian.yaml")
        for host in site.hosts:
            await self.start_host(site, host)
        hosts = {"FIRST": site.hosts[0], "SECOND": site.hosts[1]}
        self._spawn(f"haproxy-{site.name}", site.balancer, ["haproxy", "-f", HERE / "frontends.cfg"], home, hosts)

    def _spawn(self, name: str, machine: str, line: Sequence[str | Path], home: Path, variables: Mapping[str, str] | None = None) -> None:
        log_filter = {"RUST_LOG": os.environ["RUST_LOG"]} if "RUST_LOG" in os.environ else {}
        with self.network.on(machine):
            self.processes.spawn(name, line, {**log_filter, **(variables or {})}, cwd=home)
