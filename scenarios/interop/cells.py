"""A cell: a namespace that begins in one of the two clusters, gets the other one, and moves between them."""

import asyncio
import sys
import time
from dataclasses import dataclass, field
from pathlib import Path

from scenarios.interop import agreement
from scenarios.interop import errands
from scenarios.python import workflows as basic
from scenarios.interop.chores import Chore, Chores, Contested
from scenarios.harness.pair import Pair
from scenarios.interop.clusters import HERE, InteropCluster, Pairing, accepted, has_moved, operated, typed, until
from scenarios.interop.errands import Errands, Target
from scenarios.interop.journey import END_WITHIN, QUEUE, TRAVELLERS, WORKFLOWS, Traveller, Workers, go_on, worker
from scenarios.interop.operations import Shopping, add_endpoint
from temporalio.api.enums.v1 import TaskQueueType
from temporalio.api.workflowservice.v1 import (
    DescribeTaskQueueRequest, GetWorkerVersioningRulesRequest, UpdateTaskQueueConfigRequest, UpdateWorkerVersioningRulesRequest)
from temporalio.client import Client, WorkflowHistory
from temporalio.worker import Replayer, UnsandboxedWorkflowRunner

NAMESPACES = ["from-old", "from-new"]
CLOSED_BEFORE = 4
IDLE = 2
# A task queue with a rate limit and, where it begins in a Temporal Server, a rule for versions of workers.
LIMITED, LIMIT, ACTIVITIES = "limited", 7, TaskQueueType.TASK_QUEUE_TYPE_ACTIVITY
# An errand that stays open, with its child, from before there is a second cluster until the old one is gone.
PARKED = "parked"
# Of journeys, by the search attribute that they set.
EARLIER_RUNS = "Stage > 0 AND ExecutionStatus = 'ContinuedAsNew'"
# Without a query a Temporal Server sends workflows alone.
WITH_ACTIVITIES = "TemporalNamespaceDivision IS NULL OR TemporalNamespaceDivision = '3332429922'"
# Writes of each traveller at each cluster between two moves, and in the partition.
BETWEEN_MOVES, APART = 2, 3


@dataclass
class Cell:
    pairing: Pairing
    first: InteropCluster
    other: InteropCluster
    namespace: str
    differs: list[str] = field(default_factory=list)
    steps: list[dict] = field(default_factory=list)
    travellers: list[Traveller] = field(default_factory=list)
    target: Target = field(default_factory=Target)
    parked: bytes = b""
    chore: Chore = field(default_factory=lambda: Chore("chore-before"))
    runs: int = 0
    began: float = field(default_factory=time.monotonic)

    noted: dict[tuple[str, str], list[str]] = field(default_factory=dict)

    def note(self, what: str, run: agreement.Run, differences) -> None:
        """Remembers differences of a run by their kind."""
        for where, how in differences:
            self.noted.setdefault((what, where), []).append(f"{' '.join(run)}: {how}")

    def say(self, text: str) -> None:
        print(f"{time.monotonic() - self.began:6.1f}  {self.pairing} {self.namespace:<8} {text}", file=sys.stderr, flush=True)


async def play(pairing: Pairing, port: int, folder: Path) -> list[dict]:
    """The two cells of a pair of clusters."""
    async with pairing.clusters(port, folder) as (old, new):
        cells = [Cell(pairing, old, new, NAMESPACES[0]), Cell(pairing, new, old, NAMESPACES[1])]
        try:
            await play_cells(cells, old, new)
        except* Exception as errors:
            # What no step survives ends this pair, and no other.
            for cell in cells:
                cell.differs += [f"the pair was given up: {told(error)}" for error in errors.exceptions]
    return [{
        "pair": str(pairing), "cell": cell.namespace,
        "runs": cell.runs, "writes": sum(len(each.acknowledged) for each in cell.travellers),
        "seconds": round(time.monotonic() - cell.began), "steps": cell.steps, "differs": cell.differs,
    } for cell in cells]


