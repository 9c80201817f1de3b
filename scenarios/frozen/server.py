"""One cluster of the release under test: blocking calls of its CLI, and of its API in JSON form."""

import asyncio
import re
import threading
from concurrent.futures import Future
from datetime import timedelta
from functools import partial
from pathlib import Path
from typing import Any

from google.protobuf.json_format import MessageToDict, ParseDict
from temporalio.api.operatorservice import v1 as operator_service
from temporalio.api.workflowservice import v1 as workflow_service
from temporalio.service import ConnectConfig, RPCError, ServiceClient

from scenarios.frozen.stores import Store
from scenarios.harness.cluster import Cluster, Json
from scenarios.harness.wait import block_until

# The audit log stores the user and host that run a command.
ENVIRONMENT = {"USER": "operator", "HOSTNAME": "example"}

LOOP = asyncio.new_event_loop()
threading.Thread(target=LOOP.run_forever, daemon=True).start()

# A failed call or command is retried.
wait_until = partial(block_until, retry_on=(RPCError, RuntimeError))


class SampleCluster(Cluster):
    """A cluster of one process, whose database becomes a sample."""

    timeout = 60
    client: ServiceClient

    def __init__(self, name: str, binary: Path, folder: Path, port: int, store: Store) -> None:
        # The Rust test configures its clusters with the same failover versions and shard count.
        super().__init__(name, binary, folder, port, datastore=store.create(name), shards=2)
        self.configure({
            "global": {"membership": {"broadcastAddress": "127.0.0.1"}},
            "clusterMetadata": {"failoverVersionIncrement": 10},
            "dcRedirectionPolicy": {"policy": "noop"},
        })
        self.server_environment = ENVIRONMENT
        self.cli_environment = ENVIRONMENT

    def start_and_connect(self) -> None:
        asyncio.run(self.start())
        wait_until(f"cluster {self.name}", self._connect)

    def command(self, words: str) -> Any:
        """Runs a CLI command and returns its JSON output."""
        return asyncio.run(self.cli(words))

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
        # The default identity contains the host name.
        connecting = ServiceClient.connect(ConnectConfig(self.address, identity="freeze"))
        self.client = asyncio.run_coroutine_threadsafe(connecting, LOOP).result()
        return self.call("GetClusterInfo", {})
