"""A worker and a client that run until SIGTERM, and record the outcome of each call.

Usage: application.py run|verify RECORD ADDRESS [FOLDER], where FOLDER has the client's certificate.
The variable API_KEY may have a token.
"""

import asyncio
import itertools
import os
import signal
import sys
import uuid
from collections import Counter
from collections.abc import Awaitable
from datetime import timedelta
from pathlib import Path

from temporalio import activity, workflow
from temporalio.client import Client
from temporalio.service import RPCError, TLSConfig
from temporalio.worker import UnsandboxedWorkflowRunner, Worker

QUEUE = "orders"
# These workflows stay open from the first start to the last verification.
ACCOUNTS = [f"account-{number}" for number in range(4)]


@activity.defn
async def ship(order: str) -> str:
    return f"{order} shipped"


@workflow.defn
class Order:
    @workflow.run
    async def run(self, order: str) -> str:
        await workflow.sleep(1)
        return await workflow.execute_activity(ship, order, start_to_close_timeout=timedelta(seconds=5))


@workflow.defn
class Account:
    def __init__(self) -> None:
        self.received: list[str] = []

    @workflow.run
    async def run(self) -> None:
        await workflow.wait_condition(lambda: False)

    @workflow.signal
    def pay(self, payment: str) -> None:
        self.received.append(payment)

    @workflow.query
    def payments(self) -> list[str]:
        return self.received


def entries(record: Path, kind: str) -> list[str]:
    """Returns the acknowledged calls of the kind `order` or `payment`, or with `failed` the errors."""
    return [line.removeprefix(f"{kind} ") for line in record.read_text().splitlines() if line.startswith(f"{kind} ")]


async def note(record: Path, entry: str, call: Awaitable[object]) -> None:
    try:
        await call
    except RPCError as error:
        entry = f"failed {entry}: {error!r}"
    with record.open("a") as lines:
        lines.write(f"{entry}\n")


async def run(client: Client, record: Path) -> None:
    stopped = asyncio.Event()
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, stopped.set)
    if not entries(record, "payment"):
        for account in ACCOUNTS:
            await client.start_workflow(Account.run, id=account, task_queue=QUEUE)
    async with Worker(client, task_queue=QUEUE, workflows=[Order, Account], activities=[ship], workflow_runner=UnsandboxedWorkflowRunner()):
        for account in itertools.takewhile(lambda _: not stopped.is_set(), itertools.cycle(ACCOUNTS)):
            name = uuid.uuid4().hex
            await note(record, f"order {name}", client.start_workflow(Order.run, name, id=name, task_queue=QUEUE))
            await note(record, f"payment {name}", client.get_workflow_handle(account).signal("pay", name))
            await asyncio.sleep(1)


async def verify(client: Client, record: Path) -> None:
    """Requires that each acknowledged order completes, and that each acknowledged payment has arrived once."""
    orders = entries(record, "order")
    payments = entries(record, "payment")
    for order in orders:
        assert await client.get_workflow_handle(order).result() == f"{order} shipped", order
    received = Counter([payment for account in ACCOUNTS for payment in await client.get_workflow_handle(account).query("payments")])
    wrong = {payment: received[payment] for payment in payments if received[payment] != 1}
    assert orders and payments and not wrong, f"of {len(payments)} payments, these did not arrive once: {wrong}"
    print(f"{len(orders)} orders and {len(payments)} payments are complete; {len(entries(record, 'failed'))} calls have failed")


def credentials(folder: Path) -> TLSConfig:
    ca, certificate, key = ((folder / name).read_bytes() for name in ("ca.pem", "client.pem", "client.key"))
    return TLSConfig(server_root_ca_cert=ca, client_cert=certificate, client_private_key=key)


async def main(job: str, record: str, address: str, folder: str | None = None) -> None:
    client = await Client.connect(address, namespace="orders", tls=credentials(Path(folder)) if folder else False, api_key=os.environ.get("API_KEY"))
    await {"run": run, "verify": verify}[job](client, Path(record))
    # The SDK's threads can crash the interpreter while it shuts down.
    sys.stdout.flush()
    os._exit(0)


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
