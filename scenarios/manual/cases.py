"""One scenario for each page: it creates the situation, runs the page's sections, and checks the outcome.

Between sections, a scenario does only what the page's prose asks of the reader, such as starting a cluster.
"""

import contextlib
import itertools
import random
import shutil
import sqlite3
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime
from http import HTTPStatus
from pathlib import Path

from scenarios.manual import processes
from scenarios.manual.page import Page
from scenarios.manual.pair import GeneratedPair, Site
from scenarios.manual.processes import TIMEOUT, require, wait_for

ROOT = Path(__file__).resolve().parents[2]
# Without the background resync, only the commands of the page can repair the standby.
NO_RESYNC = {"worker.resyncRunsPerSecond": 0}


def tutorial(page: Page, west: Site, east: Site) -> None:
    page.run("Start two clusters")
    east.require_active("west")
    page.run("Run a workflow")
    west.require_replicated(runs=1)
    require("order-1 shipped" in page.run("Switch over"), "order-1 has no result")
    west.require_active("east")
    page.run("Kill the active cluster")
    wait_for("east is dead", lambda: not processes.is_listening(east.port))
    require("order-2 shipped" in page.run("Force a failover"), "order-2 has no result")
    page.run("Rejoin")
    east.require_active("west")
    require(east.namespace()["failover_version"] == 101, "the failover version is not 101")
    west.require_replicated(runs=2)
    require("order-3 shipped" in page.run("Fail over automatically"), "order-3 has no result")
    east.require_active("east")
    page.run("Clean up")
    processes.require_free([west.port, east.port])


def switchover(page: Page, pair: GeneratedPair) -> None:
    west, east = pair.west, pair.east
    pair.up(automatic=True)
    pair.worker(east)
    west.start_order("open")
    west.wait_until_replicated()
    page.run("Check")
    west.require_active("west")
    page.run("Switch")
    page.run("Verify")
    west.require_active("east")
    east.require_active("east")
    west.pay("open")
    east.wait_until_completed("open")
    east.cli("namespace", "switchover", "--to", "east", exit_code=1)
    page.run("Evacuate a cluster")
    west.require_active("west")
    east.require_active("west")
    page.run("Move in waves")
    west.require_active("west")
    moved = [plan["moved"] for plan in east.cli("plan", "list")]
    require(moved == [1, 1, 1], f"the evacuation, the plan and its undo moved {moved} namespaces")


def forced_failover(page: Page, pair: GeneratedPair) -> None:
    west, east = pair.west, pair.east
    pair.up()
    west.start_order("replicated")
    west.wait_until_replicated()
    bounded = ("namespace", "failover", "--to", "east", "--dry-run", "--accept-loss-window", "1h")
    wait_for("east has a watermark", lambda: east.command(*bounded).returncode == 0)
    west.cli("namespace", "register", "--namespace", "billing", "--clusters", "west,east")
    wait_for("billing has a watermark", lambda: east.command(*bounded, "--namespace", "billing").returncode == 0)
    pair.kill(east)
    west.start_order("unreplicated")
    pair.kill(west)
    pair.restart(east)

    page.run("1. Check")
    east.require_active("west")
    failover = ("namespace", "failover", "--to", "east")
    west.cli(*failover, exit_code=4)
    east.cli(*failover, "--accept-loss", "0", exit_code=3)
    page.run("2. Fail over")
    page.run("4. Confirm")
    east.require_active("east")
    east.cli(*failover, exit_code=1)
    pair.worker(east)
    east.pay("replicated")
    east.wait_until_completed("replicated")
    require(not east.has_order("unreplicated"), "east has a workflow that was never replicated")

    page.run("Fail over every namespace")
    steps = east.cli("plan", "status", "west-down")["steps"]
    require([(s["namespace"], s["forced"]) for s in steps] == [("billing", True)], f"the plan's steps are {steps}")
    east.cli("namespace", "update", "--namespace", "billing", "--clusters", "east")

    page.run("If west never returns")
    require(east.namespace()["clusters"] == ["east"], "west is still in the namespace")
    require([c["name"] for c in east.cli("cluster", "list")] == ["east"], "west is still a known cluster")
    east.start_order("afterwards")
    east.pay("afterwards")
    east.wait_until_completed("afterwards")


