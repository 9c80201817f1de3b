"""One fault in one cluster, from an armed pair to an armed pair. No operator responds to it."""

import asyncio
import json
import random
import re
import time
from dataclasses import asdict, dataclass, field
from typing import Any, Literal

from temporalio.api.enums.v1 import EventType
from temporalio.api.history.v1 import HistoryEvent

from scenarios.harness.wait import until

from .deployment import APPLICATION, SITES, Deployment, Site, peer_of
from .faults import FAULTS, Scope, Target
from .load import Load
from .screens import Screen
from .writes import check_results, gaps, longest_pause, writable_share

Side = Literal["active", "standby", "both"]
PAUSE_SECONDS_MAX = 15
# A task that was lost with its host also waits for its timeout of 10 s.
STALL_SECONDS_MAX = PAUSE_SECONDS_MAX + 10
STATUS_INTERVAL_SECONDS = 2


@dataclass
class Outcome:
    fault: str
    side: Side
    # The longest time in which one workflow accepted no signal, or completed no workflow task.
    pause_seconds: float
    stall_seconds: float
    writable_share: float
    acknowledged_writes: int
    failed_writes: int
    failovers: int
    continued_alone: int
    # From the end of the fault until every host is ready and both clusters report `armed`.
    rearm_seconds: float
    # The line of the status that named the cause.
    cause: str | None
    violations: list[str] = field(default_factory=list)


@dataclass
class Status:
    time: float
    report: Any

    def is_from_active_cluster(self) -> bool:
        return bool(self.report["cluster"] == self.report["namespaces"][0]["active"])

    def lines(self) -> list[str]:
        [namespace] = self.report["namespaces"]
        return [*(problem["detail"] for problem in self.report["problems"]), namespace["cause"] or "", namespace["automatic_detail"] or ""]


