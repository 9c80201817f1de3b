"""The cases of a comparison, their order, and the figures that a run of a case yields."""

import math
from dataclasses import dataclass, field

SERVERS = {"meridian": "Meridian", "baseline": "Baseline", "temporal": "Temporal 1.32", "restate": "Restate 1.8"}
STORES = {"sqlite": "SQLite", "postgres": "PostgreSQL"}
# W3 with one workflow in flight, and W1 on a replicated pair.
LONE, PAIR = "w3-lone", "pair"
WORKLOADS = ["w1", "w2", "w3", "w5", "w3-eager", "w3-local", LONE, PAIR]
# Restate's steps run inside the service, like local activities.
RESTATE_STEPS = {"w1": 0, "w2": 1, "w3": 10, "w3-eager": 10, "w3-local": 10, LONE: 10}
METRICS = {
    "per_second": "Workflows per second",
    "server_cpu_ms": "Server CPU per workflow, ms",
    "database_cpu_ms": "PostgreSQL's CPU per workflow, ms",
    "peak_memory_mb": "Peak memory of the server, MB",
    "p50_ms": "Start to result, p50, ms",
    "standby_cpu_ms": "Standby's CPU per workflow, ms",
    "replicated_bytes": "Bytes replicated per workflow",
    "generator_cpu_ms": "Load generator's CPU per workflow, ms",
    "service_cpu_ms": "Restate service's CPU per workflow, ms",
}


class CaseFailed(Exception):
    """A run produced no valid figures."""


@dataclass(frozen=True)
class Case:
    store: str
    workload: str
    server: str
    in_flight: int

    def is_supported(self) -> bool:
        """Restate has only its embedded store, which is listed with SQLite."""
        if self.workload == PAIR:
            return self.store == "sqlite" and self.server in ("meridian", "baseline")
        return self.server != "restate" or (self.store == "sqlite" and self.workload in RESTATE_STEPS)

    def seconds(self, duration: float) -> float:
        """Temporal runs twice as long, because it finishes far fewer workflows."""
        return 2 * duration if self.server == "temporal" else duration


@dataclass
class Run:
    """One run of a case. It has either figures, whose keys are in METRICS, or an error."""

    case: Case
    load_average: float
    figures: dict[str, float] = field(default_factory=dict)
    error: str | None = None


def in_flight_of(workload: str, server: str, usual: int) -> int:
    if workload == LONE:
        return 1
    # Temporal needs longer than a whole run to finish 64 of these, and 8 keep a small machine busy.
    return math.ceil(usual / 8) if server == "temporal" and workload in ("w3", "w3-eager", "w5") else usual


def schedule(servers: list[str], stores: list[str], workloads: list[str], rounds: int, in_flight: int) -> list[Case]:
    """Orders the servers of each workload A/B/B/A, so that a steady drift affects them equally."""
    order = [*servers, *reversed(servers)] * rounds
    cases = [
        Case(store, workload, server, in_flight_of(workload, server, in_flight))
        for store in stores for workload in workloads for server in order
    ]
    return [case for case in cases if case.is_supported()]
