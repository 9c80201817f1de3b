"""One cluster of the release under test: its process, its CLI and its API in JSON form."""

import asyncio
import json
import re
import subprocess
import threading
import time
from collections.abc import Callable
from concurrent.futures import Future
from datetime import timedelta
from pathlib import Path
from typing import Any

from google.protobuf.json_format import MessageToDict, ParseDict
from temporalio.api.operatorservice import v1 as operator_service
from temporalio.api.workflowservice import v1 as workflow_service
from temporalio.service import ConnectConfig, RPCError, ServiceClient

from scenarios.frozen.stores import Store

Json = dict[str, Any]

# The Rust test configures its clusters with the same versions and shard count.
INITIAL_FAILOVER_VERSIONS = {"west": 1, "east": 2}

# The audit log stores the user and host that run a command.
ENVIRONMENT = {"USER": "operator", "HOSTNAME": "example"}

LOOP = asyncio.new_event_loop()
threading.Thread(target=LOOP.run_forever, daemon=True).start()


def wait_until(what: str, condition: Callable[[], object]) -> None:
    """Polls until `condition` returns a true value. A failed call counts as false."""
    deadline = time.monotonic() + 120
    failure: Exception | None = None
    while time.monotonic() < deadline:
        try:
            if condition():
                return
        except (RPCError, RuntimeError) as error:
            failure = error
        time.sleep(0.2)
    raise TimeoutError(f"timed out waiting for {what}") from failure


class Cluster:
    """A cluster of one process, which uses nine ports from `port`."""

    def __init__(
        self,
        name: str,
        binary: Path,
        folder: Path,
        port: int,
        store: Store,
        sections: Json | None = None,
    ) -> None:
        """`sections` are added to the configuration."""
        self.name = name
        self.binary = binary
        self.address = f"127.0.0.1:{port}"
        self.config = folder / f"{name}.yaml"
        self.log = folder / f"{name}.log"
        self.process: subprocess.Popen[bytes] | None = None
        self.client: ServiceClient
        roles = ["frontend", "history", "matching", "worker"]
        information = {
            "enabled": True,
            "initialFailoverVersion": INITIAL_FAILOVER_VERSIONS[name],
            "rpcAddress": self.address,
        }
        document = {
            "persistence": {
                "numHistoryShards": 2,
                "defaultStore": "default",
                "datastores": {"default": {"sql": store.create(name)}},
            },
            "global": {"membership": {"broadcastAddress": "127.0.0.1"}},
            "services": {
                role: {"rpc": {"grpcPort": n, "membershipPort": n + 5, "bindOnIP": "127.0.0.1"}}
                for n, role in enumerate(roles, port)
            },
            "clusterMetadata": {
                "enableGlobalNamespace": True,
                "failoverVersionIncrement": 10,
                "masterClusterName": "west",
                "currentClusterName": name,
                "clusterInformation": {name: information},
            },
            "dcRedirectionPolicy": {"policy": "noop"},
            "dynamicConfigClient": {"filepath": str(folder / "settings.yaml")},
        }
        self.config.write_text(json.dumps(document | (sections or {})))
        setup = [str(binary), "schema", "setup", "--config", str(self.config)]
        subprocess.run(setup, check=True, env=ENVIRONMENT, stdout=subprocess.DEVNULL)

    def start(self) -> None:
        """Starts the process and waits until it serves."""
        with self.log.open("ab") as log:
            command = [str(self.binary), "server", "--config", str(self.config)]
            self.process = subprocess.Popen(command, stdout=log, stderr=log, env=ENVIRONMENT)
        wait_until(f"cluster {self.name}", self._connect)

    def stop(self) -> None:
        """Stops the process gracefully."""
        assert self.process
        self.process.terminate()
        if code := self.process.wait(60):
            raise ChildProcessError(f"cluster {self.name} exited with {code}")
        self.process = None

    def kill(self) -> None:
        """Kills the process, if it runs."""
        if self.process:
            self.process.kill()
            self.process.wait()
            self.process = None

    def command(self, words: str) -> Any:
        """Runs a CLI command and returns its JSON output."""
        command = [str(self.binary), *words.split(), "--address", self.address, "--output", "json"]
        ended = subprocess.run(
            command, capture_output=True, text=True, check=False, env=ENVIRONMENT
        )
        if ended.returncode:
            raise RuntimeError(f"`meridian {words}` failed: {ended.stdout}{ended.stderr}")
        return json.loads(ended.stdout or "null")

    def call(self, method: str, request: Json) -> Json:
        """Calls a method of the workflow service or the operator service."""
        return self.begin_call(method, request).result()

    def begin_call(self, method: str, request: Json) -> Future[Json]:
        """Starts a call that blocks until the caller has made other calls."""
        return asyncio.run_coroutine_threadsafe(self._call(method, request), LOOP)

    async def _call(self, method: str, request: Json) -> Json:
        is_workflow_method = hasattr(workflow_service, f"{method}Request")
        module = workflow_service if is_workflow_method else operator_service
        service = (
            self.client.workflow_service if is_workflow_method else self.client.operator_service
        )
        send = getattr(service, re.sub(r"(?<!^)([A-Z])", r"_\1", method).lower())
        message = ParseDict(request, getattr(module, f"{method}Request")())
        return MessageToDict(await send(message, timeout=timedelta(seconds=30)))

    def _connect(self) -> Json:
        if self.process and self.process.poll() is not None:
            raise ChildProcessError(f"cluster {self.name} exited")
        # The default identity contains the host name.
        connecting = ServiceClient.connect(ConnectConfig(self.address, identity="freeze"))
        self.client = asyncio.run_coroutine_threadsafe(connecting, LOOP).result()
        return self.call("GetClusterInfo", {})
