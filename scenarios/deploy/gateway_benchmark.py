"""Measures what a gateway adds: latency to a call, CPU to a workflow, and memory to a long poll.

The cluster has one process for each service, on PostgreSQL. See docs/reference/performance.md.
"""

import asyncio
import json
import os
import re
import statistics
import time
from pathlib import Path

import yaml
from temporalio.api.taskqueue.v1 import TaskQueue
from temporalio.api.workflowservice.v1 import (
    DescribeTaskQueueRequest,
    PollActivityTaskQueueRequest,
)
from temporalio.client import Client
from temporalio.service import WorkflowService

from scenarios.deploy.sandbox import (
    MERIDIAN,
    ROOT,
    Sandbox,
    get,
    meridian,
    sandbox,
    wait_for,
)
from scenarios.harness.postgres import postgres_server
from scenarios.python.program import run_and_exit

FRONTEND = "127.0.0.1:7233"
GATEWAY = "127.0.0.1:7240"
GATEWAY_METRICS = "127.0.0.1:7242"
CALLS = 5_000
LOAD_SECONDS = 15
WORKERS = 100
POLLS = 10_000


def start_cluster(box: Sandbox) -> int:
    """Returns the frontend's process id."""
    box.stack.enter_context(postgres_server(box.folder, 5432)).create("meridian")
    limits = ["frontend.rps", "frontend.namespaceRPS", "frontend.namespaceCount", "history.rps", "matching.rps"]
    settings = box.write("settings.yaml", {key: [{"value": 1_000_000}] for key in limits})
    sample = yaml.safe_load((ROOT / "docs/samples/several-processes.yaml").read_text())
    config = box.write("cluster.yaml", sample | {"dynamicConfigClient": {"filepath": str(settings)}})
    meridian(f"schema setup --config {config}")
    servers = [
        box.start(service, MERIDIAN, "server", "--config", config, "--services", service, env={"METRICS_PORT": str(port)})
        for port, service in enumerate(["frontend", "history", "matching", "worker"], 9090)
    ]
    wait_for("the cluster", lambda: get("http://127.0.0.1:9090/health/ready"))
    meridian("namespace register -n default")
    return servers[0].pid


async def connect(address: str) -> WorkflowService:
    return (await Client.connect(address)).workflow_service


async def measure_latency() -> dict[str, float]:
    """Alternates between both routes, so that noise affects them equally."""
    request = DescribeTaskQueueRequest(namespace="default", task_queue=TaskQueue(name="idle"))
    clients = {"direct": await connect(FRONTEND), "gateway": await connect(GATEWAY)}
    seconds: dict[str, list[float]] = {route: [] for route in clients}
    for _ in range(CALLS):
        for route, client in clients.items():
            began = time.perf_counter()
            await client.describe_task_queue(request)
            seconds[route].append(time.perf_counter() - began)
    return {f"{route}_p50_ms": 1_000 * statistics.median(times) for route, times in seconds.items()}


def cpu_seconds(pid: int) -> float:
    user, system = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[11:13]
    return (int(user) + int(system)) / os.sysconf("SC_CLK_TCK")


def measure_cpu(processes: dict[str, int]) -> dict[str, float]:
    before = {name: cpu_seconds(pid) for name, pid in processes.items()}
    print(meridian(f"bench --address {GATEWAY} -w w2 --warmup 1s --duration {LOAD_SECONDS}s"))
    starts = re.findall(r'^service_requests{.*"StartWorkflowExecution".*} (\d+)$', get("http://127.0.0.1:9090/metrics"), re.MULTILINE)
    workflows = sum(map(int, starts))
    return {f"{name}_cpu_ms_per_workflow": 1_000 * (cpu_seconds(pid) - before[name]) / workflows for name, pid in processes.items()}


async def measure_memory(gateway: int) -> dict[str, float]:
    workers = [await connect(GATEWAY) for _ in range(WORKERS)]
    polls = []
    for number, worker in enumerate(workers):
        request = PollActivityTaskQueueRequest(namespace="default", task_queue=TaskQueue(name=f"queue-{number}"), identity=f"worker-{number}")
        polls += [asyncio.create_task(worker.poll_activity_task_queue(request)) for _ in range(POLLS // WORKERS)]
    await asyncio.to_thread(wait_for, f"{POLLS} polls are open", lambda: f"meridian_gateway_open_calls {POLLS}\n" in get(f"http://{GATEWAY_METRICS}/metrics"))
    # The last polls may not have reached the frontend yet.
    await asyncio.sleep(3)
    assert not any(poll.done() for poll in polls), "a poll has ended early"
    [kibibytes] = re.findall(r"VmRSS:\s+(\d+)", Path(f"/proc/{gateway}/status").read_text())
    return {"gateway_resident_mb": int(kibibytes) * 1_024 / 1e6}


async def main() -> None:
    with sandbox() as box:
        frontend = start_cluster(box)
        gateway = box.start("gateway", MERIDIAN, "gateway", "--cluster", FRONTEND, "--metrics-listen", GATEWAY_METRICS).pid
        wait_for("the gateway", lambda: get(f"http://{GATEWAY_METRICS}/health/ready"))
        figures = measure_cpu({"frontend": frontend, "gateway": gateway}) | await measure_latency() | await measure_memory(gateway)
        print(json.dumps({name: round(value, 3) for name, value in figures.items()}, indent=2))


if __name__ == "__main__":
    run_and_exit(lambda: asyncio.run(main()))
