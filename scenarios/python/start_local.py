"""Starts `meridian server start-dev` through the SDK's test environment. The argument is the binary."""

import asyncio
import os
import runpy
import socket
import subprocess
import sys
import tempfile
import urllib.request
from pathlib import Path

from temporalio.common import (
    SearchAttributeKey,
    SearchAttributePair,
    TypedSearchAttributes,
)
from temporalio.service import RPCError, RPCStatusCode
from temporalio.testing import WorkflowEnvironment
from temporalio.worker import UnsandboxedWorkflowRunner, Worker

from scenarios.python.program import run_and_exit
from scenarios.python.workflows import Hello, greet

GUIDE = Path(__file__).parents[2] / "docs/guides/test-workflows.md"
CUSTOMER = SearchAttributeKey.for_keyword("Customer")


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return int(listener.getsockname()[1])


def fetch(port: int, path: str) -> str:
    direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with direct.open(f"http://127.0.0.1:{port}{path}", timeout=30) as response:
        return str(response.read().decode())


async def check_flags(binary: str, database: str) -> None:
    console, http, metrics = free_port(), free_port(), free_port()
    # The second value of the setting overrides the first.
    flags = [f"--http-port={http}", f"--metrics-port={metrics}", "--log-level=error"]
    flags += [f"--dynamic-config-value=limit.maxIDLength={length}" for length in [900, 200]]

    async def start() -> WorkflowEnvironment:
        return await WorkflowEnvironment.start_local(
            dev_server_existing_path=binary,
            dev_server_database_filename=database,
            dev_server_extra_args=[*flags, f"--ui-port={console}"],
            namespace="orders",
            search_attributes=[CUSTOMER],
            ui=True,
        )

    async with await start() as env:
        # The namespace and the attribute must exist for the very first call.
        attributes = TypedSearchAttributes([SearchAttributePair(CUSTOMER, "ada")])
        await env.client.start_workflow(Hello.run, "Ada", id="kept", task_queue="q", search_attributes=attributes)
        assert "<html" in fetch(console, "/console")
        assert "default" in fetch(http, "/api/v1/namespaces/default")
        assert "# TYPE" in fetch(metrics, "/metrics")
        status = RPCStatusCode.OK
        try:
            await env.client.start_workflow(Hello.run, "Ada", id="x" * 201, task_queue="q")
        except RPCError as error:
            status = error.status
        assert status == RPCStatusCode.INVALID_ARGUMENT, status
    runner = UnsandboxedWorkflowRunner()
    async with (
        await start() as env,
        Worker(env.client, task_queue="q", workflows=[Hello], activities=[greet], workflow_runner=runner),
    ):
        assert "Ada" in await env.client.get_workflow_handle("kept").result()


def check_reset_and_ignored_flags(binary: str, database: str) -> None:
    """A deleted database starts afresh, with flags before the command and flags that have no effect."""
    Path(database).unlink()
    flags = ["--sqlite-pragma=journal_mode=WAL", "--sqlite-pragma=synchronous=OFF", "--ui-codec-endpoint=/codec"]
    command = [binary, "--log-level", "warn", "--color", "never", "--disable-config-file", "server", "start-dev"]
    command += ["--headless", "-p", str(free_port()), "-f", database, *flags]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as server:
        assert server.stdout is not None
        lines = []
        for line in server.stdout:
            lines.append(line)
            if line.startswith("Server:"):
                break
        server.terminate()
    assert lines[-1].startswith("Server:") and sum("ignoring --" in line for line in lines) == 2, lines


def check_rejections(binary: str, database: str) -> None:
    for flag, reason in [
        ("--ui-ip=0.0.0.0", "set --ip too"),
        ("--dynamic-config-value=frontend.rps=true", "not a number"),
        ("--dynamic-config-value=history.queryTimeout=5s", "double quotes"),
        ("--search-attribute=Customer=Int", "already has a type"),
    ]:
        command = [binary, "server", "start-dev", "-p", str(free_port()), "-f", database, flag]
        result = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
        assert result.returncode != 0 and reason in result.stderr, result


async def check_guide(binary: str, folder: Path) -> None:
    (folder / "meridian").symlink_to(binary)
    os.environ["PATH"] = f"{folder}{os.pathsep}{os.environ['PATH']}"
    example = folder / "example.py"
    example.write_text(GUIDE.read_text().split("```python")[1].split("```")[0])
    await runpy.run_path(str(example))["test_with_meridian"]()


def main() -> None:
    binary = str(Path(sys.argv[1]).resolve())
    with tempfile.TemporaryDirectory() as folder:
        database = f"{folder}/dev.db"
        asyncio.run(check_guide(binary, Path(folder)))
        asyncio.run(asyncio.wait_for(check_flags(binary, database), 120))
        check_rejections(binary, database)
        check_reset_and_ignored_flags(binary, database)
    print("The SDK's test environment runs on Meridian.")


if __name__ == "__main__":
    run_and_exit(main)
