"""Temporal's Web UI lists runs from OpenSearch, and opens a run that exists only in the archive."""

import argparse
import asyncio
import contextlib
import json
import signal
import sys
import tempfile
import urllib.request
from pathlib import Path
from typing import Any
from urllib.parse import quote

from temporalio.api.common.v1 import WorkflowExecution
from temporalio.api.workflowservice import v1 as api
from temporalio.client import Client
from temporalio.service import RPCError, RPCStatusCode

from scenarios.harness.cluster import Cluster
from scenarios.python.program import run_and_exit
from scenarios.visibility import engine
from scenarios.webui import webui
from scenarios.webui.browser import Browser
from scenarios.webui.work import until


def configuration(folder: Path, search: str) -> dict[str, Any]:
    archive = {"state": "enabled", "enableRead": True, "provider": {"filestore": {}}}
    default = {"state": "enabled", "URI": f"file://{folder}/archive"}
    index = {"elasticsearch": {"url": {"host": search}, "indices": {"visibility": "webui"}}}
    return {
        "persistence": {"visibilityStore": "search", "datastores": {"search": index}},
        "clusterMetadata": None,
        "dcRedirectionPolicy": None,
        "archival": {"history": archive, "visibility": archive},
        "namespaceDefaults": {"archival": {"history": default, "visibility": default}},
    }


async def start_cluster(cluster: Cluster) -> None:
    await cluster.schema("setup")
    await cluster.start()
    await cluster.cli("namespace register --namespace default")


async def create_runs(address: str) -> None:
    """Leaves `order-1` and `refund-1` running, and `order-0` only in the archive."""
    client = await Client.connect(address)
    service = client.workflow_service
    closed = await client.start_workflow("Order", "a lamp", id="order-0", task_queue="orders")
    await closed.terminate(reason="out of stock")
    await client.start_workflow("Order", id="order-1", task_queue="orders")
    await client.start_workflow("Refund", id="refund-1", task_queue="orders")
    run = WorkflowExecution(workflow_id=closed.id, run_id=(await closed.describe()).run_id)

    async def is_archived() -> bool:
        request = api.ListArchivedWorkflowExecutionsRequest(namespace="default")
        return bool((await service.list_archived_workflow_executions(request)).executions)

    async def is_deleted() -> bool:
        request = api.GetWorkflowExecutionHistoryRequest(namespace="default", execution=run, skip_archival=True)
        try:
            await service.get_workflow_execution_history(request)
        except RPCError as error:
            listed = sorted([row.id async for row in client.list_workflows()])
            return error.status == RPCStatusCode.NOT_FOUND and listed == ["order-1", "refund-1"]
        return False

    await until("order-0 is archived", is_archived, seconds=60)
    await service.delete_workflow_execution(api.DeleteWorkflowExecutionRequest(namespace="default", workflow_execution=run))
    await until("order-0 is deleted", is_deleted, seconds=60)


def check_pages(ui: webui.Pages, search: str) -> None:
    ui.load(ui.workflows)
    ui.check("search-list", "2 Workflows", "order-1", "refund-1")
    ui.follow(ui.workflows + "?query=" + quote('WorkflowType="Refund"'))
    ui.check("search-filter", "1 Workflow", "refund-1")
    assert "order-1" not in ui.browser.text()

    # The row disappears with its document, so the list comes from the index.
    query = json.dumps({"query": {"term": {"keyword.WorkflowId": "refund-1"}}}).encode()
    url = f"http://{search}/meridian_webui/_delete_by_query?refresh=true"
    urllib.request.urlopen(urllib.request.Request(url, query, {"content-type": "application/json"})).close()
    ui.follow(ui.workflows + "?query=" + quote('ExecutionStatus="Running"'))
    ui.check("search-without-document", "order-1", "1 Workflow")
    assert "refund-1" not in ui.browser.text()

    ui.follow(f"{ui.namespace}/archival")
    ui.check("archive-list", "order-0", "Terminated")
    ui.browser.click("table a", "order-0")
    ui.browser.click("tr[data-testid=event-summary-row]", "Workflow Execution Terminated")
    ui.check("archive-run", "order-0", "Workflow Execution Terminated", "out of stock")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("installation", type=Path, help="the folder with bin/opensearch")
    parser.add_argument("--out", type=Path, required=True, help="the folder for logs and screenshots")
    parser.add_argument("--port", type=int, default=18500, help="the first of 100 ports")
    parser.add_argument("--ui", help="the Web UI's server, if it is built already")
    parser.set_defaults(address=None)
    args = parser.parse_args()
    meridian, chromium, driver = webui.programs(args)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    args.out.mkdir(parents=True, exist_ok=True)
    with contextlib.ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        search = stack.enter_context(engine.running(args.installation.resolve(), args.port + 50)).address
        cluster = Cluster("west", Path(meridian), folder, args.port)
        cluster.configure(configuration(folder, search))
        cluster.hosts[0].log = args.out / "search-server.log"
        stack.callback(cluster.kill)
        asyncio.run(start_cluster(cluster))
        asyncio.run(create_runs(cluster.address))
        base = webui.start_ui(stack, args.ui or webui.built(folder), cluster.address, args.out / "search-ui.log")
        browser = stack.enter_context(contextlib.closing(Browser(base, args.out, chromium, driver)))
        check_pages(webui.Pages(browser, None, None), search)
    print("search and archive passed")


if __name__ == "__main__":
    run_and_exit(main)
