"""The rows of the matrix. Each fault lasts as long as its block."""

import asyncio
import json
import os
import shutil
import signal
from collections.abc import AsyncIterator, Callable
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from dataclasses import dataclass
from enum import Enum, auto

from .deployment import (
    WITNESS,
    WITNESS_PORTS,
    WITNESS_QUOTA_MIB,
    Deployment,
    Site,
    peer_of,
)
from .network import both_ways
from .router import Rule

FLAP_SECONDS = 5
# The time between a host's exit and its start, as for a new image.
RESTART_SECONDS = 3


@dataclass(frozen=True)
class Target:
    deployment: Deployment
    site: Site
    # The victim, if the fault hits one host.
    host: str

    def uplink(self) -> tuple[frozenset[str], frozenset[str]]:
        """Returns the ends of the link to the peer and the witness. Clients use another route."""
        return self.site.machines, peer_of(self.site).machines | {WITNESS}

    def database_link(self) -> tuple[frozenset[str], frozenset[str]]:
        return frozenset(self.site.hosts), frozenset([self.site.database])


class Scope(Enum):
    # A failover away from the cluster is a valid response.
    CLUSTER = auto()
    # The rest of the cluster works, so a failover is wrong.
    PART = auto()
    # It hits both clusters alike, so it has one cell, and a failover is wrong.
    SHARED = auto()


Injection = Callable[[Target], AbstractAsyncContextManager[None]]


@dataclass(frozen=True)
class Fault:
    scope: Scope
    inject: Injection
    # A regular expression for a line of the status, in which {site} and {host} stand for the target.
    cause: str
    seconds: float = 30
    writable_share_min: float = 0


