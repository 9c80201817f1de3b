"""Drives a client process of each SDK. Nothing but the SDK retries a call.

A process reads lines of the form `NUMBER NAMESPACE METHOD WORKFLOW_ID ARGUMENT`, and makes these calls
concurrently. For each call it prints a JSON object with `number`, and with `error` or any `value`.

The method `rpc` calls the SDK's gRPC stub, which does not even retry. The RPC's name takes the place of the
workflow id, and the argument is the request's JSON form in base64. An error also has the status `code`.
It has the deadlines of the SDKs: 70 s for a long poll, and otherwise 10 s.
"""

import asyncio
import base64
import itertools
import json
import os
import time
from typing import Any

from scenarios.trial.call_checker import StockCall
from scenarios.trial.deployment import Deployment

TASK_QUEUE = "accounts"
HANG_SECONDS = 100
RESPONSE_BYTES_MAX = 16 << 20


class StockClient:
    def __init__(self, sdk: str, process: asyncio.subprocess.Process) -> None:
        self.sdk = sdk
        self.process = process
        self.numbers = itertools.count()
        self.responses: dict[str, asyncio.Future[dict[str, Any]]] = {}

    @classmethod
    async def start(cls, deployment: Deployment, sdk: str, program: list[str]) -> StockClient:
        line = [*program, deployment.address, "certs", TASK_QUEUE]
        pipe = asyncio.subprocess.PIPE
        with (deployment.folder / f"client-{sdk}.log").open("ab") as log:
            process = await asyncio.create_subprocess_exec(*line, cwd=deployment.folder, env={"PATH": os.environ["PATH"]}, stdin=pipe, stdout=pipe, stderr=log, limit=RESPONSE_BYTES_MAX)
        client = cls(sdk, process)
        deployment.stack.push_async_callback(client._stop)
        return client

    async def read_responses(self) -> None:
        """Runs until it is cancelled, and fails if the process exits."""
        assert self.process.stdout is not None
        async for line in self.process.stdout:
            # The SDKs also log to standard output.
            if line.startswith(b"{"):
                response = json.loads(line)
                self.responses.pop(response["number"]).set_result(response)
        raise RuntimeError(f"the {self.sdk} client exited; see client-{self.sdk}.log")

    async def send(self, namespace: str, workflow_id: str, call: StockCall) -> None:
        """Makes the call once, and records its outcome in `call`."""
        assert self.process.stdin is not None
        number = str(next(self.numbers))
        pending = self.responses[number] = asyncio.get_running_loop().create_future()
        self.process.stdin.write(f"{number} {namespace} {call.method} {workflow_id} {call.argument}\n".encode())
        await asyncio.wait([pending], timeout=HANG_SECONDS)
        response = pending.result() if pending.done() else {"error": "no response"}
        call.ended = time.time()
        call.value = response.get("value")
        call.error = response.get("error")
        call.code = response.get("code")

    async def send_rpc(self, namespace: str, rpc: str, request: dict[str, Any]) -> StockCall:
        """Makes the call once. The client adds the namespace to a request that has that field."""
        call = StockCall("rpc", base64.b64encode(json.dumps(request).encode()).decode(), time.time())
        await self.send(namespace, rpc, call)
        return call

    async def _stop(self) -> None:
        if self.process.returncode is None:
            self.process.kill()
        await self.process.wait()