class Cell:
    def __init__(self, deployment: Deployment, number: int, fault: str, side: Side) -> None:
        self.deployment = deployment
        self.name = f"{number}-{fault}-{side}"
        self.fault_name = fault
        self.fault = FAULTS[fault]
        self.side = side
        self.statuses: list[Status] = []
        self.screens: list[Screen] = []

    async def run(self) -> Outcome:
        active = await self._wait_until_armed()
        site = peer_of(active) if self.side == "standby" else active
        target = Target(self.deployment, site, random.choice(site.hosts))
        cause = re.compile(self.fault.cause.format(site=site.name, host=re.escape(target.host)))
        await until("the status no longer shows this cause from an earlier cell", lambda: self._omits(active, cause))
        earlier = await self._read_operations()
        load = Load(await self.deployment.client(APPLICATION), self.name)
        evidence: dict[str, object] = {"site": site.name, "host": target.host}
        try:
            async with load.running():
                await until("every workflow accepts signals", lambda: load.has_written_to_all(since=0))
                evidence["began"] = began = time.time()
                async with self.fault.inject(target):
                    during = await self._watch_statuses()
                evidence["healed"] = healed = time.time()
                await self._wait_until_armed()
                ended = time.time()
                await until("every workflow accepts signals again", lambda: load.has_written_to_all(since=ended))
                stopped = time.time()
            results = await load.close()
        finally:
            evidence |= {"statuses": [asdict(one) for one in self.statuses], "writes": [asdict(one) for one in load.writes]}
            evidence["screens"] = [asdict(one) for one in self.screens]
            (self.deployment.folder / f"{self.name}.json").write_text(json.dumps(evidence, indent=1))

        kinds = [kind for id, kind in (await self._read_operations()).items() if id not in earlier]
        west, east = [await load.read_histories(await self.deployment.client(one.balancer)) for one in SITES]
        lines = [line for status in during if status.is_from_active_cluster() for line in status.lines()]
        outcome = Outcome(
            self.fault_name,
            self.side,
            pause_seconds=round(longest_pause(load.writes, began, stopped), 1),
            stall_seconds=round(max(max(gaps(_completion_times(history), began, stopped)) for history in west), 1),
            writable_share=round(writable_share(load.writes, began, healed), 3),
            acknowledged_writes=sum(write.acknowledged is not None for write in load.writes),
            failed_writes=sum(write.error is not None for write in load.writes),
            failovers=kinds.count("automatic"),
            continued_alone=kinds.count("continue_alone"),
            rearm_seconds=round(ended - healed, 1),
            cause=next(filter(cause.search, reversed(lines)), None),
        )
        outcome.violations = [*check_results(load.writes, results), *self._check(outcome)]
        outcome.violations += sorted({fault for screen in self.screens for fault in screen.faults(load.writes)})
        if west != east:
            outcome.violations.append("the clusters' histories differ")
        return outcome

    def _check(self, outcome: Outcome) -> list[str]:
        failovers_max = 1 if self.fault.scope is Scope.CLUSTER and self.side == "active" else 0
        checks = {
            f"a workflow accepted no signal for over {PAUSE_SECONDS_MAX} s": outcome.pause_seconds <= PAUSE_SECONDS_MAX,
            f"a workflow did not run for over {STALL_SECONDS_MAX} s": outcome.stall_seconds <= STALL_SECONDS_MAX,
            f"clients could write under {self.fault.writable_share_min:.0%} of the time": self.fault.writable_share_min <= outcome.writable_share,
            f"the fault justifies at most {failovers_max} failovers": outcome.failovers <= failovers_max,
            "the active cluster's status did not name the cause": outcome.cause is not None,
        }
        return [violation for violation, holds in checks.items() if not holds]

    async def _read_status(self, site: Site) -> Status | None:
        report = await self.deployment.status(site)
        if report is None:
            return None
        self.statuses.append(Status(time.time(), report))
        return self.statuses[-1]

    async def _omits(self, site: Site, cause: re.Pattern[str]) -> bool:
        await asyncio.sleep(1)
        # The balancer sends consecutive commands to different frontends.
        statuses = [await self._read_status(site) for _ in site.hosts]
        return all(status is not None and not any(map(cause.search, status.lines())) for status in statuses)

    async def _watch_statuses(self) -> list[Status]:
        """Returns the statuses of the fault's duration."""

        async def watch(site: Site) -> None:
            while True:
                await asyncio.sleep(STATUS_INTERVAL_SECONDS)
                _, screen = await asyncio.gather(self._read_status(site), self.deployment.screen(site))
                self.screens.extend(filter(None, [screen]))

        first = len(self.statuses)
        async with asyncio.TaskGroup() as tasks:
            watchers = [tasks.create_task(watch(site)) for site in SITES]
            await asyncio.sleep(self.fault.seconds)
            for watcher in watchers:
                watcher.cancel()
        return self.statuses[first:]

    async def _wait_until_armed(self) -> Site:
        """Returns the active site."""

        async def is_armed() -> bool:
            await asyncio.sleep(0.5)
            ready = await asyncio.gather(*(self.deployment.is_ready(host) for site in SITES for host in site.hosts))
            statuses = await asyncio.gather(*map(self._read_status, SITES))
            return all(ready) and all(status is not None and status.report["namespaces"][0]["automatic_state"] == "armed" for status in statuses)

        await until("every host is ready, and failover is armed", is_armed)
        return next(site for site in SITES if site.name == self.statuses[-1].report["namespaces"][0]["active"])

    async def _read_operations(self) -> dict[str, str]:
        """Returns the kinds by id."""
        lists = await asyncio.gather(*(self.deployment.cli(site, "failover list") for site in SITES))
        return {operation["id"]: operation["kind"] for operations in lists for operation in operations}


def _completion_times(history: list[HistoryEvent]) -> list[float]:
    completions = (event for event in history if event.event_type == EventType.EVENT_TYPE_WORKFLOW_TASK_COMPLETED)
    return [event.event_time.ToMilliseconds() / 1000 for event in completions]
