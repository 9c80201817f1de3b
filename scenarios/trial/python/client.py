"""The trial's client on the Python SDK, with its default retries. ../stock_clients.py has the protocol.

Arguments: address, certificate folder, task queue.
"""

import asyncio
import json
import sys
from pathlib import Path

from temporalio.client import Client, TLSConfig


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
            response = {"error": repr(error)}
        print(json.dumps({"number": number, **response}), flush=True)

    async with asyncio.TaskGroup() as calls:
        while line := await asyncio.to_thread(sys.stdin.readline):
            calls.create_task(respond(*line.split()))


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