def rejoin(page: Page, pair: GeneratedPair) -> None:
    west, east = pair.west, pair.east
    pair.up()
    west.start_order("diverged")
    west.wait_until_replicated()
    west.set_link(east, "--disable-connection")
    west.pay("diverged")
    west.start_order("only-in-west")
    pair.kill(west)
    east.cli("namespace", "failover", "--to", "east")
    east.call("default/workflows/diverged/signal/note", {})
    pair.restart(west)
    west.require_active("west")

    page.run("Preview")
    totals = west.cli("namespace", "rejoin", "--plan", "--also", east.address)["totals"]
    expected = {"behind": 1, "diverged": 1, "delivered_again": 1}
    require(expected.items() <= totals.items(), f"the plan has the totals {totals}")
    west.set_link(east)
    page.run("Reconnect")
    west.require_active("east")
    require(east.has_order("only-in-west"), "west's unreplicated workflow did not reach east")
    page.run("Reconcile")
    exported = (pair.folder / "ledger.csv").read_text().splitlines()
    require(any(",diverged," in row and ",reapplied," in row for row in exported), f"the ledger has the rows {exported}")
    page.run("Fail back")
    east.require_active("west")
    pair.worker(west)
    west.pay("only-in-west")
    # `diverged` completes only if the payment on the losing branch was reapplied.
    west.wait_until_completed("diverged", "only-in-west")


def replication_lag(page: Page, pair: GeneratedPair) -> None:
    west, east = pair.west, pair.east
    pair.up(NO_RESYNC)
    pair.kill(east)
    orders = [f"order-{n}" for n in range(20)]
    for order in orders:
        west.start_order(order)
    [remote] = west.cli("replication", "status", "--streams-only")["remotes"]
    require(remote["pending_tasks"] >= len(orders), f"there is no lag: {remote}")

    page.run("Diagnose")
    west.cli("replication", "repair", "--to", "east", exit_code=3)
    pair.restart(east)
    page.run("Repair")
    west.require_replicated(runs=len(orders))
    pair.kill(west)
    east.cli("namespace", "failover", "--to", "east")
    require(all(map(east.has_order, orders)), "east is missing workflows")


def standby_down(page: Page, pair: GeneratedPair) -> None:
    west, east = pair.west, pair.east
    pair.up()
    west.cli("namespace", "update", "--durability", "sync")
    pair.kill(east)
    status, response = west.try_start("unconfirmed")
    require(status == HTTPStatus.SERVICE_UNAVAILABLE and "east has not confirmed" in str(response), f"a start returned {status}: {response}")
    page.run("Diagnose")
    page.run("Continue without the standby")
    west.start_order("alone")
    pair.restart(east)
    page.run("Restore the guarantee")
    west.start_order("confirmed")
    pair.kill(west)
    east.cli("namespace", "failover", "--to", "east", "--accept-loss", "0")
    require(east.has_order("alone") and east.has_order("confirmed"), "east is missing acknowledged workflows")


def after_automatic_failover(page: Page, pair: GeneratedPair) -> None:
    west, east = pair.west, pair.east
    pair.up(automatic=True)
    west.start_order("before")
    pair.kill(west)
    wait_for(
        "east has taken over",
        lambda: any((row["kind"], row["outcome"]) == ("automatic", "done") for row in east.cli("failover", "list")),
    )

    require("alone" in page.run("1. Confirm the takeover"), "the status is not `alone`")
    page.run("2. Check clients and workers")
    east.start_order("alone")
    pair.restart(west)
    page.run("3. Bring west back")
    wait_for("only the interval remains", lambda: "minimum time" in east.command("auto", "status").stdout)
    # Stands in for the five minutes that the reader waits.
    east.cli("auto", "enable", "--min-interval", "1s")
    page.run("4. Wait until failover is armed")
    page.run("5. Check for repeated work")
    east.require_active("east")
    page.run("6. Fail back")
    east.require_active("west")
    pair.worker(west)
    west.pay("before")
    west.pay("alone")
    west.wait_until_completed("before", "alone")


def swap_run_state(database: Path, run_id: str, state: bytes) -> bytes:
    """Overwrites the stored state of a run, and returns the previous state."""
    with contextlib.closing(sqlite3.connect(database, timeout=TIMEOUT)) as connection, connection:
        [(previous,)] = connection.execute("SELECT hot FROM run WHERE run_id = ?", [run_id]).fetchall()
        connection.execute("UPDATE run SET hot = ? WHERE run_id = ?", [state, run_id])
    return bytes(previous)


def queued_workflows(cluster: Site) -> set[str]:
    return {entry["workflow_id"] for entry in cluster.cli("dlq", "read", "--source-cluster", "west")}


