"""A cell: a namespace that begins in one of the two clusters, gets the other one, and moves between them."""

import asyncio
import sys
import time
from dataclasses import dataclass, field
from pathlib import Path

import agreement
import workflows as basic
from clusters import MERIDIAN, TEMPORAL, Cluster, accepted, operated, typed, until
from journey import QUEUE, Traveller, worker
from temporalio.api.enums.v1 import IndexedValueType
from temporalio.api.operatorservice.v1 import AddSearchAttributesRequest
from temporalio.client import Client

TRAVELLERS = 3
CLOSED_BEFORE = 4
IDLE = 2
# Seconds of work between two moves, and until a workflow has to end that was told to.
BETWEEN_MOVES, END_WITHIN = 4, 180


@dataclass
class Cell:
    first: Cluster
    other: Cluster
    namespace: str
    differs: list[str] = field(default_factory=list)
    steps: list[dict] = field(default_factory=list)
    travellers: list[Traveller] = field(default_factory=list)
    runs: int = 0
    began: float = field(default_factory=time.monotonic)

    noted: dict[tuple[str, str], list[str]] = field(default_factory=dict)

    def note(self, what: str, run: agreement.Run, differences) -> None:
        """Remembers differences of a run by their kind."""
        for where, how in differences:
            self.noted.setdefault((what, where), []).append(f"{' '.join(run)}: {how}")

    def say(self, text: str) -> None:
        print(f"{time.monotonic() - self.began:6.1f}  {self.namespace:<14} {text}", file=sys.stderr, flush=True)


async def play(pairs: list[tuple[int, int]], port: int, folder: Path) -> list[dict]:
    """The cells of one pair of clusters after the other: all at once are more than two processors do."""
    return [
        cell for theirs, ours in pairs for cell in await pair(theirs, ours, port, folder / f"{theirs}-{ours}")]


async def pair(theirs: int, ours: int, port: int, folder: Path) -> list[dict]:
    temporal, meridian = Cluster(TEMPORAL, theirs, port, folder), Cluster(MERIDIAN, ours, port + 10, folder)
    cells = [Cell(temporal, meridian, f"from-temporal-{ours}"), Cell(meridian, temporal, f"from-meridian-{ours}")]
    try:
        # A Temporal Server as most run it, before anybody thought of a second cluster.
        await asyncio.to_thread(temporal.start, is_global=False)
        await asyncio.to_thread(meridian.start, is_global=True)
        await asyncio.gather(*(before(cell) for cell in cells))
        await asyncio.to_thread(temporal.stop)
        await asyncio.to_thread(temporal.start, is_global=True)
        await connect(temporal, meridian)
        await asyncio.gather(*(move_about(cell) for cell in cells))
        await step(cells[0], "Meridian goes on alone", leave(cells, temporal, meridian))
    finally:
        temporal.stop()
        meridian.stop()
    return [{
        "cell": cell.namespace, "shards": f"{theirs}:{ours}", "first": cell.first.name,
        "runs": cell.runs, "writes": sum(len(each.acknowledged) for each in cell.travellers),
        "seconds": round(time.monotonic() - cell.began), "steps": cell.steps, "differs": cell.differs,
    } for cell in cells]


async def before(cell: Cell) -> None:
    """A namespace of one cluster, with runs that are closed, idle, or under way."""
    await accepted(cell.first, "namespace", "register", "--namespace", cell.namespace)
    client = await cell.first.client(cell.namespace)
    await until(lambda: attribute(client), "the search attribute")
    async with worker(client):
        for at in range(CLOSED_BEFORE):
            await client.execute_workflow(basic.Hello.run, "before", id=f"closed-{at}", task_queue=QUEUE)
        for at in range(IDLE):
            idle = await client.start_workflow(basic.Basket.run, id=f"idle-{at}", task_queue=QUEUE)
            await idle.signal(basic.Basket.add, "before")
            await idle.query(basic.Basket.content)
        cell.travellers = [Traveller(f"journey-{at}", [client]) for at in range(TRAVELLERS)]
        await asyncio.gather(*(each.start() for each in cell.travellers))
        await asyncio.sleep(2)
    cell.say("has runs in one cluster")


async def attribute(client: Client) -> bool:
    await client.operator_service.add_search_attributes(AddSearchAttributesRequest(
        namespace=client.namespace, search_attributes={"Stage": IndexedValueType.INDEXED_VALUE_TYPE_INT}))
    return True


async def connect(temporal: Cluster, meridian: Cluster) -> None:
    """Makes each known to the other."""
    await accepted(temporal, "cluster", "upsert", "--frontend-address", meridian.address)
    await accepted(meridian, "cluster", "upsert", "--frontend-address", temporal.address)


async def leave(cells: list[Cell], temporal: Cluster, meridian: Cluster) -> None:
    """Meridian goes on alone."""
    for cell in cells:
        described = await typed(meridian, "namespace", "describe", "--namespace", cell.namespace)
        if described["active_cluster"] != MERIDIAN:
            await move(cell, meridian, "planned")
        await accepted(meridian, "namespace", "update", "--namespace", cell.namespace, "--clusters", MERIDIAN)
    await accepted(meridian, "cluster", "remove", "--name", TEMPORAL)
    await asyncio.to_thread(temporal.stop)
    for cell in cells:
        client = await meridian.client(cell.namespace)
        async with worker(client):
            await client.execute_workflow(basic.Hello.run, "after", id="after", task_queue=QUEUE)


