"""The SDK client of the namespace that most suites use."""

from temporalio.client import Client
from temporalio.service import RPCError

from scenarios.harness.wait import until

NAMESPACE = "orders"


async def connect(address: str) -> Client:
    """Connects to a frontend, and waits until it serves the namespace."""
    client = await Client.connect(address, namespace=NAMESPACE)
    await until(f"{address} serves the namespace", client.count_workflows, retry_on=(RPCError,))
    return client