async def play_cells(cells: list[Cell], old: InteropCluster, new: InteropCluster) -> None:
    # A Temporal Server as most run it, before anybody thought of a second cluster.
    await old.start_with(is_global=False)
    await new.start_with(is_global=True)
    async with asyncio.timeout(2 * END_WITHIN), asyncio.TaskGroup() as both:
        for cell in cells:
            both.create_task(before(cell))
    await old.stop()
    await old.start_with(is_global=True)
    await Pair(old, new).connect_clusters(retry=True)
    together = asyncio.Barrier(len(cells))
    async with asyncio.TaskGroup() as both:
        for cell in cells:
            both.create_task(move_about(cell, together))
    await step(cells[0], "the new cluster goes on alone", leave(cells, old, new))


async def before(cell: Cell) -> None:
    """A namespace of one cluster, with runs that are closed, idle, or under way."""
    await accepted(cell.first, "namespace", "register", "--namespace", cell.namespace)
    client = await cell.first.client(cell.namespace)
    await errands.add_stage(client)
    await limit(client, LIMIT)
    if cell.first.is_temporal:
        await client.workflow_service.update_worker_versioning_rules(UpdateWorkerVersioningRulesRequest(
            namespace=cell.namespace, task_queue=LIMITED, conflict_token=(await rules(client)).conflict_token,
            insert_assignment_rule={"rule": {"target_build_id": "blue"}}), retry=True)
    if cell.pairing.has_standalone:
        await until("the search attribute to be known", lambda: cell.chore.start(client))
    async with worker(client):
        for at in range(CLOSED_BEFORE):
            await client.execute_workflow(basic.Hello.run, "before", id=f"closed-{at}", task_queue=QUEUE)
        for at in range(IDLE):
            idle = await client.start_workflow(basic.Basket.run, id=f"idle-{at}", task_queue=QUEUE)
            await idle.signal(basic.Basket.add, "before")
            await idle.query(basic.Basket.content)
        cell.travellers = [Traveller(name, [client]) for name in TRAVELLERS]
        await asyncio.gather(*(each.start() for each in cell.travellers))
        cell.parked = await errands.take(client, PARKED)

        async def has_child() -> bool:
            return (await client.count_workflows("WorkflowType = 'Leg'")).count > 0

        await until("a journey to be under way", has_child, every=0.5)
    cell.say("has runs in one cluster")


async def leave(cells: list[Cell], old: InteropCluster, new: InteropCluster) -> None:
    for cell in cells:
        await has_limit(cell, old, LIMIT)
        described = await typed(new, "namespace", "describe", "--namespace", cell.namespace)
        if described["active_cluster"] != new.name:
            await move(cell, new, "planned")
            await has_moved(await new.client(cell.namespace), await old.client(cell.namespace))
        await has_limit(cell, new, LIMIT)
        await limit(await new.client(cell.namespace), LIMIT + 1)
        await has_limit(cell, old, LIMIT + 1)
        if cell.first.is_temporal and cell.first is old and not (await rules(await old.client(cell.namespace))).assignment_rules:
            cell.differs.append("a change of a task queue's rate limit has taken the rule for its workers away")
        await accepted(new, "namespace", "update", "--namespace", cell.namespace, "--clusters", new.name)
    await accepted(new, "cluster", "remove", "--name", old.name)
    old.kill()
    for cell in cells:
        client = await new.client(cell.namespace)
        async with worker(client):
            await client.execute_workflow(basic.Hello.run, "after", id="after", task_queue=QUEUE)
            await errands.complete(client, PARKED, cell.parked)
        if cell.pairing.has_standalone:
            await cell.chore.take(client)
            await cell.chore.complete(client)


async def limit(client: Client, rate: int) -> None:
    await client.workflow_service.update_task_queue_config(UpdateTaskQueueConfigRequest(
        namespace=client.namespace, task_queue=LIMITED, task_queue_type=ACTIVITIES,
        update_queue_rate_limit={"rate_limit": {"requests_per_second": rate}}), retry=True)


async def rules(client: Client):
    request = GetWorkerVersioningRulesRequest(namespace=client.namespace, task_queue=LIMITED)
    return await client.workflow_service.get_worker_versioning_rules(request, metadata=HERE, retry=True)


