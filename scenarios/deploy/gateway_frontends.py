"""A gateway spreads its calls over the three frontends of one name, and the death of one fails no call."""

import asyncio
import itertools
import re
from pathlib import Path

import yaml
from temporalio.api.common.v1 import WorkflowExecution, WorkflowType
from temporalio.api.taskqueue.v1 import TaskQueue
from temporalio.api.workflowservice.v1 import (
    StartWorkflowExecutionRequest,
    TerminateWorkflowExecutionRequest,
)
from temporalio.client import Client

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

NAME = "frontends.example.com"
FRONTENDS = ["127.0.0.1", "127.0.0.2", "127.0.0.3"]
GATEWAY = "127.0.0.1:7240"
GATEWAY_METRICS = "127.0.0.1:7242"
CLIENTS = 8
WORKFLOWS_PER_CLIENT = 40


def start_cluster(box: Sandbox) -> None:
    box.stack.enter_context(postgres_server(box.folder, 5432)).create("meridian")
    config = yaml.safe_load((ROOT / "docs/samples/several-processes.yaml").read_text())
    meridian(f"schema setup --config {box.write('rest.yaml', config)}")
    box.start("rest", MERIDIAN, "server", "--config", "rest.yaml", "--services", "history,matching,worker", env={"METRICS_PORT": "9091"})
    for ip in FRONTENDS:
        config["global"] = {"membership": {"broadcastAddress": ip}, "metrics": {"prometheus": {"listenAddress": f"{ip}:9090"}}}
        config["services"]["frontend"]["rpc"]["bindOnIP"] = ip
        box.start(ip, MERIDIAN, "server", "--config", box.write(f"{ip}.yaml", config), "--services", "frontend")
    wait_for("the cluster", lambda: all(get(f"http://{ip}:9090/health/ready") for ip in FRONTENDS))
    meridian("namespace register -n default")


async def start_and_terminate(prefix: str) -> None:
    """The raw calls of the SDK do not retry, and a termination has no request id."""
    service = (await Client.connect(GATEWAY)).workflow_service
    for number in range(WORKFLOWS_PER_CLIENT):
        workflow_id = f"{prefix}-{number}"
        start = StartWorkflowExecutionRequest(
            namespace="default", workflow_id=workflow_id, workflow_type=WorkflowType(name="Idle"), task_queue=TaskQueue(name="idle")
        )
        await service.start_workflow_execution(start)
        execution = WorkflowExecution(workflow_id=workflow_id)
        await service.terminate_workflow_execution(TerminateWorkflowExecutionRequest(namespace="default", workflow_execution=execution))


def writes_of(ip: str) -> int:
    pattern = r'^service_requests{.*"(?:Start|Terminate)WorkflowExecution".*} (\d+)$'
    return sum(map(int, re.findall(pattern, get(f"http://{ip}:9090/metrics"), re.MULTILINE)))


async def main() -> None:
    with sandbox() as box:
        hosts = "127.0.0.1 localhost\n" + "".join(f"{ip} {NAME}\n" for ip in FRONTENDS)
        box.mount(box.write("hosts", hosts), Path("/etc/hosts"))
        start_cluster(box)
        box.start("gateway", MERIDIAN, "gateway", "--cluster", NAME, "--metrics-listen", GATEWAY_METRICS)
        wait_for("the gateway has three frontends", lambda: get(f"http://{GATEWAY_METRICS}/health/ready").count(": up") == len(FRONTENDS))
        ids = map(str, itertools.count())

        await asyncio.gather(*(start_and_terminate(next(ids)) for _ in range(CLIENTS)))
        writes = [writes_of(ip) for ip in FRONTENDS]
        print(f"the frontends served {writes} calls")
        assert all(0.25 <= count / sum(writes) <= 0.42 for count in writes), writes

        load = asyncio.gather(*(start_and_terminate(next(ids)) for _ in range(CLIENTS)))
        while await asyncio.to_thread(writes_of, FRONTENDS[0]) < writes[0] + 20:
            assert not load.done(), load.exception()
        box.processes[FRONTENDS[0]].kill()
        await load
        print("ok: no call failed when a frontend was killed")


if __name__ == "__main__":
    run_and_exit(lambda: asyncio.run(main()))