@contextlib.contextmanager
def damaged_run(pair: GeneratedPair, order: str) -> Iterator[None]:
    """Makes a run unreadable in east, so that its next signal becomes a dead letter. Fixes the run on exit."""
    database = pair.east.folder / "meridian.db"
    run_id = pair.west.start_order(order)
    pair.west.wait_until_replicated()
    pair.kill(pair.east)
    intact = swap_run_state(database, run_id, b"\xff" * 9)
    pair.restart(pair.east)
    pair.west.pay(order)
    wait_for("east has a dead letter", lambda: queued_workflows(pair.east) == {order})
    yield
    swap_run_state(database, run_id, intact)


def dead_letters(page: Page, pair: GeneratedPair) -> None:
    west, east = pair.west, pair.east
    pair.up(NO_RESYNC)
    with damaged_run(pair, "order-1"):
        require("order-1" in page.run("Inspect"), "the output does not name the workflow")
        east.cli("dlq", "replay", "--source-cluster", "west", exit_code=1)
        west.cli("namespace", "switchover", "--to", "east", exit_code=1)
    page.run("Replay")
    require(all(queue["messages"] == 0 for queue in east.cli("dlq", "list")), "a queue is not empty after the replay")
    west.require_replicated(runs=1)

    with damaged_run(pair, "order-2"):
        west.cli("replication", "status", exit_code=1)
    page.run("Purge")
    require(not queued_workflows(east), "the queue is not empty after the purge")
    west.require_replicated(runs=2)
    east.cli("dlq", "replay", "--kind", "transfer")
    west.cli("namespace", "switchover", "--to", "east")
    pair.worker(east)
    east.wait_until_completed("order-1", "order-2")


def back_up(pair: GeneratedPair, name: str) -> None:
    for cluster in (pair.west, pair.east):
        pair.run("meridian", "backup", "--config", "meridian.yaml", "--to", name, folder=cluster.folder)


def copy_database(source: Path, target: Path) -> None:
    target.mkdir(exist_ok=True)
    for file in target.glob("meridian.db*"):
        file.unlink()
    for file in source.glob("meridian.db*"):
        shutil.copy(file, target)


def restored_database(page: Page, pair: GeneratedPair) -> None:
    west, east = pair.west, pair.east
    pair.up(NO_RESYNC)
    west.start_order("before-backup")
    back_up(pair, "backup")
    west.start_order("after-backup")
    west.wait_until_replicated()
    back_up(pair, "newer")
    pair.kill(west)

    page.run("Restore and declare")
    copy_database(west.folder, west.folder / "declared")
    pair.restart(west)
    require(west.namespace()["replication_state"] == "handover", "the restored cluster does not pause writes")
    page.run("Recover from a peer")
    east.require_replicated(runs=2)
    east.cli("namespace", "switchover", "--to", "west")
    require(west.has_order("after-backup"), "west did not recover the workflow that is newer than the backup")

    # Both clusters are restored, and the one that becomes active has the older backup.
    pair.kill(west)
    pair.kill(east)
    copy_database(west.folder / "newer", west.folder)
    copy_database(east.folder / "backup", east.folder)
    pair.restart(west)
    pair.restart(east)
    page.run("If both clusters were restored")
    require(east.has_order("after-backup"), "east did not receive the workflow of the newer backup")

    # The first restore again, this time with east lost.
    pair.kill(west)
    pair.kill(east)
    copy_database(west.folder / "declared", west.folder)
    pair.restart(west)
    west.cli("namespace", "failover", "--to", "west", exit_code=3)
    page.run("If no peer is left")
    require(not west.has_order("after-backup"), "west has a workflow that is newer than the backup")
    pair.worker(west)
    west.pay("before-backup")
    west.wait_until_completed("before-backup")


def start_outcome(cluster: Site, order: str, namespace: str) -> str:
    """Starts a workflow. Returns ADMITTED, or the cause of the rejection."""
    status, response = cluster.try_start(order, namespace)
    if status == HTTPStatus.OK:
        return "ADMITTED"
    require(status == HTTPStatus.TOO_MANY_REQUESTS, f"a start returned {status}: {response}")
    return str(response["details"][0]["cause"]).removeprefix("RESOURCE_EXHAUSTED_CAUSE_")