async def has_limit(cell: Cell, cluster: InteropCluster, rate: int) -> None:
    client = await cluster.client(cell.namespace)

    async def is_so() -> bool:
        queue = await client.workflow_service.describe_task_queue(DescribeTaskQueueRequest(
            namespace=cell.namespace, task_queue={"name": LIMITED}, task_queue_type=ACTIVITIES, report_config=True), metadata=HERE)
        return queue.config.queue_rate_limit.rate_limit.requests_per_second == rate

    await until(f"a task queue of {cell.namespace} to have the rate limit {rate} in {cluster.name}", is_so)


async def move_about(cell: Cell, together: asyncio.Barrier) -> None:
    """Gives the namespace its second cluster, moves it four times under load, ends everything, and compares."""
    clients = await add_cluster(cell)
    for each in cell.travellers:
        each.clients = clients
    enough = asyncio.Event()
    async with await cell.target.listen(), Workers(cell.first, clients[0]) as here, Workers(cell.other, clients[1]) as there:
        writing = [asyncio.create_task(each.write(enough)) for each in cell.travellers]
        await step(cell, "planned, there", planned(cell, cell.other, *clients))
        await step(cell, "planned, back", planned(cell, cell.first, *reversed(clients)))
        await together.wait()
        await step(cell, "Nexus operations of the other cluster", shop_abroad(cell, clients[0]))
        await together.wait()
        await asyncio.gather(here.drop_cache(), there.drop_cache())
        await step(cell, "forced, there", forced(cell, cell.other, *clients))
        await together.wait()
        await step(cell, "forced back in a partition", split_brain(cell, clients, together))
        await step(cell, "each journey has continued as new", continued(clients[0]))
        enough.set()
        await step(cell, "clients stop", asyncio.gather(*writing))
        await step(cell, "every workflow ends", finish(cell, clients[0]))
        await step(cell, "no open work is without an owner", at_rest(cell, clients))
    await step(cell, "both say the same", agree(cell, clients))
    await step(cell, "both find the same", find(clients))
    await step(cell, "nothing is set aside", nothing_aside(cell))
    # Events do not tell a Temporal Server which callbacks are done.
    if cell.pairing.form == "state":
        cell.differs += [f"the callback of {id} came {times} times" for id, times in cell.target.called.items() if times > 1]


async def planned(cell: Cell, to: InteropCluster, old: Client, new: Client) -> None:
    across = Errands(to.name, cell.target)
    away, shopping = cell.first if to is cell.other else cell.other, Shopping(f"shopper-{to.name}", QUEUE)
    await asyncio.gather(across.begin(old), shopping.begin(old, cell.namespace))
    # Events do not tell a Temporal Server of calls that have failed.
    await shopping.is_under_way(new, attempts=int(not to.is_temporal or away.is_temporal or cell.pairing.form == "state"))
    chores = [Chores(to.name)] if cell.pairing.has_standalone else []
    await asyncio.gather(*(each.begin(old, new) for each in chores))
    await move(cell, to, "planned")
    # A Temporal Server drops a deletion that comes before it has heard that it is active no more.
    await has_moved(new, old)
    counted, *_ = await asyncio.gather(
        across.end(new), shopping.end(new, new, away), shopping.call_standby(cell.namespace, away), go_on(cell.travellers, BETWEEN_MOVES),
        *(each.end(new, old) for each in chores))
    await across.delete(new, old)
    if counted != 1 and cell.pairing.form == "state":
        cell.differs.append(f"a signal that was sent again after the move to {to.name} counts {counted} times")


async def shop_abroad(cell: Cell, client: Client) -> None:
    """Operations whose handlers are in the other cell's namespace, which is active in the other cluster now."""
    [namespace] = set(NAMESPACES) - {cell.namespace}
    shopping = Shopping("shopper-abroad", QUEUE)
    await shopping.begin(client, namespace)
    await shopping.end(client, await cell.other.client(namespace), cell.other)


async def forced(cell: Cell, to: InteropCluster, old: Client, new: Client) -> None:
    await move(cell, to, "forced")
    await has_moved(new, old)
    await go_on(cell.travellers, BETWEEN_MOVES)


