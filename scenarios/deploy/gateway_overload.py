"""Measures a gateway's memory, and a healthy namespace's latency, while other clients take all that they can.

See docs/reference/performance.md.
"""

import asyncio
import json
import os
import re
import statistics
import struct
import sys
import time
from collections.abc import Awaitable, Callable
from contextlib import suppress
from datetime import timedelta
from pathlib import Path

from temporalio.api.common.v1 import WorkflowExecution
from temporalio.api.workflowservice import v1 as api
from temporalio.client import Client
from temporalio.service import RPCError

from scenarios.deploy.sandbox import MERIDIAN, get, sandbox, wait_for
from scenarios.harness.process import wait_for_port
from scenarios.python.program import run_and_exit

BUDGET_MIB = 128
HEALTHY_PORT, LOST_PORT, GATEWAY_PORT = 7233, 7333, 7240
GATEWAY = f"127.0.0.1:{GATEWAY_PORT}"
SECONDS = 30
CONNECTIONS = 4
STREAMS = 100
DATA, HEADERS, SETTINGS, PING, WINDOW_UPDATE = 0, 1, 4, 6, 8
END_STREAM, ACK, END_HEADERS = 1, 1, 4
CHUNK = bytes(16_384)


class RudeClient:
    """Speaks just enough HTTP/2 to keep a connection. It answers pings, and never opens a window."""

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.reader, self.writer = reader, writer
        self.window = 65_535
        self.has_window = asyncio.Event()

    def send(self, kind: int, flags: int, stream: int, payload: bytes) -> None:
        self.writer.write(len(payload).to_bytes(3) + struct.pack(">BBI", kind, flags, stream) + payload)

    def open(self, stream: int, method: str) -> None:
        path = f"/temporal.api.workflowservice.v1.WorkflowService/{method}"
        headers = [(":method", "POST"), (":scheme", "http"), (":authority", GATEWAY), (":path", path), ("content-type", "application/grpc")]
        literals = (b"\0" + b"".join(bytes([len(text)]) + text.encode() for text in header) for header in headers)
        self.send(HEADERS, END_HEADERS, stream, b"".join(literals))

    async def data(self, stream: int, payload: bytes, flags: int = 0) -> None:
        while self.window < len(payload):
            self.has_window.clear()
            await self.has_window.wait()
        self.window -= len(payload)
        self.send(DATA, flags, stream, payload)

    async def listen(self) -> None:
        while True:
            length, kind, flags, stream = struct.unpack(">3sBBI", await self.reader.readexactly(9))
            payload = await self.reader.readexactly(int.from_bytes(length))
            if kind in (SETTINGS, PING) and not flags & ACK:
                self.send(kind, ACK, 0, payload if kind == PING else b"")
            elif kind == WINDOW_UPDATE and stream == 0:
                self.window += int.from_bytes(payload)
                self.has_window.set()


async def read_nothing(client: RudeClient, stream: int) -> None:
    request = api.GetWorkflowExecutionHistoryRequest(namespace="orders", execution=WorkflowExecution(workflow_id="large")).SerializeToString()
    client.open(stream, "GetWorkflowExecutionHistory")
    await client.data(stream, struct.pack(">BI", 0, len(request)) + request, END_STREAM)


async def stall_upload(client: RudeClient, stream: int) -> None:
    """Sends half a megabyte of the two that it announces."""
    client.open(stream, "StartWorkflowExecution")
    await client.data(stream, struct.pack(">BI", 0, 2_000_000))
    for _ in range(32):
        await client.data(stream, CHUNK)