@contextlib.contextmanager
def flood(cluster: Site, namespace: str, clients: int) -> Iterator[list[str]]:
    """Starts workflows from concurrent clients. Yields the growing list of outcomes."""
    outcomes: list[str] = []
    numbers, done = itertools.count(), threading.Event()

    def client() -> None:
        backoff = 1.0
        while not done.is_set():
            outcome = start_outcome(cluster, f"flood-{next(numbers)}", namespace)
            outcomes.append(outcome)
            if outcome != "ADMITTED":
                # Exponential backoff with jitter, as in an SDK. Without it, the rejections alone saturate a slow host.
                done.wait(backoff * random.uniform(0.5, 1.5))
                backoff = min(2 * backoff, 6.0)

    with ThreadPoolExecutor(clients) as pool:
        running = [pool.submit(client) for _ in range(clients)]
        try:
            yield outcomes
        finally:
            done.set()
            for future in running:
                future.result()


def overload(page: Page, pair: GeneratedPair) -> None:
    west = pair.west
    # Twelve concurrent starts: fewer than the flood needs, but more than the page's rate needs if a commit takes 1 s.
    pair.up({"system.maxInFlightRequests": 24})
    west.cli("namespace", "register", "--namespace", "batch")
    pair.worker(west)
    with flood(west, "batch", clients=64) as outcomes:
        wait_for("west is overloaded", lambda: min(map(outcomes.count, ("ADMITTED", "CONCURRENT_LIMIT"))) >= 30)
        require('namespace="batch"' in page.run("Diagnose"), "the metrics do not name the flooding namespace")
        require("RPS_LIMIT" not in outcomes, "a rate limit applies before the page sets one")
        page.run("Limit the load")
        wait_for("the rate limit applies", lambda: "RPS_LIMIT" in outcomes)
        before = len(outcomes)
        wait_for("the starts from before the limit have finished", lambda: outcomes[before:].count("ADMITTED") >= 12)
        neighbour = [start_outcome(west, f"neighbour-{n}", "default") for n in range(30)]
        require("RPS_LIMIT" not in neighbour, "the rate limit applies to another namespace")
        require(neighbour.count("ADMITTED") > 15, f"the other namespace is still starved: {neighbour}")
        for command in ("start", "pay"):
            pair.run("python", "secured.py", west.address, command, "order-1")
    west.wait_until_completed("order-1")


def wrong_deletion(page: Page, pair: GeneratedPair) -> None:
    west, east = pair.west, pair.east
    backup = f"file://{pair.folder}/backup"
    pair.up(config="archival: { history: { state: enabled, provider: { filestore: {} } } }\n")
    west.cli("namespace", "backup", "enable", "--to", backup)
    preview = ("namespace", "restore", "--from", backup, "--dry-run")
    wait_for("the backup has a base", lambda: west.command(*preview).returncode == 0)
    west.start_order("open")
    moment = datetime.now(UTC).isoformat()
    west.call("default/workflows/open/terminate", {})

    page.run("1. Find the time")
    page.set_variable("AT", moment)
    require("1 restored" in page.run("2. Preview"), "the preview does not list the order")
    page.run("3. Restore the workflows")
    status = west.call("default/workflows/open")["workflowExecutionInfo"]["status"]
    require(status == "WORKFLOW_EXECUTION_STATUS_RUNNING", f"the order is {status} in its own namespace")

    page.run("Find the backup")
    page.set_variable("BACKUP", backup)
    require("1  open runs" in page.run("Preview the copy"), "the preview does not count the order")
    page.run("Copy the namespace")
    page.run("Resume the copy")
    status = west.call("restored/workflows/open")["workflowExecutionInfo"]["status"]
    require(status == "WORKFLOW_EXECUTION_STATUS_RUNNING", f"the restored order is {status}")
    page.run("Protect the new namespace")
    wait_for("east has the restored namespace", lambda: east.has_namespace("restored"))
    wait_for("east has the restored order", lambda: west.command("verify", "--namespace", "restored").returncode == 0)


# These pages start their own servers, on the default ports.
STANDALONE: dict[str, Callable[[Page, Site, Site], None]] = {
    "docs/tutorial.md": tutorial,
}
RUNBOOKS: dict[str, Callable[[Page, GeneratedPair], None]] = {
    "docs/runbooks/restored-database.md": restored_database,
    "docs/runbooks/dead-letters.md": dead_letters,
    "docs/runbooks/rejoin.md": rejoin,
    "docs/runbooks/forced-failover.md": forced_failover,
    "docs/runbooks/replication-lag.md": replication_lag,
    "docs/runbooks/switchover.md": switchover,
    "docs/runbooks/overload.md": overload,
    "docs/runbooks/standby-down.md": standby_down,
    "docs/runbooks/after-automatic-failover.md": after_automatic_failover,
    "docs/runbooks/wrong-deletion.md": wrong_deletion,
}