async def split_brain(cell: Cell, clients: list[Client], together: asyncio.Barrier) -> None:
    """Both clusters are active for a while, and take writes. The first one wins."""
    links = [cell.first.link, cell.other.link]
    idle = [client.get_workflow_handle("idle-0") for client in clients]
    contested = [Contested(*clients)] if cell.pairing.has_standalone else []
    try:
        await asyncio.gather(*(each.begin() for each in contested))
    finally:
        await together.wait()
    for link in links:
        link.cut()
    for each in cell.travellers:
        each.maybe_twice.add(each.under_way)
    try:
        await move(cell, cell.first, "forced")
        await go_on(cell.travellers, APART)
        for handle in idle:
            await handle.signal(basic.Basket.add, "apart")
        await asyncio.gather(*(each.part() for each in contested))
    finally:
        # The links are the other cell's, too.
        await together.wait()
        for link in links:
            link.heal()

    async def has_both() -> bool:
        return (await idle[0].query(basic.Basket.content)).count("apart") == 2

    await has_moved(*clients, END_WITHIN)
    await until("the signals of both sides", has_both, seconds=END_WITHIN, every=1)
    await asyncio.gather(go_on(cell.travellers, 1), *(each.end() for each in contested))


async def nothing_aside(cell: Cell) -> None:
    for cluster in [cell.first, cell.other]:
        queues = await typed(cluster, "dlq", "list")
        if queues:
            cell.differs.append(f"{cluster.name} has dead letters: {queues}")


async def step(cell: Cell, what: str, work) -> None:
    """Does it, and notes how long it took or why it failed."""
    began = time.monotonic()
    try:
        await asyncio.wait_for(work, 2 * END_WITHIN)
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
    await step(cell, "what was there before goes over", send_before(cell, *clients))
    if cell.pairing.has_standalone:
        await step(cell, "so does a standalone activity", cell.chore.is_alike(clients, "RUNNING"))
    # A Temporal Server neither tells nor hears of endpoints.
    for client in clients:
        await add_endpoint(client, QUEUE)
    return clients


async def send_before(cell: Cell, client: Client, other: Client) -> None:
    if cell.first.is_temporal:
        await sends_changes(client, other)
        await operated(cell.first, "force-replication", {
            "Namespace": cell.namespace, "OverallRps": 100, "GetParentInfoRPS": 100, "ConcurrentActivityCount": 4,
            "EnableVerification": True, "TargetClusterName": cell.other.name, "VerifyIntervalInSeconds": 1, "Query": WITH_ACTIVITIES})
    else:
        await until("Temporal to have everything", lambda: complete(cell), seconds=END_WITHIN, every=1)


async def sends_changes(client: Client, other: Client) -> None:
    """Waits until a Temporal Server sends what is written. Until then it also drops what it is told to send."""
    herald = await client.start_workflow(basic.Basket.run, id="herald", task_queue=QUEUE)

    async def has_arrived():
        await herald.signal(basic.Basket.add, "anybody there?")
        return await other.get_workflow_handle(herald.id).describe(rpc_metadata=HERE)

    await until("the first change to go over", has_arrived, every=0.5)
    await herald.signal(basic.Basket.finish)


async def complete(cell: Cell) -> bool:
    """Whether Meridian says that Temporal has everything of the namespace."""
    status = await typed(cell.first, "replication", "status")
    return any(held["namespace"] == cell.namespace for held in status["namespaces"])


async def move(cell: Cell, to: InteropCluster, how: str) -> None:
    words = ["--namespace", cell.namespace, "--to", to.name]
    away = cell.first if to is cell.other else cell.other
    if how == "forced":
        await typed(to, "namespace", "failover", *words)
    elif not away.is_temporal:
        # It is refused while the target lacks anything.
        await accepted(away, "namespace", "switchover", *words, "--max-pause", "20s")
    else:
        await operated(away, "namespace-handover", {
            "Namespace": cell.namespace, "RemoteCluster": to.name, "AllowedLaggingSeconds": 10, "HandoverTimeoutSeconds": 30})


async def finish(cell: Cell, client: Client) -> None:
    """Ends all workflows, and looks for every acknowledged write."""
    idle = [client.get_workflow_handle(f"idle-{at}") for at in range(IDLE)]
    for each in idle:
        await each.signal(basic.Basket.finish)
    results = await asyncio.gather(
        *(each.finish() for each in cell.travellers),
        *(asyncio.wait_for(each.result(), END_WITHIN) for each in idle),
        return_exceptions=True)
    for each, given in zip(cell.travellers, results):
        if isinstance(given, BaseException):
            last = await agreement.history(client, (each.name, ""))
            cell.differs.append(f"{each.name} does not end: {told(given)}; {agreement.brief(last[-14:])}")
        else:
            cell.differs += [f"{each.name}: {what}" for what in each.lost(given)]
    for at, given in enumerate(results[len(cell.travellers):]):
        if given != ["before", "apart", "apart"][:1 if at else 3]:
            cell.differs.append(f"idle-{at} ends with {given}")


