"""Creates, reads and deletes runs through the public API of either server."""

import contextlib

from temporalio.api.common.v1 import WorkflowExecution
from temporalio.api.workflowservice import v1 as api
from temporalio.client import Client
from temporalio.service import RPCError, RPCStatusCode

from scenarios.harness.process import succeed
from scenarios.harness.wait import until


async def temporal(cluster, namespace, *arguments):
    return await succeed("temporal", *arguments, "--address", cluster.address, "--namespace", namespace)


async def register(cluster, namespace, uri, *options):
    for kind in ("history", "visibility"):
        options += (f"--{kind}-archival-state", "enabled", f"--{kind}-uri", uri)
    await temporal(cluster, namespace, "operator", "namespace", "create", "--retention", "24h", *options)


async def connect(cluster, namespace):
    """Waits until the server knows the namespace."""
    clients = []

    async def knows_namespace():
        with contextlib.suppress(RPCError, RuntimeError):
            clients.append(await Client.connect(cluster.address, namespace=namespace))
            return await clients[-1].count_workflows()

    await until(f"{cluster.address} knows {namespace}", knows_namespace)
    return clients[-1]


async def start(client, workflow_id, megabytes=0, kind="Order", **options):
    handle = await client.start_workflow(kind, "input", id=workflow_id, task_queue="orders", memo={"note": "é"}, **options)
    for _ in range(2 * megabytes):
        await handle.signal("data", b"x" * 500_000)
    return WorkflowExecution(workflow_id=workflow_id, run_id=handle.result_run_id)


async def close(client, run, reason="done"):
    """Returns the final history."""
    await client.get_workflow_handle(run.workflow_id).terminate(reason=reason)
    return await history(client, run, skip_archival=True)


async def pages(call, request):
    while True:
        response = await call(request, retry=True)
        yield response
        request.next_page_token = response.next_page_token
        if not request.next_page_token:
            return


async def history(client, run, **options):
    request = api.GetWorkflowExecutionHistoryRequest(namespace=client.namespace, execution=run, **{"maximum_page_size": 5} | options)
    return [event async for page in pages(client.workflow_service.get_workflow_execution_history, request) for event in page.history.events]


async def listed(client, query="", size=100):
    request = api.ListArchivedWorkflowExecutionsRequest(namespace=client.namespace, query=query, page_size=size)
    return [row async for page in pages(client.workflow_service.list_archived_workflow_executions, request) for row in page.executions]


async def until_listed(client, count):
    async def check():
        return len(await listed(client)) == count

    await until(f"{count} runs of {client.namespace} are archived", check)


async def is_gone(client, run):
    """Whether the run is missing from the database."""
    try:
        await history(client, run, skip_archival=True, history_event_filter_type="HISTORY_EVENT_FILTER_TYPE_CLOSE_EVENT")
    except RPCError as error:
        return error.status == RPCStatusCode.NOT_FOUND
    return False


async def delete(client, run):
    request = api.DeleteWorkflowExecutionRequest(namespace=client.namespace, workflow_execution=run)
    await client.workflow_service.delete_workflow_execution(request, retry=True)
    await until("the run is deleted", lambda: is_gone(client, run))


async def refused(call, cause):
    try:
        await call
    except (RPCError, RuntimeError) as error:
        assert cause in str(error), error
    else:
        raise AssertionError(f"expected an error with {cause!r}")
