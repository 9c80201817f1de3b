"""The trial's client on the Python SDK, with its default retries. ../stock_clients.py has the protocol.

Arguments: address, certificate folder, task queue.
"""

import asyncio
import base64
import json
import re
import sys
from datetime import timedelta
from pathlib import Path

from google.protobuf import json_format
from temporalio.api.operatorservice import v1 as operator_messages
from temporalio.api.workflowservice import v1 as workflow_messages
from temporalio.client import Client, TLSConfig
from temporalio.service import RPCError


async def call_rpc(client: Client, rpc: str, fields: bytes) -> object:
    is_operator = hasattr(operator_messages, f"{rpc}Request")
    request = getattr(operator_messages if is_operator else workflow_messages, f"{rpc}Request")()
    if hasattr(request, "namespace"):
        request.namespace = client.namespace
    json_format.Parse(fields, request)
    service = client.operator_service if is_operator else client.workflow_service
    method = getattr(service, re.sub(r"(?<=.)([A-Z])", r"_\1", rpc).lower())
    is_long_poll = rpc.startswith("Poll") or rpc in ("GetWorkflowExecutionHistory", "ExecuteMultiOperation")
    timeout = timedelta(seconds=70 if is_long_poll else 10)
    try:
        response = await method(request, timeout=timeout)
    except RPCError as error:
        # The SDK's HTTP/2 client drops a request that it has not sent when the server asks it to
        # reconnect. The SDK sends its own calls again, but not raw ones.
        if error.message != "operation was canceled":
            raise
        response = await method(request, timeout=timeout)
    return json_format.MessageToDict(response)


async def call(client: Client, task_queue: str, method: str, workflow_id: str, argument: str) -> object:
    handle = client.get_workflow_handle(workflow_id)
    match method:
        case "start":
            await client.start_workflow("Account", [argument], id=workflow_id, task_queue=task_queue)
        case "signal":
            await handle.signal("submit", argument)
        case "update":
            return await handle.execute_update("record", argument)
        case "query":
            return await handle.query("state")
        case "result":
            return await handle.result()
        case "rpc":
            return await call_rpc(client, workflow_id, base64.b64decode(argument))
        case _:
            raise ValueError(f"unknown method {method}")
    return None


async def main(address: str, certificates: str, task_queue: str) -> None:
    ca, certificate, key = (Path(certificates, name).read_bytes() for name in ("ca.pem", "operator.pem", "operator.key"))
    tls = TLSConfig(server_root_ca_cert=ca, client_cert=certificate, client_private_key=key)
    connection = (await Client.connect(address, tls=tls)).service_client

    async def respond(number: str, namespace: str, method: str, workflow_id: str, argument: str) -> None:
        try:
            response = {"value": await call(Client(connection, namespace=namespace), task_queue, method, workflow_id, argument)}
        except Exception as error:  # noqa: BLE001 - the trial counts every error
            response = {"error": repr(error), "code": error.status.name if isinstance(error, RPCError) else None}
        print(json.dumps({"number": number, **response}), flush=True)

    async with asyncio.TaskGroup() as calls:
        while line := await asyncio.to_thread(sys.stdin.readline):
            calls.create_task(respond(*line.split()))


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
