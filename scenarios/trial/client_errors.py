"""Checks that clients with their SDK's default retries get no error in switchovers and failovers.

Tests the binary in MERIDIAN_BIN. Needs PostgreSQL, Go, Maven, a JDK, Node.js and the packages of
scenarios/python/requirements.txt. See docs/internals/application-trial.md.
"""

import argparse
import asyncio
import os
import shutil
import signal
import sys
import tempfile
import time
from contextlib import AsyncExitStack
from pathlib import Path

from scenarios.harness.client import NAMESPACE
from scenarios.harness.wait import until
from scenarios.python.program import run_and_exit
from scenarios.trial.automatic_faults import Automatic, Frozen, Isolated, Killed
from scenarios.trial.deployment import (
    PORT_COUNT,
    ROOT,
    Deployment,
    TrialCluster,
    is_healthy,
    require_environment,
)
from scenarios.trial.every_rpc import SETTINGS, Tours
from scenarios.trial.gateways import Gateway, start_gateways
from scenarios.trial.stock_clients import TASK_QUEUE, StockClient
from scenarios.trial.stock_load import StockLoad
from scenarios.trial.workers import BUILDERS, CLIENT_BUILDERS, PROGRAMS

FAULTS: dict[str, type[Automatic]] = {"kill": Killed, "freeze": Frozen, "partition": Isolated}
# Few shards keep restarts and switchovers cheap.
SHARDS = 4
WORKER_CACHE_SIZE = 100
# These workers have the operation `renew`. Each namespace has its own worker, and Go needs the least CPU.
WORKER_SDKS = ["go", "typescript"]
# A balancer reacts to a switchover only after its next checks.
REACTION_SECONDS = 1
# The load continues until after the active cluster has stopped waiting for its standby.
CONTINUES_ALONE_SECONDS = 8


class Rounds:
    """Runs each fault under the clients' load, and prints a line for it."""

    def __init__(self, deployment: Deployment, load: StockLoad) -> None:
        self.deployment = deployment
        self.load = load
        self.began = time.monotonic()
        self.calls = 0
        self.violations = 0

    async def switch_over(self, title: str) -> None:
        """Moves the first namespace, and as many others as it takes for their clusters to alternate."""
        west, east = self.deployment.clusters
        targets = [east, west] if NAMESPACE in await self._list_active(west) else [west, east]
        moves: dict[str, TrialCluster] = {}
        for parity, target in enumerate(targets):
            active = await self._list_active(target)
            moves |= {namespace: target for namespace in self.load.namespaces[parity::2] if namespace not in active}

        async def move() -> None:
            # One at a time, because concurrent switchovers exceed their write pause on a small machine.
            for name, target in moves.items():
                # Preflight can refuse a target that has only just returned.
                await target.retry_cli(f"namespace switchover -n {name} --to {target.name} --wait 0s")
            await asyncio.sleep(REACTION_SECONDS)

        await self.load.run_through(move, list(moves))
        await self.report(f"{title}, {len(moves)} moved")

    async def fail_over(self, title: str, kind: type[Automatic], number: int) -> None:
        """Fails each cluster in turn, unless it has no active namespace, and then brings it back."""
        await self._wait_until_armed()
        failed, survivor = self.deployment.clusters if number % 2 == 0 else self.deployment.clusters[::-1]
        if not await self._list_active(failed):
            failed, survivor = survivor, failed
        self.deployment.active, self.deployment.standby = failed, survivor
        fault = kind(self.deployment)
        moved = await self._list_active(failed)
        takeover_seconds = 0.0

        async def has_taken_over() -> bool:
            return await self._list_active(survivor) == self.load.namespaces

        async def fail() -> None:
            nonlocal takeover_seconds
            injected = time.monotonic()
            await fault.inject()
            await until(f"{survivor.name} has taken over", has_taken_over)
            takeover_seconds = time.monotonic() - injected

        # The busy workflows finish before the repair, so they cannot depend on the failed cluster.
        await self.load.run_through(fail, moved, has_master=False)
        await fault.repair()
        await self._wait_until_armed()
        await self.report(f"{title} of {failed.name}, {len(moved)} moved in {takeover_seconds:.1f} s")

    async def lose_standby(self, title: str, kind: type[Automatic]) -> None:
        """Fails the cluster that a failover has left without an active namespace, and then brings it back."""
        self.deployment.active, self.deployment.standby = self.deployment.clusters
        if await self._list_active(self.deployment.active):
            self.deployment.active, self.deployment.standby = self.deployment.clusters[::-1]
        fault = kind(self.deployment)

        async def fail() -> None:
            await fault.inject()
            await asyncio.sleep(CONTINUES_ALONE_SECONDS)

        await self.load.run_through(fail, self.load.namespaces, has_master=False)
        await fault.repair()
        await self._wait_until_armed()
        await self.report(f"{title} of {fault.failed.name}")

    async def restart(self, gateway: Gateway) -> None:
        await self.load.run_through(gateway.restart, self.load.namespaces)
        await self.report(f"restart of {gateway.name}")

    async def report(self, title: str) -> None:
        tally = await self.load.take_tally()
        self.calls += tally.calls
        self.violations += len(tally.violations)
        verdict = "FAILED" if tally.violations else "passed"
        summary = f"{title}: {verdict}; {tally.calls} calls, the longest took {tally.longest_call_seconds:.1f} s"
        print(f"[{time.monotonic() - self.began:4.0f} s] {summary}", *tally.violations, sep="\n  ", flush=True)
        self.deployment.require_running()

    async def _list_active(self, cluster: TrialCluster) -> list[str]:
        return [name for name in self.load.namespaces if await is_healthy(cluster.health_port, f"/health/active?namespace={name}")]

    async def _wait_until_armed(self) -> None:
        for cluster in self.deployment.clusters:
            await cluster.retry_cli("auto status")