async def listed(cell: Cell, clients: list[Client]) -> list[dict[agreement.Run, str]]:
    """The runs of each cluster, with their status."""
    one, other = [await agreement.runs(client) for client in clients]
    # A Temporal Server does not list a run that had lost its place when it came. It has to have it all the same.
    for own, others, cluster in [(one, other, cell.first), (other, one, cell.other)]:
        if cluster.is_temporal:
            own |= {run: status for run, status in others.items() if run not in own and status.endswith("TERMINATED")}
    return [one, other]


async def at_rest(cell: Cell, clients: list[Client]) -> None:
    """Waits until all has ended that nobody holds open, children of branches that lost too, and each cluster has heard all of it."""
    async def is_so() -> bool:
        one, other = await listed(cell, clients)
        left = {run[0] for runs in [one, other] for run, status in runs.items() if status.endswith("RUNNING")}
        if left != {PARKED, f"{PARKED}-child"}:
            raise RuntimeError(f"open are {sorted(left)}")
        if one != other:
            raise RuntimeError("they list other runs")
        states = [await agreement.states(cluster, cell.namespace, sorted(one)) for cluster in [cell.first, cell.other]]
        return states[0] == states[1]

    await until("both clusters to come to rest", is_so, seconds=END_WITHIN, every=2)


async def agree(cell: Cell, clients: list[Client]) -> None:
    """Compares every run in both clusters."""
    one, other = await listed(cell, clients)
    for run in one | other:
        cell.note("listed", run, [("status", f"{one.get(run)} / {other.get(run)}")] if one.get(run) != other.get(run) else [])
    asked = sorted(one.keys() & other.keys())
    cell.runs = len(asked)
    worked = [run for run in asked if one[run].endswith(("COMPLETED", "CONTINUED_AS_NEW"))]
    in_go, in_python = [run for run in worked if run[0].startswith("go-")], []
    for run in asked:
        histories = [await agreement.history(client, run) for client in clients]
        cell.note("history", run, agreement.differences(*histories))
        cell.note("timers", run, agreement.timers(histories[0]))
        if run in worked and run not in in_go:
            in_python.append(WorkflowHistory.from_json(run[0], {"events": histories[1]}))
        descriptions = [await agreement.description(client, run) for client in clients]
        cell.note("description", run, agreement.differences(*descriptions))
    states = [await agreement.states(cluster, cell.namespace, asked) for cluster in [cell.first, cell.other]]
    for run, *pair in zip(asked, *states):
        cell.note("state", run, agreement.differences(*pair))
    for (what, where), runs in cell.noted.items():
        cell.differs.append(f"{what} {where} in {len(runs)} runs: {runs[0]}")
    await agreement.in_go("replay", cell.other, cell.namespace, in_go)
    await replay(in_python)


async def replay(histories: list[WorkflowHistory]) -> None:
    async def each():
        for history in histories:
            yield history

    await Replayer(workflows=WORKFLOWS, workflow_runner=UnsandboxedWorkflowRunner(), debug_mode=True).replay_workflows(each())


async def continued(client: Client) -> None:
    async def each_has() -> bool:
        return {id for id, _ in await agreement.runs(client, EARLIER_RUNS)} == set(TRAVELLERS)

    await until("earlier runs of all journeys", each_has, seconds=END_WITHIN, every=1)


async def find(clients: list[Client]) -> None:
    found = [sorted(await agreement.runs(client, EARLIER_RUNS)) for client in clients]
    if found[0] != found[1]:
        raise RuntimeError(f"{found[0]} / {found[1]}")


def told(error: BaseException) -> str:
    """An error with its causes: how a workflow failed is in the last one."""
    causes = [error]
    while causes[-1].__cause__ is not None:
        causes.append(causes[-1].__cause__)
    return "; ".join(f"{type(cause).__name__} {cause}" for cause in causes)