async def keep_calling(call: Callable[[RudeClient, int], Awaitable[None]]) -> None:
    """Connects again whenever the gateway has disconnected it."""

    async def make_calls(client: RudeClient) -> None:
        for number in range(STREAMS):
            await asyncio.sleep(0.1)
            await call(client, 2 * number + 1)

    while True:
        client = RudeClient(*await asyncio.open_connection("127.0.0.1", GATEWAY_PORT))
        client.writer.write(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")
        client.send(SETTINGS, 0, 0, b"")
        calls = asyncio.create_task(make_calls(client))
        with suppress(OSError, EOFError):
            await client.listen()
        calls.cancel()
        client.writer.close()


async def keep_starting() -> None:
    client = await Client.connect(GATEWAY, namespace="reports")
    request = api.StartWorkflowExecutionRequest(namespace="reports", workflow_id="held", identity="x" * 500_000)

    async def start() -> None:
        with suppress(RPCError):
            await client.workflow_service.start_workflow_execution(request)

    async with asyncio.TaskGroup() as calls:
        while True:
            calls.create_task(start())
            await asyncio.sleep(0.05)


async def overload() -> None:
    rude = [keep_calling(call) for call in (read_nothing, stall_upload) for _ in range(CONNECTIONS)]
    await asyncio.gather(keep_starting(), *rude)


async def p99_ms(client: Client, prefix: str) -> float:
    """Starts workflows and reads their histories, without retries. Any error ends the benchmark."""
    times: list[float] = []
    end = time.monotonic() + SECONDS
    while time.monotonic() < end:
        workflow_id = f"{prefix}-{len(times)}"
        start = api.StartWorkflowExecutionRequest(namespace="orders", workflow_id=workflow_id)
        start.workflow_type.name = start.task_queue.name = "idle"
        read = api.GetWorkflowExecutionHistoryRequest(namespace="orders", execution=WorkflowExecution(workflow_id=workflow_id))
        began = time.perf_counter()
        await client.workflow_service.start_workflow_execution(start, timeout=timedelta(seconds=10))
        await client.workflow_service.get_workflow_execution_history(read, timeout=timedelta(seconds=10))
        times.append(time.perf_counter() - began)
        await asyncio.sleep(0.01)
    return 1_000 * statistics.quantiles(times, n=100)[98]


def peak_mib(pid: int) -> float:
    [kibibytes] = re.findall(r"VmHWM:\s+(\d+)", Path(f"/proc/{pid}/status").read_text())
    return int(kibibytes) / 1_024


async def main() -> None:
    with sandbox() as box:
        for name, port in (("orders", HEALTHY_PORT), ("reports", LOST_PORT)):
            server = box.start(name, MERIDIAN, "server", "start-dev", "--headless", "--port", port, "--namespace", name, "--db-filename", f"{name}.db")
            wait_for_port(server, Path(os.environ["WORK"], f"{name}.log"), port)
        clusters = f"127.0.0.1:{HEALTHY_PORT},127.0.0.1:{LOST_PORT}"
        gateway = box.start("gateway", MERIDIAN, "gateway", "--cluster", clusters, "--metrics-listen", "7242", "--max-call-memory-mib", BUDGET_MIB)
        wait_for("the gateway", lambda: get("http://127.0.0.1:7242/health/ready").count(": up") == 2)
        box.processes["reports"].kill()
        client = await Client.connect(GATEWAY, namespace="orders")
        await client.start_workflow("Idle", os.urandom(1_500_000), id="large", task_queue="idle")

        figures = {"usual_p99_ms": await p99_ms(client, "usual"), "idle_mib": peak_mib(gateway.pid)}
        # Another process, so that the rude clients do not delay this one's event loop.
        box.start("overload", sys.executable, "-m", __spec__.name, "overload", env=dict(os.environ, PYTHONPATH=os.getcwd()))
        figures |= {"overloaded_p99_ms": await p99_ms(client, "overloaded"), "peak_mib": peak_mib(gateway.pid)}
        assert box.processes["overload"].poll() is None, "the rude clients have stopped"
        figures["growth_in_budgets"] = (figures["peak_mib"] - figures["idle_mib"]) / BUDGET_MIB
        print(json.dumps({name: round(value, 2) for name, value in figures.items()}, indent=2))
        print(*re.findall(r"^meridian_(?:gateway_(?:memory|held|failed)|connections_ended).*", get("http://127.0.0.1:7242/metrics"), re.MULTILINE), sep="\n")


if __name__ == "__main__":
    run_and_exit(lambda: asyncio.run(overload() if sys.argv[1:] else main()))