async def create_namespaces(deployment: Deployment, arguments: argparse.Namespace) -> list[str]:
    """Returns the namespaces, which are active in west and east alternately."""
    namespaces = [NAMESPACE, *(f"{NAMESPACE}-{n}" for n in range(1, arguments.namespaces))]
    if arguments.failovers:
        await deployment.start_witness()

    async def create(name: str, active: TrialCluster) -> None:
        if name != NAMESPACE:
            await deployment.active.retry_cli(f"namespace register -n {name} --clusters west,east --active-cluster {active.name}")
        await until(f"{name} is active", lambda: is_healthy(active.health_port, f"/health/active?namespace={name}"))
        if arguments.failovers:
            await active.retry_cli(f"namespace update -n {name} --durability sync")
            await active.retry_cli(f"auto enable -n {name} --min-interval 0s")

    await asyncio.gather(*(create(name, deployment.clusters[n % 2]) for n, name in enumerate(namespaces)))
    return namespaces


async def run_rounds(arguments: argparse.Namespace, binary: Path, folder: Path) -> Rounds:
    worker = BUILDERS[arguments.worker](folder)
    programs = {sdk: CLIENT_BUILDERS[sdk](folder) for sdk in arguments.sdk}
    # SIGTERM stops the servers as Ctrl-C does.
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, signal.raise_signal, signal.SIGINT)
    async with AsyncExitStack() as stack:
        deployment = Deployment(stack, binary, folder, arguments.port, SHARDS)
        for cluster in deployment.clusters:
            cluster.set_settings(SETTINGS)
        await deployment.start()
        namespaces = await create_namespaces(deployment, arguments)
        gateways = []
        if arguments.via == "gateway":
            gateways = await start_gateways(deployment)
        elif arguments.via == "haproxy":
            await deployment.start_balancer()
        else:
            deployment.address = deployment.active.address
        (folder / "gates").mkdir()
        for name in namespaces:
            variables = {"NAMESPACE": name}
            deployment.processes.spawn(f"worker-{name}", [*worker, deployment.address, "certs", "gates", TASK_QUEUE, str(WORKER_CACHE_SIZE)], variables)
        clients = [await StockClient.start(deployment, sdk, program) for sdk, program in programs.items()]
        tours = Tours() if gateways else None
        load = StockLoad(clients, namespaces, stack.enter_context((folder / "calls.jsonl").open("w")), tours)
        rounds = Rounds(deployment, load)
        async with load.running():
            # A failover leaves every namespace in one cluster, and the switchover spreads them again.
            for n in range(arguments.switchovers):
                await rounds.switch_over(f"switchover {n + 1}/{arguments.switchovers}")
                if n < arguments.failovers:
                    fault = arguments.fault[n % len(arguments.fault)]
                    await rounds.fail_over(f"failover {n + 1}/{arguments.failovers}, {fault}", FAULTS[fault], n)
                    if n < arguments.standby_losses:
                        await rounds.lose_standby(f"loss of the standby {n + 1}/{arguments.standby_losses}, {fault}", FAULTS[fault])
            # Both restart in turn, because a client is connected to only one of them.
            for gateway in gateways:
                await rounds.restart(gateway)
        await rounds.report("the remaining workflows")
        if tours is not None:
            print(f"{len(tours.succeeded)} RPCs succeeded; {tours.lost_tasks} tours lost a task; never called: {', '.join(tours.list_uncalled()) or 'none'}")
        return rounds


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--via", choices=["haproxy", "gateway", "west"], default="haproxy", help="what clients and workers connect to (default: haproxy)")
    parser.add_argument("--switchovers", type=int, default=3, metavar="N", help="the number of switchovers (default: 3)")
    parser.add_argument("--failovers", type=int, default=0, metavar="N", help="add an automatic failover after the first N switchovers; needs etcd")
    parser.add_argument("--standby-losses", type=int, default=0, metavar="N", help="also fail the standby after the first N failovers")
    parser.add_argument("--fault", choices=FAULTS, nargs="+", default=list(FAULTS), help="the causes of the failovers, in turn (default: all)")
    parser.add_argument("--namespaces", type=int, metavar="N", help="the number of namespaces (default: 10, or 1 with HAProxy)")
    parser.add_argument("--sdk", choices=CLIENT_BUILDERS, nargs="+", default=list(CLIENT_BUILDERS), help="the clients' SDKs (default: all)")
    parser.add_argument("--worker", choices=WORKER_SDKS, default="go", help="the workers' SDK (default: go)")
    parser.add_argument("--port", type=int, default=23000, help=f"the first of {PORT_COUNT} ports; a multiple of 100 (default: 23000)")
    parser.add_argument("--keep", action="store_true", help="keep the logs and the record of calls if the trial passes")
    arguments = parser.parse_args()
    if arguments.namespaces is None:
        arguments.namespaces = 1 if arguments.via == "haproxy" else 10
    if arguments.namespaces < 1 or (arguments.via == "haproxy" and arguments.namespaces > 1):
        parser.error("--namespaces must be positive, and HAProxy follows only one namespace")
    if not 0 <= arguments.failovers <= arguments.switchovers:
        parser.error("--failovers must be from 0 to the number of switchovers")
    if not 0 <= arguments.standby_losses <= arguments.failovers:
        parser.error("--standby-losses must be from 0 to the number of failovers")
    if arguments.switchovers == 0 and arguments.via != "gateway":
        parser.error("--switchovers 0 leaves only the restarts of gateways, and needs --via gateway")
    if arguments.failovers and arguments.via == "west":
        parser.error("--failovers needs an address that outlives a cluster; use --via gateway or haproxy")
    return arguments


def main() -> int:
    arguments = parse_arguments()
    binary = Path(os.environ.get("MERIDIAN_BIN", ROOT / "target/debug/meridian")).resolve()
    programs = [program for sdk in [arguments.worker, *arguments.sdk] for program in PROGRAMS[sdk]]
    if arguments.via == "haproxy":
        programs.append("haproxy")
    if arguments.failovers:
        programs.append("etcd")
    require_environment(binary, programs, arguments.port)
    folder = Path(tempfile.mkdtemp(prefix="meridian-trial-"))
    print(f"starting two clusters in {folder}", file=sys.stderr)
    rounds = asyncio.run(run_rounds(arguments, binary, folder))
    print(f"{'FAILED' if rounds.violations else 'passed'}: {rounds.violations} violations in {rounds.calls} calls")
    if rounds.violations or arguments.keep:
        print(f"the logs and calls.jsonl are in {folder}")
    else:
        shutil.rmtree(folder)
    return 1 if rounds.violations else 0


if __name__ == "__main__":
    run_and_exit(main)
