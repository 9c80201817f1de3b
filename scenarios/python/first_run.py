"""Follows the output of `meridian up`, saved in the named file, as a new user would.

Checks each cluster's health, and starts a workflow at the address that is printed for Python. Then it runs the printed
switchover command (with the `meridian` on the PATH), and the same client and worker complete the workflow.
"""

import asyncio
import re
import shlex
import subprocess
import sys
import uuid
from pathlib import Path

from temporalio.api.workflowservice.v1 import DescribeNamespaceRequest
from temporalio.client import Client
from temporalio.worker import Worker

from scenarios.python import workflows
from scenarios.python.program import run_and_exit

QUEUE = "first-run"


def worker(client: Client) -> Worker:
    return Worker(client, task_queue=QUEUE, workflows=workflows.ALL_WORKFLOWS, activities=workflows.ALL_ACTIVITIES)


async def main() -> None:
    printed = Path(sys.argv[1]).read_text(encoding="utf-8")
    rows = re.findall(r"^(\w+) +([\w.:]+:\d+) +(active|standby) +serving", printed, re.M)
    assert [role for _, _, role in rows] == ["active", "standby"], f"expected an active and a standby cluster: {rows}"
    switchover = re.search(r"meridian namespace switchover .*", printed)
    assert switchover, "the output has no switchover command"
    source, target = [await Client.connect(address) for _, address, _ in rows]
    target_name = rows[1][0]
    for client in (source, target):
        assert await client.service_client.check_health(), f"{client.service_client.config.target_host} is not healthy"

    gateway = re.search(r"^Gateway +(\S+)", printed, re.M)
    assert gateway, "the output has no gateway"
    assert f'Client.connect("{gateway[1]}")' in printed, "the line for Python does not have the gateway's address"
    client = await Client.connect(gateway[1])

    workflow_id = f"first-{uuid.uuid4().hex[:8]}"
    async with worker(client):
        basket = await client.start_workflow(workflows.Basket.run, id=workflow_id, task_queue=QUEUE)
        assert await basket.execute_update(workflows.Basket.put, "before") == 1

        print(f"$ {switchover[0]}", flush=True)
        command = [*shlex.split(switchover[0]), "--disable-config-file", "--disable-config-env"]
        await asyncio.to_thread(subprocess.run, command, check=True)
        namespace = await target.workflow_service.describe_namespace(DescribeNamespaceRequest(namespace=target.namespace))
        active = namespace.replication_config.active_cluster_name
        assert active == target_name, f"{active} is active after the switchover"

        await basket.signal(workflows.Basket.add, "after")
        await basket.signal(workflows.Basket.finish)
        result = await basket.result()
    assert result == ["before", "after"], f"the workflow returned {result}"
    print(f"{workflow_id} started on {rows[0][0]} and completed on {target_name} with {result}")


if __name__ == "__main__":
    run_and_exit(lambda: asyncio.run(asyncio.wait_for(main(), 120)))
