"""Server processes of any release, their commands, and a load balancer."""

import asyncio
import contextlib
import itertools
import json
import os
import signal
import subprocess
import time
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any

from temporalio.client import Client
from temporalio.service import RPCError

NAMESPACE = "orders"
SERVICES = ["frontend", "history", "matching", "worker"]
# Seconds that one condition may take with debug builds on a busy machine.
TIMEOUT = 120


async def until(description: str, condition: Callable[[], Awaitable[object]]) -> None:
    deadline = time.monotonic() + TIMEOUT
    while not await condition():
        if time.monotonic() > deadline:
            raise TimeoutError(f"timed out after {TIMEOUT} s waiting until {description}")
        await asyncio.sleep(0.2)


async def command(binary: Path, *arguments: str | Path) -> subprocess.CompletedProcess[str]:
    """Runs a command and returns its result, whatever the exit code."""
    line = [binary, *arguments]
    env = {name: value for name, value in os.environ.items() if not name.startswith("TEMPORAL_")}
    env["TEMPORAL_CONFIG_FILE"] = os.devnull
    return await asyncio.to_thread(subprocess.run, line, env=env, capture_output=True, text=True, timeout=TIMEOUT, check=False)


async def succeed(binary: Path, *arguments: str | Path) -> str:
    """Runs a command that must exit with 0, and returns its output."""
    result = await command(binary, *arguments)
    if result.returncode != 0:
        raise RuntimeError(f"{result.args} exited with {result.returncode}:\n{result.stdout}{result.stderr}")
    return result.stdout


class Host:
    """One server process. It uses the ports from `port` to `port + 7`; the first is the frontend's."""

    def __init__(self, folder: Path, cluster: str, port: int, datastore: dict[str, Any], services: list[str]) -> None:
        self.name = f"{cluster}-{port}"
        self.port = port
        self.address = f"127.0.0.1:{port}"
        self.services = services
        self.config = folder / f"{self.name}.yaml"
        self.log = folder / f"{self.name}.log"
        self.binary = Path()
        self.process: subprocess.Popen[bytes] | None = None
        ports = {name: {"grpcPort": port + n, "membershipPort": port + 4 + n} for n, name in enumerate(SERVICES)}
        own = {
            "enabled": True,
            "initialFailoverVersion": 1 if cluster == "west" else 2,
            # Every host of a cluster names the same address: the first port of its hundred.
            "rpcAddress": f"127.0.0.1:{port - port % 100}",
        }
        config = {
            "log": {"level": "info", "format": "json"},
            "persistence": {"numHistoryShards": 4, "defaultStore": "main", "datastores": {"main": {"sql": datastore}}},
            "services": {name: {"rpc": {**rpc, "bindOnIP": "127.0.0.1"}} for name, rpc in ports.items()},
            "clusterMetadata": {
                "enableGlobalNamespace": True,
                "failoverVersionIncrement": 100,
                "masterClusterName": "west",
                "currentClusterName": cluster,
                "clusterInformation": {cluster: own},
            },
            "dcRedirectionPolicy": {"policy": "all-apis-forwarding"},
        }
        self.config.write_text(json.dumps(config))

    async def start(self, binary: Path) -> None:
        """Starts the process and waits until it serves."""
        self.binary = binary
        line = [str(binary), "server", "--config", str(self.config), "--services", ",".join(self.services)]
        with self.log.open("ab") as log:
            offset = log.tell()
            process = self.process = await asyncio.to_thread(subprocess.Popen[bytes], line, stdout=log, stderr=log)

        async def serves() -> bool:
            written = self.log.read_bytes()[offset:].decode(errors="replace")
            if process.poll() is not None:
                raise RuntimeError(f"{self.name} exited with {process.returncode}:\n{written[-2000:]}")
            return "node started" in written or "node serves" in written

        await until(f"{self.name} serves", serves)

    async def stop(self) -> None:
        """Stops the process as a service manager does, and expects exit code 0."""
        assert self.process is not None
        self.process.send_signal(signal.SIGTERM)
        code = await asyncio.to_thread(self.process.wait, TIMEOUT)
        if code != 0:
            raise RuntimeError(f"{self.name} exited with {code} after SIGTERM; see {self.log}")

    def kill(self) -> None:
        if self.process is not None:
            self.process.kill()
            self.process.wait()


async def connect(address: str) -> Client:
    """Connects to a frontend, and waits until it knows the namespace."""
    client = await Client.connect(address, namespace=NAMESPACE)

    async def knows_namespace() -> bool:
        with contextlib.suppress(RPCError):
            await client.count_workflows()
            return True
        return False

    await until(f"{address} knows the namespace", knows_namespace)
    return client


async def load_balancer(port: int, backends: list[int]) -> asyncio.Server:
    """Relays each connection to the next backend that accepts it. It retries no request."""
    turns = itertools.count()

    async def copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.closing(writer), contextlib.suppress(OSError):
            while data := await reader.read(65536):
                writer.write(data)
                await writer.drain()

    async def relay(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        first = next(turns) % len(backends)
        # asyncio logs a handler that ends by cancellation, as open connections do at the end of a test.
        with contextlib.closing(writer), contextlib.suppress(asyncio.CancelledError):
            for backend in backends[first:] + backends[:first]:
                try:
                    responses, requests = await asyncio.open_connection("127.0.0.1", backend)
                except OSError:
                    continue
                await asyncio.gather(copy(reader, requests), copy(responses, writer))
                return

    return await asyncio.start_server(relay, "127.0.0.1", port)
