"""Two clusters that replicate to each other."""

import asyncio
from collections.abc import Iterator
from pathlib import Path
from typing import Self

from scenarios.harness.cluster import Cluster


class Pair[C: Cluster]:
    """A test swaps `active` and `standby` when it moves its namespace. `clusters` keeps its order.

    As a context manager, the pair kills both clusters on exit.
    """

    def __init__(self, active: C, standby: C) -> None:
        self.active = active
        self.standby = standby
        self.clusters = (active, standby)

    def __iter__(self) -> Iterator[C]:
        return iter(self.clusters)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.kill()

    async def start(self) -> None:
        await asyncio.gather(*(cluster.start() for cluster in self))

    def kill(self) -> None:
        for cluster in self:
            cluster.kill()

    async def connect_clusters(self, *, retry: bool = False) -> None:
        """Adds each cluster to the other. `retry` is for clusters that may not serve yet."""
        for cluster, peer in (self.clusters, self.clusters[::-1]):
            run = cluster.retry_cli if retry else cluster.cli
            await run(f"cluster upsert --frontend-address {peer.peer_address}")

    async def register(self, namespace: str, options: str = "", *, retry: bool = False) -> None:
        """Registers a namespace that is replicated from `active` to `standby`."""
        names = ",".join(cluster.name for cluster in self)
        run = self.active.retry_cli if retry else self.active.cli
        await run(f"namespace register -n {namespace} --clusters {names} --active-cluster {self.active.name} {options}")


def sqlite_pair(binary: Path, folder: Path, port: int) -> Pair[Cluster]:
    """Configures west at `port` and east at `port + 100`, each as one process."""
    return Pair(Cluster("west", binary, folder, port), Cluster("east", binary, folder, port + 100))