@asynccontextmanager
async def fill_volume(target: Target) -> AsyncIterator[None]:
    volume = target.deployment.volume(target.site)
    filler = volume / "filler"
    with filler.open("wb") as file:
        # The database takes pages at the same time, so one allocation of the free space could fail.
        while free := shutil.disk_usage(volume).free:
            os.posix_fallocate(file.fileno(), filler.stat().st_size, max(1, free // 2))
    yield
    filler.unlink()


@asynccontextmanager
async def make_database_read_only(target: Target) -> AsyncIterator[None]:
    def set_read_only(value: str) -> None:
        target.deployment.sql(target.site, f"ALTER SYSTEM SET default_transaction_read_only = {value}")
        target.deployment.sql(target.site, "SELECT pg_reload_conf()")

    set_read_only("on")
    yield
    set_read_only("off")


def freezing(select: Callable[[Target], list[str]]) -> Injection:
    @asynccontextmanager
    async def inject(target: Target) -> AsyncIterator[None]:
        processes = [target.deployment.processes[name] for name in select(target)]
        for process in processes:
            process.send_signal(signal.SIGSTOP)
        yield
        for process in processes:
            process.send_signal(signal.SIGCONT)

    return inject


def applying(rules: Callable[[Target], list[Rule]]) -> Injection:
    @asynccontextmanager
    async def inject(target: Target) -> AsyncIterator[None]:
        with target.deployment.network.applying(rules(target)):
            yield

    return inject


def flapping(rules: Callable[[Target], list[Rule]]) -> Injection:
    async def flap(target: Target) -> None:
        while True:
            with target.deployment.network.applying(rules(target)):
                await asyncio.sleep(FLAP_SECONDS)
            await asyncio.sleep(FLAP_SECONDS)

    @asynccontextmanager
    async def inject(target: Target) -> AsyncIterator[None]:
        async with asyncio.TaskGroup() as tasks:
            flaps = tasks.create_task(flap(target))
            yield
            flaps.cancel()

    return inject


@asynccontextmanager
async def lose_connections(target: Target) -> AsyncIterator[None]:
    target.deployment.network.forget_connections(target.site.machines)
    yield


@asynccontextmanager
async def restart_hosts(target: Target) -> AsyncIterator[None]:
    async def restart() -> None:
        for host in target.site.hosts:
            await target.deployment.stop_host(host)
            await asyncio.sleep(RESTART_SECONDS)
            await target.deployment.start_host(target.site, host)

    async with asyncio.TaskGroup() as tasks:
        tasks.create_task(restart())
        yield


@asynccontextmanager
async def fill_witness(target: Target) -> AsyncIterator[None]:
    etcdctl = target.deployment.etcdctl
    for _ in range(2 * WITNESS_QUOTA_MIB):
        if b"database space exceeded" in (await etcdctl("put", "filler", value=bytes(1 << 20))).stderr:
            break
    else:
        raise RuntimeError("etcd did not reach its quota")
    yield
    revision = json.loads((await etcdctl("del", "filler", "--write-out=json")).stdout)["header"]["revision"]
    for words in (f"compact --physical {revision}", "defrag", "alarm disarm"):
        (await etcdctl(*words.split())).check_returncode()


def cut_host(target: Target) -> list[Rule]:
    return both_ways(frozenset([target.host]), frozenset(target.deployment.network.namespaces), loss=1)


def cut_host_from_database(target: Target) -> list[Rule]:
    return both_ways(frozenset([target.host]), frozenset([target.site.database]), loss=1)


def cut_witness(target: Target) -> list[Rule]:
    return both_ways(target.site.machines, frozenset([WITNESS]), loss=1)


def cut_peer(target: Target) -> list[Rule]:
    return both_ways(target.site.machines, peer_of(target.site).machines, loss=1)


FAULTS = {
    "full-volume": Fault(Scope.CLUSTER, fill_volume, "in {site}, .*(full|No space left)"),
    "read-only-database": Fault(Scope.CLUSTER, make_database_read_only, "in {site}, .*read-only"),
    "silent-database": Fault(Scope.CLUSTER, applying(lambda t: both_ways(*t.database_link(), loss=1)), "in {site}, .*PostgreSQL .* did not respond"),
    "slow-database": Fault(Scope.CLUSTER, applying(lambda t: both_ways(*t.database_link(), delay_seconds=0.15)), "in {site}, .*database is slow"),
    "frozen-host": Fault(Scope.PART, freezing(lambda t: [t.host]), "in {site}, host .*{host}.* stopped responding"),
    "isolated-host": Fault(Scope.PART, applying(cut_host), "in {site}, host .*{host}.* stopped responding"),
    "host-without-database": Fault(Scope.PART, applying(cut_host_from_database), "in {site}, host .*{host}.* cannot use the database"),
    "rolling-restart": Fault(Scope.PART, restart_hosts, "in {site}, host .* restarted"),
    "lost-connections": Fault(Scope.PART, lose_connections, "the link .* was interrupted"),
    "lossy-link": Fault(Scope.CLUSTER, applying(lambda t: both_ways(*t.uplink(), loss=0.1)), "the link .* (is unsteady|flaps)"),
    "slow-link": Fault(Scope.CLUSTER, applying(lambda t: both_ways(*t.uplink(), delay_seconds=0.3)), "the link .* is slow"),
    "one-way-link": Fault(Scope.CLUSTER, applying(lambda t: [Rule(*t.uplink(), loss=1)]), "no response from {site}"),
    "flapping-link": Fault(Scope.CLUSTER, flapping(lambda t: both_ways(*t.uplink(), loss=1)), "the link .* flaps"),
    "unreachable-witness": Fault(Scope.PART, applying(cut_witness), "in {site}, .*witness"),
    "flapping-peer-link": Fault(Scope.SHARED, flapping(cut_peer), "the link .* flaps", seconds=120, writable_share_min=0.9),
    "witness-without-quorum": Fault(Scope.SHARED, freezing(lambda _: [f"etcd-{port}" for port in WITNESS_PORTS[:2]]), ": .*witness"),
    "full-witness": Fault(Scope.SHARED, fill_witness, "witness.*(full|space exceeded)"),
}