async def move_about(cell: Cell) -> None:
    """Gives the namespace its second cluster, moves it four times under load, ends everything, and compares."""
    clients = await add_cluster(cell)
    for each in cell.travellers:
        each.clients = clients
    enough = asyncio.Event()
    async with worker(clients[0]), worker(clients[1]):
        writing = [asyncio.create_task(each.write(enough)) for each in cell.travellers]
        for to, how in [(cell.other, "planned"), (cell.first, "planned"), (cell.other, "forced"), (cell.first, "forced")]:
            await asyncio.sleep(BETWEEN_MOVES)
            await step(cell, f"{how} to {to.name}", move(cell, to, how))
        await asyncio.sleep(BETWEEN_MOVES)
        enough.set()
        await step(cell, "clients stop", asyncio.wait_for(asyncio.gather(*writing), 30))
        await step(cell, "every workflow ends", finish(cell, clients[0]))
    await step(cell, "both say the same", agree(cell, clients))


async def step(cell: Cell, what: str, work) -> None:
    """Does it, and notes how long it took or why it failed."""
    began = time.monotonic()
    try:
        await work
        result = "done"
    except Exception as error:
        result = told(error)
        cell.differs.append(f"{what}: {result}")
    seconds = round(time.monotonic() - began, 1)
    cell.steps.append({"step": what, "seconds": seconds, "result": result})
    cell.say(f"{what}: {result} ({seconds} s)")


async def add_cluster(cell: Cell) -> list[Client]:
    """The namespace in both clusters, with all that was there before."""
    both = f"{cell.first.name},{cell.other.name}"
    await accepted(cell.first, "namespace", "update", "--namespace", cell.namespace, "--clusters", both)
    clients = [await cluster.client(cell.namespace) for cluster in [cell.first, cell.other]]
    await step(cell, "what was there before goes over", send_before(cell))
    return clients


async def send_before(cell: Cell) -> None:
    if cell.first.name == TEMPORAL:
        # Its history service looks at namespaces every two seconds, and tells nobody. Until then it drops what it is to send.
        await asyncio.sleep(5)
        await operated(cell.first, "force-replication", {
            "Namespace": cell.namespace, "OverallRps": 100, "GetParentInfoRPS": 100, "ConcurrentActivityCount": 4,
            "EnableVerification": True, "TargetClusterName": cell.other.name, "VerifyIntervalInSeconds": 1})
    else:
        await until(lambda: complete(cell), "Temporal to have everything", 180)


async def complete(cell: Cell) -> bool:
    """Whether Meridian says that Temporal has everything of the namespace."""
    status = await typed(cell.first, "replication", "status")
    return any(held["namespace"] == cell.namespace for held in status["namespaces"])


async def move(cell: Cell, to: Cluster, how: str) -> None:
    words = ["--namespace", cell.namespace, "--to", to.name]
    if how == "forced":
        await typed(to, "namespace", "failover", *words)
    elif to.name == TEMPORAL:
        away = cell.first if to is cell.other else cell.other
        # It is refused while the target lacks anything.
        await accepted(away, "namespace", "switchover", *words, "--max-pause", "20s")
    else:
        away = cell.first if to is cell.other else cell.other
        await operated(away, "namespace-handover", {
            "Namespace": cell.namespace, "RemoteCluster": to.name, "AllowedLaggingSeconds": 10, "HandoverTimeoutSeconds": 10})


async def finish(cell: Cell, client: Client) -> None:
    """Ends all workflows, and looks for every acknowledged write."""
    idle = [client.get_workflow_handle(f"idle-{at}") for at in range(IDLE)]
    for each in idle:
        await each.signal(basic.Basket.finish)
    results = await asyncio.gather(
        *(asyncio.wait_for(each.finish(), END_WITHIN) for each in cell.travellers),
        *(asyncio.wait_for(each.result(), END_WITHIN) for each in idle),
        return_exceptions=True)
    for each, given in zip(cell.travellers, results):
        if isinstance(given, BaseException):
            last = await agreement.history(client, (each.name, ""))
            cell.differs.append(f"{each.name} does not end: {told(given)}; {agreement.brief(last[-14:])}")
        else:
            cell.differs += [f"{each.name}: {what}" for what in each.lost(given)]
    for at, given in enumerate(results[len(cell.travellers):]):
        if given != ["before"]:
            cell.differs.append(f"idle-{at} ends with {given}")


async def agree(cell: Cell, clients: list[Client]) -> None:
    """Compares every run in both clusters."""
    async def settled():
        one, other = [await agreement.runs(client) for client in clients]
        return one if one == other else None

    try:
        runs = await until(settled, "both to list the same runs", 30)
    except TimeoutError:
        one, other = [await agreement.runs(client) for client in clients]
        for run in {**one, **other}:
            cell.note("listed", run, [("status", f"{one.get(run)} / {other.get(run)}")] if one.get(run) != other.get(run) else [])
        runs = {run: status for run, status in one.items() if run in other}
    cell.runs = len(runs)
    asked = sorted(runs)
    for run in asked:
        histories = [await agreement.history(client, run) for client in clients]
        cell.note("history", run, agreement.differences(*histories))
        cell.note("timers", run, agreement.timers(histories[0]))
        descriptions = [await agreement.description(client, run) for client in clients]
        cell.note("description", run, agreement.differences(*descriptions))
    states = [await agreement.states(cluster, cell.namespace, asked) for cluster in [cell.first, cell.other]]
    for run, *pair in zip(asked, *states):
        cell.note("state", run, agreement.differences(*pair))
    for (what, where), runs in cell.noted.items():
        cell.differs.append(f"{what} {where} in {len(runs)} runs: {runs[0]}")


def told(error: BaseException) -> str:
    """An error with its causes: how a workflow failed is in the last one."""
    causes = [error]
    while causes[-1].__cause__ is not None:
        causes.append(causes[-1].__cause__)
    return "; ".join(f"{type(cause).__name__} {cause}" for cause in causes)
